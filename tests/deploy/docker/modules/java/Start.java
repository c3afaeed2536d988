import java.util.List;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image with both of Java's modules, and runs a command against each. */
public class Start {
    public static void main(String[] arguments) throws Exception {
        var image = DockerImageName.parse(arguments[0]);
        var command = List.of(arguments).subList(1, arguments.length);
        try (var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))) {
            kafka.start();
            run(command, kafka.getBootstrapServers());
        }
        try (var kafka = new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka"))) {
            kafka.start();
            run(command, kafka.getBootstrapServers());
        }
    }

    static void run(List<String> command, String bootstrap) throws Exception {
        var process = new ProcessBuilder(command).inheritIO();
        process.environment().put("KLAMM_BOOTSTRAP", bootstrap);
        if (process.start().waitFor() != 0) throw new IllegalStateException("the command has failed");
    }
}
