import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;

/**
 * Runs all applications of a drill in one JVM. The arguments are a port, and a folder for the applications' files.
 * `drill/workload.py` sends requests of the form `/ACTION/BROKERS/NAME/KIND/TOPIC`.
 */
public class Workload {
    private static final Map<String, WorkloadApplication> applications = new HashMap<>();
    private static final Map<String, Admin> admins = new HashMap<>();
    private static Path folder;

    public static void main(String[] arguments) throws IOException {
        folder = Path.of(arguments[1]);
        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])), 0);
        server.createContext("/", Workload::respond);
        server.start();
    }

    private static void respond(HttpExchange exchange) throws IOException {
        var words = exchange.getRequestURI().getPath().split("/");
        int status = 200;
        String body;
        try {
            body = perform(words[1], words[2], words[3], words[4], words[5]);
        } catch (Exception error) {
            status = 500;
            body = error.toString();
        }
        exchange.sendResponseHeaders(status, 0);
        exchange.getResponseBody().write(body.getBytes());
        exchange.close();
    }

    private static String perform(String action, String brokers, String name, String kind, String topic)
            throws Exception {
        // During a rolling restart, an application runs in both clusters.
        var instance = name + "@" + brokers;
        return switch (action) {
            case "start" -> {
                applications.put(instance, new WorkloadApplication(folder, brokers, name, kind, topic));
                applications.get(instance).start();
                yield "started";
            }
            case "stop" -> {
                applications.get(instance).requestStop();
                yield applications.get(instance).isAlive() ? "stopping" : "stopped";
            }
            case "offsets" -> offsets(brokers, name, kind);
            default -> throw new IllegalArgumentException(action);
        };
    }

    /** A line with the partition and the offset for each of a group's offsets. */
    private static String offsets(String brokers, String group, String kind) throws Exception {
        var admin = admins.computeIfAbsent(brokers, key -> Admin.create(Map.of("bootstrap.servers", key)));
        var lines = new StringBuilder();
        if (kind.equals("share")) {
            admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
                    .partitionsToOffsetInfo(group)
                    .get(10, TimeUnit.SECONDS)
                    .forEach((partition, info) ->
                            lines.append(partition + " " + (info == null ? -1 : info.startOffset()) + "\n"));
        } else {
            admin.listConsumerGroupOffsets(group)
                    .partitionsToOffsetAndMetadata()
                    .get(10, TimeUnit.SECONDS)
                    .forEach((partition, committed) -> lines.append(partition + " " + committed.offset() + "\n"));
        }
        return lines.toString();
    }
}
