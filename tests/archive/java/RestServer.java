import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import org.apache.iceberg.catalog.Namespace;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.exceptions.AlreadyExistsException;
import org.apache.iceberg.exceptions.CommitFailedException;
import org.apache.iceberg.exceptions.NoSuchNamespaceException;
import org.apache.iceberg.exceptions.NoSuchTableException;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.CatalogHandlers;
import org.apache.iceberg.rest.RESTCatalogProperties;
import org.apache.iceberg.rest.requests.CommitTransactionRequestParser;
import org.apache.iceberg.rest.requests.RegisterTableRequestParser;
import org.apache.iceberg.rest.requests.UpdateTableRequestParser;
import org.apache.iceberg.rest.responses.LoadTableResponse;
import org.apache.iceberg.rest.responses.LoadTableResponseParser;

/**
 * A REST catalogue in which Iceberg's own code parses, checks and applies each commit. The arguments are the port and
 * the properties of the catalogue behind it.
 */
public class RestServer {
    private static final Namespace LAKE = Namespace.of("lake");
    private static final String PREFIX = "/v1/main/namespaces/";

    private final JdbcCatalog catalog = new JdbcCatalog();
    private final Random chance = new Random(1);
    private double lostShare;
    private int losses;
    private int tokens;
    private final CompletableFuture<Void> merging = new CompletableFuture<>();
    /** Merges wait for this. */
    private volatile CompletableFuture<Void> deletion = CompletableFuture.completedFuture(null);

    private record Reply(int status, String body) {}

    public static void main(String[] arguments) throws IOException {
        var properties = new HashMap<String, String>();
        for (int at = 1; at < arguments.length; at++) {
            var pair = arguments[at].split("=", 2);
            properties.put(pair[0], pair[1]);
        }
        var self = new RestServer();
        self.catalog.initialize("test", properties);
        if (!self.catalog.namespaceExists(LAKE)) {
            self.catalog.createNamespace(LAKE);
        }
        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])), 0);
        server.createContext("/", self::serve);
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
    }

    private void serve(HttpExchange exchange) throws IOException {
        try (exchange) {
            var request = new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8);
            if (request.contains("\"operation\":\"replace\"")) {
                merging.complete(null);
                deletion.join();
            }
            var reply = reply(exchange, request);
            if (request.contains("\"operation\":\"delete\"") && reply.status() == 200) {
                deletion.complete(null);
            }
            if (reply != null) {
                var body = reply.body().getBytes(StandardCharsets.UTF_8);
                exchange.getResponseHeaders().add("Content-Type", "application/json");
                exchange.sendResponseHeaders(reply.status(), body.length);
                exchange.getResponseBody().write(body);
            }
        }
    }

    /** Returns null if the response is lost. */
    private synchronized Reply reply(HttpExchange exchange, String body) {
        var path = exchange.getRequestURI().getPath();
        if (path.equals("/losses")) {
            lostShare = Double.parseDouble(exchange.getRequestURI().getQuery());
            tokens++;
            return new Reply(200, String.valueOf(losses));
        }
        if (path.equals("/hold")) {
            deletion = new CompletableFuture<>();
            return new Reply(200, "null");
        }
        if (path.equals("/merging")) {
            return new Reply(200, String.valueOf(merging.isDone()));
        }
        if (path.equals("/v1/oauth/tokens")) {
            return body.contains("client_secret=a-secret")
                    ? new Reply(200, "{\"access_token\": \"t" + tokens + "\", \"token_type\": \"bearer\"}")
                    : new Reply(401, "{\"error\": \"invalid_client\"}");
        }
        if (!("Bearer t" + tokens).equals(exchange.getRequestHeaders().getFirst("Authorization"))) {
            return error(401, "NotAuthorizedException");
        }
        if (path.equals("/v1/config")) {
            return new Reply(200, "{\"defaults\": {}, \"overrides\": {\"prefix\": \"main\"}}");
        }
        try {
            if (path.equals("/v1/main/transactions/commit")) {
                // DuckDB commits in this way, even to one table.
                for (var change : CommitTransactionRequestParser.fromJson(body).tableChanges()) {
                    CatalogHandlers.updateTable(catalog, change.identifier(), change);
                }
                return new Reply(200, "{}");
            }
            var parts = path.substring(PREFIX.length()).split("/");
            if (exchange.getRequestMethod().equals("DELETE")) {
                CatalogHandlers.dropTable(catalog, TableIdentifier.of(parts[0], parts[2]));
                return new Reply(200, "{}");
            }
            var table = table(parts, body);
            if (!body.isEmpty() && chance.nextDouble() < lostShare) {
                losses++;
                return null;
            }
            return new Reply(200, LoadTableResponseParser.toJson(table));
        } catch (NoSuchTableException | NoSuchNamespaceException error) {
            return error(404, error.getClass().getSimpleName());
        } catch (CommitFailedException | AlreadyExistsException error) {
            return error(409, error.getClass().getSimpleName());
        } catch (RuntimeException error) {
            error.printStackTrace();
            return error(400, error.getClass().getSimpleName());
        }
    }

    private LoadTableResponse table(String[] path, String body) {
        var namespace = Namespace.of(path[0]);
        if (!catalog.namespaceExists(namespace)) {
            throw new NoSuchNamespaceException("%s", namespace);
        }
        if (path[1].equals("register")) {
            return CatalogHandlers.registerTable(catalog, namespace, RegisterTableRequestParser.fromJson(body));
        }
        var table = TableIdentifier.of(namespace, path[2]);
        return body.isEmpty()
                ? CatalogHandlers.loadTable(catalog, table, RESTCatalogProperties.SnapshotMode.ALL)
                : CatalogHandlers.updateTable(catalog, table, UpdateTableRequestParser.fromJson(body));
    }

    private static Reply error(int status, String type) {
        var text = "{\"error\": {\"message\": \"%s\", \"type\": \"%s\", \"code\": %d}}";
        return new Reply(status, text.formatted(type, type, status));
    }
}
