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
