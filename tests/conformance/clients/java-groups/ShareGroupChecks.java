import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Share groups (KIP-932). */
final class ShareGroupChecks {
    private static final String[] EARLIEST = {"share.auto.offset.reset", "earliest"};
    private static final String[] EXPLICIT = {"share.acknowledgement.mode", "explicit"};

    private ShareGroupChecks() {
    }

    static void run() {
        Report.check("share/dead-letters", ShareGroupChecks::deadLetters);
        Report.check("share/record-limit", ShareGroupChecks::recordLimit);
        Report.check("share/read-committed", ShareGroupChecks::readCommitted);
        Report.check("share/offsets", ShareGroupChecks::offsets);
        Report.check("share/by-duration", ShareGroupChecks::byDuration);
        Report.check("share/mistakes", ShareGroupChecks::mistakes);
        Report.check("share/brokers-are-killed", ShareGroupChecks::brokersAreKilled);
    }

    /** Record 0 is accepted after a renewal, 1 is rejected, and 2 is released until its last delivery. */
    private static void deadLetters() throws Exception {
        String topic = Kit.topic(1);
        String letters = Kit.named("dlq.letters", 1, "errors.deadletterqueue.group.enable", "true");
        Kit.fill(topic, 3);
        Kit.get(configure("letters", "share.auto.offset.reset", "earliest", "share.delivery.count.limit", "3",
            "errors.deadletterqueue.topic.name", letters, "errors.deadletterqueue.copy.record.enable", "true"));
        List<String> seen = new ArrayList<>();
        try (var member = member("letters", topic, EXPLICIT)) {
            Report.await("all records are finished", () -> {
                for (var record : member.poll(Kit.POLL)) {
                    boolean isFirst = seen.isEmpty();
                    seen.add(record.offset() + "x" + record.deliveryCount().orElseThrow());
                    var types = List.of(isFirst ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT,
                        AcknowledgeType.REJECT, AcknowledgeType.RELEASE);
                    member.acknowledge(record, types.get((int) record.offset()));
                }
                member.commitSync().values().forEach(error -> Report.require(error.isEmpty(), "" + error));
                return start("letters", topic) == 3;
            });
        }
        Report.same(List.of("0x1", "0x1", "1x1", "2x1", "2x2", "2x3"), seen.stream().sorted().toList(), "deliveries");
        var found = Kit.readAll(letters, 2);
        Report.same(Kit.values(3).subList(1, 3), Kit.text(found), "values of the letters");
        List<String> headers = new ArrayList<>();
        found.get(1).headers().forEach(header -> headers.add(header.key() + "=" + Kit.string(header.value())));
        var expected = List.of("topic=" + topic, "partition=0", "offset=2", "group=letters", "delivery.count=3",
            "message=Offset delivery count exceeded the threshold.");
        Report.same(expected.stream().map(one -> "__dlq.errors." + one).toList(), headers, "headers");
    }

    /** Two members work on one batch. The records of one that closes go to the other. */
    private static void recordLimit() throws Exception {
        String topic = Kit.topic(1);
        Kit.fill(topic, 10);
        Kit.get(configure("limit", EARLIEST));
        String[] settings = {EXPLICIT[0], EXPLICIT[1], "share.acquire.mode", "record_limit", "max.poll.records", "4"};
        try (var second = member("limit", topic, settings)) {
            try (var first = member("limit", topic, settings)) {
                Report.same(List.of(0L, 1L, 2L, 3L), offsets(next(first)), "first records");
                var taken = next(second);
                Report.same(List.of(4L, 5L, 6L, 7L), offsets(taken), "next records");
                taken.forEach(second::acknowledge);
            }
            List<Long> rest = new ArrayList<>();
            while (rest.size() < 6) {
                var taken = next(second);
                taken.forEach(second::acknowledge);
                rest.addAll(offsets(taken));
            }
            Report.same(List.of(0L, 1L, 2L, 3L, 8L, 9L), rest.stream().sorted().toList(), "the rest");
        }
    }

    private static void readCommitted() throws Exception {
        String topic = Kit.topic(1);
        Kit.get(configure("committed", EARLIEST[0], EARLIEST[1], "share.isolation.level", "read_committed"));
        try (var producer = Kit.producer("transactional.id", "share"); var member = member("committed", topic)) {
            producer.initTransactions();
            producer.beginTransaction();
            Kit.send(producer, topic, List.of("aborted", "aborted"));
            producer.abortTransaction();
            producer.beginTransaction();
            Kit.send(producer, topic, List.of("committed"));
            producer.commitTransaction();
            Report.same(List.of("committed"), Kit.text(next(member)), "records");
            Report.await("the markers are finished, too",
                () -> member.poll(Kit.POLL).isEmpty() && start("committed", topic) == 5);
        }
    }

    private static void offsets() throws Exception {
        String topic = Kit.topic(1);
        TopicPartition partition = new TopicPartition(topic, 0);
        Kit.fill(topic, 10);
        try (var member = member("offsets", topic)) {
            Report.await("it begins at the end", () -> member.poll(Kit.POLL).isEmpty() && start("offsets", topic) == 10);
            Kit.fails(Kit.ADMIN.alterShareGroupOffsets("offsets", Map.of(partition, 7L)).all(), GroupNotEmptyException.class);
            Kit.get(Kit.ADMIN.createPartitions(Map.of(topic, NewPartitions.increaseTo(2))).all());
            try (var producer = Kit.producer()) {
                Kit.get(producer.send(new ProducerRecord<>(topic, 1, null, Kit.bytes("early"))));
            }
            Report.same(List.of("early"), Kit.text(next(member)), "records of the new partition");
            member.commitSync();
        }
        awaitEmpty("offsets");
        Kit.get(Kit.ADMIN.alterShareGroupOffsets("offsets", Map.of(partition, 7L)).all());
        Report.same(3L, info("offsets", topic).lag().orElseThrow(), "lag");
        try (var member = member("offsets", topic)) {
            Report.same(List.of(7L, 8L, 9L), offsets(next(member)), "records after the change");
        }
        awaitEmpty("offsets");
        Kit.get(Kit.ADMIN.deleteShareGroupOffsets("offsets", Set.of(topic)).all());
        Report.same(-1L, start("offsets", topic), "start");
        Kit.get(Kit.ADMIN.deleteShareGroups(List.of("offsets")).all());
    }

    private static void byDuration() throws Exception {
        String topic = Kit.topic(1);
        try (var producer = Kit.producer()) {
            for (long hours : List.of(3L, 1L)) {
                long time = System.currentTimeMillis() - hours * 3_600_000;
                Kit.get(producer.send(new ProducerRecord<>(topic, 0, time, null, Kit.bytes(hours + " hours"))));
            }
        }
        Kit.get(configure("duration", EARLIEST[0], "by_duration:PT2H"));
        try (var member = member("duration", topic)) {
            Report.same(List.of("1 hours"), Kit.text(next(member)), "records");
        }
    }

    private static void mistakes() throws Exception {
        for (String setting : List.of("share.auto.offset.reset=by_duration:1h", "share.isolation.level=committed",
            "share.record.lock.duration.ms=100", "share.delivery.count.limit=11", "errors.deadletterqueue.topic.name=__x")) {
            Kit.fails(configure("mistakes", setting.split("=")), InvalidConfigurationException.class);
        }
    }

    /** Every record arrives, and none whose acknowledgement was confirmed arrives again. */
    private static void brokersAreKilled() throws Exception {
        final int partitions = 3;
        String topic = Kit.topic(partitions);
        Kit.get(configure("share-killed", EARLIEST));
        BitSet seen = new BitSet();
        BitSet confirmed = new BitSet();
        AtomicLong read = new AtomicLong();
        AtomicBoolean isEnding = new AtomicBoolean();
        Queue<String> faults = new ConcurrentLinkedQueue<>();
        Runnable work = () -> {
            try (var member = member("share-killed", topic)) {
                while (!isEnding.get()) {
                    var records = member.poll(Kit.POLL);
                    synchronized (seen) {
                        for (var record : records) {
                            if (confirmed.get(number(record))) {
                                faults.add("record " + number(record) + " has arrived again");
                            }
                            seen.set(number(record));
                        }
                        read.set(seen.cardinality());
                    }
                    member.commitSync().forEach((partition, error) -> {
                        synchronized (seen) {
                            records.records(partition.topicPartition()).stream().filter(record -> error.isEmpty())
                                .forEach(record -> confirmed.set(number(record)));
                        }
                    });
                }
            } catch (RuntimeException error) {
                faults.add(error + ", caused by " + error.getCause());
            }
        };
        List<Thread> members = java.util.stream.Stream.generate(() -> new Thread(work)).limit(4).toList();
        members.forEach(Thread::start);
        try {
            Load load = new Load(topic, partitions, read::get);
            load.killEachBroker();
            Report.same(load.finish(), read.get(), "records");
            Report.await("the lag is 0", () -> java.util.Optional.ofNullable(info("share-killed", topic))
                .flatMap(SharePartitionOffsetInfo::lag).orElse(-1L) == 0);
        } finally {
            isEnding.set(true);
            for (Thread member : members) {
                member.join();
            }
            Report.same(null, faults.peek(), "first fault");
        }
        Kit.get(Kit.ADMIN.deleteTopics(List.of(topic)).all());
    }

    private static int number(ConsumerRecord<byte[], byte[]> record) {
        return (int) ByteBuffer.wrap(record.value()).getLong();
    }

    private static List<ConsumerRecord<byte[], byte[]>> next(KafkaShareConsumer<byte[], byte[]> member) throws Exception {
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        Report.await("records arrive", () -> {
            member.poll(Kit.POLL).forEach(records::add);
            return !records.isEmpty();
        });
        return records;
    }

    private static List<Long> offsets(List<ConsumerRecord<byte[], byte[]>> records) {
        return records.stream().map(ConsumerRecord::offset).toList();
    }

    /** A consumer that closes while its coordinator moves does not say goodbye again, so its session has to end. */
    private static void awaitEmpty(String group) throws InterruptedException {
        Report.await("the group is empty", () -> {
            try {
                return Kit.ADMIN.describeShareGroups(List.of(group)).all().get().get(group).members().isEmpty();
            } catch (java.util.concurrent.ExecutionException | InterruptedException moving) {
                return false;
            }
        });
    }

    /** The state of a topic's first partition; null if there is none. */
    private static SharePartitionOffsetInfo info(String group, String topic) {
        try {
            var offsets = Kit.ADMIN.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()));
            return offsets.partitionsToOffsetInfo(group).get().get(new TopicPartition(topic, 0));
        } catch (java.util.concurrent.ExecutionException | InterruptedException missing) {
            return null;
        }
    }

    private static long start(String group, String topic) {
        SharePartitionOffsetInfo info = info(group, topic);
        return info == null ? -1 : info.startOffset();
    }

    private static KafkaFuture<Void> configure(String group, String... settings) {
        List<AlterConfigOp> changes = new ArrayList<>();
        for (int i = 0; i < settings.length; i += 2) {
            changes.add(new AlterConfigOp(new ConfigEntry(settings[i], settings[i + 1]), AlterConfigOp.OpType.SET));
        }
        return Kit.ADMIN.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), changes)).all();
    }

    private static KafkaShareConsumer<byte[], byte[]> member(String group, String topic, String... settings) {
        Map<String, Object> config = new HashMap<>(Connection.properties());
        config.put("group.id", group);
        for (int i = 0; i < settings.length; i += 2) {
            config.put(settings[i], settings[i + 1]);
        }
        var member = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        member.subscribe(List.of(topic));
        return member;
    }
}
