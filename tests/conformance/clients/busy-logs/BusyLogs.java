import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes the topics {@code compacted} and {@code transactional}, which every client library has to
 * read to their end. The argument is the folder with the data of all brokers.
 *
 * <p>The file {@code TOPIC.keys} lists the keys that a consumer with {@code read_committed} gets.
 * The last one is {@code last}. Keys of aborted records begin with {@code aborted}.
 */
public final class BusyLogs {
    private static final Admin ADMIN = Admin.create(Connection.properties());
    private static final int SEGMENT_BYTES = 1 << 20;
    /** Two such values fit neither into a segment nor into a fetch with the default limit. */
    private static final int BIG = 600_000;
    /** Compaction removes the records with this key, except for the last one. */
    private static final String REPLACED = "replaced";

    private final String topic;
    private final List<String> keys = new ArrayList<>();
    private final KafkaProducer<String, byte[]> plain = producer("enable.idempotence", "false");
    private long end;

    private BusyLogs(String topic) throws Exception {
        this.topic = topic;
        ADMIN.createTopics(List.of(new NewTopic(topic, 1, Report.REPLICAS)
            .configs(Map.of("segment.bytes", "" + SEGMENT_BYTES)))).all().get();
        awaitEnd();
    }

    public static void main(String[] args) {
        Report.check("compacted", () -> new BusyLogs("compacted").compacted(Path.of(args[0])));
        Report.check("transactional", () -> new BusyLogs("transactional").transactional());
        Report.done();
    }

    /**
     * Each paragraph is a segment. Compaction keeps the last batch of an idempotent or transactional
     * producer even if no record is left, so each of these batches has a producer of its own.
     */
    private void compacted(Path data) throws Exception {
        replacedIdempotent();
        keep(BIG);
        replacedIdempotent();
        keep(10);
        end(replacedInTransaction(), true);
        keep(10);
        end(replacedInTransaction(), false);
        keep(10);
        replacedIdempotent();

        keep(BIG);
        send(plain, 10, REPLACED);

        keep(BIG);
        KafkaProducer<String, byte[]> committing = replacedInTransaction();

        keep(BIG);
        end(committing, true);
        KafkaProducer<String, byte[]> aborting = replacedInTransaction();

        keep(BIG);
        end(aborting, false);
        end(replacedInTransaction(), true);

        // No record of this segment is left.
        send(producer(), BIG, REPLACED);
        replacedIdempotent();

        // A batch without its first and last record, and one without any, before the next record.
        keep(BIG);
        send(plain, 10, REPLACED, kept(), REPLACED, kept(), REPLACED);
        replacedIdempotent();
        keys.add(REPLACED);
        send(plain, 10, REPLACED);

        // The active segment is not compacted, so its aborted record stays.
        keep(BIG);
        send(begun(aborting), 10, "aborted");
        end(aborting, false);
        finish(committing);

        compact(data, keys.size() + 1);
    }

    private void compact(Path data, int records) throws Exception {
        // Apache Kafka ends a response at the end of a segment, so that kafkajs and kafka-go stall
        // behind an empty batch there. With larger segments, its compaction joins them all.
        boolean joins = System.getenv("KLAMM_TARGET").equals("kafka");
        List<AlterConfigOp> changes = Map.of("cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0",
                "segment.bytes", "" + (joins ? 16 : 1) * SEGMENT_BYTES).entrySet().stream()
            .map(set -> new AlterConfigOp(new ConfigEntry(set.getKey(), set.getValue()), AlterConfigOp.OpType.SET))
            .toList();
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        ADMIN.incrementalAlterConfigs(Map.of(resource, changes)).all().get();
        List<Replica> replicas = new ArrayList<>();
        Report.await("all replicas are compacted", () -> {
            replicas.clear();
            replicas.addAll(Replica.all(data, topic + "-0"));
            return replicas.size() == Report.REPLICAS
                && replicas.stream().allMatch(replica -> replica.records == records);
        });
        Set<String> wanted = joins ? Set.of("idempotent inside", "transactional inside")
            : Set.of("idempotent inside", "transactional inside", "idempotent last", "transactional last");
        for (Replica replica : replicas) {
            Report.require(replica.emptyBatches.containsAll(wanted), "empty batches: " + replica.emptyBatches);
        }
    }

    /**
     * Transactions of two producers overlap, and span segments. Only one of them is aborted, because
     * kafkajs returns records of overlapping aborted transactions, also from Apache Kafka.
     */
    private void transactional() throws Exception {
        KafkaProducer<String, byte[]> first = transactionalProducer("first");
        KafkaProducer<String, byte[]> second = transactionalProducer("second");
        for (int round = 0; round < 6; round++) {
            boolean firstCommits = round % 3 != 0;
            boolean secondCommits = round % 3 != 1;
            first.beginTransaction();
            second.beginTransaction();
            for (int batch = 0; batch < 2; batch++) {
                int size = round < 3 ? BIG / 4 : 10;
                send(first, size, key(firstCommits), key(firstCommits));
                send(second, size, key(secondCommits), key(secondCommits));
                if (round % 2 == 1) {
                    keep(10);
                }
            }
            end(second, secondCommits);
            end(first, firstCommits);
        }
        // Some responses contain nothing but aborted records.
        second.beginTransaction();
        for (int batch = 0; batch < 3; batch++) {
            send(second, BIG, key(false));
        }
        end(second, false);
        finish(first);
    }

    private void finish(KafkaProducer<String, byte[]> producer) throws Exception {
        keys.add("last");
        send(begun(producer), 10, "last");
        end(producer, true);
        Files.write(Path.of(System.getenv("KLAMM_SCRATCH"), topic + ".keys"), keys);
    }

    private String key(boolean commits) {
        return commits ? kept() : "aborted-" + end;
    }

    /** Returns a new key that readers have to get. */
    private String kept() {
        keys.add("key-" + keys.size());
        return keys.get(keys.size() - 1);
    }

    private void keep(int size) throws Exception {
        send(plain, size, kept());
    }

    private void replacedIdempotent() throws Exception {
        try (KafkaProducer<String, byte[]> producer = producer()) {
            send(producer, 10, REPLACED, REPLACED);
        }
    }

    /** Returns a new producer with an open transaction. */
    private KafkaProducer<String, byte[]> replacedInTransaction() throws Exception {
        KafkaProducer<String, byte[]> producer = begun(transactionalProducer("at-" + end));
        send(producer, 10, REPLACED, REPLACED);
        return producer;
    }

    /** Writes one batch. */
    private void send(KafkaProducer<String, byte[]> producer, int size, String... batch) throws Exception {
        List<Future<?>> sent = new ArrayList<>();
        for (String key : batch) {
            sent.add(producer.send(new ProducerRecord<>(topic, key, new byte[size])));
        }
        producer.flush();
        for (Future<?> future : sent) {
            future.get();
        }
        end += batch.length;
    }

    /** Ends a transaction, and waits for its marker, which may be written after the response. */
    private void end(KafkaProducer<String, byte[]> producer, boolean commits) throws Exception {
        if (commits) {
            producer.commitTransaction();
        } else {
            producer.abortTransaction();
        }
        end++;
        awaitEnd();
    }

    private void awaitEnd() throws Exception {
        TopicPartition partition = new TopicPartition(topic, 0);
        Report.await(topic + " ends at " + end, () -> {
            try {
                return ADMIN.listOffsets(Map.of(partition, OffsetSpec.latest()))
                    .partitionResult(partition).get().offset() >= end;
            } catch (Exception noLeaderYet) {
                return false;
            }
        });
    }

    private static KafkaProducer<String, byte[]> begun(KafkaProducer<String, byte[]> producer) {
        producer.beginTransaction();
        return producer;
    }

    private KafkaProducer<String, byte[]> transactionalProducer(String name) {
        KafkaProducer<String, byte[]> producer = producer("transactional.id", topic + "-" + name);
        producer.initTransactions();
        return producer;
    }

    /** Returns a producer that sends only when it is flushed. */
    private static KafkaProducer<String, byte[]> producer(String... settings) {
        Map<String, Object> config = Connection.properties();
        config.putAll(Map.of("linger.ms", "30000", "batch.size", "" + (BIG + 1000), "retry.backoff.ms", "10",
            "acks", "all", "enable.idempotence", "true"));
        for (int i = 0; i < settings.length; i += 2) {
            config.put(settings[i], settings[i + 1]);
        }
        return new KafkaProducer<>(config, new StringSerializer(), new ByteArraySerializer());
    }
}
