//! Which settings and ACLs are copied.

use klamm_metadata::MirrorPhase;

use super::*;
use crate::Definition;
use crate::testing::image;

fn acl(resource_type: ResourceType, pattern_type: PatternType, name: &str) -> AclEntry {
    AclEntry {
        resource_type: resource_type as i8,
        pattern_type: pattern_type as i8,
        permission: Permission::Allow as i8,
        ..AclEntry::fence(name)
    }
}

fn changes(phase: MirrorPhase, listed: &[AclEntry], copied: &[AclEntry]) -> AclChanges {
    let selector = Definition {
        groups: vec!["billing".to_owned()],
        ..Definition::default()
    }
    .selector()
    .unwrap();
    AclChanges::of(
        &image(phase, false),
        "old",
        &selector,
        listed,
        &copied.iter().cloned().collect(),
    )
}

#[test]
fn acls_of_the_mirrors_topics_and_groups_are_copied_but_never_the_fence() {
    let wanted = [
        acl(ResourceType::Topic, PatternType::Prefixed, "ord"),
        acl(ResourceType::Group, PatternType::Literal, "billing"),
    ];
    let others = [
        AclEntry::fence("orders"),
        acl(ResourceType::Topic, PatternType::Literal, "ord"),
        acl(ResourceType::Group, PatternType::Literal, "other"),
        acl(ResourceType::Cluster, PatternType::Literal, "kafka-cluster"),
    ];
    let changed = changes(
        MirrorPhase::Following,
        &[&wanted[..], &others].concat(),
        &[],
    );
    assert_eq!((changed.records.len(), changed.copied), (2, wanted.into()));
}

#[test]
fn an_acl_is_removed_with_the_sources_unless_its_topic_has_moved() {
    let copied = [acl(ResourceType::Topic, PatternType::Literal, "orders")];
    assert!(matches!(
        changes(MirrorPhase::Following, &[], &copied).records[..],
        [MetadataRecord::RemoveAcl { .. }]
    ));
    assert!(
        changes(MirrorPhase::Promoted, &[], &copied)
            .records
            .is_empty()
    );
}

#[test]
fn a_mirror_of_a_mirror_names_all_clusters_before_it() {
    let settings = SourceSettings {
        values: Configs::from([(ORIGIN_SETTING.to_owned(), "a,b".to_owned())]),
        ..SourceSettings::default()
    };
    assert!(settings.follows("b") && !settings.follows("c"));
    assert_eq!(settings.origin("c"), "c,a,b");
}
