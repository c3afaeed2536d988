//! Decides which ACLs to add and to remove.

use std::collections::BTreeSet;

use klamm_metadata::acl::ResourceType;
use klamm_metadata::{Acl, MetadataRecord};

use super::scope::{Authority, covered};
use super::{AclEntry, AclScope, EVERYBODY};
use crate::some_of;

/// The result of one round.
#[derive(Debug, Default)]
pub struct AclChanges {
    /// The ACLs to create.
    pub added: BTreeSet<Acl>,
    /// The ACLs to delete.
    pub removed: BTreeSet<Acl>,
    /// The shared ACLs afterwards.
    pub shared: BTreeSet<AclEntry>,
    /// How the permissions here still differ from those at the source.
    pub problems: Vec<String>,
}

impl AclChanges {
    /// Compares the `listed` ACLs of the source with this cluster's. `was_just_removed` tells those that an operator
    /// has removed here so recently that a source that follows this cluster may still have its copy.
    pub fn of(
        scope: &AclScope<'_>,
        listed: &[AclEntry],
        was_just_removed: impl Fn(&Acl) -> bool,
    ) -> Self {
        let mut changes = Self::default();
        let mut wanted = scope.wanted(listed);
        changes.leave_out_invalid(&mut wanted.entries);
        changes.add(scope, &wanted.entries, was_just_removed);
        changes.remove(scope, &wanted.entries, listed);
        if scope.following.is_empty() {
            changes.problems.clear();
            return changes;
        }
        let absent = wanted
            .narrowed
            .iter()
            .filter_map(|acl| acl.parse().ok())
            .filter(|acl| !scope.image.acls().contains(acl));
        changes.report(
            "ACLs apply only to the mirrored topics and groups here; for other names, use `klamm acl add`",
            absent.collect(),
        );
        let read_only = wanted
            .entries
            .iter()
            .filter(|acl| !acl.allows() && **acl == AclEntry::fence(&acl.name));
        changes.report(
            "copied ACLs will keep all producers out after the promotion",
            read_only.filter_map(|acl| acl.parse().ok()).collect(),
        );
        if scope.definition.is_standby {
            changes.report_local(scope, listed);
        }
        changes
    }

    /// The records to commit, together.
    pub fn records(&self) -> impl Iterator<Item = MetadataRecord> {
        let added = self
            .added
            .iter()
            .cloned()
            .map(|acl| MetadataRecord::Acl { acl });
        added.chain(
            self.removed
                .iter()
                .cloned()
                .map(|acl| MetadataRecord::RemoveAcl { acl }),
        )
    }

    /// Without a denial, the permissions that it limits would be wider than at the source.
    fn leave_out_invalid(&mut self, wanted: &mut BTreeSet<AclEntry>) {
        let invalid = Vec::from_iter(
            wanted
                .iter()
                .filter_map(|acl| Some((acl.clone(), acl.parse().err()?))),
        );
        for (acl, refusal) in invalid {
            wanted.remove(&acl);
            if acl.allows() {
                self.problems
                    .push(format!("an ACL for {} is not copied: {refusal}", acl.name));
                continue;
            }
            wanted.retain(|other| {
                let is_same_user = acl.principal == other.principal
                    || acl.principal == EVERYBODY
                    || other.principal == EVERYBODY;
                !(other.allows() && is_same_user && (acl.includes(other) || other.includes(&acl)))
            });
            self.problems.push(format!(
                "a denial for {} is not copied, nor what it limits: {refusal}",
                acl.name
            ));
        }
    }

    fn add(
        &mut self,
        scope: &AclScope<'_>,
        wanted: &BTreeSet<AclEntry>,
        was_just_removed: impl Fn(&Acl) -> bool,
    ) {
        let mut revoked = Vec::new();
        for entry in wanted {
            let acl = entry.parse().expect("invalid ones are left out");
            let was_shared = scope.definition.copied_acls.contains(entry);
            if !scope.image.acls().contains(&acl) {
                match (scope.authority(entry), was_shared) {
                    // An operator has revoked it here. Adding it again would undo that silently.
                    (Authority::Source, true) if entry.allows() => revoked.push(acl),
                    (Authority::Here | Authority::Both, true) => {}
                    (Authority::Here, false) => continue,
                    (Authority::Both, false) if was_just_removed(&acl) => continue,
                    (Authority::Source | Authority::Both, _) => drop(self.added.insert(acl)),
                }
            }
            self.shared.insert(entry.clone());
        }
        self.report(
            "ACLs were removed here, and are not copied again; remove them at the source, too, or add them here",
            revoked,
        );
    }

    fn remove(&mut self, scope: &AclScope<'_>, wanted: &BTreeSet<AclEntry>, listed: &[AclEntry]) {
        let listed = BTreeSet::from_iter(listed);
        for entry in scope.definition.copied_acls.difference(wanted) {
            let Some(acl) = entry
                .parse()
                .ok()
                .filter(|acl| scope.image.acls().contains(acl))
            else {
                continue;
            };
            // An earlier version has copied it, although it reaches beyond the mirror.
            let is_too_wide = listed.contains(entry);
            let is_removed = match scope.authority(entry) {
                Authority::Source => true,
                Authority::Here => false,
                Authority::Both if scope.is_pair && !is_too_wide => true,
                // In a migration, operators clean up the source once an application has moved. It keeps its rights.
                Authority::Both if entry.is_about(ResourceType::Topic) => {
                    let kept = covered(entry, &scope.leading)
                        .filter_map(|topic| entry.narrowed_to(topic).parse().ok());
                    self.added
                        .extend(kept.filter(|kept| !scope.image.acls().contains(kept)));
                    true
                }
                Authority::Both => is_too_wide,
            };
            match is_removed {
                true => self.removed.insert(acl),
                false => self.shared.insert(entry.clone()),
            };
        }
    }

    /// A former primary may have permissions that its successor never had, or has revoked before it was followed.
    fn report_local(&mut self, scope: &AclScope<'_>, listed: &[AclEntry]) {
        let listed = BTreeSet::from_iter(listed);
        let local = scope.image.acls().iter().filter(|acl| {
            let entry = AclEntry::from(&***acl);
            let concerns_mirror = match acl.resource_type {
                ResourceType::Topic => covered(&entry, &scope.following).next().is_some(),
                ResourceType::Group | ResourceType::TransactionalId => scope.own_topics.is_empty(),
                _ => false,
            };
            let is_known = listed.contains(&entry)
                || self.shared.contains(&entry)
                || self.removed.contains(&***acl);
            concerns_mirror && entry.allows() && !is_known
        });
        let local = local.map(|acl| Acl::clone(acl)).collect();
        self.report(
            "only this cluster has these ACLs, which a switch would copy to the other",
            local,
        );
    }

    fn report(&mut self, problem: &str, acls: Vec<Acl>) {
        if !acls.is_empty() {
            self.problems.push(format!("{problem}: {}", some_of(acls)));
        }
    }
}
