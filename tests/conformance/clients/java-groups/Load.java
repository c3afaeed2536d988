import java.nio.ByteBuffer;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongSupplier;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** Sends numbered records with the default settings, as fast as the consumers read them. */
final class Load {
    private static final long AHEAD_MAX = 20_000;

    private final AtomicLong sent = new AtomicLong();
    private final Queue<Exception> errors = new ConcurrentLinkedQueue<>();
    private final LongSupplier read;
    private final Thread sender;
    private volatile boolean isEnding;

    Load(String topic, int partitions, LongSupplier read) {
        this.read = read;
        sender = new Thread(() -> {
            try (KafkaProducer<byte[], byte[]> producer = Kit.producer()) {
                while (!isEnding) {
                    if (sent.get() - read.getAsLong() > AHEAD_MAX) {
                        java.util.concurrent.locks.LockSupport.parkNanos(1_000_000);
                        continue;
                    }
                    long number = sent.getAndIncrement();
                    byte[] value = ByteBuffer.allocate(Long.BYTES).putLong(number).array();
                    producer.send(new ProducerRecord<>(topic, (int) (number % partitions), null, value),
                        (at, error) -> {
                            if (error != null) {
                                errors.add(error);
                            }
                        });
                }
            }
        });
        sender.setDaemon(true);
        sender.start();
    }

    /** Waits until the consumers have read what was sent so far, and more. */
    void awaitProgress() throws InterruptedException {
        long goal = sent.get() + AHEAD_MAX;
        Report.await("the consumers continue", () -> read.getAsLong() > goal);
    }

    /** Kills the brokers one after the other, and with them every coordinator and leader. */
    void killEachBroker() throws Exception {
        for (int broker = 1; broker <= Report.REPLICAS; broker++) {
            awaitProgress();
            Report.killBroker(broker);
        }
        awaitProgress();
    }

    /** Ends the load, waits until all of it is read, and returns the number of records. */
    long finish() throws InterruptedException {
        isEnding = true;
        sender.join();
        Report.same(List.of(), List.copyOf(errors), "errors of the producer");
        Report.await("all records are read", () -> read.getAsLong() >= sent.get());
        return sent.get();
    }
}
