//! What logins and permissions cost Klamm: the same load with and without them, alternately.

use std::process::Command;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting, succeed};
use crate::latency::{self, Client, Load};
use crate::statistics::median;

/// Messages per second, each sent without waiting for more.
const RATE: u64 = 20_000;
const WARM_UP: Duration = Duration::from_secs(4);
const MEASURED: Duration = Duration::from_secs(8);
/// Measurements with and without permissions, each with a fresh broker.
const ROUNDS: usize = 7;
/// ACLs for topics that the load does not use, and how many of them one command creates.
const ACLS: usize = 10_000;
const ACLS_AT_A_TIME: usize = 1_000;

/// The load belongs to `alice`, who needs an ACL. `admin` creates it, and those for others.
const SETTINGS: [(&str, &str); 4] = [
    ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
    (
        "klamm.initial.users",
        "alice=SCRAM-SHA-512=[password=secret]\nadmin=SCRAM-SHA-512=[password=secret]",
    ),
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("super.users", "User:admin"),
];

/// Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    if contestant != Contestant::Klamm {
        return Ok(Vec::new());
    }
    let mut without = Vec::new();
    let mut with = Vec::new();
    for _ in 0..ROUNDS {
        let mut open = Cluster::single(contestant, setting)?;
        open.run(0)?;
        without.push(cpu_per_message(&open)?);
        drop(open);
        let mut restricted =
            Cluster::single_with(contestant, setting, "SASL_PLAINTEXT", &SETTINGS)?;
        for (name, value) in login("alice") {
            restricted.security.set(name, value);
        }
        restricted.run(0)?;
        create_acls(&restricted, setting)?;
        with.push(cpu_per_message(&restricted)?);
    }
    let without = median(&without);
    let with = median(&with);
    let name = |what: &str| format!("{RATE}/s, {what}: broker CPU per message, µs");
    Ok(vec![
        (name("open to everybody"), without),
        (name(&format!("with logins and {ACLS} ACLs")), with),
    ])
}

fn cpu_per_message(brokers: &Cluster) -> Result<f64, String> {
    let load = Load::single(Client::Librdkafka, RATE, "load");
    latency::run(brokers, &load, WARM_UP)?;
    Ok(latency::run(brokers, &load, MEASURED)?.cpu_per_message_us())
}

fn create_acls(broker: &Cluster, setting: &Setting) -> Result<(), String> {
    let add = |user: &str, topics: &[String]| {
        let mut klamm = Command::new(setting.klamm());
        klamm.args(["acl", "add", "--bootstrap", &broker.address()]);
        klamm.args(["--user", user, "--allow", "all", "--group", "*"]);
        for (name, value) in login("admin") {
            klamm.arg("-X").arg(format!("{name}={value}"));
        }
        for topic in topics {
            klamm.args(["--topic", topic]);
        }
        succeed(klamm)
    };
    add("alice", &["load".to_owned()])?;
    let others: Vec<_> = (0..ACLS).map(|number| format!("other-{number}")).collect();
    let mut parts = others.chunks(ACLS_AT_A_TIME);
    parts.try_for_each(|topics| add("bob", topics))
}

/// The settings with which librdkafka logs in.
fn login(user: &str) -> [(&'static str, &str); 4] {
    [
        ("security.protocol", "sasl_plaintext"),
        ("sasl.mechanism", "SCRAM-SHA-512"),
        ("sasl.username", user),
        ("sasl.password", "secret"),
    ]
}
