//! Decides which ACLs to add and to remove.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::acl::ResourceType;
use klamm_metadata::{Acl, MetadataRecord};

use super::scope::{Authority, WantedAcls, covered};
use super::{AclEntry, AclScope};
use crate::first_names;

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
    /// Compares the source's ACLs with this cluster's.
    ///
    /// `was_just_removed` says whether an operator has recently removed an ACL here. A source that follows this
    /// cluster may still have its copy, which must not be copied back.
    pub fn of(
        scope: &AclScope<'_>,
        at_source: &[AclEntry],
        was_just_removed: impl Fn(&Acl) -> bool,
    ) -> Self {
        let mut changes = Self::default();
        let mut wanted = scope.wanted(at_source);
        changes.leave_out_invalid(&mut wanted.entries);
        changes.add(scope, &wanted.entries, was_just_removed);
        changes.remove(scope, &wanted.entries, at_source);
        changes.split_originals(scope, &wanted.entries);
        // Denials come last, because they depend on the permissions that were added and kept above.
        changes.keep_denials(scope, &wanted.entries);
        if scope.written_at_source.is_empty() {
            changes.problems.clear();
            return changes;
        }
        changes.report_restrictions(scope, &wanted);
        if scope.definition.is_standby {
            changes.report_local(scope, at_source);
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

    /// Drops the ACLs that this cluster cannot store. If a denial is dropped, so are the permissions that it
    /// limits, which would otherwise be wider than at the source.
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

    /// Adds the wanted ACLs that are missing here, unless this cluster has removed them or is their authority.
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
                    // An operator has revoked this permission here. Adding it again would silently undo that.
                    (Authority::Source, true) if entry.allows() => revoked.push(acl),
                    (Authority::Here | Authority::Both, true) => {}
                    (Authority::Here, false) => continue,
                    (Authority::Both, false) if was_just_removed(&acl) => continue,
                    (Authority::Source | Authority::Both, _) => {
                        self.added.insert(acl);
                    }
                }
            }
            self.shared.insert(entry.clone());
        }
        self.report(
            "ACLs were removed here, and are not copied again; remove them at the source, too, or add them here",
            revoked,
        );
    }

    /// Removes the formerly shared ACLs that the source has removed, unless this cluster is their authority.
    fn remove(
        &mut self,
        scope: &AclScope<'_>,
        wanted: &BTreeSet<AclEntry>,
        at_source: &[AclEntry],
    ) {
        let at_source = BTreeSet::from_iter(at_source);
        for entry in scope.definition.copied_acls.difference(wanted) {
            let Some(acl) = entry
                .parse()
                .ok()
                .filter(|acl| scope.image.acls().contains(acl))
            else {
                continue;
            };
            // If the source still has the ACL, an earlier version of Klamm copied it although it reaches beyond the
            // mirror.
            let is_too_wide = at_source.contains(entry);
            let is_removed = match scope.authority(entry) {
                Authority::Source => true,
                Authority::Here => false,
                Authority::Both if scope.is_pair && !is_too_wide => true,
                // In a migration, operators clean up the source once an application has moved. It keeps its rights.
                Authority::Both if entry.has_type(ResourceType::Topic) => {
                    let kept = covered(entry, &scope.written_here)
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

    /// Handles a narrowed copy that the source has removed, and whose original here is for `*` or a prefix. The
    /// original is replaced with one ACL for each of its other topics or groups.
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
                    Authority::Here => {
                        self.shared.insert(copy.clone());
                    }
                    // The copy has ended with its topic or group.
                    _ if scope.mirrored_names(copy).next().is_none() => {}
                    _ => {
                        revoked.entry(original).or_default().insert(&copy.name);
                    }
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

    /// Adds or keeps every denial that limits an added or kept permission. The two may have different authorities,
    /// so the permission could otherwise be left without its denial.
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

    /// Reports the copied ACLs that allow less here than applications may expect.
    fn report_restrictions(&mut self, scope: &AclScope<'_>, wanted: &WantedAcls) {
        let absent = wanted
            .narrowed
            .iter()
            .filter_map(|acl| acl.parse().ok())
            .filter(|acl| !scope.image.acls().contains(acl));
        self.report(
            "ACLs apply only to the mirrored topics and groups here; for other names, use `klamm acl add`",
            absent.collect(),
        );
        let read_only = wanted
            .entries
            .iter()
            .filter(|acl| !acl.allows() && **acl == AclEntry::fence(&acl.name));
        self.report(
            "copied ACLs will keep all producers out after the promotion",
            read_only.filter_map(|acl| acl.parse().ok()).collect(),
        );
    }

    /// Reports the permissions that only this standby has. A former primary may have some that its successor never
    /// had, or revoked before this cluster followed it.
    fn report_local(&mut self, scope: &AclScope<'_>, at_source: &[AclEntry]) {
        let at_source = BTreeSet::from_iter(at_source);
        let local = scope.image.acls().iter().filter(|acl| {
            let entry = AclEntry::from(&***acl);
            let concerns_mirror = match acl.resource_type {
                ResourceType::Topic => covered(&entry, &scope.written_at_source).next().is_some(),
                ResourceType::Group | ResourceType::TransactionalId => scope.own_topics.is_empty(),
                _ => false,
            };
            let is_known = at_source.contains(&entry)
                || self.shared.contains(&entry)
                || self.removed.contains(&***acl);
            let has_copies = scope
                .mirrored_names(&entry)
                .any(|name| at_source.contains(&entry.narrowed_to(name)));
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
            self.problems
                .push(format!("{problem}: {}", first_names(acls)));
        }
    }
}
