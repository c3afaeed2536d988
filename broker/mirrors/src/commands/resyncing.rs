//! The command `resync`: checks that topics may follow the source again, and begins to save their own records.
//! `phases::resyncing` has the remaining steps.

use std::collections::BTreeSet;

use futures_util::future::try_join;
use klamm_data_plane::entropy;
use klamm_metadata::acl::{PatternType, Permission, ResourceType};
use klamm_metadata::controller::LinkChange;
use klamm_metadata::{
    Acl, Controller as Decider, Fence, FenceState, MetadataImage, MetadataRecord, MirrorPhase,
    Refusal,
};
use klamm_mirror::acls::AclEntry;
use klamm_mirror::copying::SourceSettings;
use klamm_mirror_client::SourceError;
use klamm_model::TopicId;

use super::{CommandHandler, SOURCE_TIMEOUT};
use crate::phases::adopt_topic;
use crate::{Mirror, MirrorError, with_timeout};

/// Why a topic is not resynced.
#[derive(Debug, thiserror::Error)]
enum ResyncRefusal {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("the source does not list the topic")]
    NotAtSource,
    #[error("the fence of the last promotion is not lifted yet")]
    FenceNotLifted,
    #[error("another command or mirror is at work: see `klamm mirror status`")]
    Busy,
    #[error("the mirror does not select it")]
    NotSelected,
    #[error("the source follows this cluster: promote the topic there first")]
    SourceFollows,
    #[error("the source is being resynced, so this is the copy that stays")]
    SourceIsResynced,
    #[error(
        "the source is fenced, so the newest records are here: use `revert`, or `unfence` first"
    )]
    SourceIsFenced,
    #[error("this cluster is fencing the source: use `revert`, or `unfence` first")]
    SourceIsBeingFenced,
    #[error("a resync removes records, which needs delete.topic.enable")]
    DeletionIsDisabled,
}

impl CommandHandler<'_> {
    pub(super) async fn resync(&mut self) -> Result<(), MirrorError> {
        let mirror = self.mirror;
        let names = &self.command.topics;
        if names.is_empty() {
            return Err(MirrorError::Request("name the topics".to_owned()));
        }
        let image = mirror.shard().image();
        let source = mirror.source()?;
        let describing = try_join(source.settings(None, names), source.metadata(Some(names)));
        let (settings, metadata) = with_timeout(SOURCE_TIMEOUT * 2, describing).await?;
        let mut resync = Resync {
            mirror,
            operation: entropy::seed(),
            changes: Vec::new(),
            taken_over: BTreeSet::new(),
        };
        for (name, settings) in settings {
            let refused =
                |reason: ResyncRefusal| MirrorError::Conflict(format!("{name}: {reason}"));
            let settings = settings.map_err(|error| refused(error.into()))?;
            check_source(mirror, &image, &name, &settings).map_err(refused)?;
            let Some(Ok(at_source)) = metadata.topics.get(&name) else {
                return Err(refused(ResyncRefusal::NotAtSource));
            };
            resync
                .add_topic(&image, &name, &settings, at_source.id)
                .map_err(refused)?;
        }
        self.reply.topics.clone_from(names);
        if self.command.dry_run {
            return Ok(());
        }
        mirror
            .context
            .change(|decider| {
                let mut decision = decider.replace_links(&resync.changes)?;
                decision
                    .records
                    .extend(become_standby(mirror, decider, &resync.taken_over)?);
                // These ACLs are part of the same change, so they exist before the first record is saved.
                for name in names {
                    decision
                        .records
                        .extend(protect_unmirrored(mirror, decider.image, name));
                }
                Ok(decision)
            })
            .await
    }
}

/// The changes with which a resync begins.
struct Resync<'a> {
    mirror: &'a Mirror,
    operation: u64,
    changes: Vec<LinkChange>,
    /// The topics that are writable here, and that another Klamm cluster has taken over.
    taken_over: BTreeSet<String>,
}

impl Resync<'_> {
    /// Moves a topic to the phase `Saving`, unless it is there already or does not exist here.
    fn add_topic(
        &mut self,
        image: &MetadataImage,
        name: &str,
        settings: &SourceSettings,
        source_id: TopicId,
    ) -> Result<(), ResyncRefusal> {
        let Some(topic) = image.topic(name) else {
            return Ok(());
        };
        let link = image.link_of(name);
        let is_in_this_mirror = link.is_some_and(|link| link.mirror == self.mirror.name);
        match link.map(|link| link.phase) {
            None | Some(MirrorPhase::Promoted) => {
                if settings.is_klamm() {
                    self.taken_over.insert(name.to_owned());
                }
            }
            Some(MirrorPhase::Following | MirrorPhase::Stopped) if is_in_this_mirror => {
                // The new link would not know the fence. The source could then yield to a cluster that follows it.
                if link.is_some_and(|link| link.fence_state != FenceState::Absent) {
                    tracing::debug!("a resync is refused, because a fence is not lifted yet");
                    return Err(ResyncRefusal::FenceNotLifted);
                }
            }
            Some(phase) if phase.is_resyncing() && is_in_this_mirror => return Ok(()),
            Some(_) => {
                return Err(ResyncRefusal::Busy);
            }
        }
        let was_following = link.is_some_and(|link| link.phase.is_mirror());
        let was_copied = link.is_some_and(|link| link.source_id == source_id);
        let change = adopt_topic(self.mirror, image, topic, |link| {
            // The comparison begins before a partition's end. A copy that was following has none, and is compared whole.
            for partition in &mut link.partitions {
                let promotion = partition.end.filter(|_| was_copied).unwrap_or_default();
                partition.end = (!was_following).then_some(promotion);
            }
            link.phase = MirrorPhase::Saving;
            link.operation = self.operation;
            link.source_id = source_id;
        });
        self.changes.push(change);
        Ok(())
    }
}

/// Checks that the source's topic is the writable one, and that the mirror would copy it again.
fn check_source(
    mirror: &Mirror,
    image: &MetadataImage,
    name: &str,
    settings: &SourceSettings,
) -> Result<(), ResyncRefusal> {
    if !mirror.compiled().selector.has_topic(name) {
        return Err(ResyncRefusal::NotSelected);
    }
    if settings.follows(&mirror.shard().cluster_id()) {
        return Err(ResyncRefusal::SourceFollows);
    }
    if settings.is_being_resynced() {
        tracing::debug!("a resync is refused, because the source is being resynced");
        return Err(ResyncRefusal::SourceIsResynced);
    }
    let link = image
        .link_of(name)
        .filter(|link| link.mirror == mirror.name);
    let has_acl_fence =
        link.is_some_and(|link| link.fence == Fence::Acl && link.fence_state != FenceState::Absent);
    if settings.has_size_fence() || has_acl_fence {
        return Err(ResyncRefusal::SourceIsFenced);
    }
    // The request for this fence may be on its way. The mirror would then refuse to copy the topic that it has deleted.
    let is_fencing = link.is_some_and(|link| {
        link.phase == MirrorPhase::Promoted
            && link.fence == Fence::Size
            && link.fence_state == FenceState::Unknown
    });
    if is_fencing {
        tracing::debug!("a resync is refused, because the source is being fenced");
        return Err(ResyncRefusal::SourceIsBeingFenced);
    }
    if !mirror.shard().config().topics.delete_enabled {
        return Err(ResyncRefusal::DeletionIsDisabled);
    }
    Ok(())
}

/// Makes this cluster a standby of the Klamm cluster that has taken these topics over. Their ACLs count as shared
/// from here on, so those that the other cluster lacks are removed.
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

/// The ACLs that keep users who may not read a topic from reading its saved records. Only denials are copied,
/// because nobody would think of revoking a copied permission.
fn protect_unmirrored(mirror: &Mirror, image: &MetadataImage, topic: &str) -> Vec<MetadataRecord> {
    let name = format!("{topic}.unmirrored");
    let acls = image.acls().iter().map(|acl| AclEntry::from(&**acl));
    let only_on_original =
        Vec::from_iter(acls.filter(|acl| acl.covers_topic(topic) && !acl.covers_topic(&name)));
    let denials = only_on_original
        .iter()
        .filter(|acl| acl.permission == Permission::Deny as i8 && **acl != AclEntry::fence(topic));
    // A topic without ACLs may be open to everybody. Any ACL closes it, and denying writes harms no client.
    let write_denial = (mirror.is_open_by_default() && !only_on_original.is_empty())
        .then(|| AclEntry::fence(&name));
    let entries = BTreeSet::from_iter(
        denials
            .map(|acl| acl.narrowed_to(&name))
            .chain(write_denial),
    );
    let new = entries
        .iter()
        .filter_map(|entry| entry.parse().ok())
        .filter(|acl| !image.acls().contains(acl));
    new.map(|acl| MetadataRecord::Acl { acl }).collect()
}
