import java.util.Map;
import java.util.function.Predicate;
import org.apache.kafka.tools.AclCommand;
import org.apache.kafka.tools.ConfigCommand;
import org.apache.kafka.tools.ConsoleProducer;
import org.apache.kafka.tools.TopicCommand;
import org.apache.kafka.tools.consumer.ConsoleConsumer;

/**
 * Users and permissions with Kafka's command line tools, against a broker with an authorizer. The
 * user of this program is a super user.
 */
public final class AclChecks {
    private static final String[] CONNECTION =
        Tool.connection("client.properties", Connection.security());
    /** The mechanism and password of the users that the checks create. */
    private static final String MECHANISM = "SCRAM-SHA-512";
    private static final String PASSWORD = "let me in";
    private static final long WAIT_MS = 60_000;

    interface Attempt {
        Tool run() throws Exception;
    }

    private AclChecks() {
    }

    public static void main(String[] args) {
        Report.check("acls/literal", AclChecks::literal);
        Report.check("acls/prefixed", AclChecks::prefixed);
        Report.check("acls/wildcard", AclChecks::wildcard);
        Report.check("acls/producer", AclChecks::producerAcls);
        Report.check("acls/consumer", AclChecks::consumerAcls);
        Report.check("acls/errors", AclChecks::aclErrors);
        Report.check("users/scram", AclChecks::scramUsers);
        Report.check("users/delegation-tokens", TokenChecks::delegation);
        Report.check("users/identity-provider", TokenChecks::identityProvider);
        Report.check("quotas/ips", AclChecks::ipQuotas);
        Report.check("permissions/producer", AclChecks::producer);
        Report.check("permissions/consumer", AclChecks::consumer);
        Report.check("permissions/deny-wins", AclChecks::denyWins);
        Report.check("permissions/admin", AclChecks::admin);
        Report.done();
    }

    private static void literal() throws Exception {
        String[] topic = {"--topic", "literal"};
        String[] anna = {"--allow-principal", "User:anna", "--allow-host", "127.0.0.9", "--operation"};
        acls("--add", with(topic, with(anna, "Read", "--operation", "AlterConfigs"))).ok();
        listed(topic, pattern("TOPIC", "literal", "LITERAL"), "operation=ALTER_CONFIGS",
            "(principal=User:anna, host=127.0.0.9, operation=READ, permissionType=ALLOW)");
        acls("--list", "--principal", "User:anna").ok().has("name=literal");
        acls("--list", "--principal", "User:nobody").ok().lacks("name=literal");
        acls("--remove", with(topic, with(anna, "Read", "--force"))).ok();
        notListed(topic, "operation=READ").has("operation=ALTER_CONFIGS");
        acls("--remove", with(topic, "--force")).ok();
        notListed(topic, "name=literal");
    }

    private static void prefixed() throws Exception {
        String[] prefix = {"--group", "team-", "--resource-pattern-type", "prefixed"};
        String shown = pattern("GROUP", "team-", "PREFIXED");
        acls("--add", with(prefix, "--allow-principal", "User:anna", "--operation", "Describe")).ok();
        listed(prefix, shown);
        acls("--list", "--group", "team-").ok().lacks(shown);
        acls("--list", "--group", "team-a", "--resource-pattern-type", "match").ok().has(shown);
        acls("--list", "--group", "other", "--resource-pattern-type", "match").ok().lacks(shown);
        acls("--remove", with(prefix, "--force")).ok();
        notListed(prefix, shown);
    }

    private static void wildcard() throws Exception {
        String[] every = {"--topic", "*"};
        String shown = pattern("TOPIC", "*", "LITERAL");
        acls("--add", with(every, "--deny-principal", "User:*", "--deny-host", "127.0.0.9",
            "--operation", "Delete")).ok();
        listed(every, shown,
            "(principal=User:*, host=127.0.0.9, operation=DELETE, permissionType=DENY)");
        acls("--list", "--topic", "any-name").ok().lacks(shown);
        acls("--list", "--topic", "any-name", "--resource-pattern-type", "match").ok().has(shown);
        acls("--remove", with(every, "--force")).ok();
        notListed(every, shown);
    }

    private static void producerAcls() throws Exception {
        String[] topic = {"--topic", "written"};
        String[] transaction = {"--transactional-id", "payments"};
        String[] both = with(topic, with(transaction, "--producer", "--allow-principal", "User:anna"));
        acls("--add", both).ok();
        listed(topic, "operation=WRITE", "operation=DESCRIBE", "operation=CREATE")
            .lacks("operation=READ");
        listed(transaction, pattern("TRANSACTIONAL_ID", "payments", "LITERAL"), "operation=WRITE",
            "operation=DESCRIBE");
        acls("--remove", with(both, "--force")).ok();
        notListed(topic, "name=written");
        notListed(transaction, "name=payments");
    }

    private static void consumerAcls() throws Exception {
        String[] topic = {"--topic", "read"};
        String[] group = {"--group", "readers"};
        String[] both = with(topic, with(group, "--consumer", "--allow-principal", "User:anna"));
        acls("--add", both).ok();
        listed(topic, "operation=READ", "operation=DESCRIBE").lacks("operation=WRITE");
        listed(group, "operation=READ").lacks("operation=DESCRIBE");
        acls("--remove", with(both, "--force")).ok();
        notListed(topic, "name=read");
        notListed(group, "name=readers");
    }

    private static void aclErrors() throws Exception {
        String[] topic = {"--topic", "wrong", "--operation", "Read"};
        failed(acls("--add", with(topic, "--allow-principal", "otto")), "principalType:principalName");
        failed(acls("--add", with(topic, "--allow-principal", "User:otto", "--resource-pattern-type",
            "match")), "MATCH");
        failed(acls("--add", "--cluster", "--allow-principal", "User:otto", "--operation", "Read"),
            "READ");
        acls("--list").ok().lacks("otto");
    }

    private static void scramUsers() throws Exception {
        String[] user = {"--entity-type", "users", "--entity-name", "berta"};
        String shown = "SCRAM credential configs for user-principal 'berta' are ";
        String first = "SCRAM-SHA-256=[iterations=8192,password=one]";
        String second = "SCRAM-SHA-512=[password=two]";
        failed(configs(user, "--alter", "--add-config", first + "," + second),
            "A user credential cannot be altered twice in the same request");
        configs(user, "--alter", "--add-config", first).ok();
        configs(user, "--alter", "--add-config", second).ok();
        described(user, shown, "SCRAM-SHA-256=iterations=8192", "SCRAM-SHA-512=iterations=4096");
        configs(new String[] {"--entity-type", "users"}, "--describe").ok().has(shown);
        configs(user, "--alter", "--delete-config", "SCRAM-SHA-256").ok();
        notDescribed(user, "SCRAM-SHA-256");
        described(user, shown + "SCRAM-SHA-512=iterations=4096");
        configs(user, "--alter", "--delete-config", "SCRAM-SHA-512").ok();
        notDescribed(user, shown);
        failed(configs(user, "--alter", "--delete-config", "SCRAM-SHA-512"), "does not exist");
        failed(configs(user, "--alter", "--add-config", "SCRAM-SHA-512=[iterations=9,password=x]"),
            "Iterations 9 is less than the minimum");
    }

    private static void ipQuotas() throws Exception {
        String[] address = {"--entity-type", "ips", "--entity-name", "127.0.0.9"};
        String[] others = {"--entity-type", "ips", "--entity-default"};
        configs(address, "--alter", "--add-config", "connection_creation_rate=20").ok();
        configs(others, "--alter", "--add-config", "connection_creation_rate=1000").ok();
        described(address, "Quota configs for ip '127.0.0.9' are connection_creation_rate=20.0");
        described(others, "Quota configs for the default ip are connection_creation_rate=1000.0");
        for (String[] entity : new String[][] {address, others}) {
            configs(entity, "--alter", "--delete-config", "connection_creation_rate").ok();
            notDescribed(entity, "Quota configs");
        }
        failed(configs(address, "--alter", "--add-config", "producer_byte_rate=1000"),
            "producer_byte_rate");
    }

    private static void producer() throws Exception {
        topic("guarded");
        Map<String, String> writer = user("writer");
        String[] acl = {"--producer", "--allow-principal", "User:writer", "--topic", "guarded"};
        String refusal = "Not authorized to access topics: [guarded]";
        refused(refusal, () -> produce(writer, "guarded", "before"));
        acls("--add", acl).ok();
        allowed(() -> produce(writer, "guarded", "allowed"));
        Tool.run(ConsoleConsumer::main, with(CONNECTION, "--topic", "guarded", "--from-beginning",
            "--max-messages", "1", "--timeout-ms", "20000")).ok().has("allowed");
        acls("--remove", with(acl, "--force")).ok();
        refused(refusal, () -> produce(writer, "guarded", "after"));
    }

    private static void consumer() throws Exception {
        topic("private");
        produce(Connection.security(), "private", "a secret").ok();
        Map<String, String> reader = user("reader");
        String[] acl = {"--allow-principal", "User:reader", "--topic", "private"};
        consumes(reader, "Not authorized to access topics: [private]").lacks("a secret");
        acls("--add", with(acl, "--operation", "Read")).ok();
        consumes(reader, "Not authorized to access group: readers").lacks("a secret");
        acls("--add", with(acl, "--consumer", "--group", "readers")).ok();
        consumes(reader, "a secret").ok();
    }

    /** A prefix allows its topics, except the one that is denied. */
    private static void denyWins() throws Exception {
        topic("team-open");
        topic("team-closed");
        Map<String, String> member = user("member");
        acls("--add", "--deny-principal", "User:member", "--operation", "Write", "--topic",
            "team-closed").ok();
        acls("--add", "--producer", "--allow-principal", "User:member", "--topic", "team-",
            "--resource-pattern-type", "prefixed").ok();
        allowed(() -> produce(member, "team-open", "open"));
        refused("Not authorized to access topics: [team-closed]",
            () -> produce(member, "team-closed", "closed"));
    }

    private static void admin() throws Exception {
        String[] guest = Tool.connection("guest.properties", user("guest"));
        Attempt create = () -> Tool.run(TopicCommand::main, with(guest, "--create", "--topic", "own"));
        refused("ClusterAuthorizationException",
            () -> Tool.run(AclCommand::main, with(guest, "--list")));
        refused("Authorization failed.", create);
        acls("--add", "--allow-principal", "User:guest", "--operation", "Create", "--topic", "own").ok();
        allowed(create);
    }

    static void topic(String name) throws Exception {
        Tool.run(TopicCommand::main, with(CONNECTION, "--create", "--topic", name)).ok();
    }

    /** Creates a user, and returns the properties for the login. */
    static Map<String, String> user(String name) throws Exception {
        configs(new String[] {"--entity-type", "users", "--entity-name", name}, "--alter",
            "--add-config", MECHANISM + "=[password=" + PASSWORD + "]").ok();
        Map<String, String> security = Connection.security();
        security.putAll(Connection.login(MECHANISM, name, PASSWORD));
        return security;
    }

    private static Tool produce(Map<String, String> security, String topic, String value)
        throws Exception {
        return Tool.runWith(ConsoleProducer::main, value + "\n",
            with(Tool.connection("producer.properties", security), "--topic", topic, "--sync"));
    }

    /** Reads a record, until the output contains a part. The tool logs errors, and succeeds. */
    private static Tool consumes(Map<String, String> security, String part) throws Exception {
        return until(found -> found.contains(part), () -> Tool.fork(ConsoleConsumer.class,
            with(Tool.connection("consumer.properties", security), "--topic", "private", "--group",
                "readers", "--from-beginning", "--max-messages", "1", "--timeout-ms", "20000")));
    }

    static Tool acls(String action, String... more) throws Exception {
        return Tool.run(AclCommand::main, with(with(CONNECTION, action), more));
    }

    private static Tool configs(String[] entity, String... more) throws Exception {
        return Tool.run(ConfigCommand::main, with(with(CONNECTION, entity), more));
    }

    private static String pattern(String type, String name, String patternType) {
        return "ResourcePattern(resourceType=" + type + ", name=" + name + ", patternType="
            + patternType + ")";
    }

    private static Tool listed(String[] resource, String... parts) throws Exception {
        return until(found -> found.contains(parts), () -> acls("--list", resource).ok());
    }

    private static Tool notListed(String[] resource, String part) throws Exception {
        return until(found -> !found.contains(part), () -> acls("--list", resource).ok());
    }

    private static void described(String[] entity, String... parts) throws Exception {
        until(found -> found.contains(parts), () -> configs(entity, "--describe").ok());
    }

    private static void notDescribed(String[] entity, String part) throws Exception {
        until(found -> !found.contains(part), () -> configs(entity, "--describe").ok());
    }

    private static void failed(Tool tool, String reason) {
        Report.require(tool.status != 0, "it worked\n" + tool.output);
        tool.has(reason);
    }

    static void refused(String reason, Attempt attempt) throws Exception {
        failed(until(found -> found.contains(reason), attempt), reason);
    }

    private static Tool allowed(Attempt attempt) throws Exception {
        return until(found -> found.status == 0, attempt);
    }

    /** Repeats a tool, because changes reach brokers only after the response. */
    static Tool until(Predicate<Tool> expected, Attempt attempt) throws Exception {
        long deadline = System.currentTimeMillis() + WAIT_MS;
        Tool found = attempt.run();
        while (!expected.test(found)) {
            Report.require(System.currentTimeMillis() < deadline, "waited in vain, last:\n" + found.output);
            found = attempt.run();
        }
        return found;
    }

    private static String[] with(String[] some, String... more) {
        return Tool.with(some, more);
    }
}
