//! The contents of the files, and the instructions for them.

use std::fmt::Write;
use std::path::Path;

use super::KEYSTORE;
use super::members::{Member, Members};

/// The password of `ca.p12`, which Java demands. The store contains nothing secret.
pub(super) const TRUSTSTORE_PASSWORD: &str = "changeit";

/// The secrets of the new cluster.
pub(super) struct Secrets {
    /// `klamm.cluster.secret`.
    pub(super) cluster: String,
    /// The administrator's password.
    pub(super) password: String,
}

/// The settings of a broker.
pub(super) fn broker(members: &Members, member: &Member, secrets: &Secrets) -> String {
    let mut text = format!(
        "\
# A broker of a secured cluster. Start it in the directory above: the paths are relative.

# Users log in with a password, and need permissions for everything. `admin` has all.
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
klamm.initial.users=initial-users

# The same on all brokers. Whoever knows it can act as a broker.
klamm.cluster.secret={secret}
",
        secret = secrets.cluster,
    );
    if members.len() > 1 {
        let _ = writeln!(
            text,
            "klamm.seed.brokers={}",
            members.list(Member::for_peers)
        );
    }
    // Two replicas would be worse than one: both are needed for every record.
    if members.len() > 2 {
        text.push_str("default.replication.factor=3\n");
    }
    text + "\n" + &own_settings(&members.name(member), member, members.len() > 1)
}

/// The settings in which brokers differ. `name` is that of the broker's directory.
pub(super) fn own_settings(name: &str, member: &Member, has_peers: bool) -> String {
    let mut text = format!(
        "\
listeners=SASL_SSL://{listener}
advertised.listeners=SASL_SSL://{address}
log.dirs={name}/data
ssl.keystore.location={name}/{KEYSTORE}
klamm.admin.listener=127.0.0.1:{admin_port}
",
        listener = member.client_listener(),
        address = member.for_clients(),
        admin_port = member.admin_port(),
    );
    if has_peers {
        let _ = writeln!(text, "klamm.peer.listener={}", member.peer_listener());
        let _ = writeln!(text, "klamm.peer.advertised={}", member.for_peers());
    }
    text
}

/// The administrator. PLAIN uses the password of either mechanism.
pub(super) fn initial_users(secrets: &Secrets) -> String {
    let password = &secrets.password;
    format!(
        "\
# The first users, which are created together with the cluster. Later, this file has no effect.
admin=SCRAM-SHA-512=[password={password}]
admin=SCRAM-SHA-256=[password={password}]
"
    )
}

/// The administrator's settings for Java clients.
pub(super) fn java_client(members: &Members, secrets: &Secrets, ca: &str) -> String {
    let servers = members.list(Member::for_clients);
    let password = &secrets.password;
    format!(
        "\
# For Java clients, and Kafka's tools with --command-config.
bootstrap.servers={servers}
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"admin\" password=\"{password}\";

# Before Kafka 2.7, use these instead of the settings below:
#ssl.truststore.location=ca.p12
#ssl.truststore.type=PKCS12
#ssl.truststore.password={TRUSTSTORE_PASSWORD}
ssl.truststore.type=PEM
ssl.truststore.certificates={}
",
        property(ca)
    )
}

/// The administrator's settings for `klamm` and other clients with librdkafka.
pub(super) fn librdkafka_client(members: &Members, secrets: &Secrets) -> String {
    let servers = members.list(Member::for_clients);
    let password = &secrets.password;
    format!(
        "\
# For `klamm --client-config`, kcat and other clients with librdkafka.
bootstrap.servers={servers}
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.username=admin
sasl.password={password}
ssl.ca.location=ca.pem
"
    )
}

/// A text with several lines as the value of a property.
pub(super) fn property(text: &str) -> String {
    let lines: Vec<_> = text.lines().collect();
    lines.join("\\n\\\n  ")
}

/// How to start the cluster and use it.
pub(super) fn next_steps(dir: &Path, members: &Members, docker: bool) -> String {
    let mut text = format!(
        "Created a secured cluster. Start its brokers:\n\n  cd {}\n",
        dir.display()
    );
    for member in members.iter() {
        let name = members.name(member);
        let _ = writeln!(text, "  klamm serve --config {name}/server.properties");
    }
    if members.len() > 1 && members.are_on_hosts_of_their_own() {
        text.push_str(
            "\nA machine needs only initial-users and the directory of its own broker.\n",
        );
    }
    if docker {
        text.push_str("\nOr start all of them in Docker:\n\n  docker compose up --detach\n");
    }
    text.push_str("\nLog in as admin:\n\n  klamm topic list --client-config admin.librdkafka\n");
    text
}
