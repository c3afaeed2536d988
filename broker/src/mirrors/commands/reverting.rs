//! The commands that make a topic a mirror again: `revert` and `resync`.

use std::collections::BTreeSet;

use klamm_data_plane::entropy;
use klamm_metadata::acl::{PatternType, Permission, ResourceType};
use klamm_metadata::{
    Acl, Controller as Decider, Fence, FenceState, LinkedPartition, MetadataImage, MetadataRecord,
    MirrorPhase, Refusal,
};
use klamm_mirror::acls::AclEntry;
use klamm_mirror::promotion::check_all_replicas_answer;
use klamm_mirror::report::ReportKind;
use klamm_mirror::some_of;
use klamm_model::{Offset, Term};

use super::{CommandHandler, SOURCE_TIMEOUT, conflict};
use crate::mirrors::phases::{adopt_topic, revert_group};
use crate::mirrors::{Mirror, MirrorError, fences, reports, topic_names, with_timeout};

impl CommandHandler<'_> {
    pub(super) async fn revert(&mut self) -> Result<(), MirrorError> {
        if !self.command.groups.is_empty() {
            if !self.command.topics.is_empty() || self.command.dry_run {
                return Err(MirrorError::Request(
                    "revert topics first, and groups with a command of their own, which has \
                    no dry run"
                        .to_owned(),
                ));
            }
            let each = self
                .command
                .groups
                .iter()
                .map(|group| revert_group(self.mirror, group));
            return futures_util::future::join_all(each)
                .await
                .into_iter()
                .collect::<Result<(), _>>()
                .map_err(MirrorError::Conflict);
        }
        let mut topics = self.topics()?;
        let mirrors: Vec<_> = topics
            .extract_if(.., |linked| {
                matches!(
                    linked.link.phase,
                    MirrorPhase::Following | MirrorPhase::Stopped
                )
            })
            .collect();
        if !mirrors.is_empty() {
            self.reply.notes.push(format!(
                "there is nothing to revert in topics that are not promoted: {}",
                some_of(topic_names(&mirrors))
            ));
        }
        self.reply.topics = topic_names(&topics);
        if let Some(busy) = topics.iter().find(|linked| {
            linked.link.phase.holds_writes() && linked.link.phase != MirrorPhase::Reverting
                || linked.link.phase == MirrorPhase::Saving
        }) {
            return Err(conflict(
                busy,
                "another command is at work: see `klamm mirror status`",
            ));
        }
        topics.retain(|linked| linked.link.phase == MirrorPhase::Promoted);
        if topics.is_empty() {
            return Ok(());
        }
        let source = self.mirror.source().map_err(MirrorError::Conflict)?;
        let checking = async {
            fences::check_partitions(&source, &topics)
                .await
                .and(fences::settings(&source, None, &topics).await)
        };
        let settings = with_timeout(SOURCE_TIMEOUT * 2, checking)
            .await
            .map_err(MirrorError::Source)?;
        if let Some(switched) = topics
            .iter()
            .find(|linked| settings[&linked.name()].follows(&self.mirror.shard().cluster_id()))
        {
            return Err(conflict(
                switched,
                "the source follows this cluster: promote the topic there, with --fence switch",
            ));
        }
        if let Some(stranger) = topics.iter().find(|linked| {
            linked
                .link
                .partitions
                .iter()
                .any(|partition| partition.end.is_none())
        }) {
            return Err(conflict(stranger, "the topic was not promoted here"));
        }
        let reports = reports::gather(self.mirror, &self.reply.topics, ReportKind::Current).await;
        for linked in &topics {
            check_all_replicas_answer(&linked.topic, &reports)
                .map_err(|error| MirrorError::Conflict(error.to_string()))?;
        }
        let translates = self.command.translate;
        // All records of a partition that was added after the promotion go back.
        let added = LinkedPartition {
            start: Offset::ZERO,
            term: Term::ZERO,
            end: Some(Offset::ZERO),
        };
        self.start_operation_per_topic(&topics, |linked, link| {
            link.phase = MirrorPhase::CopyingBack;
            link.translates = translates;
            link.partitions.resize(linked.topic.partitions.len(), added);
        })
        .await
    }

    pub(super) async fn resync(&mut self) -> Result<(), MirrorError> {
        let (mirror, names) = (self.mirror, &self.command.topics);
        if names.is_empty() {
            return Err(MirrorError::Request("name the topics".to_owned()));
        }
        let (image, source) = (
            mirror.shard().image(),
            mirror.source().map_err(MirrorError::Conflict)?,
        );
        let settings = with_timeout(SOURCE_TIMEOUT * 2, source.settings(None, names))
            .await
            .map_err(MirrorError::Source)?;
        let (operation, mut changes) = (entropy::seed(), Vec::new());
        let mut taken_over = BTreeSet::new();
        for (name, settings) in settings {
            let refused = |reason: &str| MirrorError::Conflict(format!("{name}: {reason}"));
            let (settings, link) = (
                settings.map_err(|error| refused(&error.to_string()))?,
                image.link_of(&name),
            );
            let topic = match image.topic(&name) {
                _ if !mirror.compiled().selector.has_topic(&name) => {
                    return Err(refused("the mirror does not select it"));
                }
                _ if settings.follows(&mirror.shard().cluster_id()) => {
                    return Err(refused(
                        "the source follows this cluster: promote the topic there first",
                    ));
                }
                _ if settings.has_size_fence()
                    || link.is_some_and(|link| {
                        link.mirror == mirror.name
                            && link.fence == Fence::Acl
                            && link.fence_state != FenceState::Absent
                    }) =>
                {
                    return Err(refused(
                        "the source is fenced, so the newest records are here: use `revert`, or `unfence` first",
                    ));
                }
                _ if !mirror.shard().config().topics.delete_enabled => {
                    return Err(refused(
                        "the topic is copied again, which needs delete.topic.enable",
                    ));
                }
                Some(topic) => topic,
                None => continue,
            };
            match link.map(|link| (link.phase, link.mirror == mirror.name)) {
                Some((MirrorPhase::Saving, true)) => {}
                None
                | Some(
                    (MirrorPhase::Promoted, _)
                    | (MirrorPhase::Following | MirrorPhase::Stopped, true),
                ) => {
                    if settings.is_klamm()
                        && link.is_none_or(|link| link.phase == MirrorPhase::Promoted)
                    {
                        taken_over.insert(name.clone());
                    }
                    changes.push(adopt_topic(mirror, &image, topic, |link| {
                        (link.phase, link.operation) = (MirrorPhase::Saving, operation)
                    }));
                }
                Some(_) => {
                    return Err(refused(
                        "another command or mirror is at work: see `klamm mirror status`",
                    ));
                }
            }
        }
        self.reply.topics.clone_from(names);
        if self.command.dry_run {
            return Ok(());
        }
        mirror
            .context
            .change(|decider| {
                let mut decision = decider.replace_links(&changes)?;
                decision
                    .records
                    .extend(become_standby(mirror, decider, &taken_over)?);
                decision.records.extend(
                    names
                        .iter()
                        .flat_map(|topic| protect_unmirrored(mirror, decider.image, topic)),
                );
                Ok(decision)
            })
            .await
    }
}

/// The records with which the ACLs of these topics follow the Klamm cluster that has taken them over.
fn become_standby(
    mirror: &Mirror,
    decider: &mut Decider<'_>,
    topics: &BTreeSet<String>,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let mut records = Vec::new();
    let mut shared = Vec::new();
    for acl in decider
        .image
        .acls()
        .iter()
        .filter(|acl| topics.contains(&acl.name))
    {
        let entry = AclEntry::from(&**acl);
        if entry == AclEntry::fence(&acl.name) {
            // The other cluster's fence would keep producers out after a switch back.
            records.push(MetadataRecord::RemoveAcl {
                acl: Acl::clone(acl),
            });
        } else if acl.resource_type == ResourceType::Topic
            && acl.pattern_type == PatternType::Literal
        {
            shared.push(entry);
        }
    }
    let edited = mirror.decide_edit(decider, |definition| {
        definition.is_standby |= !topics.is_empty();
        definition.copied_acls.extend(shared);
    });
    records.extend(edited?.records);
    Ok(records)
}

/// The ACLs that keep users who may not read a topic out of the records that are saved from it. Permissions
/// are not repeated, because nobody would think of revoking them.
fn protect_unmirrored(mirror: &Mirror, image: &MetadataImage, topic: &str) -> Vec<MetadataRecord> {
    let name = format!("{topic}.unmirrored");
    let all = image.acls().iter().map(|acl| AclEntry::from(&**acl));
    let lost =
        Vec::from_iter(all.filter(|acl| acl.covers_topic(topic) && !acl.covers_topic(&name)));
    let denials = lost
        .iter()
        .filter(|acl| acl.permission == Permission::Deny as i8 && **acl != AclEntry::fence(topic));
    // Any ACL ends the open default, and no client needs to write there.
    let closing = (mirror.is_open_by_default() && !lost.is_empty()).then(|| AclEntry::fence(&name));
    let entries = BTreeSet::from_iter(denials.map(|acl| acl.narrowed_to(&name)).chain(closing));
    let new = entries
        .iter()
        .filter_map(|entry| entry.parse().ok())
        .filter(|acl| !image.acls().contains(acl));
    new.map(|acl| MetadataRecord::Acl { acl }).collect()
}
