//! The end of a `resync`, which replaces a diverged topic with a new copy.
//!
//! 1. The command records the phase `Saving`, in which the topic takes no writes.
//! 2. The leaders save the records that the source lacks in `TOPIC.unmirrored`: see `exporting::saving`.
//! 3. Once all of them are saved, the controller deletes the topic. Until then, nothing is lost if the command ends.
//! 4. The next round of [`copying`](crate::copying) finds the topic missing, and creates it again.

use klamm_metadata::controller::{Decision, DeletionRights, TopicRef};
use klamm_metadata::{
    Configs, Controller as Decider, MetadataImage, MirrorPhase, Refusal, ResourceKind,
};
use klamm_mirror::fence::{BACKUP_SETTING, with_backup};
use klamm_mirror::promotion::{StepError, check_fully_exported};
use klamm_mirror::report::ReportKind;

use super::Step;
use crate::{LinkedTopic, Mirror};

impl Step<'_> {
    pub(super) async fn delete_saved_topics(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Saving);
        let reports = self.reports(ReportKind::FinalEnds).await;
        let mut saved = self.topics.to_vec();
        saved.retain(|linked| check_fully_exported(&linked.topic, &reports).is_ok());
        if saved.is_empty() {
            return Err(StepError::Retry("records are being saved".to_owned()));
        }
        self.mirror
            .context
            .change(|decider| decide_deletion(self.mirror, decider, &saved))
            .await?;
        self.with_topics(&saved)
            .log("topics are deleted, to be copied again");
        Ok(())
    }
}

/// Deletes topics, and in the same change stores their settings for the new copies.
fn decide_deletion(
    mirror: &Mirror,
    decider: &mut Decider<'_>,
    topics: &[LinkedTopic],
) -> Result<Decision<()>, Refusal> {
    let image = decider.image;
    // This is only a check. It fails if a later command, such as `promote --force`, has changed a link.
    let unchanged: Vec<_> = topics
        .iter()
        .map(|linked| linked.link_change(|_| ()))
        .collect();
    decider.replace_links(&unchanged).map(drop)?;

    let ids: Vec<_> = topics
        .iter()
        .map(|linked| TopicRef {
            name: None,
            id: linked.topic.id,
        })
        .collect();
    let deletion = decider.delete_topics(&ids, |_| DeletionRights::ALL);
    for deleted in deletion.reply {
        deleted.outcome?;
    }
    let settings = topics
        .iter()
        .map(|linked| (linked.name(), settings_to_keep(image, &linked.name())));
    let mut decision =
        mirror.decide_edit(decider, |definition| definition.resynced.extend(settings))?;
    decision.records.splice(..0, deletion.records);
    Ok(decision)
}

/// A topic's settings, without the backup that the other cluster's fence has left. That fence ends with the topic.
fn settings_to_keep(image: &MetadataImage, topic: &str) -> Configs {
    let mut settings = image.configs(ResourceKind::Topic, topic).clone();
    if let Some(list) = settings.remove(BACKUP_SETTING)
        && let Some(other_entries) = with_backup(&list, None)
    {
        settings.insert(BACKUP_SETTING.to_owned(), other_entries);
    }
    settings
}
