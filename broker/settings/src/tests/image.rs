//! Settings in the container image.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests make the files of a container"
)]

use std::path::PathBuf;

use super::*;

struct Container(tempfile::TempDir);

impl Container {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap()).with_file("tmp/.keep", "")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn with_file(self, name: &str, text: &str) -> Self {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), text).unwrap();
        self
    }

    /// Besides the image's anonymous one at `/data`.
    fn with_volumes(self, points: &[&str]) -> Self {
        let mount = |name: &str, point| {
            format!("2 1 8:1 /volumes/{name}/_data {point} rw - ext4 /dev/a rw")
        };
        let mut table = vec![
            "1 0 0:1 / / rw - overlay overlay rw".to_owned(),
            mount(&"0".repeat(64), "/data"),
        ];
        table.extend(points.iter().map(|point| mount("records", *point)));
        self.with_file("proc/self/mountinfo", &table.join("\n"))
            .with_file("data/lost+found", "")
    }

    #[track_caller]
    fn assert_uses(&self, named: Option<&str>, expected: &str) {
        let named = named.map(|dir| self.path(dir).display().to_string());
        let variable = named.as_deref().map(|dir| ("KAFKA_LOG_DIRS", dir));
        assert_eq!(
            self.load(variable.as_slice()).unwrap().identity.log_dirs,
            [self.path(expected)]
        );
    }

    fn load(&self, variables: &[(&str, &str)]) -> Result<BrokerConfig, SettingsError> {
        let root = [("KLAMM_IMAGE_ROOT", self.0.path().to_str().unwrap())];
        let environment = sources(&[&root, variables].concat()).set;
        BrokerConfig::load(&Sources {
            environment,
            ..Sources::default()
        })
    }

    fn setting(&self, name: &str, variables: &[(&str, &str)]) -> String {
        self.load(variables).unwrap().settings.given()[name].clone()
    }
}

#[test]
fn each_source_overrides_those_before_it() {
    let container = Container::new();
    assert_eq!(
        container.setting("listeners", &[]),
        "PLAINTEXT://0.0.0.0:9092"
    );
    let container = container.with_file(
        "mnt/shared/config/server.properties",
        "listeners=PLAINTEXT://:1",
    );
    let mut variables = vec![("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:5")];
    assert_eq!(container.setting("listeners", &variables), "PLAINTEXT://:1");
    for (name, value) in [
        ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:2"),
        ("KAFKA_LISTENERS", "PLAINTEXT://:3"),
        ("KLAMM_LISTENERS", "PLAINTEXT://:4"),
    ] {
        variables.insert(0, (name, value));
        assert_eq!(container.setting("listeners", &variables), value);
    }
}

#[test]
fn only_the_variable_of_apache_and_confluent_gives_listeners_their_advertised_ports() {
    for (prefix, port) in [("KAFKA", 29092), ("KAFKA_CFG", 9092), ("KLAMM", 9092)] {
        let variable = format!("{prefix}_ADVERTISED_LISTENERS");
        let config = Container::new().load(&[(&variable, "PLAINTEXT://kafka:29092")]);
        assert_eq!(config.unwrap().listeners[0].port, port);
    }
    let of_bitnami = [
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:29092"),
        ("KAFKA_CFG_PROCESS_ROLES", "broker,controller"),
    ];
    assert_eq!(
        Container::new().load(&of_bitnami).unwrap().listeners[0].port,
        9092
    );
}

#[test]
fn records_go_to_the_volume_that_is_mounted_for_kafka() {
    for (volume, expected) in [
        ("/tmp", "tmp/kraft-combined-logs"),
        ("/bitnami/kafka/config", "data"),
        ("/bitnami", "bitnami/kafka/data"),
        ("/var/lib/kafka/data", "var/lib/kafka/data"),
    ] {
        Container::new()
            .with_volumes(&[volume])
            .assert_uses(None, expected);
    }
    Container::new()
        .with_volumes(&["/tmp", "/data"])
        .assert_uses(None, "data");
}

#[test]
fn a_log_directory_without_a_volume_gives_way_to_an_empty_volume_of_the_image() {
    let container = Container::new().with_volumes(&["/logs"]);
    container.assert_uses(Some("logs/a"), "logs/a");
    container.assert_uses(Some("tmp/a"), "data");
    container
        .with_file("data/orders.csv", "")
        .assert_uses(Some("tmp/a"), "tmp/a");
}

#[test]
fn a_volume_that_has_got_a_folder_of_the_image_is_usable() {
    let container = Container::new()
        .with_volumes(&["/var/lib/kafka"])
        .with_file("var/lib/kafka/data/.lock", "");
    container.assert_uses(Some("var/lib/kafka"), "var/lib/kafka/data");
}

#[test]
fn a_volume_that_is_added_later_needs_the_records() {
    let container = Container::new()
        .with_volumes(&["/var/lib/kafka/data"])
        .with_file("data/klamm.journal", "");
    assert!(matches!(
        container.load(&[]),
        Err(SettingsError::RecordsBesideVolume(_))
    ));
    container
        .with_file("var/lib/kafka/data/klamm.journal", "")
        .assert_uses(None, "var/lib/kafka/data");
}

#[test]
fn the_records_of_an_earlier_image_stay_in_use() {
    let container = Container::new().with_file("data/klamm.journal", "");
    let config = container.load(&[("KAFKA_LOG_DIRS", "elsewhere")]).unwrap();
    assert_eq!(config.identity.log_dirs, [container.path("data")]);
    assert!(config.warnings()[0].contains("the records are in"));
    assert_eq!(
        container.setting("log.dirs", &[("KLAMM_LOG_DIRS", "elsewhere")]),
        "elsewhere"
    );
}

#[test]
fn variables_of_other_programs_are_only_named() {
    for variable in [
        ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
        ("KAFKA_SERVICE_HOST", "10.0.0.1"),
        ("KAFKA_LOG_LEVEL", "loud"),
        ("KAFKA_OPTS", "-Xmx1G"),
        ("KAFKA_CLIENT_USERS", ""),
        ("KAFKA_ADVERTISED_LISTENERS", ""),
    ] {
        let warnings = Container::new().load(&[variable]).unwrap().warnings();
        assert!(warnings[0].ends_with(variable.0), "{warnings:?}");
    }
}

#[test]
fn variables_of_bitnami_that_matter_are_not_dropped() {
    for variable in [
        "KAFKA_CLIENT_PASSWORDS_FILE",
        "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND",
        "KAFKA_TLS_EXTERNAL_CLIENT_AUTH",
        "KAFKA_CFG_SSL_KEYSTORE_LOCATION",
    ] {
        let error = Container::new().load(&[(variable, "x")]).unwrap_err();
        assert!(matches!(error, SettingsError::OfBitnami { .. }), "{error}");
    }
}

#[test]
fn only_the_host_of_a_container_is_told_localhost_and_only_for_a_generated_name() {
    const GENERATED: &str = "0123456789ab";
    let routes =
        "Iface\tDestination\tGateway\neth0\t000011AC\t00000000\neth0\t00000000\t010011AC\n";
    let told = |name: &str, advertised, client: &str| {
        let container = Container::new()
            .with_file("proc/net/route", routes)
            .with_file("etc/hostname", &format!("{name}\n"));
        let settings = container.load(&[]).unwrap().settings;
        settings.host_for_client(advertised, client.parse().unwrap())
    };
    assert_eq!(told(GENERATED, GENERATED, "172.17.0.1"), "localhost");
    assert_eq!(told(GENERATED, GENERATED, "172.17.0.3"), GENERATED);
    assert_eq!(told(GENERATED, "kafka", "172.17.0.1"), "kafka");
    assert_eq!(told("kafka", "kafka", "172.17.0.1"), "kafka");
}

#[test]
fn temporary_volumes_rank_between_anonymous_and_named_ones() {
    let anonymous = format!(
        "2 1 8:1 /volumes/{} /data rw - ext4 /dev/a rw",
        "0".repeat(64)
    );
    let named = "2 1 8:1 /volumes/records/_data /data rw - ext4 /dev/a rw";
    for (mount, dir) in [
        (
            "3 1 0:2 / /var/lib/kafka rw - tmpfs tmpfs rw",
            "var/lib/kafka/data",
        ),
        (
            "3 1 8:1 /volumes/kubernetes.io~empty-dir/a /tmp rw - ext4 /dev/a rw",
            "tmp/kraft-combined-logs",
        ),
    ] {
        for (own, expected) in [(anonymous.as_str(), dir), (named, "data")] {
            let container = Container::new()
                .with_file("data/lost+found", "")
                .with_file("proc/self/mountinfo", &format!("{own}\n{mount}"));
            container.assert_uses(None, expected);
            container.assert_uses(Some(dir), expected);
        }
    }
}

#[test]
fn an_overridden_variable_does_not_move_the_listener() {
    let variables = [
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:29092"),
        ("KLAMM_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:9092"),
    ];
    assert_eq!(
        Container::new().load(&variables).unwrap().listeners[0].port,
        9092
    );
}

#[test]
fn the_mounted_files_of_bitnami_apply_whatever_its_variables_say() {
    let settings = "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=PLAIN";
    let users = r#"KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b"; };"#;
    let container = Container::new()
        .with_file("bitnami/kafka/config/server.properties", settings)
        .with_file("bitnami/kafka/config/kafka_jaas.conf", users);
    let config = container
        .load(&[("KAFKA_CFG_LISTENERS", "PLAINTEXT://:9092")])
        .unwrap();
    assert!(config.listeners[0].security.sasl.is_some());
    assert!(config.settings.given()["klamm.jaas.path"].ends_with("kafka_jaas.conf"));
}

#[test]
fn a_volume_for_kafka_wins_over_a_log_directory_without_one() {
    let container = Container::new()
        .with_volumes(&["/bitnami"])
        .with_file("bitnami/kafka/data/.gitkeep", "");
    container.assert_uses(Some("tmp/a"), "bitnami/kafka/data");
    let container = container
        .with_file("bitnami/kafka/data/klamm.journal", "")
        .with_file("bitnami/kafka/data/meta.properties", "");
    container.assert_uses(Some("tmp/a"), "bitnami/kafka/data");
}

#[test]
fn scripts_in_tmp_are_no_volume_for_records() {
    let container = Container::new()
        .with_volumes(&["/tmp"])
        .with_file("tmp/start.sh", "");
    container.assert_uses(None, "data");
}

#[test]
fn a_file_for_a_command_is_read_unless_variables_set_the_broker_up() {
    let container = Container::new().with_file(
        "etc/kafka/kraft/server.properties",
        "listeners=PLAINTEXT://:1",
    );
    assert_eq!(container.setting("listeners", &[]), "PLAINTEXT://:1");
    let roles = [("KAFKA_PROCESS_ROLES", "broker,controller")];
    assert_eq!(
        container.setting("listeners", &roles),
        "PLAINTEXT://0.0.0.0:9092"
    );
}

#[test]
fn the_own_spellings_of_bitnami_are_settings() {
    let listeners = ("KAFKA_CFG_LISTENERS", "SASL_PLAINTEXT://:9092");
    let mechanisms = (
        "KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS",
        "SCRAM-SHA-512",
    );
    let variables = [
        listeners,
        mechanisms,
        ("KAFKA_MAX_MESSAGE_BYTES", "5000000"),
    ];
    let setting = |name| Container::new().setting(name, &variables);
    assert_eq!(
        setting("listener.name.sasl_plaintext.sasl.enabled.mechanisms"),
        "SCRAM-SHA-512"
    );
    assert_eq!(setting("message.max.bytes"), "5000000");
}

#[test]
fn zookeeper_is_ignored_only_for_a_broker_that_is_set_up_to_be_alone() {
    let zookeeper = ("KAFKA_ZOOKEEPER_CONNECT", "z:2181");
    assert!(matches!(
        Container::new().load(&[zookeeper]),
        Err(SettingsError::Quorum(_))
    ));
    let alone =
        Container::new().load(&[zookeeper, ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1")]);
    assert!(alone.unwrap().cluster.is_none());
}
