//! Operators' commands about the topics and groups of a mirror, on the controller. A command only records a
//! phase; [`phases`](super::phases) does the rest.

mod forcing;
mod promoting;
mod resyncing;
mod reverting;
mod unfencing;

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::mirror::{MirrorChange, MirrorCommand};
use klamm_control_plane::controller::internal_topics::ensure_offsets_topic;
use klamm_data_plane::entropy;
use klamm_metadata::{LinkNote, MirrorLink, MirrorPhase};
use klamm_model::Timestamp;

use super::{LinkedTopic, Mirror, MirrorError, Mirrors, groups, topic_names};

/// How long a check at the source may take.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The most reasons that one refusal lists.
const LINES_MAX: usize = 50;

impl Mirrors {
    /// Carries out `POST /mirrors/NAME/ACTION`; `None` if there is no such action.
    pub fn command<'a>(
        &'a self,
        name: &'a str,
        action: &'a str,
        command: &'a MirrorCommand,
    ) -> LocalBoxFuture<'a, Option<Result<MirrorChange, MirrorError>>> {
        Box::pin(async move {
            let mirror = match self.find(name) {
                Ok(mirror) => mirror,
                Err(error) => return Some(Err(error)),
            };
            let mut handler = CommandHandler {
                mirror: &mirror,
                command,
                reply: MirrorChange {
                    name: name.to_owned(),
                    ..MirrorChange::default()
                },
            };
            let result = match action {
                "pause" => mirror.edit(|definition| definition.is_paused = true).await,
                "resume" => handler.resume().await,
                "take" => handler.take().await,
                "promote" => handler.promote().await,
                "revert" => handler.revert().await,
                "resync" => handler.resync().await,
                "unfence" => handler.unfence().await,
                _ => return None,
            };
            Some(result.map(|()| handler.reply))
        })
    }
}

/// Carries out one command, and collects its reply.
struct CommandHandler<'a> {
    mirror: &'a Rc<Mirror>,
    command: &'a MirrorCommand,
    reply: MirrorChange,
}

fn conflict(linked: &LinkedTopic, reason: &str) -> MirrorError {
    MirrorError::Conflict(format!("{}: {reason}", linked.topic.name))
}

fn busy_error(linked: &LinkedTopic) -> MirrorError {
    conflict(
        linked,
        "another command is at work: see `klamm mirror status`",
    )
}

impl CommandHandler<'_> {
    /// The topics that the command names, or all.
    fn topics(&self) -> Result<Vec<LinkedTopic>, MirrorError> {
        let mut topics = self.mirror.topics(&self.mirror.shard().image());
        let named =
            std::collections::BTreeSet::from_iter(self.command.topics.iter().map(String::as_str));
        topics.retain(|linked| named.is_empty() || named.contains(linked.topic.name.as_str()));
        topics.sort_by_key(LinkedTopic::name);
        match named.iter().find(|name| {
            topics
                .binary_search_by(|linked| linked.topic.name.as_str().cmp(name))
                .is_err()
        }) {
            Some(unknown) => Err(MirrorError::Request(format!(
                "the mirror {} has no topic {unknown}",
                self.mirror.name
            ))),
            None => Ok(topics),
        }
    }

    /// The command's topics whose current links meet a condition.
    fn topics_where(
        &self,
        condition: impl Fn(&MirrorLink) -> bool,
    ) -> Result<Vec<LinkedTopic>, MirrorError> {
        let mut topics = self.topics()?;
        topics.retain(|linked| condition(&linked.link));
        Ok(topics)
    }

    /// Edits the topics' links, unless this is a dry run. They get a new, common operation id, which makes them
    /// change their phases together.
    async fn start_operation(
        &mut self,
        topics: &[LinkedTopic],
        edit: impl Fn(&mut MirrorLink),
    ) -> Result<(), MirrorError> {
        self.start_operation_per_topic(topics, |_, link| edit(link))
            .await
    }

    /// Like [`start_operation`](Self::start_operation), with an edit that depends on the topic.
    async fn start_operation_per_topic(
        &mut self,
        topics: &[LinkedTopic],
        edit: impl Fn(&LinkedTopic, &mut MirrorLink),
    ) -> Result<(), MirrorError> {
        let operation = entropy::seed();
        if self.command.dry_run {
            return Ok(());
        }
        self.mirror
            .context
            .update_links(topics, |linked, link| {
                link.operation = operation;
                link.note = LinkNote::default();
                edit(linked, link);
            })
            .await
    }

    fn time_after_ms(&self, millis: u64) -> Timestamp {
        Timestamp(
            self.mirror
                .shard()
                .clock
                .wall()
                .millis()
                .saturating_add_unsigned(millis),
        )
    }

    /// Ends a pause. The new operation id also makes stopped partitions try again.
    async fn resume(&mut self) -> Result<(), MirrorError> {
        let topics = self.topics_where(|link| link.phase == MirrorPhase::Following)?;
        let accepts_gap = self.command.accept_gap;
        let now = self.mirror.shard().clock.wall();
        self.start_operation(&topics, |link| {
            link.accepts_gap |= accepts_gap;
            // Gaps are accepted until the topic has all records from before this time.
            link.deadline = now;
        })
        .await?;
        self.reply.topics = topic_names(&topics);
        self.mirror
            .edit(|definition| definition.is_paused = false)
            .await
    }

    /// Moves groups here, even if they have members at the source.
    async fn take(&mut self) -> Result<(), MirrorError> {
        let shard = self.mirror.shard();
        let name = &self.mirror.name;
        if self.command.groups.is_empty() {
            return Err(MirrorError::Request("name the groups".to_owned()));
        }
        if let Some(unknown) = self
            .command
            .groups
            .iter()
            .find(|group| shard.image().home_of(name, group).is_none())
        {
            return Err(MirrorError::Request(format!(
                "the mirror {name} has no group {unknown}"
            )));
        }
        ensure_offsets_topic(&self.mirror.context.controller).await;
        let named = self.command.groups.iter().map(String::as_str);
        groups::take_all(self.mirror, named)
            .await
            .map_err(|error| MirrorError::Conflict(error.to_string()))
    }
}
