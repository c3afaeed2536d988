//! Tests of the whole table, and of whole configurations.

use std::collections::BTreeSet;

use klamm_metadata::setting::SupportLevel;
use klamm_metadata::{ConfigResource, MetadataRecord, TOPIC_SETTINGS};

use super::*;

fn sources(pairs: &[(&str, &str)]) -> Sources {
    let set = pairs
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect();
    Sources {
        set,
        ..Sources::default()
    }
}

fn load(pairs: &[(&str, &str)]) -> Result<BrokerConfig, String> {
    BrokerConfig::load(&sources(pairs)).map_err(|error| error.to_string())
}

mod image;
mod memory;
mod prefixes;
mod providers;
mod quorum;
mod relay;
mod security;

#[test]
fn every_setting_has_a_description_a_valid_default_and_a_unique_name() {
    let mut names = BTreeSet::new();
    for row in BROKER_SETTINGS.rows() {
        assert!(!row.sentence.is_empty(), "{} has no sentence", row.name);
        assert!(names.insert(row.name), "{} has two rows", row.name);
        let _ = row.default_value();
        if let SupportLevel::DefaultOnly(reason) | SupportLevel::Ignored(reason) = row.support {
            assert!(!reason.is_empty(), "{} has no reason", row.name);
        }
    }
}

#[test]
fn defaults_of_topic_settings_match_their_broker_settings() {
    for topic in TOPIC_SETTINGS.rows() {
        for synonym in topic.synonyms {
            let broker = BROKER_SETTINGS.get(synonym.name);
            let broker = broker.unwrap_or_else(|| panic!("{} has no row", synonym.name));
            if let (Some(of_broker), Some(of_topic)) = (broker.default, topic.default) {
                assert_eq!(synonym.convert(of_broker), of_topic, "{}", topic.name);
            }
            assert_eq!(
                std::mem::discriminant(&topic.support),
                std::mem::discriminant(&broker.support),
                "{} and {} disagree",
                topic.name,
                broker.name
            );
        }
    }
}

#[test]
fn every_setting_of_kafka_4_4_is_known() {
    let names = include_str!("tests/kafka-4.4-settings.txt");
    assert!(names.lines().count() > 300);
    for name in names.lines() {
        assert!(BROKER_SETTINGS.get(name).is_some(), "{name}");
    }
}

#[test]
fn settings_of_kafka_3_that_kafka_4_has_removed_do_not_prevent_the_start() {
    let names = include_str!("tests/kafka-3-removed-settings.txt");
    assert!(names.lines().count() > 40);
    for name in names.lines() {
        assert_eq!(load(&[(name, "1")]).err(), None, "{name}");
    }
}

#[test]
fn without_settings_the_broker_only_serves_this_machine() {
    let config = BrokerConfig::of_defaults();
    assert_eq!(
        config.identity.log_dirs,
        [std::path::PathBuf::from("klamm-data")]
    );
    assert_eq!(config.identity.node_id, None);
    let listener = &config.listeners[0];
    assert_eq!((listener.host.as_str(), listener.port), ("127.0.0.1", 9092));
    assert_eq!(config.topics.num_partitions, 1);
    assert!(config.topics.auto_create);
    assert_eq!(config.topic_defaults.retention_ms, Some(168 * 3_600_000));
    assert_eq!(config.topic_defaults.segment_ms, 168 * 3_600_000);
    assert!(config.network.queued_max_request_bytes <= 1 << 30);
    assert_eq!(config.warnings(), Vec::<String>::new());
}

#[test]
fn settings_in_smaller_units_override_those_in_larger_ones() {
    let retention =
        |pairs: &[(&str, &str)]| load(pairs).expect("valid").topic_defaults.retention_ms;
    let hours = ("log.retention.hours", "1");
    let minutes = ("log.retention.minutes", "2");
    let ms = ("log.retention.ms", "3");
    assert_eq!(retention(&[hours]), Some(3_600_000));
    assert_eq!(retention(&[hours, minutes]), Some(120_000));
    assert_eq!(retention(&[hours, minutes, ms]), Some(3));
    assert_eq!(retention(&[("log.retention.hours", "-1")]), None);
    assert_eq!(
        load(&[("log.roll.hours", "2")])
            .expect("valid")
            .topic_defaults
            .segment_ms,
        7_200_000
    );
}

#[test]
fn settings_for_kafka_work_with_warnings_for_those_without_effect() {
    let config = load(&[
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.quorum.bootstrap.servers", "localhost:9093"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("advertised.listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ("controller.listener.names", "CONTROLLER"),
        (
            "listener.security.protocol.map",
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
        ),
        ("num.network.threads", "3"),
        ("num.io.threads", "8"),
        ("socket.send.buffer.bytes", "102400"),
        ("log.dirs", "/var/lib/kafka"),
        ("num.recovery.threads.per.data.dir", "2"),
        ("offsets.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("log.retention.hours", "168"),
        ("log.segment.bytes", "1073741824"),
        ("log.retention.check.interval.ms", "300000"),
        ("zookeeper.connect", "localhost:2181"),
    ])
    .expect("it is Kafka's own example");
    assert_eq!(config.listeners.len(), 1);
    assert_eq!(config.listeners[0].advertised_host, "localhost");
    let warnings = config.warnings();
    let warned = |name: &str| {
        warnings
            .iter()
            .any(|w| w.starts_with(&format!("{name} has no effect")))
    };
    for name in ["num.io.threads", "zookeeper.connect"] {
        assert!(warned(name), "{name}: {warnings:?}");
    }
    assert!(!warned("log.dirs"));
}

#[test]
fn unsupported_and_contradictory_settings_are_refused_with_advice() {
    let check = |pairs: &[(&str, &str)], expected: &str| {
        let error = load(pairs).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    };
    check(&[("num.partitions", "0")], "Value must be at least 1");
    check(&[("num.partition", "2")], "did you mean num.partitions?");
    check(
        &[("authorizer.class.name", "x.Y")],
        "use org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    );
    check(
        &[("port", "9093")],
        "use listeners and advertised.listeners instead",
    );
    check(&[("node.id", "1"), ("broker.id", "2")], "give one of them");
    check(&[("log.dirs", "a,a")], "none twice");
    check(&[("log.dirs", "")], "at least one directory");
    check(
        &[("queued.max.request.bytes", "10")],
        "raise one or lower the other",
    );
    check(
        &[
            ("group.min.session.timeout.ms", "9"),
            ("group.max.session.timeout.ms", "8"),
        ],
        "must not be above",
    );
    check(&[("log.retention.ms", "0")], "at least 1");
    check(
        &[("max.connections.per.ip.overrides", "localhost:5")],
        "must look like",
    );
    check(&[("klamm.log.level", "loud")], "klamm.log.level must be");
    check(&[("listeners", "SSL://:9093")], "needs a private key");
}

#[test]
fn a_controller_listener_is_not_opened_whatever_the_case_of_its_name() {
    for name in ["controller", "Controller", "CONTROLLER"] {
        let config = load(&[
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("controller.listener.names", name),
        ]);
        let listeners = config.expect(name).listeners;
        let names: Vec<_> = listeners.iter().map(|l| l.name.as_str()).collect();
        assert_eq!(names, ["PLAINTEXT"], "{name}");
    }
}

#[test]
fn settings_that_kafka_can_change_at_runtime_are_dynamic() {
    // The settings in Kafka's `DynamicBrokerConfig`, except listeners, whose changes Kafka refuses
    // too.
    let names = "background.threads compression.gzip.level compression.lz4.level compression.type \
        compression.zstd.level log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size \
        log.cleaner.delete.retention.ms log.cleaner.io.buffer.load.factor \
        log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second \
        log.cleaner.max.compaction.lag.ms log.cleaner.min.cleanable.ratio \
        log.cleaner.min.compaction.lag.ms log.cleaner.threads log.cleanup.policy \
        log.flush.interval.messages log.flush.interval.ms log.index.interval.bytes \
        log.index.size.max.bytes log.local.retention.bytes log.local.retention.ms \
        log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms \
        log.message.timestamp.type log.preallocate log.retention.bytes log.retention.ms \
        log.roll.jitter.ms log.roll.ms log.segment.bytes log.segment.delete.delay.ms \
        max.connection.creation.rate max.connections max.connections.per.ip \
        max.connections.per.ip.overrides message.max.bytes metric.reporters min.insync.replicas \
        num.io.threads num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers \
        principal.builder.class producer.id.expiration.ms remote.fetch.max.wait.ms \
        remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes \
        remote.log.manager.copier.thread.pool.size remote.log.manager.copy.max.bytes.per.second \
        remote.log.manager.fetch.max.bytes.per.second remote.log.reader.threads \
        sasl.jaas.config ssl.keystore.location transaction.partition.verification.enable \
        unclean.leader.election.enable";
    for name in names.split_whitespace() {
        // Kafka accepts changes of keystores and passwords only with the prefix of a listener.
        let of_listener = format!("listener.name.external.{name}");
        let is_dynamic = |name: &str| BROKER_SETTINGS.is_dynamic(name);
        assert!(is_dynamic(name) || is_dynamic(&of_listener), "{name}");
    }
}

#[test]
fn broker_id_is_another_name_for_node_id() {
    let id = |pairs: &[(&str, &str)]| load(pairs).expect("valid").identity.node_id;
    assert_eq!(id(&[("broker.id", "7")]), Some(BrokerId(7)));
    assert_eq!(
        id(&[("node.id", "7"), ("broker.id", "7")]),
        Some(BrokerId(7))
    );
    assert_eq!(id(&[("broker.id", "-1")]), None);
}

#[test]
fn runtime_changes_override_given_settings_and_those_of_one_broker_override_cluster_defaults() {
    let config = load(&[("log.retention.hours", "1")])
        .expect("valid")
        .with_node_id(BrokerId(3));
    let mut image = MetadataImage::default();
    let mut set = |broker: &str, key: &str, value: &str| {
        let resource = ConfigResource::new(ResourceKind::Broker, broker);
        let key = key.to_owned();
        let value = Some(value.to_owned());
        image
            .apply(&MetadataRecord::Config {
                resource,
                key,
                value,
            })
            .expect("it fits");
    };
    set("", "log.retention.ms", "5000");
    set("", "max.connections", "10");
    set("3", "max.connections", "20");
    set("4", "max.connections", "30");
    set("3", "log.segment.bytes", "no number");
    let config = config.under(&image);
    assert_eq!(config.topic_defaults.retention_ms, Some(5000));
    assert_eq!(config.network.connections.open_max, 20);
    assert_eq!(config.topic_defaults.segment_bytes, 1 << 30);
}

#[test]
fn each_listener_can_have_connection_limits_of_its_own() {
    let listeners = [
        ("listeners", "PLAINTEXT://:9092,OUT://:9093"),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,OUT:PLAINTEXT",
        ),
        ("max.connections", "100"),
        ("listener.name.out.max.connections", "10"),
        ("listener.name.out.max.connection.creation.rate", "20"),
    ];
    let config = load(&listeners).expect("valid");
    assert_eq!(config.warnings(), Vec::<String>::new());
    let limit = |open_max, new_per_second_max| ConnectionLimit {
        open_max,
        new_per_second_max,
    };
    assert_eq!(config.network.connections, limit(100, i32::MAX as u32));
    let of_listeners = |config: &BrokerConfig| config.network.connections_of_listeners.clone();
    let expected = |of_out| {
        let own = [("PLAINTEXT", limit(usize::MAX, u32::MAX)), ("OUT", of_out)];
        own.map(|(name, limit)| (name.to_owned(), limit)).into()
    };
    assert_eq!(of_listeners(&config), expected(limit(10, 20)));

    let mut image = MetadataImage::default();
    let changed = MetadataRecord::Config {
        resource: ConfigResource::new(ResourceKind::Broker, ""),
        key: "listener.name.out.max.connections".to_owned(),
        value: Some("11".to_owned()),
    };
    image.apply(&changed).expect("it fits");
    let config = config.under(&image);
    assert_eq!(of_listeners(&config), expected(limit(11, 20)));
}

#[test]
fn security_settings_that_restrict_nothing_cause_warnings() {
    let check = |settings: &[(&str, &str)], expected: &str| {
        let warnings = load(settings).expect(expected).warnings();
        assert!(
            warnings.len() == 1 && warnings[0].contains(expected),
            "{warnings:?}"
        );
    };
    check(
        &[("super.users", "User:admin")],
        "authorizer.class.name is not set",
    );
    check(
        &[("allow.everyone.if.no.acl.found", "false")],
        "authorizer.class.name is not set",
    );
    check(
        &[("klamm.ssl.crl.location", "crl.pem")],
        "no listener asks for certificates",
    );
    let authorizer = (
        "authorizer.class.name",
        "kafka.security.authorizer.AclAuthorizer",
    );
    check(
        &[authorizer, ("super.users", "User:a,User:b")],
        "separated by semicolons",
    );
    let variables = ["KAFKA_SSL_CLIENT_AUTH", "KAFKA_HOME"];
    let sources = Sources {
        environment: variables
            .map(|name| (name.to_owned(), "required".to_owned()))
            .into(),
        ..Sources::default()
    };
    assert_eq!(
        sources.gather().expect("they are ignored").ignored,
        variables[..1]
    );
}

#[test]
fn settings_that_do_nothing_for_a_listener_cause_warnings() {
    let check = |name: &str, expected: Option<&str>| {
        let config = load(&[(name, "1")]).expect(name);
        let warnings = config.warnings();
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{name}");
        for (warning, expected) in warnings.iter().zip(expected) {
            assert!(warning.starts_with(&format!("{name} has no effect")));
            assert!(warning.contains(expected), "{warning}");
        }
    };
    let absent = Some("no listener for clients has this name");
    check("listener.name.plaintext.max.connections", None);
    check("listener.name.PLAINTEXT.max.connections", absent);
    check("listener.name.other.max.connections", absent);
    check("listener.name.admin.max.connections", absent);
    check("listener.name.plaintext.plain.max.connections", absent);
    check(
        "listener.name.plaintext.ssl.keystore.password",
        Some("has no TLS"),
    );
    check(
        "listener.name.plaintext.plain.sasl.jaas.config",
        Some("has no logins"),
    );
    check("sasl.jaas.config", Some("needs the prefix"));
    check(
        "listener.name.plaintext.max.connections.per.ip",
        Some("only security settings"),
    );
}

#[test]
fn effective_values_are_listed_with_their_sources() {
    let config = load(&[("log.retention.minutes", "2")]).expect("valid");
    let effective = config.effective();
    let find = |name: &str| {
        effective
            .iter()
            .find(|(n, ..)| *n == name)
            .map(|(_, v, s)| (v.as_str(), *s))
    };
    assert_eq!(find("num.partitions"), Some(("1", ConfigSource::Default)));
    assert_eq!(
        find("log.retention.ms"),
        Some(("120000", ConfigSource::StaticBroker))
    );
    assert_eq!(find("num.io.threads"), None);
}

#[test]
fn connections_between_brokers_are_encrypted_if_there_is_a_secret() {
    const SECRET: (&str, &str) = ("klamm.cluster.secret", "0123456789abcdef0123456789abcdef");
    let check = |settings: &[(&str, &str)], expected: &str| {
        let seeds = ("klamm.seed.brokers", "localhost:9192");
        let loaded = load(&[&[seeds], settings].concat());
        let security = loaded.map(|config| config.cluster.expect("there are seeds").security);
        let found = match security {
            Ok(PeerSecurity::Open) => "open".to_owned(),
            Ok(PeerSecurity::Accept(_)) => "accept".to_owned(),
            Ok(PeerSecurity::Require(_)) => "require".to_owned(),
            Err(error) => error,
        };
        assert!(found.contains(expected), "{settings:?}: {found}");
    };
    let mode = |mode| ("klamm.peer.security", mode);
    check(&[], "open");
    check(&[SECRET], "require");
    check(&[SECRET, mode("accept")], "accept");
    check(&[SECRET, mode("open")], "open");
    check(&[mode("accept")], "need klamm.cluster.secret");
    check(&[mode("require")], "need klamm.cluster.secret");
    check(&[mode("none")], "open, accept, require");
    check(&[("klamm.cluster.secret", "hunter2")], "too easy to guess");
}

#[test]
fn a_secured_cluster_is_not_open_to_those_who_reach_the_peer_listener() {
    let load = |more: &[(&str, &str)]| {
        let secured = [
            ("klamm.seed.brokers", "localhost:9192"),
            ("listeners", "SASL_PLAINTEXT://:9092"),
            ("sasl.enabled.mechanisms", "PLAIN"),
        ];
        load(&[&secured[..], more].concat()).map(|_| ())
    };
    let refused = load(&[]).expect_err("everybody reaches the peer listener");
    for text in [
        "openssl rand -base64 32",
        "klamm.peer.security=open",
        "klamm.peer.listener=:9192 listener=SASL_PLAINTEXT",
    ] {
        assert!(refused.contains(text), "{refused}");
    }
    for host in ["10.0.0.7", "[::]", "broker1", "0.0.0.0"] {
        let listener = format!("{host}:9192");
        assert!(
            load(&[("klamm.peer.listener", &listener)]).is_err(),
            "{host}"
        );
    }
    for host in ["127.0.0.1", "[::1]", "localhost"] {
        let listener = format!("{host}:9192");
        assert_eq!(
            load(&[("klamm.peer.listener", &listener)]),
            Ok(()),
            "{host}"
        );
    }
    assert_eq!(load(&[("klamm.peer.security", "open")]), Ok(()));
    let secret = "0123456789abcdef0123456789abcdef";
    assert_eq!(load(&[("klamm.cluster.secret", secret)]), Ok(()));
}
