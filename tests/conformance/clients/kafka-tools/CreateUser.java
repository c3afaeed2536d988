import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.tools.ConfigCommand;

/**
 * Creates the user of the client programs over the plaintext listener, and ends when every broker
 * accepts the login.
 */
public final class CreateUser {
    private CreateUser() {
    }

    public static void main(String[] args) throws Exception {
        String credential = System.getenv("KLAMM_MECHANISM") + "=[iterations=4096,password="
            + System.getenv("KLAMM_PASSWORD") + "]";
        Tool.run(ConfigCommand::main, "--bootstrap-server", System.getenv("KLAMM_PLAINTEXT"),
            "--alter", "--entity-type", "users", "--entity-name", System.getenv("KLAMM_USER"),
            "--add-config", credential).ok();
        for (String broker : Report.BROKERS) {
            Report.await(broker + " accepts the login", () -> accepts(broker));
        }
        System.exit(0);
    }

    private static boolean accepts(String broker) {
        Map<String, Object> properties = Connection.properties();
        properties.put("bootstrap.servers", broker);
        try (Admin admin = Admin.create(properties)) {
            admin.describeCluster().nodes().get();
            return true;
        } catch (ExecutionException refused) {
            if (refused.getCause() instanceof SaslAuthenticationException) {
                return false;
            }
            throw new IllegalStateException(refused);
        } catch (InterruptedException interrupted) {
            throw new IllegalStateException(interrupted);
        }
    }
}
