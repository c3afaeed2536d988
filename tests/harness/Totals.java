import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** Counts the records of each key in `orders`, exactly once. The arguments are the brokers and the state's folder. */
public class Totals {
    public static void main(String[] arguments) {
        var settings = new Properties();
        settings.putAll(Map.of(
                "application.id", "totals",
                "bootstrap.servers", arguments[0],
                "state.dir", arguments[1],
                "processing.guarantee", "exactly_once_v2",
                "topic.remote.storage.enable", "true",
                "default.key.serde", Serdes.StringSerde.class,
                "default.value.serde", Serdes.StringSerde.class));
        var builder = new StreamsBuilder();
        builder.stream("orders").groupByKey().count().toStream().mapValues(count -> count.toString()).to("totals");
        var streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
