// After each pause, writes a record and reads it back. Arguments: ADDRESS MILLISECONDS...

import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Echo {
    public static void main(String[] arguments) throws Exception {
        var settings = new Properties();
        settings.load(new FileReader("login.properties"));
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("group.id", "billing");
        settings.put("auto.offset.reset", "earliest");
        // A pause can be longer than the default.
        settings.put("max.poll.interval.ms", "3600000");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            for (int number = 0; number < arguments.length - 1; number++) {
                Thread.sleep(Long.parseLong(arguments[number + 1]));
                producer.send(new ProducerRecord<>("orders", Integer.toString(number))).get();
                var records = consumer.poll(Duration.ofMinutes(1));
                records.forEach(record -> System.out.println("read " + record.value()));
            }
        }
    }
}
