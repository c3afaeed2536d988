import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidProducerEpochException;
import org.apache.kafka.common.errors.ProducerFencedException;

/** Transactions. Clients before 4.0 use another protocol for them. */
final class TransactionChecks {
    private TransactionChecks() {
    }

    static void run() {
        Report.check("transactions/commit-and-abort", TransactionChecks::commitAndAbort);
        Report.check("transactions/many-short-ones", TransactionChecks::many);
        Report.check("transactions/zombies-are-fenced", TransactionChecks::fenced);
        Report.check("transactions/offsets", TransactionChecks::offsets);
        Report.check("transactions/survive-a-crash", TransactionChecks::crash);
    }

    private static KafkaProducer<byte[], byte[]> producer(String id) {
        KafkaProducer<byte[], byte[]> producer =
            Kit.producer("transactional.id", id, "reconnect.backoff.max.ms", "200");
        producer.initTransactions();
        return producer;
    }

    /** Reads up to the last stable offset. */
    private static List<String> committed(String topic, int partitions) {
        try (KafkaConsumer<byte[], byte[]> consumer =
            Kit.consumer("isolation.level", "read_committed")) {
            List<TopicPartition> all = Kit.partitions(topic, partitions);
            consumer.assign(all);
            consumer.seekToBeginning(all);
            Map<TopicPartition, Long> ends = consumer.endOffsets(all);
            List<String> values = new ArrayList<>();
            long deadline = System.currentTimeMillis() + 60_000;
            while (all.stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                Report.require(System.currentTimeMillis() < deadline, "the end was not reached");
                consumer.poll(Kit.POLL).forEach(record -> values.add(Kit.string(record.value())));
            }
            return values;
        }
    }

    private static void commitAndAbort() throws Exception {
        String topic = Kit.topic(1);
        try (KafkaProducer<byte[], byte[]> producer = producer("ends")) {
            producer.beginTransaction();
            Kit.send(producer, topic, List.of("a", "b"));
            Report.same(List.of(), committed(topic, 1), "records of an open transaction");
            producer.commitTransaction();
            producer.beginTransaction();
            Kit.send(producer, topic, List.of("c"));
            producer.abortTransaction();
            producer.beginTransaction();
            Kit.send(producer, topic, List.of("d"));
            producer.commitTransaction();
        }
        Report.same(List.of("a", "b", "d"), committed(topic, 1), "committed records");
    }

    /** The next transaction begins while the markers of the previous one are being written. */
    private static void many() throws Exception {
        String topic = Kit.topic(10);
        int committed = 0;
        try (KafkaProducer<byte[], byte[]> producer = producer("many")) {
            for (int i = 0; i < 300; i++) {
                producer.beginTransaction();
                producer.send(Kit.record(topic, "k" + i, "v"));
                producer.send(Kit.record(topic, "l" + i, "v"));
                if (i % 7 == 3) {
                    producer.abortTransaction();
                } else {
                    // The client's sender looks for unsent batches first, and for a commit afterwards. If it
                    // is preempted in between, it commits before it sends the records, which brokers refuse.
                    producer.flush();
                    producer.commitTransaction();
                    committed += 2;
                }
            }
        }
        Report.same(committed, committed(topic, 10).size(), "committed records");
    }

    private static void fenced() throws Exception {
        String topic = Kit.topic(1);
        try (KafkaProducer<byte[], byte[]> old = producer("shared")) {
            old.beginTransaction();
            Kit.send(old, topic, List.of("old"));
            try (KafkaProducer<byte[], byte[]> next = producer("shared")) {
                next.beginTransaction();
                Kit.send(next, topic, List.of("next"));
                next.commitTransaction();
            }
            try {
                old.commitTransaction();
                throw new AssertionError("the old producer could still commit");
            } catch (ProducerFencedException | InvalidProducerEpochException expected) {
                Report.same(List.of("next"), committed(topic, 1), "committed records");
            }
        }
    }

    private static void offsets() throws Exception {
        String topic = Kit.topic(1);
        TopicPartition partition = new TopicPartition(topic, 0);
        String group = "of-" + topic;
        try (KafkaProducer<byte[], byte[]> producer = producer("offsets");
            KafkaConsumer<byte[], byte[]> consumer = Kit.consumer("group.id", group)) {
            long[] ends = {3, 5, 8};
            for (long end : ends) {
                producer.beginTransaction();
                Kit.send(producer, topic, List.of("v"));
                producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(end)),
                    new ConsumerGroupMetadata(group));
                if (end == 5) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
                long expected = end == 5 ? 3 : end;
                long found = consumer.committed(java.util.Set.of(partition)).get(partition).offset();
                Report.same(expected, found, "committed offset");
            }
        }
    }

    private static void crash() throws Exception {
        String topic = Kit.topic(2);
        try (KafkaProducer<byte[], byte[]> producer = producer("crash")) {
            producer.beginTransaction();
            Kit.send(producer, topic, List.of("a", "b"));
            Report.restartBroker("kill");
            Kit.send(producer, topic, List.of("c", "d"));
            producer.commitTransaction();
        }
        List<String> found = committed(topic, 2);
        found.sort(null);
        Report.same(List.of("a", "b", "c", "d"), found, "committed records");
    }
}
