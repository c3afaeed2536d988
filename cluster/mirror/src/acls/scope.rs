//! Cuts the ACLs of a source down to what a mirror copies.
//!
//! An ACL for `*` or a prefix stays as it is only if all such names belong to the mirror. Otherwise it becomes
//! one ACL for each mirrored topic or group.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::acl::ResourceType;
use klamm_metadata::{Fence, GroupHome, MetadataImage, MirrorPhase};

use super::{AclEntry, EVERYBODY};
use crate::fence::RecordedFence;
use crate::{Definition, Selector};

type Names<'a> = BTreeSet<&'a str>;

/// The topics and groups of this cluster, by their relation to one mirror.
#[derive(Debug)]
pub struct AclScope<'a> {
    pub(super) image: &'a MetadataImage,
    pub(super) definition: &'a Definition,
    mirror: &'a str,
    selector: &'a Selector,
    /// Topics that are written at the source.
    pub(super) written_at_source: Names<'a>,
    /// Topics that both sides have, and that are written here.
    pub(super) written_here: Names<'a>,
    /// Topics that have nothing to do with the source.
    pub own_topics: Names<'a>,
    groups: Names<'a>,
    own_groups: Names<'a>,
    /// Whether the two clusters mirror each other.
    pub(super) is_pair: bool,
    /// Whether a resource without ACLs is open to all users here. Then every ACL also protects its resource.
    pub is_open_by_default: bool,
    /// In a pair, this cluster's ACLs for `*` or a prefix that the other does not share.
    originals: Vec<AclEntry>,
}

/// The side on which operators change an ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Authority {
    Source,
    Here,
    Both,
}

/// The ACLs that this cluster should have in place of the source's.
#[derive(Default)]
pub(super) struct WantedAcls {
    /// The source's ACLs, narrowed to the mirror where necessary.
    pub(super) entries: BTreeSet<AclEntry>,
    /// The source's ACLs that allow more than their narrowed copies do.
    pub(super) narrowed: Vec<AclEntry>,
}

impl<'a> AclScope<'a> {
    /// Classifies this cluster's topics. `followed` has those that the source copies from this cluster.
    pub fn new(
        image: &'a MetadataImage,
        mirror: &'a str,
        definition: &'a Definition,
        selector: &'a Selector,
        followed: &BTreeSet<String>,
    ) -> Self {
        let mut scope = Self {
            image,
            definition,
            mirror,
            selector,
            written_at_source: definition.resynced.keys().map(String::as_str).collect(),
            written_here: Names::new(),
            own_topics: Names::new(),
            groups: image.mirrored_groups(mirror).map(|(id, _)| id).collect(),
            own_groups: Names::new(),
            is_pair: definition.is_standby || !followed.is_empty(),
            is_open_by_default: false,
            originals: Vec::new(),
        };
        for topic in image.topics() {
            let name = topic.name.as_str();
            let link = image.link(topic.id).filter(|link| link.mirror == mirror);
            let names = match link.map(|link| link.phase) {
                // The switch is not final: the other cluster may still cancel it.
                Some(MirrorPhase::Yielded) => &mut scope.written_here,
                Some(phase) if phase.is_mirror() || phase == MirrorPhase::Saving => {
                    &mut scope.written_at_source
                }
                Some(_) => &mut scope.written_here,
                None if followed.contains(name) => &mut scope.written_here,
                None if Selector::is_reserved(name) => continue,
                None => &mut scope.own_topics,
            };
            names.insert(name);
        }
        if scope.is_pair {
            let all = image.acls().iter().map(|acl| AclEntry::from(&**acl));
            scope.originals = all
                .filter(|acl| acl.prefix().is_some() && !definition.copied_acls.contains(acl))
                .collect();
        }
        scope
    }

    /// Notes topics that the mirror is about to create.
    pub fn add_new_topics(&mut self, topics: &'a [String]) {
        self.written_at_source.extend(
            topics
                .iter()
                .map(String::as_str)
                .filter(|name| self.image.topic(name).is_none()),
        );
    }

    /// This cluster's ACLs of which `copy` is a narrowed form.
    pub(super) fn originals_of<'s>(
        &'s self,
        copy: &AclEntry,
    ) -> impl Iterator<Item = &'s AclEntry> {
        self.originals.iter().filter(move |original| {
            original.principal == copy.principal
                && copy.prefix().is_none()
                && original.includes(copy)
                && original.narrowed_to(&copy.name) == *copy
        })
    }

    /// This cluster's own topics or groups that an ACL is about.
    pub(super) fn own_names<'s>(&'s self, acl: &'s AclEntry) -> impl Iterator<Item = &'s str> {
        let names = if acl.has_type(ResourceType::Topic) {
            &self.own_topics
        } else {
            &self.own_groups
        };
        covered(acl, names).filter(|name| *name != "*")
    }

    /// Notes the groups that read the cluster's [own topics](Self::own_topics).
    pub fn add_own_groups(&mut self, groups: &'a [String]) {
        let groups = groups.iter().map(String::as_str);
        self.own_groups
            .extend(groups.filter(|id| !self.groups.contains(id)));
    }

    /// Whether the source's ACLs matter, now or after a switch.
    pub fn is_active(&self) -> bool {
        self.is_pair || !self.written_at_source.is_empty()
    }

    pub(super) fn wanted(&self, at_source: &[AclEntry]) -> WantedAcls {
        let (allowing, denying): (Vec<_>, Vec<_>) = at_source
            .iter()
            .filter(|acl| !self.is_own_fence(acl))
            .partition(|acl| acl.allows());
        let topic_permissions = allowing.iter().filter(|acl| {
            acl.has_type(ResourceType::Topic) && self.mirrored_names(acl).next().is_some()
        });
        let users = Names::from_iter(topic_permissions.map(|acl| acl.principal.as_str()));
        let takes_all_users = self.is_open_by_default
            || users.contains(EVERYBODY)
            || self.selector.has_all_topics("");
        let mut wanted = WantedAcls::default();
        for acl in allowing {
            // ACLs for other groups and transactional ids are copied only for users of the mirror's topics.
            let is_mirror_user = takes_all_users
                || acl.principal == EVERYBODY
                || users.contains(acl.principal.as_str());
            if self.is_shared(acl) || is_mirror_user && self.is_within_mirror(acl) {
                wanted.entries.insert(acl.clone());
                continue;
            }
            let copies = Vec::from_iter(self.mirrored_names(acl).map(|name| acl.narrowed_to(name)));
            let loses_names = match ResourceType::from_wire(acl.resource_type) {
                Some(ResourceType::Group | ResourceType::TransactionalId) => is_mirror_user,
                _ => !copies.is_empty(),
            };
            if loses_names && acl.prefix().is_some() {
                wanted.narrowed.push(acl.clone());
            }
            wanted.entries.extend(copies);
        }
        let denials = self.wanted_denials(&denying, &wanted.entries);
        wanted.entries.extend(denials);
        wanted
    }

    /// A denial has to reach as far as any copied permission, but must not lock users out of anything else.
    fn wanted_denials(&self, denying: &[&AclEntry], allowed: &BTreeSet<AclEntry>) -> Vec<AclEntry> {
        let by_resource = allowed
            .iter()
            .map(|acl| ((acl.resource_type, acl.pattern_type, &acl.name), acl));
        let resources = BTreeMap::from_iter(by_resource);
        let mut denials = Vec::new();
        for &denial in denying {
            if self.is_shared(denial)
                || self.is_within_mirror(denial)
                || resources.values().any(|allowed| allowed.includes(denial))
            {
                denials.push(denial.clone());
                continue;
            }
            denials.extend(
                self.mirrored_names(denial)
                    .map(|name| denial.narrowed_to(name)),
            );
            denials.extend(
                resources
                    .values()
                    .filter(|allowed| denial.includes(allowed))
                    .map(|allowed| AclEntry {
                        pattern_type: allowed.pattern_type,
                        name: allowed.name.clone(),
                        ..denial.clone()
                    }),
            );
        }
        denials
    }

    /// Whether both sides already have the ACL. It is then not narrowed later, because an application would lose
    /// access to the topics that it has created with it.
    fn is_shared(&self, acl: &AclEntry) -> bool {
        // Earlier versions copied too much. That is cut down, unless applications that have moved may need it.
        let is_in_use = || {
            !self.written_here.is_empty()
                && (!acl.has_type(ResourceType::Topic)
                    || self
                        .selector
                        .has_all_topics(acl.prefix().unwrap_or(&acl.name)))
        };
        self.definition.copied_acls.contains(acl)
            && (self.definition.has_scoped_acls || is_in_use())
    }

    /// Whether every resource that the ACL is about belongs to the mirror, or would.
    fn is_within_mirror(&self, acl: &AclEntry) -> bool {
        let covers_none = |names| covered(acl, names).next().is_none();
        match (ResourceType::from_wire(acl.resource_type), acl.prefix()) {
            (Some(ResourceType::Topic), None) => self.mirrored_names(acl).next().is_some(),
            (Some(ResourceType::Topic), Some(prefix)) => {
                self.selector.has_all_topics(prefix) && covers_none(&self.own_topics)
            }
            // The applications of this cluster's own topics may use any id.
            (_, Some("")) if !self.own_topics.is_empty() => false,
            (Some(ResourceType::Group), None) => {
                self.selector.has_group(&acl.name) && covers_none(&self.own_groups)
            }
            (Some(ResourceType::Group), Some(prefix)) => {
                self.selector.has_all_groups(prefix) && covers_none(&self.own_groups)
            }
            (Some(ResourceType::TransactionalId), _) => true,
            _ => false,
        }
    }

    /// The topics or groups of both sides that an ACL is about.
    pub(super) fn mirrored_names<'s>(&'s self, acl: &'s AclEntry) -> impl Iterator<Item = &'s str> {
        let sets = match ResourceType::from_wire(acl.resource_type) {
            Some(ResourceType::Topic) => vec![&self.written_at_source, &self.written_here],
            Some(ResourceType::Group) => vec![&self.groups],
            _ => Vec::new(),
        };
        // An ACL for a group with the id `*` would be one for all.
        sets.into_iter()
            .flat_map(move |names| covered(acl, names))
            .filter(|name| *name != "*")
    }

    /// Whether the ACL is a fence that this cluster has set. A copy would lock producers out here, too.
    fn is_own_fence(&self, acl: &AclEntry) -> bool {
        let has_fenced = self
            .image
            .link_of(&acl.name)
            .is_some_and(|link| link.fence == Fence::Acl)
            || self.definition.fences.get(&acl.name) == Some(&RecordedFence::Acl);
        has_fenced && *acl == AclEntry::fence(&acl.name)
    }

    /// The side whose changes of an ACL count: normally the one on which its topics are written.
    pub(super) fn authority(&self, acl: &AclEntry) -> Authority {
        let covers =
            |topics| acl.has_type(ResourceType::Topic) && covered(acl, topics).next().is_some();
        let is_group_at_source = acl.has_type(ResourceType::Group)
            && acl.prefix().is_none()
            && self.image.home_of(self.mirror, &acl.name) == Some(GroupHome::Source);
        match (covers(&self.written_at_source), covers(&self.written_here)) {
            (true, false) => Authority::Source,
            (true, true) => Authority::Both,
            (false, true) => Authority::Here,
            _ if self.written_at_source.is_empty() || covers(&self.own_topics) => Authority::Here,
            _ if self.written_here.is_empty() || is_group_at_source && !self.is_pair => {
                Authority::Source
            }
            _ => Authority::Both,
        }
    }
}

/// The subset of `names` that an ACL applies to.
pub(super) fn covered<'s>(
    acl: &'s AclEntry,
    names: &'s Names<'s>,
) -> impl Iterator<Item = &'s str> {
    let from_first = names.range(acl.prefix().unwrap_or(&acl.name)..).copied();
    from_first.take_while(|name| {
        acl.prefix()
            .map_or(*name == acl.name, |prefix| name.starts_with(prefix))
    })
}
