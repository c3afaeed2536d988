import java.io.BufferedOutputStream;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads as a member of a group until SIGTERM, and writes a line for each record. The arguments are the brokers, the
 * topic, a file for the lines, the group, and its protocol.
 */
public class Reader {
    private static volatile boolean isStopped;

    public static void main(String[] arguments) throws Exception {
        var ended = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isStopped = true;
            while (ended.getCount() > 0) {
                LockSupport.parkNanos(10_000_000);
            }
        }));
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0],
                "group.id", arguments[3],
                "group.protocol", arguments[4],
                "auto.offset.reset", "earliest");
        try (var lines = new PrintStream(new BufferedOutputStream(new FileOutputStream(arguments[2])));
                var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            // The automatic commit gives up when its coordinator is killed, and records would be repeated on any broker.
            consumer.subscribe(List.of(arguments[1]), new ConsumerRebalanceListener() {
                public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                    consumer.commitSync();
                }

                public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}
            });
            while (!isStopped) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    lines.println(record.partition() + " " + record.offset() + " " + record.value());
                }
                lines.flush();
            }
            consumer.commitSync();
        } finally {
            ended.countDown();
        }
    }
}
