//! The clusters that `klamm secure init` prepares.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use klamm_settings::{BrokerConfig, Sources};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::{logins, tls};
use crate::binary::commands::{CommandResult, did, limited};
use crate::broker::Broker;
use crate::ports::Ports;
use crate::process::{Process, binary, command};
use crate::support::{LIMIT, TempDir, eventually};

/// How far the ports for other brokers and for administration are above that for clients.
const DISTANCES: [u16; 2] = [99, 551];

/// Runs `klamm` in the directory of the cluster.
fn run(dir: &TempDir, words: &[&str]) -> CommandResult {
    let mut command = limited();
    command.current_dir(dir.path()).args(words);
    did(command.stdin(Stdio::null()))
}

fn init(dir: &TempDir, brokers: &str, more: &[&str]) -> CommandResult {
    let words = ["secure", "init", "--dir", ".", "--brokers", brokers];
    run(dir, &[&words[..], more].concat())
}

/// The printed commands that start the brokers.
fn commands(dir: &TempDir, printed: &str) -> Vec<Command> {
    let lines = printed.lines().map(str::trim);
    let commands = lines.filter_map(|line| line.strip_prefix("klamm serve "));
    let commands = commands.map(|arguments| {
        let mut command = command(binary());
        command.current_dir(dir.path()).arg("serve");
        command.args(arguments.split(' '));
        command
    });
    commands.collect()
}

/// Starts all brokers, and waits until they are ready.
fn start(dir: &TempDir, printed: &str) -> Vec<Broker> {
    let started = commands(dir, printed).into_iter().map(Process::start);
    let started: Vec<_> = started.collect();
    let ready = started.into_iter().map(|process| {
        process.says("is ready");
        Broker::that_runs(process, 0)
    });
    ready.collect()
}

#[test]
fn a_secured_cluster_serves_users_with_a_password_and_permissions() {
    let dir = TempDir::new();
    let mut ports = Ports::default();
    let brokers = [(); 3].map(|()| format!("localhost:{}", ports.add_with(&DISTANCES)));
    let created = init(&dir, &brokers.join(","), &[]);
    assert_eq!(created.code, 0, "{}", created.err);
    let mut users = OpenOptions::new()
        .append(true)
        .open(dir.join("initial-users"))
        .expect("it exists");
    writeln!(users, "alice=SCRAM-SHA-512=[password=secret]").expect("it can be written");
    let cluster = start(&dir, &created.out);
    assert_eq!(cluster.len(), 3);
    // Whichever broker has founded the cluster no longer needs it.
    fs::remove_file(dir.join("initial-users")).expect("it exists");

    let with = |words: &[&str], properties: &[&str]| {
        let login = ["--client-config", "admin.librdkafka", "--timeout", "20s"];
        let properties = properties.iter().flat_map(|property| ["-X", property]);
        let words = words.iter().chain(&login).copied().chain(properties);
        run(&dir, &words.collect::<Vec<_>>())
    };
    let topic = ["topic", "create", "orders"];
    with(&topic, &["sasl.password=wrong"]).refused(3, &["the login at", "Authentication failed"]);
    with(&topic, &["security.protocol=SSL", "socket.timeout.ms=1000"])
        .refused(3, &["no broker answers"]);
    for mechanism in ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"] {
        let mechanism = format!("sasl.mechanism={mechanism}");
        let listed = with(&["topic", "list"], &[&mechanism]);
        assert_eq!(listed.code, 0, "{mechanism}: {}", listed.err);
    }
    let made = with(&topic, &[]);
    assert_eq!(made.code, 0, "{}", made.err);
    let described = with(&["topic", "describe", "orders", "--output", "json"], &[]);
    assert!(described.out.contains("[1,2,3]"), "{}", described.out);

    fs::write(dir.join("line"), "hello\n").expect("it can be written");
    let produce = ["produce", "orders", "--file", "line"];
    let alice = ["sasl.username=alice", "sasl.password=secret"];
    with(&produce, &alice).refused(1, &["authorization failed"]);
    let produced = with(&produce, &[]);
    assert_eq!(produced.code, 0, "{}", produced.err);

    // Alice may read the topic, but has no group.
    with(
        &[
            "acl", "add", "--user", "alice", "--topic", "orders", "--allow", "read",
        ],
        &[],
    )
    .refused(0, &[]);
    eventually("Alice can read", || {
        (with(&["consume", "orders", "--exit-at-end"], &alice).out == "hello\n").then_some(())
    });
    with(&["group", "describe", "g"], &alice).refused(1, &["authorization failed"]);

    for broker in cluster {
        broker.stop();
    }
    let [first, ..] = &start(&dir, &created.out)[..] else {
        panic!("they are started again");
    };
    first.assert_no_errors();
}

#[test]
fn a_cluster_gets_its_first_users_even_if_its_founder_ends_before() {
    let dir = TempDir::new();
    let mut ports = Ports::default();
    let brokers = [(); 3].map(|()| format!("localhost:{}", ports.add_with(&DISTANCES)));
    let created = init(&dir, &brokers.join(","), &[]);
    fs::rename(dir.join("initial-users"), dir.join("users")).expect("it exists");
    let started = commands(&dir, &created.out).into_iter().map(Process::start);
    let mut processes: Vec<_> = started.collect();
    let founder = eventually("the founder ends", || {
        processes
            .iter_mut()
            .position(|process| !process.is_running())
    });
    let status = processes[founder].wait(LIMIT);
    processes[founder].says("cannot read the first users of the new cluster");
    assert_eq!(status.code(), Some(1));

    fs::rename(dir.join("users"), dir.join("initial-users")).expect("it exists");
    processes[founder] = Process::start(commands(&dir, &created.out).swap_remove(founder));
    for process in &processes {
        process.says("is ready");
    }
    let listed = run(
        &dir,
        &["topic", "list", "--client-config", "admin.librdkafka"],
    );
    assert_eq!(listed.code, 0, "{}", listed.err);
}

/// The certificate that a broker shows to clients that trust `ca.pem`.
fn certificate(dir: &TempDir, port: u16) -> Vec<u8> {
    let ca = CertificateDer::from_pem_file(dir.join("ca.pem")).expect("it is a certificate");
    let stream = tls::open(ca, port, None).expect("the broker is trusted");
    stream
        .conn
        .peer_certificates()
        .expect("brokers have certificates")[0]
        .to_vec()
}

fn stored(dir: &TempDir, broker: &str) -> Vec<u8> {
    let stored = CertificateDer::from_pem_file(dir.join(broker).join("keystore.pem"));
    stored.expect("it contains a certificate").to_vec()
}

#[test]
fn a_running_cluster_gets_another_broker_new_certificates_and_a_lost_password() {
    let dir = TempDir::new();
    let mut ports = Ports::default();
    let [first, second, added] = [(); 3].map(|()| ports.add_with(&DISTANCES));
    let created = init(&dir, &format!("localhost:{first},localhost:{second}"), &[]);
    let _founders = start(&dir, &created.out);
    fs::remove_file(dir.join("initial-users")).expect("it exists");

    let add = ["secure", "add", &format!("localhost:{added}"), "--dir", "."];
    let printed = run(&dir, &add);
    assert_eq!(printed.code, 0, "{}", printed.err);
    run(&dir, &add).refused(1, &["would use the same port"]);
    let _added = start(&dir, &printed.out);
    let name = format!("localhost-{added}");
    let before = certificate(&dir, added);
    assert_eq!(before, stored(&dir, &name));

    // This broker is not the controller.
    let reset = dir.join(&name).join("data/reset-users");
    fs::write(&reset, "admin=SCRAM-SHA-512=[password=new]").expect("the directory is writable");
    let old_ca = fs::read(dir.join("ca.pem")).expect("it exists");
    let renewed = run(&dir, &["secure", "renew", "--ca", "--dir", "."]);
    assert_eq!(renewed.code, 0, "{}", renewed.err);
    assert_ne!(fs::read(dir.join("ca.pem")).expect("it exists"), old_ca);
    assert_ne!(before, stored(&dir, &name));
    eventually("the new certificate", || {
        (certificate(&dir, added) == stored(&dir, &name)).then_some(())
    });
    eventually("the new password", || (!reset.exists()).then_some(()));

    // Clients with the old certificate of the CA, and with the new one.
    fs::write(dir.join("ca.pem"), old_ca).expect("it is writable");
    for file in ["admin.librdkafka", "admin.properties"] {
        let create = [
            "topic",
            "create",
            file,
            "--replication",
            "3",
            "-b",
            &format!("localhost:{added}"),
        ];
        let login = ["--client-config", file, "-X", "sasl.password=new"];
        let made = run(&dir, &[&create[..], &login].concat());
        assert_eq!(made.code, 0, "{file}: {}", made.err);
    }
}

#[test]
fn a_certificate_for_another_host_is_not_used_and_none_stands_for_the_last_administrator() {
    let dir = TempDir::new();
    let mut ports = Ports::default();
    let port = ports.add_with(&DISTANCES);
    let other = ports.add();
    let created = init(&dir, &format!("localhost:{port}"), &[]);
    let settings = dir.join("localhost/server.properties");
    let mut settings = OpenOptions::new()
        .append(true)
        .open(settings)
        .expect("it exists");
    let listeners = format!("SASL_SSL://localhost:{port},SSL://localhost:{other}");
    let more = format!(
        "listeners={listeners}\nadvertised.listeners={listeners}\n\
         listener.name.ssl.ssl.client.auth=required\nssl.truststore.location=ca.pem"
    );
    writeln!(settings, "{more}").expect("it can be written");
    let brokers = start(&dir, &created.out);
    let delete = [
        "user",
        "delete",
        "admin",
        "--client-config",
        "admin.librdkafka",
    ];
    run(&dir, &delete).refused(1, &["no other administrator"]);

    let before = certificate(&dir, port);
    let wrong = rcgen::generate_simple_self_signed(["kafka9".to_owned()]).expect("it is valid");
    let keystore = wrong.signing_key.serialize_pem() + &wrong.cert.pem();
    fs::write(dir.join("localhost/keystore.pem"), keystore).expect("it is writable");
    brokers[0].says("not for the advertised host");
    assert_eq!(certificate(&dir, port), before);
}

#[test]
fn a_renewal_moves_a_key_from_the_settings_to_a_file_and_needs_the_right_ca() {
    let dir = TempDir::new();
    let other = TempDir::new();
    init(&dir, "kafka1", &[]).refused(0, &[]);
    let path = dir.join("kafka1/server.properties");
    let settings = fs::read_to_string(&path).expect("it exists");
    let location = "ssl.keystore.location=kafka1/keystore.pem\n";
    let inline =
        "ssl.keystore.key=a\\n\\\n  b\nssl.keystore.certificate.chain=c\\n\\\n  d\n# mine\n";
    fs::write(&path, settings.replace(location, inline)).expect("it is writable");
    let renewed = run(&dir, &["secure", "renew", "kafka1", "--dir", "."]);
    assert!(
        renewed.out.contains("restart this broker"),
        "{}",
        renewed.err
    );
    let expected = settings.replace(location, "# mine\n") + location;
    assert_eq!(fs::read_to_string(&path).expect("it exists"), expected);

    run(&dir, &["secure", "renew", "kafka2", "--dir", "."]).refused(1, &["no such broker"]);
    run(&dir, &["secure", "add", "kafka2", "--dir", "."]).refused(1, &["single broker"]);
    let keystore = dir.join("kafka1/keystore.pem");
    let foreign = rcgen::generate_simple_self_signed(["kafka1".to_owned()]).expect("it is valid");
    fs::write(&keystore, foreign.cert.pem()).expect("it is writable");
    run(&dir, &["secure", "renew", "--dir", "."]).refused(1, &["another CA has issued it"]);
    init(&other, "kafka1", &[]).refused(0, &[]);
    fs::copy(other.join("ca-key.pem"), dir.join("ca-key.pem")).expect("it is writable");
    run(&dir, &["secure", "renew", "--dir", "."]).refused(1, &["not from the same"]);
}

#[test]
fn one_broker_can_be_secured_too() {
    let dir = TempDir::new();
    let mut ports = Ports::default();
    let port = ports.add_with(&DISTANCES);
    let created = init(&dir, &format!("localhost:{port}"), &[]);
    let [broker] = &start(&dir, &created.out)[..] else {
        panic!("{}{}", created.out, created.err);
    };
    let listed = run(
        &dir,
        &["topic", "list", "--client-config", "admin.librdkafka"],
    );
    assert_eq!(listed.code, 0, "{}", listed.err);

    let elsewhere = TempDir::new();
    let file = dir.join("admin.librdkafka").display().to_string();
    let list = ["topic", "list", "--client-config", &file];
    run(&elsewhere, &list).refused(0, &[]);
    let missing = ["-X", "ssl.ca.location=lost.pem"];
    run(&elsewhere, &[&list[..], &missing].concat()).refused(2, &["no file lost.pem"]);

    let admin = format!("127.0.0.1:{}", port + DISTANCES[1]);
    let status = |file| {
        let words = ["cluster", "status", "--admin", &admin];
        run(&dir, &[&words[..], &["--command-config", file]].concat())
    };
    for file in ["admin.librdkafka", "admin.properties"] {
        let told = status(file);
        assert_eq!(told.code, 0, "{file}: {}", told.err);
    }
    let login = fs::read_to_string(dir.join("admin.librdkafka")).expect("it exists");
    fs::write(dir.join("mixed"), login + "\nssl.truststore.location=lost").expect("it is written");
    let told = status("mixed");
    assert!(told.code == 0 && told.err.contains("lost"), "{}", told.err);
    broker.assert_no_errors();
}

#[test]
fn secrets_are_only_for_their_owner_and_no_file_is_overwritten() {
    let dir = TempDir::new();
    let created = init(&dir, "kafka1,kafka2", &[]);
    assert_eq!(created.code, 0, "{}", created.err);
    let mode = |name: &str| {
        let metadata = fs::metadata(dir.join(name)).expect(name);
        metadata.permissions().mode() & 0o777
    };
    for name in [
        "ca-key.pem",
        "initial-users",
        "admin.properties",
        "admin.librdkafka",
        "kafka1/server.properties",
        "kafka2/keystore.pem",
    ] {
        assert_eq!(mode(name), 0o600, "{name}");
    }
    assert_eq!(mode("ca.pem"), 0o644);
    let key = fs::read(dir.join("ca-key.pem")).expect("it exists");
    init(&dir, "kafka1", &[]).refused(1, &["the directory is not empty", "--dir"]);
    assert_eq!(fs::read(dir.join("ca-key.pem")).expect("it exists"), key);
    init(&TempDir::new(), "a,a", &[]).refused(1, &["would use the same port"]);
    init(&TempDir::new(), "../a", &[]).refused(2, &["HOST or HOST:PORT"]);
}

#[test]
fn containers_use_the_listeners_and_directories_of_their_files() {
    let dir = TempDir::new();
    init(&dir, "localhost", &["--docker"]).refused(1, &["needs a name of its own"]);
    let created = init(&dir, "kafka1,kafka2,kafka3", &["--docker"]);
    assert_eq!(created.code, 0, "{}", created.err);
    let compose = fs::read_to_string(dir.join("compose.yaml")).expect("it exists");
    let variables = compose.lines().filter_map(|line| {
        let (name, value) = line.trim().split_once(": ")?;
        name.starts_with("KLAMM_")
            .then(|| (name.to_owned(), value.to_owned()))
    });
    let variables: Vec<_> = variables.collect();
    assert_eq!(variables.len(), 6);
    for (broker, variables) in ["kafka1", "kafka2", "kafka3"]
        .iter()
        .zip(variables.chunks(2))
    {
        let load = |environment| {
            let config = BrokerConfig::load(&Sources {
                file: Some(dir.join(broker).join("server.properties")),
                environment,
                set: Vec::new(),
            });
            let config = config.unwrap_or_else(|error| panic!("{broker}: {error}"));
            let given = config.settings.given().clone();
            given.into_iter().collect::<BTreeMap<_, _>>()
        };
        assert_eq!(load(variables.to_vec()), load(Vec::new()), "{broker}");
    }
}

/// The metadata log of Apache Kafka 4.4, in which `kafka-configs.sh` has created three users and
/// deleted one of them.
const KAFKA_METADATA: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/process/binary/kafka-metadata"
);

fn users_of_kafka(dir: &TempDir, metadata: &str) -> CommandResult {
    run(dir, &["secure", "users", "--kafka-metadata", metadata])
}

#[test]
fn users_of_a_kafka_cluster_keep_their_passwords() {
    let dir = TempDir::new();
    let printed = users_of_kafka(&dir, KAFKA_METADATA);
    assert_eq!(printed.code, 0, "{}", printed.err);
    let lines = printed.out.lines();
    let names: Vec<_> = lines
        .filter_map(|line| Some(line.split_once('=')?.0))
        .collect();
    assert_eq!(names, ["owner", "tester"]);
    fs::write(dir.join("initial-users"), &printed.out).expect("the directory is writable");
    let users = ("klamm.initial.users", "initial-users");
    let broker = logins::start(&dir, &[users]);
    let log_in = |user, password| logins::log_in_as(user, &mut broker.client(), password).0;
    assert_eq!(log_in("tester", "open sesame"), 0);
    assert_eq!(log_in("owner", "let me in"), 0);
    assert_ne!(log_in("owner", "open sesame"), 0);
    broker.stop();
}

#[test]
fn other_and_damaged_directories_are_no_metadata_of_kafka() {
    let dir = TempDir::new();
    fs::write(dir.join("server.log"), "text").expect("the directory is writable");
    let other = dir.path().to_str().expect("the path is text");
    users_of_kafka(&dir, other).refused(1, &["there is no metadata log of Kafka", other]);
    let log = "00000000000000000000.log";
    let path = format!("{KAFKA_METADATA}/__cluster_metadata-0/{log}");
    let mut damaged = fs::read(path).expect("it exists");
    damaged[5_000] ^= 1;
    fs::write(dir.join(log), damaged).expect("the directory is writable");
    users_of_kafka(&dir, other).refused(1, &["cannot read the metadata log", log]);
}
