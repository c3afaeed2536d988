//! Changes the metadata of mirrors, on the controller.

use std::sync::Arc;

use klamm_control_plane::controller;
use klamm_metadata::controller::{Decision, LinkChange};
use klamm_metadata::image::{ConfigResource, SUCCESSOR_SETTING};
use klamm_metadata::{
    Controller as Decider, MetadataRecord, MirrorLink, MirrorPhase, Refusal, ResourceKind,
};
use klamm_mirror::Definition;
use klamm_mirror::fence::RecordedFence;
use klamm_protocol::ErrorCode;

use super::{Context, LinkedTopic, Mirror};

/// Why a command was refused.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// The request is wrong.
    #[error("{0}")]
    Request(String),
    /// No mirror has this name.
    #[error("there is no mirror {0}: see `klamm mirror list`")]
    Missing(String),
    /// The state of the mirror does not allow it.
    #[error("{0}")]
    Conflict(String),
    /// The source has refused, or does not answer.
    #[error("{0}")]
    Source(String),
    /// The rules of the metadata forbid the change.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Only the controller can make the change.
    #[error("this broker is not the controller, and reaches none: see `klamm cluster status`")]
    NoController,
    /// The change could not be written. It may still take effect.
    #[error("{}", .0.message())]
    Metadata(ErrorCode),
}

impl From<klamm_mirror_client::SourceError> for MirrorError {
    fn from(error: klamm_mirror_client::SourceError) -> Self {
        Self::Source(error.to_string())
    }
}

impl Context {
    /// Decides about a change of the metadata, and waits until it is applied here. The future must not be cancelled.
    pub(super) async fn change<T>(
        &self,
        decide: impl FnOnce(&mut Decider<'_>) -> Result<Decision<T>, Refusal>,
    ) -> Result<T, MirrorError> {
        match controller::change_topics(&self.controller, |decider| {
            Decision::of_either(decide(decider))
        })
        .await
        {
            Ok(decided) => Ok(decided?),
            Err(ErrorCode::NotController) => Err(MirrorError::NoController),
            Err(code) => Err(MirrorError::Metadata(code)),
        }
    }

    /// Edits the links of all topics atomically. Fails, and changes nothing, if any link has changed since `topics`
    /// was read.
    ///
    /// The same change updates the definition's copy of the fences, which outlives the links.
    pub(super) async fn update_links(
        &self,
        topics: &[LinkedTopic],
        mut edit: impl FnMut(&LinkedTopic, &mut MirrorLink),
    ) -> Result<(), MirrorError> {
        let changes: Vec<_> = topics
            .iter()
            .map(|linked| linked.link_change(|link| edit(linked, link)))
            .collect();
        let Some(first) = topics.first() else {
            return Ok(());
        };
        let mut fences = Vec::new();
        for (linked, change) in topics.iter().zip(&changes) {
            assert_eq!(linked.link.mirror, first.link.mirror);
            let fence = change.new.as_deref().and_then(RecordedFence::of);
            if fence.is_some() || RecordedFence::of(&linked.link).is_some() {
                fences.push((linked.name(), fence));
            }
        }
        self.change(|decider| {
            let mut decision = decider.replace_links(&changes)?;
            // A forced promotion overrides a switch. If the successor's request stayed, the topic would yield again.
            for linked in topics {
                let settings = decider
                    .image
                    .configs(ResourceKind::Topic, linked.topic.name.as_str());
                if linked.link.phase == MirrorPhase::Forcing
                    && settings.contains_key(SUCCESSOR_SETTING)
                {
                    decision.records.push(linked.switch_request_removal());
                }
            }
            if !fences.is_empty() {
                let noted = edit_definition(decider, &first.link.mirror, |definition| {
                    for (topic, fence) in fences {
                        match fence {
                            Some(fence) => definition.fences.insert(topic, fence),
                            None => definition.fences.remove(&topic),
                        };
                    }
                });
                decision.records.extend(noted?.records);
            }
            Ok(decision)
        })
        .await
    }
}

impl LinkedTopic {
    /// The record that removes another cluster's request to take over this topic.
    pub(super) fn switch_request_removal(&self) -> MetadataRecord {
        MetadataRecord::Config {
            resource: ConfigResource::new(ResourceKind::Topic, self.topic.name.as_str()),
            key: SUCCESSOR_SETTING.to_owned(),
            value: None,
        }
    }

    pub(super) fn link_change(&self, edit: impl FnOnce(&mut MirrorLink)) -> LinkChange {
        let mut link = MirrorLink::clone(&self.link);
        edit(&mut link);
        LinkChange {
            topic: self.topic.id,
            old: Some(self.link.clone()),
            new: Some(Arc::new(link)),
        }
    }
}

impl Mirror {
    /// Returns the records that edit the stored definition, as part of a larger change.
    pub(super) fn decide_edit(
        &self,
        decider: &mut Decider<'_>,
        edit: impl FnOnce(&mut Definition),
    ) -> Result<Decision<()>, Refusal> {
        edit_definition(decider, &self.name, edit)
    }

    pub(super) async fn edit(&self, edit: impl FnOnce(&mut Definition)) -> Result<(), MirrorError> {
        self.context
            .change(|decider| self.decide_edit(decider, edit))
            .await
    }
}

fn edit_definition(
    decider: &mut Decider<'_>,
    mirror: &str,
    edit: impl FnOnce(&mut Definition),
) -> Result<Decision<()>, Refusal> {
    let old = decider
        .image
        .mirror(mirror)
        .ok_or(Refusal::MirrorChanged)?
        .clone();
    let mut definition = parse(&old)?;
    edit(&mut definition);
    match stored(&definition) {
        new if *new == *old => Ok(Decision {
            records: Vec::new(),
            reply: (),
        }),
        new => decider.replace_mirror(mirror, Some(&old), Some(new)),
    }
}

/// Reads a stored definition. One that cannot be read must not be edited: a later version may have
/// written it, and its source, login and topics would be lost.
pub(super) fn parse(stored: &str) -> Result<Definition, Refusal> {
    serde_json::from_str(stored).map_err(unreadable)
}

pub(super) fn unreadable(reason: impl ToString) -> Refusal {
    Refusal::MirrorUnreadable(reason.to_string())
}

pub(super) fn stored(definition: &Definition) -> String {
    serde_json::to_string(definition).expect("its maps have texts as keys")
}
