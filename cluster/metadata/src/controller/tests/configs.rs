//! Tests AlterConfigs, IncrementalAlterConfigs and DescribeConfigs.

use super::super::*;
use super::{World, configs, told};
use crate::image::{ConfigResource, ResourceKind};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

fn change(key: &str, operation: i8, value: Option<&str>) -> ConfigChange {
    ConfigChange {
        key: key.to_owned(),
        operation,
        value: value.map(str::to_owned),
    }
}

fn alter(world: &mut World, kind: i8, name: &str, changes: &[ConfigChange]) -> (i16, String) {
    let name = name.to_owned();
    let resource = AlterResource {
        kind,
        name,
        changes: changes.to_vec(),
    };
    let mut reply = world.with(|c| c.incremental_alter_configs(&[resource], false));
    told(reply.remove(0).2)
}

fn with_topic() -> World {
    let mut world = World::new();
    assert!(world.create(NewTopic::with_defaults("t1")).is_ok());
    world
}

#[test]
fn obsolete_topic_settings_are_stored_as_written() {
    let pair = |key: &str, value: &str| (key.to_owned(), Some(value.to_owned()));
    for (key, value) in [
        ("message.format.version", "2.8-IV1"),
        ("message.downconversion.enable", "false"),
        ("message.timestamp.difference.max.ms", "1000"),
        ("remote.log.msk.disable.policy", "Delete"),
        ("confluent.tier.enable", "false"),
    ] {
        let mut world = World::new();
        let check = |world: &World, policy| {
            let stored = world.image.configs(ResourceKind::Topic, "t");
            assert_eq!(
                *stored,
                configs(&[("cleanup.policy", policy), (key, value)])
            );
        };
        let created = world.create(NewTopic {
            configs: vec![pair(key, value), pair("cleanup.policy", "compact")],
            ..NewTopic::with_defaults("t")
        });
        assert_eq!(told(created).0, 0, "{key}");
        check(&world, "compact");

        let policy = change("cleanup.policy", SET, Some("delete"));
        let changes = [change(key, SET, Some(value)), policy];
        assert_eq!(alter(&mut world, TOPIC, "t", &changes).0, 0, "{key}");
        check(&world, "delete");

        let resource = AlterResource {
            kind: TOPIC,
            name: "t".to_owned(),
            changes: vec![pair(key, value), pair("cleanup.policy", "compact")],
        };
        let mut reply = world.with(|c| c.alter_configs(&[resource], false));
        assert_eq!(told(reply.remove(0).2).0, 0, "{key}");
        check(&world, "compact");
    }
}

#[test]
fn changes_are_refused_with_kafkas_codes_and_texts() {
    let mut world = with_topic();
    let mut check = |kind, name: &str, key: &str, op, value: &str, expected: (i16, &str)| {
        let (code, text) = alter(&mut world, kind, name, &[change(key, op, Some(value))]);
        assert_eq!((code, text.as_str()), expected, "{name} {key} {op} {value}");
    };
    check(
        TOPIC,
        "t1",
        "no.such",
        SET,
        "5",
        (40, "Unknown topic config name: no.such"),
    );
    check(
        TOPIC,
        "t1",
        "retention.ms",
        SET,
        "-2",
        (
            40,
            "Invalid value -2 for configuration retention.ms: Value must be at least -1",
        ),
    );
    check(
        TOPIC,
        "t1",
        "retention.ms",
        APPEND,
        "1",
        (
            40,
            "Can't APPEND to key retention.ms because its type is not LIST.",
        ),
    );
    check(
        TOPIC,
        "nope",
        "retention.ms",
        SET,
        "1",
        (3, "The topic 'nope' does not exist."),
    );
    check(
        TOPIC,
        "a b",
        "retention.ms",
        SET,
        "1",
        (
            17,
            "Topic name is invalid: 'a b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
        ),
    );
    check(
        TOPIC,
        "",
        "retention.ms",
        SET,
        "1",
        (42, "Default topic resources are not allowed."),
    );
    check(
        TOPIC,
        "t1",
        "retention.ms",
        7,
        "1",
        (42, "Unknown operation type 7"),
    );
    check(TOPIC, "t1", "no.such", DELETE, "", (0, ""));
    check(
        BROKER,
        "",
        "num.partitions",
        SET,
        "5",
        (
            42,
            "Cannot update these configs dynamically: [num.partitions]",
        ),
    );
    check(
        BROKER,
        "",
        "max.connections",
        SET,
        "abc",
        (
            42,
            "Invalid value abc for configuration max.connections: Not a number of type INT",
        ),
    );
    check(
        BROKER,
        "",
        "listener.name.out.max.connections",
        SET,
        "0",
        (
            42,
            "Invalid value 0 for configuration max.connections: Value must be at least 1",
        ),
    );
    check(
        BROKER,
        "x",
        "max.connections",
        SET,
        "5",
        (42, "Unable to parse broker name as a base 10 number."),
    );
    check(
        BROKER,
        "-1",
        "max.connections",
        SET,
        "5",
        (42, "Invalid negative broker ID."),
    );
    check(
        BROKER,
        "7",
        "max.connections",
        SET,
        "5",
        (102, "No broker with id 7 found."),
    );
    check(
        GROUP,
        "g",
        "x",
        SET,
        "1",
        (40, "Unknown group config name: x"),
    );
    check(
        GROUP,
        "",
        "x",
        SET,
        "1",
        (42, "Default group resources are not allowed."),
    );
    check(
        0,
        "1",
        "kafka",
        SET,
        "DEBUG",
        (42, "Unknown resource type 0"),
    );
}

#[test]
fn duplicate_keys_and_null_values_are_refused() {
    let mut world = with_topic();
    let twice = [
        change("retention.ms", SET, Some("1")),
        change("retention.ms", SET, Some("2")),
    ];
    assert_eq!(
        alter(&mut world, TOPIC, "t1", &twice),
        (42, "Error due to duplicate config keys".to_owned())
    );
    assert_eq!(
        alter(
            &mut world,
            TOPIC,
            "t1",
            &[change("retention.ms", SET, None)]
        ),
        (42, "Null value not supported for : retention.ms".to_owned())
    );
}

#[test]
fn lists_are_extended_and_reduced_from_their_current_or_default_value() {
    let mut world = with_topic();
    let mut check = |op, value: &str, expected: &str| {
        let done = alter(
            &mut world,
            TOPIC,
            "t1",
            &[change("cleanup.policy", op, Some(value))],
        );
        assert_eq!(done.0, 0, "{done:?}");
        let configs = world.image.configs(ResourceKind::Topic, "t1");
        assert_eq!(configs["cleanup.policy"], expected);
    };
    check(APPEND, "compact", "delete,compact");
    check(APPEND, "compact,delete", "delete,compact");
    check(SUBTRACT, "delete", "compact");
    check(SUBTRACT, "delete", "compact");
    check(SUBTRACT, "compact", "");
}

#[test]
fn settings_of_one_broker_do_not_apply_to_others() {
    let mut world = World::of_brokers(2);
    let key = "log.cleanup.policy";
    let mut check = |name: &str, operation, value, expected: &str| {
        let done = alter(&mut world, BROKER, name, &[change(key, operation, value)]);
        assert_eq!(done, (0, String::new()));
        let configs = world.image.configs(ResourceKind::Broker, name);
        assert_eq!(configs.get(key).map(String::as_str), Some(expected));
    };
    // Broker 1 is the one that decides.
    check("1", SET, Some("compact"), "compact");
    check("2", APPEND, Some("compact"), "delete,compact");
    check("", APPEND, Some("compact"), "delete,compact");
}

#[test]
fn all_changes_of_a_resource_are_made_or_none() {
    let mut world = with_topic();
    let done = alter(
        &mut world,
        TOPIC,
        "t1",
        &[
            change("retention.ms", SET, Some("1")),
            change("segment.ms", SET, Some("0")),
        ],
    );
    assert_eq!(done.0, 40);
    assert!(world.image.configs(ResourceKind::Topic, "t1").is_empty());
    let pair = [
        change("min.compaction.lag.ms", SET, Some("5")),
        change("max.compaction.lag.ms", SET, Some("3")),
    ];
    let text =
        "conflict topic config setting min.compaction.lag.ms (5) > max.compaction.lag.ms (3)";
    assert_eq!(alter(&mut world, TOPIC, "t1", &pair), (40, text.to_owned()));
}

#[test]
fn alter_configs_replaces_all_settings() {
    let mut world = with_topic();
    let mut replace = |pairs: &[(&str, Option<&str>)]| {
        let pair = |(k, v): &(&str, Option<&str>)| ((*k).to_owned(), v.map(str::to_owned));
        let changes = pairs.iter().map(pair).collect();
        let resource = AlterResource {
            kind: TOPIC,
            name: "t1".to_owned(),
            changes,
        };
        let mut reply = world.with(|c| c.alter_configs(&[resource], false));
        let keys: Vec<_> = world
            .image
            .configs(ResourceKind::Topic, "t1")
            .keys()
            .cloned()
            .collect();
        (told(reply.remove(0).2).0, keys.join(" "))
    };
    assert_eq!(
        replace(&[("retention.ms", Some("1")), ("segment.ms", Some("2"))]),
        (0, "retention.ms segment.ms".to_owned())
    );
    assert_eq!(replace(&[("retention.ms", None)]).0, 42);
    assert_eq!(
        replace(&[("segment.ms", Some("2"))]),
        (0, "segment.ms".to_owned())
    );
    assert_eq!(replace(&[]), (0, String::new()));
}

#[test]
fn validation_changes_nothing() {
    let mut world = with_topic();
    let changes = vec![change("retention.ms", SET, Some("1"))];
    let resource = AlterResource {
        kind: TOPIC,
        name: "t1".to_owned(),
        changes,
    };
    let reply = world.with(|c| c.incremental_alter_configs(&[resource.clone(), resource], true));
    assert_eq!(reply.len(), 1);
    assert_eq!(
        told(reply[0].2.clone()).1,
        "Each resource must appear at most once."
    );
    assert!(world.image.configs(ResourceKind::Topic, "t1").is_empty());
}

#[test]
fn a_topic_is_described_with_every_source_in_kafkas_order() {
    let mut world = with_topic();
    let find = |world: &World, name: &str| {
        let lines = world.describe(ResourceKind::Topic, "t1");
        lines
            .into_iter()
            .find(|line| line.starts_with(&format!("{name} ")))
            .expect("described")
    };
    assert_eq!(world.describe(ResourceKind::Topic, "t1").len(), 64);
    // If only the hours are set, Kafka shows the value, but no source.
    assert_eq!(
        find(&world, "retention.ms"),
        "retention.ms 360000000 Default rw"
    );
    assert_eq!(
        find(&world, "segment.ms"),
        "segment.ms 500000000 StaticBroker rw log.roll.ms=500000000(StaticBroker) log.roll.hours=168(Default)"
    );
    assert_eq!(find(&world, "flush.ms"), "flush.ms 1000 Default rw");
    for (kind, name, key, value) in [
        (BROKER, "", "log.retention.ms", "7000000"),
        (BROKER, "1", "log.segment.bytes", "2000000"),
        (TOPIC, "t1", "retention.ms", "1234"),
        (TOPIC, "t1", "preallocate", " TRUE "),
    ] {
        let done = alter(&mut world, kind, name, &[change(key, SET, Some(value))]);
        assert_eq!(done.0, 0, "{done:?}");
    }
    assert_eq!(
        find(&world, "retention.ms"),
        "retention.ms 1234 Topic rw retention.ms=1234(Topic) log.retention.ms=7000000(DynamicDefaultBroker) log.retention.hours=100(StaticBroker) log.retention.hours=168(Default)"
    );
    assert_eq!(
        find(&world, "segment.bytes"),
        "segment.bytes 2000000 DynamicBroker rw log.segment.bytes=2000000(DynamicBroker) log.segment.bytes=1073741824(Default)"
    );
    assert_eq!(
        find(&world, "preallocate"),
        "preallocate true Topic rw preallocate=true(Topic)"
    );
}

#[test]
fn read_only_and_secret_broker_settings_are_marked() {
    let mut world = with_topic();
    let done = alter(
        &mut world,
        BROKER,
        "",
        &[change("max.connections", SET, Some("500"))],
    );
    assert_eq!(done.0, 0);
    let lines = world.describe(ResourceKind::Broker, "1");
    let find = |name: &str| {
        let line = lines
            .iter()
            .find(|line| line.starts_with(&format!("{name} ")));
        line.expect("described").as_str()
    };
    assert_eq!(
        find("node.id"),
        "node.id 1 StaticBroker ro node.id=1(StaticBroker)"
    );
    assert_eq!(
        find("max.connections"),
        "max.connections 500 DynamicDefaultBroker rw max.connections=500(DynamicDefaultBroker) max.connections=100(Default)"
    );
    assert_eq!(find("log.retention.ms"), "log.retention.ms null Default rw");
    assert_eq!(
        find("log.retention.hours"),
        "log.retention.hours 100 StaticBroker ro log.retention.hours=100(StaticBroker) log.retention.hours=168(Default)"
    );
    assert_eq!(
        find("ssl.key.password"),
        "ssl.key.password null StaticBroker ro ssl.key.password=null(StaticBroker)"
    );
    assert_eq!(
        world.describe(ResourceKind::Broker, ""),
        ["max.connections 500 DynamicDefaultBroker rw max.connections=500(DynamicDefaultBroker)"]
    );
}

#[test]
fn settings_without_effect_are_accepted_together_with_others() {
    let mut world = with_topic();
    let changes = [
        change("max.connections", SET, Some("500")),
        change("num.io.threads", SET, Some("16")),
        change("plug.in.size", SET, Some("7")),
        change("plug.in.password", SET, Some("secret")),
    ];
    assert_eq!(alter(&mut world, BROKER, "1", &changes).0, 0);
    let described = |world: &World, names: &[&str]| {
        let mut lines = world.describe(ResourceKind::Broker, "1");
        lines.retain(|line| names.iter().any(|name| line.starts_with(name)));
        lines
    };
    assert_eq!(
        described(&world, &["max.connections", "num.io", "plug.in"]),
        [
            "max.connections 500 DynamicBroker rw max.connections=500(DynamicBroker) max.connections=100(Default)",
            "num.io.threads 16 DynamicBroker rw num.io.threads=16(DynamicBroker)",
            "plug.in.password null DynamicBroker rw plug.in.password=null(DynamicBroker)",
            "plug.in.size 7 DynamicBroker rw plug.in.size=7(DynamicBroker)",
        ]
    );
    let changes = [
        change("num.io.threads", DELETE, None),
        change("plug.in.size", DELETE, None),
        change("plug.in.password", DELETE, None),
    ];
    assert_eq!(alter(&mut world, BROKER, "1", &changes).0, 0);
    let nothing: [&str; 0] = [];
    assert_eq!(described(&world, &["num.io", "plug.in"]), nothing);
}

#[test]
fn an_unknown_group_has_default_settings() {
    assert_eq!(World::new().describe(ResourceKind::Group, "g").len(), 21);
}

#[test]
fn archives_and_tables_need_their_levels() {
    let mut world = with_topic();
    let archive = [change("remote.storage.enable", SET, Some("true"))];
    let table = [change("klamm.table.enable", SET, Some("true"))];
    assert_eq!(alter(&mut world, TOPIC, "t1", &table).0, 40, "no archive");
    world.check_needs_level(ARCHIVES_LEVEL, |world| {
        alter(world, TOPIC, "t1", &archive).0
    });
    world.check_needs_level(TABLES_LEVEL, |world| alter(world, TOPIC, "t1", &table).0);
    for (name, value) in [
        ("klamm.table.format", "iceberg"),
        ("klamm.table.catalog", "glue:a"),
        ("cleanup.policy", "compact"),
    ] {
        let changes = [change(name, SET, Some(value))];
        let mut world = with_topic();
        alter(&mut world, TOPIC, "t1", &archive);
        world.check_needs_level(crate::LAKE_LEVEL, |world| {
            alter(world, TOPIC, "t1", &changes).0
        });
    }
}

#[test]
fn invalid_table_settings_are_refused_when_they_are_set() {
    let mut world = with_topic();
    let schema = |value| [change("klamm.table.value.schema", SET, Some(value))];
    let (code, text) = alter(&mut world, TOPIC, "t1", &schema("invalid"));
    assert_eq!((code, &*text), (40, "klamm.table.value.schema is invalid"));
    assert_eq!(alter(&mut world, TOPIC, "t1", &schema("{}")).0, 0);
    let created = world.create(NewTopic {
        configs: vec![(
            "klamm.table.value.schema".to_owned(),
            Some("invalid".to_owned()),
        )],
        ..NewTopic::with_defaults("t2")
    });
    assert!(created.is_err());

    // If an older broker accepted the setting, other settings can still be changed.
    let record = MetadataRecord::Config {
        resource: ConfigResource::new(ResourceKind::Topic, "t1"),
        key: "klamm.table.value.schema".to_owned(),
        value: Some("invalid".to_owned()),
    };
    world.image.apply(&record).unwrap();
    let other = [change("retention.ms", SET, Some("5"))];
    assert_eq!(alter(&mut world, TOPIC, "t1", &other).0, 0);
}

#[test]
fn two_tables_cannot_share_a_prefix() {
    let mut world = with_topic();
    const ROWS: &str = "klamm.table.prefix";
    const ERRORS: &str = "klamm.table.error.prefix";
    let create = |world: &mut World, name: &str, key: &str, prefix: &str| {
        let created = world.create(NewTopic {
            configs: vec![(key.to_owned(), Some(prefix.to_owned()))],
            ..NewTopic::with_defaults(name)
        });
        created.map(drop).map_err(|refusal| refusal.to_string())
    };
    let set = |key, value| [change(key, SET, Some(value))];
    assert_eq!(alter(&mut world, TOPIC, "t1", &set(ROWS, "lake/all/")).0, 0);
    let refused = create(&mut world, "t2", ROWS, "/lake/all/").unwrap_err();
    assert!(
        refused.contains("already used by the topic t1"),
        "{refused}"
    );
    assert!(create(&mut world, "t2", ERRORS, "lake/all/").is_err());
    assert_eq!(create(&mut world, "t2", ROWS, "lake/other/"), Ok(()));
    // Query engines also read folders within that of a table.
    for prefix in ["lake/", "lake/all/more/", "tables/"] {
        assert!(create(&mut world, "t3", ROWS, prefix).is_err(), "{prefix}");
    }
    assert_eq!(
        alter(&mut world, TOPIC, "t2", &set(ROWS, "lake/all/")).0,
        40
    );
    assert_eq!(
        alter(&mut world, TOPIC, "t1", &set(ERRORS, "lake/all/")).0,
        40
    );
    // A topic may keep its own prefix, and a prefix that is no longer used is free.
    assert_eq!(
        alter(&mut world, TOPIC, "t1", &set("retention.ms", "5")).0,
        0
    );
    assert_eq!(alter(&mut world, TOPIC, "t1", &set(ROWS, "lake/new/")).0, 0);
    assert_eq!(create(&mut world, "t3", ROWS, "lake/all/"), Ok(()));
}

#[test]
fn two_topics_of_one_request_cannot_get_the_same_table_prefix() {
    let mut world = with_topic();
    assert!(world.create(NewTopic::with_defaults("t2")).is_ok());
    let key = "klamm.table.prefix";
    let resources = ["t1", "t2"].map(|name| AlterResource {
        kind: TOPIC,
        name: name.to_owned(),
        changes: vec![change(key, SET, Some("lake/all/"))],
    });
    let reply = world.with(|c| c.incremental_alter_configs(&resources, false));
    let codes: Vec<_> = reply
        .into_iter()
        .map(|(.., outcome)| told(outcome).0)
        .collect();
    assert_eq!(codes, [0, 40]);
    let second = world.image.configs(ResourceKind::Topic, "t2");
    assert_eq!(second.get(key), None);
}

#[test]
fn archived_records_are_deleted_only_on_request() {
    let mut world = with_topic();
    let enable = |value| change("remote.storage.enable", SET, Some(value));
    let goes = change("remote.log.delete.on.disable", SET, Some("true"));
    assert_eq!(alter(&mut world, TOPIC, "t1", &[enable("true")]).0, 0);
    let (code, text) = alter(&mut world, TOPIC, "t1", &[enable("false")]);
    assert_eq!(code, 40);
    assert!(text.starts_with("It is invalid to disable remote storage without deleting"));
    assert_eq!(
        alter(&mut world, TOPIC, "t1", &[enable("false"), goes]).0,
        0
    );
}

#[test]
fn the_relay_needs_two_racks_and_its_level_but_only_when_it_is_turned_on() {
    let mut world = with_topic();
    let relay = |mode| [change("klamm.relay", SET, Some(mode))];
    let new_topic = |name| NewTopic {
        configs: vec![("klamm.relay".to_owned(), Some("all".to_owned()))],
        ..NewTopic::with_defaults(name)
    };
    for (id, rack) in [(2, "a"), (3, "b")] {
        for (code, text) in [
            alter(&mut world, TOPIC, "t1", &relay("spare")),
            alter(&mut world, BROKER, "", &relay("all")),
            told(world.create(new_topic("t2"))),
        ] {
            assert!(
                code == 40 && text.contains("at least two racks"),
                "{code} {text}"
            );
        }
        assert_eq!(alter(&mut world, TOPIC, "t1", &relay("none")).0, 0);
        world.start(Registration {
            rack: Some(rack.to_owned()),
            ..super::registration(id)
        });
    }
    let (_, text) = told(world.create(new_topic("__consumer_offsets")));
    assert!(text.contains("internal topics"), "{text}");
    world.check_needs_level(crate::image::RELAY_LEVEL, |world| {
        alter(world, TOPIC, "t1", &relay("spare")).0
    });

    world.alive.remove(&BrokerId(3));
    world.unregister(3).unwrap();
    assert_eq!(
        alter(
            &mut world,
            TOPIC,
            "t1",
            &[change("retention.ms", SET, Some("5"))]
        )
        .0,
        0
    );
    assert_eq!(alter(&mut world, TOPIC, "t1", &relay("all")).0, 40);
}

const VALIDATION: &str = "confluent.value.schema.validation";
const STRATEGY: &str = "confluent.value.subject.name.strategy";

#[test]
fn schema_validation_is_discarded_below_its_level() {
    let mut world = with_topic();
    let enabled = [change(VALIDATION, SET, Some("true"))];
    world.set_level(crate::SCHEMAS_LEVEL - 1);
    assert_eq!(alter(&mut world, TOPIC, "t1", &enabled).0, 0);
    assert_eq!(told(world.create(validated("early"))).0, 0);
    for topic in ["t1", "early"] {
        assert!(world.image.configs(ResourceKind::Topic, topic).is_empty());
    }

    world.set_level(crate::SCHEMAS_LEVEL);
    assert_eq!(alter(&mut world, TOPIC, "t1", &enabled).0, 0);
    assert_eq!(told(world.create(validated("t2"))).0, 0);
    for topic in ["t1", "t2"] {
        let stored = world.image.configs(ResourceKind::Topic, topic);
        assert_eq!(*stored, configs(&[(VALIDATION, "true")]));
    }
}

#[test]
fn schema_validation_needs_a_known_strategy_and_an_ordinary_topic() {
    let mut world = with_topic();
    let mut set = |key, value| alter(&mut world, TOPIC, "t1", &[change(key, SET, Some(value))]);
    assert_eq!(set(STRATEGY, "com.shop.RecordNameStrategy").0, 0);
    let (code, text) = set(VALIDATION, "true");
    assert!(code == 40 && text.contains("but is com.shop."), "{text}");
    assert_eq!(
        set(
            STRATEGY,
            "io.confluent.kafka.serializers.subject.RecordNameStrategy"
        )
        .0,
        0
    );
    assert_eq!(set(VALIDATION, "true").0, 0);
    assert_eq!(set(STRATEGY, "").0, 40);

    for topic in ["_schemas", "__consumer_offsets"] {
        let (_, text) = told(world.create(validated(topic)));
        assert!(text.contains("internal topics"), "{text}");
    }
}

fn validated(name: &str) -> NewTopic {
    NewTopic {
        configs: vec![(VALIDATION.to_owned(), Some("true".to_owned()))],
        ..NewTopic::with_defaults(name)
    }
}

#[test]
fn an_inherited_value_survives_a_replacement_and_ranks_below_the_topics_own() {
    let mut world = World::new();
    let created = world.create(NewTopic {
        configs: vec![(
            "klamm.inherited.retention.ms".to_owned(),
            Some("30".to_owned()),
        )],
        ..NewTopic::with_defaults("t")
    });
    assert_eq!(told(created).0, 0);
    let mut retention_after = |own: Option<&str>| {
        let own = own.map(|value| ("retention.ms".to_owned(), Some(value.to_owned())));
        let resource = AlterResource {
            kind: TOPIC,
            name: "t".to_owned(),
            changes: Vec::from_iter(own),
        };
        let mut reply = world.with(|controller| controller.alter_configs(&[resource], false));
        assert_eq!(told(reply.remove(0).2).0, 0);
        world.with(|controller| {
            let stored = controller.image.configs(ResourceKind::Topic, "t");
            let entries = crate::describe::topic_entries(stored, &controller.layers);
            let entry = entries
                .iter()
                .find(|entry| entry.name == "retention.ms")
                .unwrap();
            let retention = controller.topic_defaults.with(stored).retention_ms.unwrap();
            assert_eq!(entry.value, Some(retention.to_string()));
            crate::controller::Decision {
                records: Vec::new(),
                reply: (retention, entry.source == crate::ConfigSource::Topic),
            }
        })
    };
    assert_eq!(retention_after(Some("5")), (5, true));
    assert_eq!(retention_after(None), (30, false));
}
