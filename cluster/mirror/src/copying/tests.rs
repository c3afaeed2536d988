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
