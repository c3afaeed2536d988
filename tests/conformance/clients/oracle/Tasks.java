import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.IntStream;
import org.apache.kafka.coordinator.group.api.streams.assignor.TopologyDescriber;
import org.apache.kafka.coordinator.group.streams.assignor.AssignmentConfigsImpl;
import org.apache.kafka.coordinator.group.streams.assignor.GroupSpecImpl;
import org.apache.kafka.coordinator.group.streams.assignor.MemberMetadataAndStateImpl;
import org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor;

/** The questions for the assignor of streams groups. */
final class Tasks {
    private Tasks() {
    }

    static String assign(String[] fields) {
        String[] counts = fields[2].split(",");
        Map<String, MemberMetadataAndStateImpl> members = new LinkedHashMap<>();
        for (int place = 3; place < fields.length; place++) {
            String[] parts = fields[place].split("/", -1);
            members.put("member-" + place, new MemberMetadataAndStateImpl(Optional.empty(), Optional.empty(), parts[0],
                Map.of(), tasks(parts[1]), tasks(parts[2]), Map.of(), Map.of(), Map.of()));
        }
        TopologyDescriber topology = new TopologyDescriber() {
            @Override
            public List<String> subtopologies() {
                return IntStream.range(0, counts.length).mapToObj(String::valueOf).toList();
            }

            @Override
            public int maxNumInputPartitions(String subtopology) {
                return Integer.parseInt(counts[Integer.parseInt(subtopology)]);
            }

            @Override
            public boolean isStateful(String subtopology) {
                return Integer.parseInt(subtopology) % 2 == 0;
            }
        };
        var configs = new AssignmentConfigsImpl(Integer.parseInt(fields[1]), List.of());
        var result = new StickyTaskAssignor().assign(new GroupSpecImpl(Map.copyOf(members), configs), topology).members();
        int active = result.values().stream().mapToInt(one -> count(one.activeTasks())).sum();
        int most = result.values().stream().mapToInt(one -> count(one.activeTasks())).max().orElse(0);
        return active + " " + result.values().stream().mapToInt(one -> count(one.standbyTasks())).sum() + " " + most;
    }

    private static int count(Map<String, Set<Integer>> tasks) {
        return tasks.values().stream().mapToInt(Set::size).sum();
    }

    private static Map<String, Set<Integer>> tasks(String list) {
        Map<String, Set<Integer>> tasks = new TreeMap<>();
        for (String task : list.isEmpty() ? new String[0] : list.split(",")) {
            String[] halves = task.split("-");
            tasks.computeIfAbsent(halves[0], it -> new TreeSet<>()).add(Integer.parseInt(halves[1]));
        }
        return tasks;
    }
}
