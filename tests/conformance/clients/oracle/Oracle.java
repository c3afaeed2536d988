import com.google.re2j.Pattern;
import com.google.re2j.PatternSyntaxException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.coordinator.group.api.assignor.GroupAssignment;
import org.apache.kafka.coordinator.group.api.assignor.MemberAssignment;
import org.apache.kafka.coordinator.group.api.assignor.PartitionAssignor;
import org.apache.kafka.coordinator.group.api.assignor.SubscribedTopicDescriber;
import org.apache.kafka.coordinator.group.api.assignor.SubscriptionType;
import org.apache.kafka.coordinator.group.assignor.RangeAssignor;
import org.apache.kafka.coordinator.group.assignor.SimpleAssignor;
import org.apache.kafka.coordinator.group.assignor.UniformAssignor;
import org.apache.kafka.coordinator.group.modern.Assignment;
import org.apache.kafka.coordinator.group.modern.GroupSpecImpl;
import org.apache.kafka.coordinator.group.modern.MemberSubscriptionAndAssignmentImpl;

/**
 * Answers each line of a file with Apache Kafka's own classes, in another file. The runner's
 * {@code oracle.rs} describes the lines.
 *
 * <p>Kafka's results depend on the order of its maps. Members are therefore in a linked map, and
 * topics have small numbers as their ids, which a hash set keeps in order.
 */
public final class Oracle {
    private Oracle() {
    }

    public static void main(String[] args) throws Exception {
        try (PrintWriter out = new PrintWriter(args[1])) {
            for (String line : Files.readAllLines(Path.of(args[0]))) {
                String[] fields = line.split(" ", -1);
                out.println(switch (fields[0]) {
                    case "uniform" -> assign(new UniformAssignor(), fields);
                    case "simple" -> loads(assign(new SimpleAssignor(), fields));
                    case "sticky" -> Tasks.assign(fields);
                    case "range" -> assign(new RangeAssignor(), fields);
                    case "regex" -> match(fields);
                    default -> throw new IllegalArgumentException(line);
                });
            }
        }
    }

    /** The number of partitions of each member, in ascending order. */
    private static String loads(String targets) {
        var sizes = java.util.Arrays.stream(targets.split(" ", -1)).map(target -> list(target).size());
        return String.join(",", sizes.sorted().map(String::valueOf).toList());
    }

    private static String match(String[] fields) {
        try {
            Pattern pattern = Pattern.compile(fields[1]);
            return String.join(",", list(fields[2]).stream().filter(pattern::matches).toList());
        } catch (PatternSyntaxException invalid) {
            return "invalid";
        }
    }

    private static String assign(PartitionAssignor assignor, String[] fields) {
        List<String> counts = list(fields[1]);
        Map<String, MemberSubscriptionAndAssignmentImpl> members = new LinkedHashMap<>();
        Map<Uuid, Map<Integer, String>> owners = new HashMap<>();
        Set<Set<Uuid>> subscriptions = new HashSet<>();
        for (int place = 2; place < fields.length; place++) {
            String id = String.format("member-%03d", place);
            String[] parts = fields[place].split("/", -1);
            Set<Uuid> topics = new TreeSet<>(list(parts[1]).stream().map(Oracle::topic).toList());
            Map<Uuid, Set<Integer>> target = new TreeMap<>();
            for (String partition : list(parts[2])) {
                String[] halves = partition.split("-");
                int number = Integer.parseInt(halves[1]);
                target.computeIfAbsent(topic(halves[0]), it -> new TreeSet<>()).add(number);
                owners.computeIfAbsent(topic(halves[0]), it -> new HashMap<>()).put(number, id);
            }
            subscriptions.add(topics);
            members.put(id, new MemberSubscriptionAndAssignmentImpl(Optional.empty(),
                Optional.of(parts[0]).filter(instance -> !instance.isEmpty()), topics,
                new Assignment(Collections.unmodifiableMap(target))));
        }
        SubscriptionType type =
            subscriptions.size() == 1 ? SubscriptionType.HOMOGENEOUS : SubscriptionType.HETEROGENEOUS;
        GroupAssignment result = assignor.assign(new GroupSpecImpl(members, type, owners), describer(counts));
        return String.join(" ", members.keySet().stream().map(id -> show(result.members().get(id))).toList());
    }

    private static SubscribedTopicDescriber describer(List<String> counts) {
        return new SubscribedTopicDescriber() {
            @Override
            public int numPartitions(Uuid topic) {
                return Integer.parseInt(counts.get((int) topic.getLeastSignificantBits()));
            }

            @Override
            public Set<String> racksForPartition(Uuid topic, int partition) {
                return Set.of();
            }
        };
    }

    private static String show(MemberAssignment assignment) {
        List<String> partitions = new ArrayList<>();
        if (assignment != null) {
            new TreeMap<>(assignment.partitions()).forEach((topic, numbers) -> new TreeSet<>(numbers)
                .forEach(number -> partitions.add(topic.getLeastSignificantBits() + "-" + number)));
        }
        return String.join(",", partitions);
    }

    private static Uuid topic(String number) {
        return new Uuid(0, Long.parseLong(number));
    }

    private static List<String> list(String text) {
        return text.isEmpty() ? List.of() : List.of(text.split(","));
    }
}
