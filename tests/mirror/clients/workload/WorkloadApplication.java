import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * A producer, or the only member of a group. It appends each value that was acknowledged or delivered to the file with
 * its name. After an error it starts again, as it would under a supervisor.
 */
class WorkloadApplication extends Thread {
    /** The pause between two writes, and the longest poll. */
    private static final Duration PACE = Duration.ofMillis(400);
    private static final int PARTITIONS = 2;
    /** Makes values unique across applications and restarts. */
    private static final AtomicLong serial = new AtomicLong();

    private final Path folder;
    private final String kind;
    private final String topic;
    private final Properties settings = new Properties();
    private volatile boolean isStopped;

    WorkloadApplication(Path folder, String brokers, String name, String kind, String topic) {
        super(name);
        this.folder = folder;
        this.kind = kind;
        this.topic = topic;
        settings.put("bootstrap.servers", brokers);
        settings.put("enable.metrics.push", false);
        settings.put("metric.reporters", "");
    }

    void requestStop() {
        isStopped = true;
    }

    @Override
    public void run() {
        while (!isStopped) {
            try {
                switch (kind) {
                    case "plain" -> produce();
                    case "transactional" -> produceTransactions();
                    case "classic", "consumer", "assign" -> consume();
                    case "share" -> consumeShared();
                    case "streams" -> count();
                    default -> throw new AssertionError(kind);
                }
            } catch (Exception error) {
                System.out.println(Instant.now() + " " + getName() + " starts again after " + error);
                pause();
            }
        }
    }

    private void produce() throws Exception {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int round = 0; !isStopped; round++) {
                note(send(producer, round % PARTITIONS, "plain"));
                pause();
            }
        }
    }

    private void produceTransactions() throws Exception {
        settings.put("transactional.id", getName());
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int round = 1; !isStopped; round++) {
                producer.beginTransaction();
                if (round % 3 == 0) {
                    send(producer, round % PARTITIONS, "aborted");
                    producer.abortTransaction();
                } else {
                    var values = List.of(send(producer, 0, "committed"), send(producer, 1, "committed"));
                    producer.commitTransaction();
                    values.forEach(this::note);
                }
                pause();
            }
        }
    }

    /** Returns the value once it is acknowledged. Values are too long to pass a size fence. */
    private String send(KafkaProducer<String, String> producer, int partition, String prefix) throws Exception {
        var value = prefix + "-record-" + serial.incrementAndGet();
        producer.send(new ProducerRecord<>(topic, partition, null, value)).get();
        return value;
    }

    private void consume() {
        settings.put("group.id", getName());
        settings.put("group.protocol", kind.equals("consumer") ? "consumer" : "classic");
        settings.put("isolation.level", "read_committed");
        settings.put("enable.auto.commit", false);
        // Only a new group may start at the beginning. Later, a reset would hide a lost or impossible offset.
        settings.put("auto.offset.reset", Files.exists(folder.resolve(getName())) ? "none" : "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (kind.equals("assign")) {
                consumer.assign(List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1)));
            } else {
                consumer.subscribe(List.of(topic));
            }
            while (!isStopped) {
                var records = consumer.poll(PACE);
                records.forEach(record -> note(record.value()));
                if (!records.isEmpty()) {
                    consumer.commitSync();
                }
            }
        }
    }

    private void consumeShared() {
        settings.put("group.id", getName());
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!isStopped) {
                // Each poll acknowledges the records of the previous one.
                consumer.poll(PACE).forEach(record -> note(record.value()));
            }
        }
    }

    /** Counts values by their length, which needs a repartition topic and a changelog. */
    private void count() throws IOException {
        settings.put("application.id", getName());
        settings.put("group.protocol", "streams");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("commit.interval.ms", 1000);
        settings.put("repartition.purge.interval.ms", 1000);
        settings.put("state.dir", Files.createTempDirectory(folder, "state").toString());
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        var builder = new StreamsBuilder();
        builder.<String, String>stream(topic)
                .peek((key, value) -> note(value))
                .groupBy((key, value) -> "length-" + value.length(), Grouped.as("counts"))
                .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")));
        var streams = new KafkaStreams(builder.build(), settings);
        try {
            streams.start();
            while (!isStopped && streams.state() != KafkaStreams.State.ERROR) {
                pause();
            }
        } finally {
            // By default the member stays until its session ends, and a promotion would wait for that.
            streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        }
    }

    private void note(String value) {
        try {
            Files.writeString(
                    folder.resolve(getName()), value + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static void pause() {
        LockSupport.parkNanos(PACE.toNanos());
    }
}
