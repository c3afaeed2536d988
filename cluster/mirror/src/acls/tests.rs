//! Which ACLs a cluster has after each round. `+topic:ord*` allows Read on a prefix, and `-group:a` denies it.

use std::collections::BTreeSet;

use klamm_metadata::{GroupHome, MetadataImage, MetadataRecord, MirrorLink, MirrorPhase};
use klamm_model::{TopicId, TopicName};

use super::*;
use crate::Definition;
use crate::testing::image;

fn acls(text: &str) -> Vec<AclEntry> {
    let each = text.split_whitespace().map(|word| {
        let (kind, name) = word[1..].split_once(':').unwrap();
        let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
        let resource_type = match kind {
            "topic" => ResourceType::Topic,
            "group" => ResourceType::Group,
            "txn" => ResourceType::TransactionalId,
            _ => ResourceType::Cluster,
        };
        let permission = if word.starts_with('+') {
            Permission::Allow
        } else {
            Permission::Deny
        };
        AclEntry {
            resource_type: resource_type as i8,
            pattern_type: prefix.map_or(PatternType::Literal, |_| PatternType::Prefixed) as i8,
            principal: "User:alice".to_owned(),
            operation: Operation::Read as i8,
            permission: permission as i8,
            ..AclEntry::fence(prefix.unwrap_or(name))
        }
    });
    each.collect()
}

/// Its mirror has the topic `orders` and the group `billing`.
struct Cluster {
    image: MetadataImage,
    definition: Definition,
    followed: BTreeSet<String>,
    own_groups: Vec<String>,
}

impl Cluster {
    fn mirroring(pattern: &str) -> Self {
        let mut image = image(MirrorPhase::Following, false);
        image
            .apply(&MetadataRecord::MirrorGroup {
                mirror: "old".to_owned(),
                group: "billing".to_owned(),
                home: Some(GroupHome::Source),
            })
            .unwrap();
        let definition = Definition {
            topics: vec![pattern.to_owned()],
            groups: vec![".*".to_owned()],
            ..Definition::default()
        };
        Self {
            image,
            definition,
            followed: BTreeSet::new(),
            own_groups: Vec::new(),
        }
    }

    fn with_topic(mut self, name: &str) -> Self {
        self.image
            .apply(&MetadataRecord::Topic {
                name: TopicName::new(name).unwrap(),
                id: TopicId::from_bytes([8; 16]),
            })
            .unwrap();
        self
    }

    fn with_promoted_topic(self, name: &str) -> Self {
        let mut cluster = self.with_topic(name);
        let link = image(MirrorPhase::Promoted, false)
            .link_of("orders")
            .cloned();
        let id = cluster.image.topic(name).unwrap().id;
        cluster
            .image
            .apply(&MetadataRecord::link(id, link.as_ref()))
            .unwrap();
        cluster
    }

    fn update_links(&mut self, edit: impl FnOnce(&mut MirrorLink)) {
        let mut link = MirrorLink::clone(self.image.link_of("orders").unwrap());
        edit(&mut link);
        let id = self.image.topic("orders").unwrap().id;
        self.image
            .apply(&MetadataRecord::link(id, Some(&link.into())))
            .unwrap();
    }

    fn change(&mut self, text: &str, record: fn(Acl) -> MetadataRecord) {
        for acl in acls(text) {
            self.image.apply(&record(acl.parse().unwrap())).unwrap();
        }
    }

    /// Returns the ACLs after a round.
    fn copy(&mut self, listed: &[AclEntry]) -> BTreeSet<AclEntry> {
        let selector = self.definition.selector().unwrap();
        let mut scope = AclScope::new(
            &self.image,
            "old",
            &self.definition,
            &selector,
            &self.followed,
        );
        scope.add_own_groups(&self.own_groups);
        let changes = AclChanges::of(&scope, listed, |acl| acl.name == "revoked");
        for record in changes.records() {
            self.image.apply(&record).unwrap();
        }
        self.definition.copied_acls = changes.shared;
        self.definition.has_scoped_acls = true;
        self.image
            .acls()
            .iter()
            .map(|acl| AclEntry::from(&**acl))
            .collect()
    }

    #[track_caller]
    fn check(&mut self, listed: &str, expected: &str) {
        // A second round must change nothing.
        for _ in 0..2 {
            assert_eq!(
                self.copy(&acls(listed)),
                BTreeSet::from_iter(acls(expected))
            );
        }
    }
}

#[test]
fn a_pattern_is_kept_only_if_all_its_names_belong_to_the_mirror() {
    let wide = "+topic:* +group:* +txn:*";
    Cluster::mirroring(".*").check(wide, wide);
    Cluster::mirroring(".*")
        .with_topic("salaries")
        .check(wide, "+topic:orders +group:billing");
    Cluster::mirroring("orders").check(
        "+topic:* +topic:ord +cluster:kafka-cluster",
        "+topic:orders",
    );
    Cluster::mirroring("pay|ord.*").check("+topic:ord* +topic:o*", "+topic:ord* +topic:orders");
}

#[test]
fn other_users_and_the_clusters_own_groups_get_no_acls() {
    Cluster::mirroring("orders").check("+topic:other +group:* +txn:app", "+group:billing");
    let mut cluster = Cluster::mirroring("orders").with_topic("salaries");
    cluster.own_groups.push("bonus".to_owned());
    cluster.check(
        "+topic:orders +group:b* +group:bonus +group:app*",
        "+topic:orders +group:billing +group:app*",
    );
}

#[test]
fn a_denial_reaches_exactly_as_far_as_the_copied_permissions() {
    Cluster::mirroring(".*").check("+topic:* -topic:secret", "+topic:* -topic:secret");
    Cluster::mirroring("ord.*").check(
        "+topic:ord* -topic:*",
        "+topic:ord* -topic:ord* -topic:orders",
    );
    let mut listed = acls("+topic:orders -topic:orders");
    listed[1].host = "10.0.0.0/99".to_owned();
    assert_eq!(Cluster::mirroring(".*").copy(&listed), BTreeSet::new());
}

#[test]
fn only_the_mirrors_own_fence_is_left_out() {
    let fence = [AclEntry::fence("orders")];
    assert_eq!(Cluster::mirroring(".*").copy(&fence).len(), 1);
    let mut fencing = Cluster::mirroring(".*");
    fencing.update_links(|link| link.fence = klamm_metadata::Fence::Acl);
    assert_eq!(fencing.copy(&fence).len(), 0);
}

#[test]
fn a_former_primary_follows_the_removal_of_its_own_acls() {
    let both = "+topic:orders +group:billing";
    let mut west = Cluster::mirroring(".*");
    west.update_links(|link| link.phase = MirrorPhase::Yielding);
    west.change(both, |acl| MetadataRecord::Acl { acl });
    west.check(both, both);
    west.update_links(|link| link.phase = MirrorPhase::Following);
    west.check("", "");
}

#[test]
fn a_promoted_topic_keeps_its_acls_and_a_revoked_one_does_not_return() {
    let mut cluster = Cluster::mirroring(".*");
    cluster.check("+topic:orders", "+topic:orders");
    cluster.update_links(|link| link.phase = MirrorPhase::Promoted);
    cluster.check("", "+topic:orders");
    cluster.change("+topic:orders", |acl| MetadataRecord::RemoveAcl { acl });
    cluster.update_links(|link| link.phase = MirrorPhase::Following);
    cluster.check("+topic:orders", "");
}

#[test]
fn clusters_that_both_have_writable_topics_follow_each_others_removals() {
    let mut cluster = Cluster::mirroring(".*").with_topic("payments");
    cluster.followed.insert("payments".to_owned());
    cluster.check(
        "+group:a +group:b +group:revoked +topic:payments",
        "+group:a +group:b",
    );
    cluster.change("+group:a", |acl| MetadataRecord::RemoveAcl { acl });
    cluster.check("+group:a", "");
}

#[test]
fn a_wide_acl_that_format_version_11_has_copied_is_narrowed() {
    let mut cluster = Cluster::mirroring("orders");
    cluster.change("+topic:*", |acl| MetadataRecord::Acl { acl });
    cluster.definition.copied_acls.extend(acls("+topic:*"));
    cluster.check("+topic:*", "+topic:orders");
}

#[test]
fn a_permission_neither_arrives_nor_stays_without_its_denial() {
    let mut cluster = Cluster::mirroring(".*").with_promoted_topic("salaries");
    cluster.check("+topic:* -topic:salaries", "+topic:* -topic:salaries");
    let mut cluster = Cluster::mirroring(".*").with_promoted_topic("salaries");
    cluster.check("+group:* -group:billing", "+group:* -group:billing");
    cluster.check("", "+group:* -group:billing");
}

#[test]
fn a_narrowed_copy_does_not_come_back_and_its_removal_splits_the_original() {
    let mut west = Cluster::mirroring("orders").with_topic("local");
    west.definition.is_standby = true;
    west.change("+topic:*", |acl| MetadataRecord::Acl { acl });
    west.check("+topic:orders", "+topic:*");
    west.check("", "+topic:local");
}

#[test]
fn an_upgrade_leaves_applications_that_have_moved_their_ids() {
    let mut cluster = Cluster::mirroring("orders|payments").with_promoted_topic("payments");
    let wide = "+topic:* +group:* +txn:*";
    cluster.change(wide, |acl| MetadataRecord::Acl { acl });
    cluster.definition.copied_acls.extend(acls(wide));
    cluster.check(wide, "+topic:orders +topic:payments +group:* +txn:*");
}
