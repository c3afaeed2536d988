import java.io.BufferedOutputStream;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes numbered records with the default settings until SIGTERM, and a line for the result of each. The arguments are
 * the brokers, the topic, a file for the lines, a name, and the records per second; 0 is as many as possible.
 */
public class Writer {
    private static volatile boolean isStopped;

    public static void main(String[] arguments) throws Exception {
        var ended = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isStopped = true;
            while (ended.getCount() > 0) {
                LockSupport.parkNanos(10_000_000);
            }
        }));
        long rate = Long.parseLong(arguments[4]);
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        try (var lines = new PrintStream(new BufferedOutputStream(new FileOutputStream(arguments[2])));
                var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.partitionsFor(arguments[1]);
            long start = System.nanoTime();
            for (long number = 0; !isStopped; number++) {
                var value = arguments[3] + ":" + number;
                producer.send(new ProducerRecord<>(arguments[1], "key" + number % 97, value), (sent, error) ->
                        lines.println(error == null ? sent.partition() + " " + sent.offset() + " " + value : "error " + error));
                if (rate > 0) {
                    lines.flush();
                    LockSupport.parkNanos(start + number * 1_000_000_000L / rate - System.nanoTime());
                }
            }
        } finally {
            ended.countDown();
        }
    }
}
