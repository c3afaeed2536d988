//! Which settings are copied.

use super::*;

#[test]
fn a_mirror_of_a_mirror_names_all_clusters_before_it() {
    let settings = SourceSettings {
        values: Configs::from([(ORIGIN_SETTING.to_owned(), "a,b".to_owned())]),
        ..SourceSettings::default()
    };
    assert!(settings.follows("b") && !settings.follows("c"));
    assert_eq!(settings.origin("c"), "c,a,b");
}

#[test]
fn a_groups_settings_follow_only_what_the_source_changes() {
    // An empty text stands for no value.
    let check = |values: [&str; 3]| {
        let [here, before, now] = values.map(|value| {
            Configs::from_iter((!value.is_empty()).then(|| ("key".to_owned(), value.to_owned())))
        });
        group_changes(&here, &before, &now)
            .pop()
            .map(|(_, value)| value.unwrap_or_default())
    };
    assert_eq!(check(["", "", "a"]).as_deref(), Some("a"));
    assert_eq!(check(["a", "a", "b"]).as_deref(), Some("b"));
    assert_eq!(check(["a", "a", ""]).as_deref(), Some(""));
    assert_eq!(check(["own", "", "a"]), None);
    assert_eq!(check(["own", "a", "a"]), None);
}

fn configs(pairs: &[(&str, &str)]) -> Configs {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    pairs.iter().map(owned).collect()
}

/// The settings of a new copy of the topic, in a cluster with Klamm's defaults.
fn stored(settings: &SourceSettings, overrides: &Configs, level: u16) -> Configs {
    let nothing = Configs::new();
    let defaults = TopicConfig::defaults(&klamm_metadata::BrokerLayers {
        dynamic: &nothing,
        dynamic_default: &nothing,
        fixed: &nothing,
        table: &TOPIC_SETTINGS,
    });
    let changes = settings.changes(&defaults, overrides, level);
    let all = settings.initial_settings().into_iter().chain(changes);
    Configs::from_iter(all.filter_map(|(name, value)| Some((name, value?))))
}

#[test]
fn own_settings_neither_hide_nor_become_inherited_values() {
    let own = [("retention.ms", "60"), (TIMESTAMP_DIFFERENCE_SETTING, "5")];
    let bound = [(TIMESTAMP_BOUNDS[0], "5")];
    let settings = SourceSettings {
        values: configs(&[&own[..], &bound].concat()),
        own: configs(&own).into_keys().collect(),
        inherited: configs(&[("retention.ms", "30")]),
    };
    let inherited = [("klamm.inherited.retention.ms", "30")];
    assert_eq!(
        stored(&settings, &Configs::new(), INHERITED_SETTINGS_LEVEL),
        configs(&[&own[..], &inherited].concat())
    );
}

#[test]
fn hours_and_minutes_of_brokers_become_milliseconds() {
    let broker = SourceSettings {
        values: configs(&[
            ("log.retention.minutes", "-5"),
            ("log.retention.hours", "168"),
            ("log.roll.hours", "2"),
        ]),
        ..SourceSettings::default()
    };
    let mut topic = SourceSettings {
        own: ["retention.ms".to_owned()].into(),
        ..SourceSettings::default()
    };
    assert!(topic.needs_broker_defaults());
    topic.add_broker_defaults(&broker);
    let expected = [("retention.ms", "-1"), ("segment.ms", "7200000")];
    assert_eq!(topic.inherited, configs(&expected));
}

#[test]
fn only_the_sources_own_settings_become_the_topics_own() {
    let settings = SourceSettings {
        values: configs(&[
            ("cleanup.policy", "delete"),
            ("retention.ms", "30"),
            ("retention.bytes", "-1"),
            ("min.insync.replicas", "2"),
        ]),
        own: ["cleanup.policy", "min.insync.replicas"]
            .map(str::to_owned)
            .into(),
        ..SourceSettings::default()
    };
    let stored = |level| stored(&settings, &configs(&[("segment.ms", "7")]), level);
    let own = [("cleanup.policy", "delete"), ("min.insync.replicas", "2")];
    let inherited = [
        ("klamm.inherited.retention.ms", "30"),
        ("klamm.inherited.segment.ms", "7"),
    ];
    assert_eq!(
        stored(INHERITED_SETTINGS_LEVEL),
        configs(&[own, inherited].concat())
    );
    let pinned = [("retention.ms", "30"), ("segment.ms", "7")];
    assert_eq!(
        stored(INHERITED_SETTINGS_LEVEL - 1),
        configs(&[own, pinned].concat())
    );
}
