//! Copies ACLs. [`klamm_mirror::acls`] decides which.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::controller::Decision;
use klamm_metadata::{Acl, Fence};
use klamm_mirror::acls::{AclChanges, AclEntry, AclScope};
use klamm_mirror::report::{GroupOffsets, Question};
use klamm_mirror::{Definition, Selector};
use klamm_mirror_client::{Source, SourceError};
use klamm_model::Instant;
use klamm_protocol::ErrorCode;

use super::RuleCopier;
use crate::{Mirror, MirrorError, Mirrors, fences, reports};

/// How long a cluster that follows this one may take to remove its copy of an ACL: a few of its rounds.
const REMOVAL_TIME: Duration = Duration::from_secs(120);
/// How long a broker may take to name its groups.
const GROUPS_TIME: Duration = Duration::from_secs(1);

impl Mirrors {
    /// Notes that an ACL of this cluster was removed, so that it is not copied back from a cluster that follows
    /// this one.
    pub fn acl_removed(&self, acl: &Acl) {
        for mirror in self.all() {
            mirror
                .rules
                .removed_acls
                .borrow_mut()
                .insert(acl.clone(), mirror.shard().clock.now());
        }
    }
}

impl RuleCopier {
    pub(super) fn forget_old_removals(&self, now: Instant) {
        self.removed_acls
            .borrow_mut()
            .retain(|_, at| now.since(*at) < REMOVAL_TIME);
    }
}

pub(super) async fn copy(
    mirror: &Rc<Mirror>,
    source: &Source,
    problems: &mut Vec<String>,
) -> Result<(), MirrorError> {
    let Some(followed) = mirror.copier.followed_topics().await else {
        return Err(MirrorError::Source(
            "the source's topics are not known yet".to_owned(),
        ));
    };
    let compiled = mirror.compiled();
    let image = mirror.shard().image();
    let topics = mirror.topics(&image);
    let new_topics = mirror.copier.new_topics.borrow().clone();
    let mut scope = AclScope::new(
        &image,
        &mirror.name,
        &compiled.definition,
        &compiled.selector,
        &followed,
    );
    scope.add_new_topics(&new_topics);
    if !scope.is_active() && topics.iter().all(|linked| linked.link.fence != Fence::Acl) {
        return Ok(());
    }
    let Some(listed) = list_acls(mirror, source, &compiled.definition, problems).await? else {
        return Ok(());
    };
    let at_source = BTreeSet::from_iter(&listed);
    fences::reconcile(mirror, source, Fence::Acl, &topics, |topic| {
        at_source.contains(&AclEntry::fence(topic))
    })
    .await?;
    if !scope.is_active() {
        return Ok(());
    }
    if mirror.shard().authorizer().is_none() && !listed.is_empty() {
        problems.push(
            "the source has ACLs, which have no effect here without an authorizer: see `klamm secure`".to_owned(),
        );
    }
    let own_groups = readers_of(mirror, &scope.own_topics).await;
    let inputs = AclInputs {
        selector: &compiled.selector,
        at_source: &listed,
        followed: &followed,
        new_topics: &new_topics,
        own_groups: &own_groups,
    };
    let changes = apply_changes(mirror, &inputs).await?;
    problems.extend(changes.problems);
    Ok(())
}

/// The source's ACLs; `None` if it has no authorizer, or if the mirror can do without them.
async fn list_acls(
    mirror: &Mirror,
    source: &Source,
    definition: &Definition,
    problems: &mut Vec<String>,
) -> Result<Option<Vec<AclEntry>>, SourceError> {
    match source.acls(None).await {
        // If no ACL was ever copied and access is denied by default, this cluster can only allow too little. So the
        // refusal does not block commands.
        Err(error @ SourceError::Refused(ErrorCode::ClusterAuthorizationFailed, _))
            if !mirror.is_open_by_default() && definition.copied_acls.is_empty() =>
        {
            problems.push(format!("ACLs are not copied, see --no-acls: {error}"));
            Ok(None)
        }
        listed => listed,
    }
}

/// The facts that a round gathers before it changes ACLs.
struct AclInputs<'a> {
    selector: &'a Selector,
    at_source: &'a [AclEntry],
    /// The topics that the source copies from this cluster.
    followed: &'a BTreeSet<String>,
    /// The topics that the mirror is about to create.
    new_topics: &'a [String],
    /// The groups that read topics outside the mirror.
    own_groups: &'a [String],
}

/// Changes the ACLs and the list of shared ones together. The scope is built within the change, because phases and
/// ACLs may have changed while the inputs were gathered.
async fn apply_changes(mirror: &Mirror, inputs: &AclInputs<'_>) -> Result<AclChanges, MirrorError> {
    let changed = mirror.context.change(|decider| {
        let image = decider.image;
        let removed = mirror.rules.removed_acls.borrow();
        let mut changes = AclChanges::default();
        let edited = mirror.decide_edit(decider, |definition| {
            let mut scope = AclScope::new(
                image,
                &mirror.name,
                definition,
                inputs.selector,
                inputs.followed,
            );
            scope.add_own_groups(inputs.own_groups);
            scope.add_new_topics(inputs.new_topics);
            scope.is_open_by_default = mirror.is_open_by_default();
            changes = AclChanges::of(&scope, inputs.at_source, |acl| removed.contains_key(acl));
            definition.copied_acls = std::mem::take(&mut changes.shared);
            definition.has_scoped_acls = true;
        })?;
        let records = changes.records().chain(edited.records).collect();
        Ok(Decision {
            records,
            reply: changes,
        })
    });
    let changes = changed.await?;
    // `acl_removed` has also noted the removals that were just copied. The source may grant those again at once.
    mirror
        .rules
        .removed_acls
        .borrow_mut()
        .retain(|acl, _| !changes.removed.contains(acl));
    Ok(changes)
}

/// The groups with offsets in these topics. Those of a broker that is down have other coordinators.
async fn readers_of(mirror: &Rc<Mirror>, topics: &BTreeSet<&str>) -> Vec<String> {
    if topics.is_empty() {
        return Vec::new();
    }
    let subject = Question::Offsets(topics.iter().map(ToString::to_string).collect());
    let answers = reports::ask_all::<Vec<GroupOffsets>>(mirror, &subject, GROUPS_TIME).await;
    let groups = answers
        .into_iter()
        .flat_map(|(_, groups)| groups.unwrap_or_default());
    groups.map(|offsets| offsets.group).collect()
}
