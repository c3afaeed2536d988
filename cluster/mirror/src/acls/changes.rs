//! Decides which ACLs to add and to remove.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::acl::ResourceType;
use klamm_metadata::{Acl, MetadataRecord};

use super::scope::{Authority, covered};
use super::{AclEntry, AclScope};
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
        changes.split_originals(scope, &wanted.entries);
        changes.keep_denials(scope, &wanted.entries);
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
            wanted.retain(|other| !acl.limits(other));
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
            // The other cluster's narrowed copy of an ACL of this one must not come back as a second ACL.
            if !scope.image.acls().contains(&acl) && scope.originals_of(entry).next().is_none() {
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
                Authority::Both => false,
            };
            match is_removed {
                true => self.removed.insert(acl),
                false => self.shared.insert(entry.clone()),
            };
        }
    }

    /// Follows the removal of a narrowed copy, whose original here is for `*` or a prefix. That becomes one ACL
    /// for each of its other topics or groups.
    fn split_originals(&mut self, scope: &AclScope<'_>, wanted: &BTreeSet<AclEntry>) {
        let mut revoked = BTreeMap::<&AclEntry, BTreeSet<&str>>::new();
        for copy in scope
            .definition
            .copied_acls
            .difference(wanted)
            .filter(|copy| copy.allows())
        {
            for original in scope
                .originals_of(copy)
                .filter(|original| !wanted.contains(original))
            {
                match scope.authority(copy) {
                    Authority::Here => drop(self.shared.insert(copy.clone())),
                    // The copy has ended with its topic or group.
                    _ if scope.mirrored_names(copy).next().is_none() => {}
                    _ => drop(revoked.entry(original).or_default().insert(&copy.name)),
                }
            }
        }
        for (original, names) in revoked {
            let others = scope
                .mirrored_names(original)
                .chain(scope.own_names(original))
                .filter(|name| !names.contains(name));
            let others = others.filter_map(|name| original.narrowed_to(name).parse().ok());
            self.added
                .extend(others.filter(|acl| !scope.image.acls().contains(acl)));
            self.removed.extend(original.parse());
        }
    }

    /// Each ACL follows the side on which its topics are written. A permission and its denial must not part so.
    fn keep_denials(&mut self, scope: &AclScope<'_>, wanted: &BTreeSet<AclEntry>) {
        let arriving = Vec::from_iter(
            self.added
                .iter()
                .map(AclEntry::from)
                .filter(|acl| wanted.contains(acl)),
        );
        for denial in wanted
            .iter()
            .filter(|denial| !denial.allows() && arriving.iter().any(|acl| denial.limits(acl)))
        {
            self.added.extend(
                denial
                    .parse()
                    .ok()
                    .filter(|acl| !scope.image.acls().contains(acl)),
            );
            self.shared.insert(denial.clone());
        }
        let staying = Vec::from_iter(self.shared.difference(wanted).cloned());
        self.removed.retain(|acl| {
            let entry = AclEntry::from(acl);
            let is_needed = staying.iter().any(|allowed| entry.limits(allowed));
            self.shared.extend(is_needed.then_some(entry));
            !is_needed
        });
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
            let has_copies = scope
                .mirrored_names(&entry)
                .any(|name| listed.contains(&entry.narrowed_to(name)));
            concerns_mirror && entry.allows() && !is_known && !has_copies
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
