import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;

/** Lets a Kafka broker ask the test whose a bearer token is. A token lasts three seconds. */
public class Introspection implements AuthenticateCallbackHandler {
    private record Token(String value, Set<String> scope, long lifetimeMs, String principalName, Long startTimeMs)
            implements OAuthBearerToken {}

    private String url;

    public void configure(Map<String, ?> settings, String mechanism, List<AppConfigurationEntry> modules) {
        url = (String) modules.get(0).getOptions().get("introspection");
    }

    public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
        if (!(callbacks[0] instanceof OAuthBearerValidatorCallback callback)) {
            throw new UnsupportedCallbackException(callbacks[0]);
        }
        try (var answer = URI.create(url + callback.tokenValue()).toURL().openStream()) {
            var user = new String(answer.readAllBytes(), StandardCharsets.UTF_8);
            callback.token(new Token(callback.tokenValue(), Set.of(), System.currentTimeMillis() + 3000, user, null));
        } catch (IOException refusal) {
            callback.error("invalid_token", null, null);
        }
    }

    public void close() {}
}
