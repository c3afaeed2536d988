import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Counts records with exactly_once_v2, while instances and the broker are replaced. Each record
 * raises the committed count of its key by exactly one.
 */
final class ExactlyOnceChecks {
    private static final int KEYS = 5;
    private static final int RECORDS = 200;
    private static final Map<String, Long> LAST = new HashMap<>();
    private static KafkaConsumer<String, Long> output;
    private static KafkaProducer<String, String> input;
    private static int sent;

    private ExactlyOnceChecks() {
    }

    static void run() throws Exception {
        try (Admin admin = Admin.create(Connection.properties())) {
            admin.createTopics(List.of(new NewTopic("events", 2, Report.REPLICAS),
                new NewTopic("totals", 1, Report.REPLICAS))).all().get();
        }
        Map<String, Object> acknowledged = Connection.properties();
        acknowledged.put("acks", "all");
        input = new KafkaProducer<>(acknowledged, new StringSerializer(), new StringSerializer());
        Map<String, Object> committed = Connection.properties();
        committed.put("isolation.level", "read_committed");
        output = new KafkaConsumer<>(committed, new StringDeserializer(), new LongDeserializer());
        TopicPartition totals = new TopicPartition("totals", 0);
        output.assign(List.of(totals));
        output.seekToBeginning(List.of(totals));
        KafkaStreams[] running = {start("first")};
        Report.check("exactly-once/counts", ExactlyOnceChecks::count);
        Report.check("exactly-once/another-instance-takes-over", () -> {
            KafkaStreams next = start("second");
            // The old instance is not asked to commit.
            running[0].close(Duration.ZERO);
            running[0] = next;
            count();
        });
        Report.check("exactly-once/the-broker-crashes", () -> {
            send(RECORDS);
            Report.restartBroker("kill");
            count();
        });
        running[0].close(Duration.ofSeconds(20));
    }

    private static void count() throws Exception {
        send(RECORDS);
        Report.await("all records are counted", () -> {
            for (ConsumerRecord<String, Long> record : output.poll(Duration.ofMillis(100))) {
                long before = LAST.getOrDefault(record.key(), 0L);
                Report.same(before + 1, record.value(), "count of " + record.key());
                LAST.put(record.key(), record.value());
            }
            return LAST.values().stream().mapToLong(Long::longValue).sum() == sent;
        });
    }

    private static void send(int count) throws Exception {
        for (int i = 0; i < count; i++) {
            input.send(new ProducerRecord<>("events", "key-" + i % KEYS, "event")).get();
            sent++;
        }
    }

    private static KafkaStreams start(String name) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("events", Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey()
            .count()
            .toStream()
            .to("totals", Produced.with(Serdes.String(), Serdes.Long()));
        Properties config = new Properties();
        config.putAll(Connection.properties());
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, "exactly-once");
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 50);
        // Otherwise the store hides counts between two commits.
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        config.put(StreamsConfig.STATE_DIR_CONFIG,
            Path.of(System.getenv("KLAMM_SCRATCH"), "exactly-" + name).toString());
        config.put(StreamsConfig.REPLICATION_FACTOR_CONFIG, (int) Report.REPLICAS);
        StreamsChecks.chooseProtocol(config);
        config.put("auto.offset.reset", "earliest");
        config.put("reconnect.backoff.max.ms", "200");
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.start();
        return streams;
    }
}
