//! The sources of settings, and the errors for invalid ones.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::binary::start::in_own_network;
use crate::broker::{Broker, refuses, serve, usual_settings};
use crate::client::Client;
use crate::process::{Process, binary, command};
use crate::support::{LIMIT, TempDir};

/// The settings file that Kafka provides for a single KRaft node.
const OF_KAFKA: &str = include_str!("kafka-server.properties");

#[test]
fn an_unknown_setting_is_refused_with_the_most_similar_name() {
    let dir = TempDir::new();
    refuses(
        serve(&dir, &[("num.partition", "3")]),
        &["unknown setting, did you mean num.partitions?", "--set"],
    );
    let file = dir.join("server.properties");
    std::fs::write(&file, "# mine\nlog.retention.huors=3\n").expect("it can be written");
    let mut command = serve(&dir, &[]);
    command.arg("--config").arg(&file);
    refuses(
        command,
        &["did you mean log.retention.hours?", "server.properties:2"],
    );
    let mut command = serve(&dir, &[]);
    command.env("KLAMM_LOG_DRIS", "x");
    refuses(command, &["did you mean log.dirs?", "KLAMM_LOG_DRIS"]);
    assert!(!dir.data().exists(), "nothing was created on the disk");
}

#[test]
fn invalid_values_are_refused_with_the_name_of_the_setting() {
    let dir = TempDir::new();
    let check = |name: &str, value: &str, text: &str| {
        refuses(serve(&dir, &[(name, value)]), &["invalid settings", text]);
    };
    check("num.partitions", "many", "many");
    check("num.partitions", "0", "at least 1");
    check(
        "log.segment.bytes",
        "99999999999999999999",
        "99999999999999999999",
    );
    check("auto.create.topics.enable", "yes", "yes");
    check("listeners", "SSL://127.0.0.1:0", "SSL");
    check("listeners", "nonsense", "nonsense");
    check("klamm.log.level", "loud", "loud");
    check("authorizer.class.name", "org.example.Mine", "authorizer");
    check("max.connections.per.ip.overrides", "here:3", "here");
}

#[test]
fn an_unreadable_settings_file_is_reported_with_its_path() {
    let dir = TempDir::new();
    let check = |path: &str, text: &str| {
        let mut command = serve(&dir, &[]);
        command.args(["--config", path]);
        refuses(command, &[path, text]);
    };
    check("absent.properties", "No such file");
    std::fs::create_dir(dir.join("folder")).expect("it can be made");
    check("folder", "directory");
}

#[test]
fn the_settings_file_of_kafka_works_with_warnings() {
    let dir = TempDir::new();
    std::fs::write(dir.join("server.properties"), OF_KAFKA).expect("it can be written");
    let line = format!(
        "{} serve --config server.properties --set log.dirs=data",
        binary().display()
    );
    let mut process = Process::start(in_own_network(&dir, &line));
    process.says("is ready");
    process.says("listening: PLAINTEXT://0.0.0.0:9092, advertised as localhost:9092");
    process.says("num.io.threads has no effect");
    let listening = process
        .lines()
        .into_iter()
        .filter(|line| line.contains("listening:"));
    assert_eq!(
        listening.count(),
        1,
        "the controller's listener is not opened"
    );
    assert!(process.is_running());
}

/// Releases log these lines there, and operators may have named that logger.
#[test]
fn the_logger_of_the_start_reports_addresses_and_readiness() {
    let dir = TempDir::new();
    let level = ("klamm.log.level", "off,klamm_broker::server::start=info");
    let process = Process::start(serve(&dir, &[level]));
    process.says("listening:");
    process.says("is ready");
}

#[test]
fn the_command_line_overrides_variables_which_override_the_file() {
    let count = |file: bool, variable: bool, set: bool| {
        let dir = TempDir::new();
        let mut command = command(binary());
        command.current_dir(dir.path()).arg("serve");
        if file {
            std::fs::write(dir.join("p"), "num.partitions=2\n").expect("it can be written");
            command.args(["--config", "p"]);
        }
        if variable {
            command.env("KLAMM_NUM_PARTITIONS", "3");
        }
        let settings: &[_] = if set { &[("num.partitions", "4")] } else { &[] };
        usual_settings(&dir, settings).add_to(&mut command);
        let broker = Broker::run(command);
        let metadata = broker.client().metadata("t");
        metadata.topics[0].partitions.len().max(
            // The first response may arrive before the topic was created automatically.
            broker.client().metadata("t").topics[0].partitions.len(),
        )
    };
    assert_eq!(count(false, false, false), 1);
    assert_eq!(count(true, false, false), 2);
    assert_eq!(count(true, true, false), 3);
    assert_eq!(count(true, true, true), 4);
}

#[test]
fn unknown_environment_variables_are_ignored_with_a_warning() {
    let dir = TempDir::new();
    let mut command = serve(&dir, &[]);
    command.env("KLAMM_ADMIN_PORT", "tcp://10.0.0.1:9644");
    command.env("KLAMM_0_SERVICE_HOST", "10.0.0.1");
    command.env("KLAMM_HEAP_OPTS", "-Xmx1G");
    let broker = Broker::run(command);
    let line = broker.says("are ignored: ");
    for name in [
        "KLAMM_ADMIN_PORT",
        "KLAMM_0_SERVICE_HOST",
        "KLAMM_HEAP_OPTS",
    ] {
        assert!(line.contains(name), "{line}");
    }
    broker.stop();
}

#[test]
fn a_settings_file_can_have_any_common_encoding() {
    let text = "# größer\r\nnum.partitions=3\r\n";
    let utf_16 = |bytes: fn(u16) -> [u8; 2]| {
        let units = std::iter::once(0xfeff).chain(text.encode_utf16());
        units.flat_map(bytes).collect::<Vec<u8>>()
    };
    let files: [(&str, Vec<u8>); 5] = [
        ("UTF-8 with a mark", format!("\u{feff}{text}").into_bytes()),
        ("UTF-16, little-endian", utf_16(u16::to_le_bytes)),
        ("UTF-16, big-endian", utf_16(u16::to_be_bytes)),
        ("Latin-1", b"# gr\xf6\xdfer\nnum.partitions=3\n".to_vec()),
        ("old Mac", b"# x\rnum.partitions=\\\r  3\r".to_vec()),
    ];
    for (name, bytes) in files {
        let dir = TempDir::new();
        let file = dir.join("server.properties");
        std::fs::write(&file, bytes).expect("it can be written");
        let mut command = serve(&dir, &[]);
        command.arg("--config").arg(&file);
        let broker = Broker::run(command);
        let line = broker.says("setting num.partitions=");
        assert!(line.trim().ends_with("=3"), "{name}: {line}");
        broker.stop();
    }
}

#[test]
fn a_listener_can_have_an_ipv4_and_an_ipv6_address() {
    let dir = TempDir::new();
    let listeners = [("listeners", "PLAINTEXT://127.0.0.1:0,PLAINTEXT://[::1]:0")];
    let broker = Broker::start(&dir, &listeners);
    let second = broker.says("listening: PLAINTEXT://[::1]:");
    let (_, port) = second.trim().rsplit_once(':').expect("it has a port");
    let port: u16 = port.parse().expect("it is a number");
    for address in [
        SocketAddr::from((Ipv4Addr::LOCALHOST, broker.port())),
        SocketAddr::from((Ipv6Addr::LOCALHOST, port)),
    ] {
        let client = Client::try_connect_to(address, LIMIT);
        let metadata = client.expect("the broker listens").metadata("t");
        let told = &metadata.brokers[0];
        let told = (told.host.to_string(), told.port);
        let expected = (address.ip().to_string(), i32::from(address.port()));
        assert_eq!(told, expected);
    }
    broker.stop();
    // Both addresses with the same port, and all interfaces.
    let line = format!(
        "{} serve --set listeners=PLAINTEXT://0.0.0.0:9092,PLAINTEXT://[::]:9092",
        binary().display()
    );
    let process = Process::start(in_own_network(&dir, &line));
    process.says("is ready");
    process.says("listening: PLAINTEXT://0.0.0.0:9092");
    process.says("listening: PLAINTEXT://[::]:9092");
}

#[test]
fn metadata_contains_the_brokers_id_address_and_rack() {
    let dir = TempDir::new();
    let advertised = "PLAINTEXT://127.0.0.1:0,OUTSIDE://broker.example:1234";
    let settings = [
        ("broker.rack", "shelf-3"),
        ("node.id", "7"),
        ("listeners", "PLAINTEXT://127.0.0.1:0,OUTSIDE://127.0.0.1:0"),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT",
        ),
        ("advertised.listeners", advertised),
    ];
    let broker = Broker::start(&dir, &settings);
    let outside = broker.process.says("listening: OUTSIDE://127.0.0.1:");
    let told = ", advertised as broker.example:1234";
    assert!(outside.trim().ends_with(told), "{outside}");
    let metadata = broker.client().metadata("t");
    let told = &metadata.brokers[0];
    assert_eq!((told.node_id.0, told.port), (7, i32::from(broker.port())));
    assert_eq!(told.rack.as_deref(), Some("shelf-3"));
}

#[test]
fn a_time_setting_can_be_never() {
    let dir = TempDir::new();
    let never = "9223372036854775807";
    let settings = [
        ("log.flush.interval.ms", never),
        ("log.flush.interval.messages", never),
        ("log.retention.ms", never),
        ("log.retention.check.interval.ms", never),
        ("log.flush.scheduler.interval.ms", never),
        ("log.initial.task.delay.ms", never),
        ("connections.max.idle.ms", never),
        ("log.segment.delete.delay.ms", never),
        ("replica.high.watermark.checkpoint.interval.ms", never),
        ("log.roll.ms", never),
    ];
    let broker = Broker::start(&dir, &settings);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let batch = crate::requests::batch(&[b"a"]);
    assert_eq!(client.produce("t", &batch), Ok(0));
    assert_eq!(client.produce("t", &batch), Ok(1));
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn obsolete_settings_of_topics_and_refused_creations_are_logged() {
    const TOPIC: i8 = 2;
    const INVALID_CONFIG: i16 = 40;
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    let mut client = broker.client();
    client.create_topic("mirrored", &[("message.format.version", "2.8")]);
    let line = broker.says("a setting of a topic has no effect");
    assert!(
        line.contains("mirrored") && line.contains("message.format.version"),
        "{line}"
    );
    let setting = "confluent.tier.enable";
    assert_eq!(client.alter(TOPIC, "mirrored", setting, Some("false")), 0);
    broker.says(setting);

    // Many programs create their topics at each start, which is not worth a line.
    assert_ne!(client.try_create_topic("mirrored", 1, &[]).0, 0);
    let (code, _) = client.try_create_topic("misspelt", 1, &[("retension.ms", "1")]);
    assert_eq!(code, INVALID_CONFIG);
    let line = broker.says("the creation of a topic is refused");
    assert!(
        line.contains("misspelt") && line.contains("retension.ms"),
        "{line}"
    );
    broker.stop();
}
