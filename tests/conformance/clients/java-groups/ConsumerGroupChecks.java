import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidRegularExpression;
import org.apache.kafka.common.errors.UnreleasedInstanceIdException;
import org.apache.kafka.common.errors.UnsupportedAssignorException;

/** Groups with {@code group.protocol=consumer} (KIP-848). */
final class ConsumerGroupChecks {
    private static final int PARTITIONS = 6;
    private static final String COOPERATIVE = "org.apache.kafka.clients.consumer.CooperativeStickyAssignor";

    private ConsumerGroupChecks() {
    }

    static void run() {
        Report.check("consumer/range", ConsumerGroupChecks::range);
        Report.check("consumer/regex", ConsumerGroupChecks::regex);
        Report.check("consumer/static-member", ConsumerGroupChecks::staticMember);
        Report.check("consumer/transactional-offsets", ConsumerGroupChecks::transactionalOffsets);
        Report.check("consumer/mistakes", ConsumerGroupChecks::mistakes);
        Report.check("consumer/migration-eager", () -> migration("eager"));
        Report.check("consumer/migration-cooperative",
            () -> migration("cooperative", "partition.assignment.strategy", COOPERATIVE));
        Report.check("consumer/brokers-are-killed", ConsumerGroupChecks::brokersAreKilled);
    }

    private static void range() throws Exception {
        List<String> topics = List.of(Kit.topic(4), Kit.topic(4));
        try (var first = member("range", "group.remote.assignor", "range"); var second = member("range")) {
            first.subscribe(topics);
            second.subscribe(topics);
            Report.await("both have four", () -> Kit.sizes(first, second).equals(List.of(4, 4)));
            Report.same(2L, first.assignment().stream().map(TopicPartition::partition).distinct().count(),
                "numbers of the first member's partitions");
            Report.same("range", describe("range").partitionAssignor(), "assignor");
        }
    }

    private static void regex() throws Exception {
        Kit.create("regex-a", 1);
        Kit.create("other-regex-a", 1);
        try (var consumer = member("regex")) {
            consumer.subscribe(new SubscriptionPattern("regex-.*"));
            Report.await("one is found", () -> Kit.sizes(consumer).equals(List.of(1)));
            Kit.create("regex-b", 2);
            Report.await("the new one is found", () -> Kit.sizes(consumer).equals(List.of(3)));
            Kit.get(Kit.ADMIN.deleteTopics(List.of("regex-a")).all());
            Report.await("the deleted one is revoked", () -> Kit.sizes(consumer).equals(List.of(2)));
        }
    }

    private static void staticMember() throws Exception {
        List<String> topics = List.of(Kit.topic(4));
        try (var first = member("static")) {
            first.subscribe(topics);
            Set<TopicPartition> owned;
            try (var second = member("static", "group.instance.id", "two")) {
                second.subscribe(topics);
                Report.await("both have two", () -> Kit.sizes(first, second).equals(List.of(2, 2)));
                owned = Set.copyOf(second.assignment());
                try (var twin = member("static", "group.instance.id", "two")) {
                    twin.subscribe(topics);
                    refused(twin, UnreleasedInstanceIdException.class);
                }
            }
            int epoch = describe("static").groupEpoch().orElseThrow();
            try (var back = member("static", "group.instance.id", "two")) {
                back.subscribe(topics);
                Report.await("it is back", () -> Kit.sizes(first, back).equals(List.of(2, 2)));
                Report.same(owned, back.assignment(), "its partitions");
                Report.same(epoch, describe("static").groupEpoch().orElseThrow(), "epoch of the group");
            }
        }
    }

    private static void transactionalOffsets() throws Exception {
        TopicPartition partition = new TopicPartition(Kit.topic(1), 0);
        Kit.fill(partition.topic(), 3);
        try (var consumer = member("transactional");
            KafkaProducer<byte[], byte[]> producer = Kit.producer("transactional.id", "of-a-consumer-group")) {
            consumer.subscribe(List.of(partition.topic()));
            Kit.read(consumer, 3);
            producer.initTransactions();
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(3)), consumer.groupMetadata());
            producer.commitTransaction();
            Report.same(3L, consumer.committed(Set.of(partition)).get(partition).offset(), "offset");
        }
    }

    private static void mistakes() throws Exception {
        try (var consumer = member("mistakes")) {
            consumer.subscribe(new SubscriptionPattern("*.orders"));
            refused(consumer, InvalidRegularExpression.class);
        }
        try (var consumer = member("mistakes", "group.remote.assignor", "sticky")) {
            consumer.subscribe(List.of("any"));
            refused(consumer, UnsupportedAssignorException.class);
        }
        var group = new ConfigResource(ConfigResource.Type.GROUP, "mistakes");
        var change = new AlterConfigOp(new ConfigEntry("consumer.session.timeout.ms", "10"), AlterConfigOp.OpType.SET);
        Kit.fails(Kit.ADMIN.incrementalAlterConfigs(Map.of(group, List.of(change))).all(),
            InvalidConfigurationException.class);
    }

    /** Replaces one member after the other, to the new protocol and back. Nothing is read twice. */
    private static void migration(String group, String... classic) throws Exception {
        Application application = new Application(group);
        for (int i = 0; i < 2; i++) {
            application.start(classic);
        }
        application.awaitStable(GroupType.CLASSIC);
        for (GroupType type : List.of(GroupType.CONSUMER, GroupType.CLASSIC)) {
            for (int i = 0; i < 2; i++) {
                application.start(type == GroupType.CLASSIC ? classic : new String[] {"group.protocol", "consumer"});
                application.awaitStable(GroupType.CONSUMER);
                application.members.remove(0).stop();
                application.awaitStable(i == 1 ? type : GroupType.CONSUMER);
            }
        }
        application.finish();
    }

    private static void brokersAreKilled() throws Exception {
        Application application = new Application("killed");
        for (int i = 0; i < 3; i++) {
            application.start("group.protocol", "consumer", "enable.auto.commit", "true");
        }
        application.awaitStable(GroupType.CONSUMER);
        int changes = application.changes.get();
        int epoch = describe("killed").groupEpoch().orElseThrow();
        application.load.killEachBroker();
        Report.same(changes, application.changes.get(), "partitions that were assigned or revoked");
        Report.same(epoch, describe("killed").groupEpoch().orElseThrow(), "epoch of the group");
        application.finish();
    }

    /** Consumers on their own threads, which commit when they give up partitions. */
    private static final class Application {
        private final String group;
        private final String topic = Kit.topic(PARTITIONS);
        private final AtomicLongArray positions = new AtomicLongArray(PARTITIONS);
        private final Map<TopicPartition, Member> owners = new ConcurrentHashMap<>();
        private final AtomicInteger changes = new AtomicInteger();
        private final Queue<String> faults = new ConcurrentLinkedQueue<>();
        private final List<Member> members = new ArrayList<>();
        private final Load load =
            new Load(topic, PARTITIONS, () -> IntStream.range(0, PARTITIONS).mapToLong(positions::get).sum());

        Application(String group) throws Exception {
            this.group = group;
        }

        void start(String... settings) {
            List<String> all = new ArrayList<>(List.of(settings));
            all.addAll(List.of("group.id", group));
            members.add(new Member(Kit.consumer(all.toArray(new String[0]))));
        }

        void awaitStable(GroupType type) throws Exception {
            Report.await("the group is stable as " + type, () -> {
                Report.same(null, faults.peek(), "first fault");
                ConsumerGroupDescription found = describe(group);
                return found != null && found.type() == type && found.groupState() == GroupState.STABLE
                    && found.members().size() == members.size() && owners.size() == PARTITIONS
                    && Set.copyOf(owners.values()).equals(Set.copyOf(members));
            });
            load.awaitProgress();
        }

        void finish() throws Exception {
            long records = load.finish();
            for (Member member : members) {
                member.stop();
            }
            Report.same(null, faults.peek(), "first fault");
            var committed = Kit.get(Kit.ADMIN.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
            Report.same(records, committed.values().stream().mapToLong(OffsetAndMetadata::offset).sum(), "commits");
            // Kafka's tool would take minutes to check its files.
            Kit.get(Kit.ADMIN.deleteTopics(List.of(topic)).all());
        }

        private final class Member implements ConsumerRebalanceListener {
            private final KafkaConsumer<byte[], byte[]> consumer;
            private final Thread thread = new Thread(this::read);
            private volatile boolean isEnding;

            Member(KafkaConsumer<byte[], byte[]> consumer) {
                this.consumer = consumer;
                thread.setDaemon(true);
                thread.start();
            }

            private void read() {
                try (consumer) {
                    consumer.subscribe(List.of(topic), this);
                    while (!isEnding) {
                        for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Kit.POLL)) {
                            long expected = positions.getAndSet(record.partition(), record.offset() + 1);
                            if (expected != record.offset()) {
                                faults.add("read offset " + record.offset() + " instead of " + expected);
                            }
                        }
                    }
                } catch (KafkaException error) {
                    faults.add(error + ", caused by " + error.getCause());
                }
            }

            void stop() throws InterruptedException {
                isEnding = true;
                thread.join();
            }

            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                changes.addAndGet(partitions.size());
                for (TopicPartition partition : partitions) {
                    if (owners.put(partition, this) != null) {
                        faults.add(partition + " has two owners");
                    }
                }
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                changes.addAndGet(partitions.size());
                consumer.commitSync();
                partitions.forEach(owners::remove);
            }

            @Override
            public void onPartitionsLost(Collection<TopicPartition> partitions) {
                faults.add("a member was fenced, and has lost " + partitions);
            }
        }
    }

    private static void refused(KafkaConsumer<byte[], byte[]> consumer, Class<?> expected) throws Exception {
        Report.await("the consumer is refused", () -> {
            try {
                consumer.poll(Kit.POLL);
                return false;
            } catch (KafkaException error) {
                Report.same(expected, error.getClass(), "error");
                return true;
            }
        });
    }

    /** Returns null until the group exists. */
    private static ConsumerGroupDescription describe(String group) {
        try {
            return Kit.ADMIN.describeConsumerGroups(List.of(group)).all().get().get(group);
        } catch (java.util.concurrent.ExecutionException | InterruptedException missing) {
            return null;
        }
    }

    private static KafkaConsumer<byte[], byte[]> member(String group, String... more) {
        List<String> settings = new ArrayList<>(List.of(more));
        settings.addAll(List.of("group.id", group, "group.protocol", "consumer"));
        return Kit.consumer(settings.toArray(new String[0]));
    }
}
