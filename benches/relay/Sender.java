import java.util.Properties;
import java.util.Random;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Offers records to Kafka's client at a constant rate. producers.py describes the arguments and the output. */
public class Sender {
    private static final StringBuffer LATENCIES = new StringBuffer();

    public static void main(String[] arguments) throws InterruptedException {
        String topic = arguments[0];
        int rate = Integer.parseInt(arguments[1]);
        byte[] value = new byte[Integer.parseInt(arguments[2])];
        new Random().nextBytes(value);
        var settings = new Properties();
        for (int at = 5; at < arguments.length; at++) {
            String[] setting = arguments[at].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(topic);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        // On its own thread, because `send` blocks while the buffer is full.
        new Thread(() -> offer(producer, topic, value, rate)).start();
        Thread.sleep(1000 * Long.parseLong(arguments[3]));
        LATENCIES.setLength(0);
        System.out.println("warm");
        Thread.sleep(1000 * Long.parseLong(arguments[4]));
        System.out.println(LATENCIES);
        // A producer that is too slow would need minutes for its backlog.
        Runtime.getRuntime().halt(0);
    }

    private static void offer(KafkaProducer<byte[], byte[]> producer, String topic, byte[] value, int rate) {
        long started = System.nanoTime();
        for (long number = 0; ; number++) {
            while (System.nanoTime() - started < number * 1_000_000_000L / rate) {
                LockSupport.parkNanos(1_000_000);
            }
            long sent = System.nanoTime();
            producer.send(new ProducerRecord<>(topic, value), (metadata, error) -> {
                if (error != null) {
                    fail(error);
                }
                LATENCIES.append((System.nanoTime() - sent) / 1_000_000 + " ");
            });
        }
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
