import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A Flink job writes numbers with an exactly-once sink, and recovers from its checkpoints twice. */
public final class FlinkChecks {
    private static final int PARTITIONS = 3;
    private static final int RECORDS = 20_000;
    private static final int RECORDS_PER_CHECKPOINT = 2_000;
    /** The failures that have happened. The tasks of a local cluster run in this JVM. */
    private static final Set<String> FAILURES = ConcurrentHashMap.newKeySet();

    private FlinkChecks() {
    }

    public static void main(String[] args) {
        // After a failure, the first finds open transactions by trying ids, and the second lists them.
        Report.check("exactly-once/incrementing-ids", () -> exactlyOnce(TransactionNamingStrategy.INCREMENTING));
        Report.check("exactly-once/pooled-ids", () -> exactlyOnce(TransactionNamingStrategy.POOLING));
        Report.done();
    }

    private static void exactlyOnce(TransactionNamingStrategy naming) throws Exception {
        String topic = naming.name();
        try (Admin admin = Admin.create(Connection.properties())) {
            admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, Report.REPLICAS))).all().get();
        }
        FAILURES.clear();
        var numbers = new DataGeneratorSource<Long>(number -> number, RECORDS,
            RateLimiterStrategy.perCheckpoint(RECORDS_PER_CHECKPOINT), Types.LONG);
        StreamExecutionEnvironment job = StreamExecutionEnvironment.createLocalEnvironment(2, configuration());
        job.enableCheckpointing(200);
        job.fromSource(numbers, WatermarkStrategy.noWatermarks(), "numbers")
            .map(new Failing(topic))
            .sinkTo(sink(topic, naming));
        job.execute();

        Report.same(Set.of("in a transaction", "after a checkpoint"), FAILURES, "failures");
        List<Long> committed = read(topic, "read_committed");
        Report.same(RECORDS, committed.size(), "committed records");
        Report.require(committed.stream().sorted().toList().equals(LongStream.range(0, RECORDS).boxed().toList()),
            "some numbers are missing, and others are repeated");
        Report.require(read(topic, "read_uncommitted").size() > RECORDS, "no record was aborted");
    }

    private static Configuration configuration() {
        String scratch = System.getenv("KLAMM_SCRATCH");
        Configuration configuration = Configuration.fromMap(Map.of(
            "restart-strategy.type", "fixed-delay",
            // Any failure other than the two planned ones ends the job.
            "restart-strategy.fixed-delay.attempts", "2",
            "restart-strategy.fixed-delay.delay", "0 s",
            "jobmanager.execution.failover-strategy", "full",
            "io.tmp.dirs", scratch,
            "web.tmpdir", scratch,
            "rest.bind-port", "0"));
        for (String key : List.of("rest.address", "rest.bind-address", "jobmanager.rpc.address",
            "jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host")) {
            configuration.setString(key, "127.0.0.1");
        }
        return configuration;
    }

    private static KafkaSink<String> sink(String topic, TransactionNamingStrategy naming) {
        Properties properties = new Properties();
        properties.putAll(Connection.properties());
        // Flink's default of an hour is above the default of the brokers' transaction.max.timeout.ms.
        properties.put("transaction.timeout.ms", "900000");
        return KafkaSink.<String>builder()
            .setKafkaProducerConfig(properties)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(topic)
            .setTransactionNamingStrategy(naming)
            .setRecordSerializer(KafkaRecordSerializationSchema.builder().setTopic(topic)
                .setKeySerializationSchema(new SimpleStringSchema())
                .setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
    }

    /** Reads up to the high watermark, so a transaction that was left open fails the check. */
    private static List<Long> read(String topic, String isolation) throws InterruptedException {
        var partitions = IntStream.range(0, PARTITIONS).mapToObj(number -> new TopicPartition(topic, number)).toList();
        List<Long> numbers = new ArrayList<>();
        try (var all = consumer("read_uncommitted"); var consumer = consumer(isolation)) {
            Map<TopicPartition, Long> ends = all.endOffsets(partitions);
            consumer.assign(partitions);
            Report.await("the end of " + topic, () -> {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> numbers.add(Long.valueOf(record.value())));
                return partitions.stream().allMatch(partition -> consumer.position(partition) >= ends.get(partition));
            });
        }
        return numbers;
    }

    private static KafkaConsumer<String, String> consumer(String isolation) {
        Map<String, Object> config = Connection.properties();
        config.putAll(Map.of("isolation.level", isolation, "auto.offset.reset", "earliest", "max.poll.records", RECORDS));
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    /** Passes the numbers on, and fails the job twice, each time after a checkpoint of this attempt. */
    private static final class Failing implements MapFunction<Long, String>, CheckpointedFunction, CheckpointListener {
        private final String topic;
        private boolean isRestored;
        private int checkpoints;
        /** The last number that the sink got after the last checkpoint began. */
        private Long uncommitted;

        Failing(String topic) {
            this.topic = topic;
        }

        /** Fails when the brokers have a record that no checkpoint covers. The sink has to abort it. */
        @Override
        public String map(Long number) throws Exception {
            if (!isRestored && checkpoints >= 2 && uncommitted != null && FAILURES.add("in a transaction")) {
                Report.await("the record is written", this::isWritten);
                throw new IllegalStateException("planned failure");
            }
            uncommitted = number;
            return number.toString();
        }

        /** Fails while transactions are being committed. The sink has to commit them, perhaps again. */
        @Override
        public void notifyCheckpointComplete(long id) {
            if (++checkpoints >= 2 && isRestored && FAILURES.add("after a checkpoint")) {
                throw new IllegalStateException("planned failure");
            }
        }

        @Override
        public void initializeState(FunctionInitializationContext context) {
            isRestored = context.isRestored();
        }

        @Override
        public void snapshotState(FunctionSnapshotContext context) {
            uncommitted = null;
        }

        private boolean isWritten() {
            try {
                return read(topic, "read_uncommitted").contains(uncommitted);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        }
    }
}
