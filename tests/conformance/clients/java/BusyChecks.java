import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** The client at full speed, with its default settings. The key of a record is its number. */
final class BusyChecks {
    private static final int PARTITIONS = 3;
    private static final int RECORDS = 10_000;
    private static final int TRANSACTIONS = 10;
    private static final int TRANSACTION_RECORDS_MAX = 3_000;
    private static final long TRANSACTION_NANOS = 100_000_000;
    private static final byte[] VALUE = new byte[1000];

    private BusyChecks() {
    }

    static void run() {
        Report.check("busy/idempotent", BusyChecks::idempotent);
        Report.check("busy/transactional", BusyChecks::transactional);
        Report.check("busy/read-compacted", () -> readLog("compacted"));
        Report.check("busy/read-transactional", () -> readLog("transactional"));
    }

    private static void idempotent() throws Exception {
        String topic = Kit.topic(PARTITIONS);
        List<Future<?>> sent = new ArrayList<>();
        // The default since 3.0.
        try (KafkaProducer<byte[], byte[]> producer = Kit.producer("enable.idempotence", "true")) {
            while (sent.size() < RECORDS) {
                send(producer, topic, sent);
            }
        }
        eachOnce(topic, sent);
    }

    private static void transactional() throws Exception {
        String topic = Kit.topic(PARTITIONS);
        List<Future<?>> sent = new ArrayList<>();
        try (KafkaProducer<byte[], byte[]> producer = Kit.producer("transactional.id", "busy")) {
            producer.initTransactions();
            for (int i = 0; i < TRANSACTIONS; i++) {
                producer.beginTransaction();
                long started = System.nanoTime();
                int limit = sent.size() + TRANSACTION_RECORDS_MAX;
                do {
                    send(producer, topic, sent);
                } while (sent.size() < limit && System.nanoTime() - started < TRANSACTION_NANOS);
                producer.commitTransaction();
            }
        }
        eachOnce(topic, sent);
    }

    private static void send(KafkaProducer<byte[], byte[]> producer, String topic, List<Future<?>> sent) {
        sent.add(producer.send(new ProducerRecord<>(topic, Kit.bytes("" + sent.size()), VALUE)));
    }

    private static void eachOnce(String topic, List<Future<?>> sent) throws Exception {
        for (Future<?> future : sent) {
            Kit.get(future);
        }
        Map<Integer, Integer> last = new HashMap<>();
        // A key has one partition, so rising numbers in each rule out duplicates.
        for (ConsumerRecord<byte[], byte[]> record : read(topic, PARTITIONS, sent.size())) {
            int number = Integer.parseInt(Kit.string(record.key()));
            Integer before = last.put(record.partition(), number);
            Report.require(before == null || before < number, number + " follows " + before);
        }
    }

    private static void readLog(String topic) throws Exception {
        List<String> keys = Files.readAllLines(Path.of(System.getenv("KLAMM_SCRATCH"), topic + ".keys"));
        List<String> found = new ArrayList<>();
        read(topic, 1, keys.size()).forEach(record -> found.add(Kit.string(record.key())));
        Report.same(keys, found, "keys");
    }

    private static List<ConsumerRecord<byte[], byte[]>> read(String topic, int partitions, int count) {
        try (KafkaConsumer<byte[], byte[]> consumer = Kit.consumer("isolation.level", "read_committed")) {
            List<TopicPartition> all = Kit.partitions(topic, partitions);
            consumer.assign(all);
            return Kit.read(consumer, count);
        }
    }
}
