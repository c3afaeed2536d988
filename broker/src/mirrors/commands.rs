//! Operators' commands about the topics and groups of a mirror, on the controller. A command only records a
//! phase; [`phases`](super::phases) does the rest.

mod promoting;
mod reverting;
mod unfencing;

use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::mirror::{MirrorChange, MirrorCommand};
use klamm_data_plane::entropy;
use klamm_metadata::{MirrorLink, MirrorPhase};
use klamm_model::Timestamp;

use super::{LinkedTopic, Mirror, MirrorError, Mirrors, groups, topic_names};
use crate::controller::internal_topics::ensure_offsets_topic;

/// How long a check at the source may take.
const SOURCE_TIME: Duration = Duration::from_secs(2);

impl Mirrors {
    /// Carries out `POST /mirrors/NAME/ACTION`; `None` if there is no such action.
    pub(crate) async fn command(
        &self,
        name: &str,
        action: &str,
        command: &MirrorCommand,
    ) -> Option<Result<MirrorChange, MirrorError>> {
        let mirror = match self.find(name) {
            Ok(mirror) => mirror,
            Err(error) => return Some(Err(error)),
        };
        let mut order = CommandHandler {
            mirror: &mirror,
            command,
            change: MirrorChange {
                name: name.to_owned(),
                ..MirrorChange::default()
            },
        };
        let done = match action {
            "pause" => mirror.edit(|definition| definition.is_paused = true).await,
            "resume" => order.resume().await,
            "take" => order.take().await,
            "promote" => order.promote().await,
            "revert" => order.revert().await,
            "resync" => order.resync().await,
            "unfence" => order.unfence().await,
            _ => return None,
        };
        Some(done.map(|()| order.change))
    }
}

struct CommandHandler<'a> {
    mirror: &'a Rc<Mirror>,
    command: &'a MirrorCommand,
    change: MirrorChange,
}

fn conflict(one: &LinkedTopic, reason: &str) -> MirrorError {
    MirrorError::Conflict(format!("{}: {reason}", one.topic.name))
}

impl CommandHandler<'_> {
    /// The topics that the command names, or all.
    fn topics(&self) -> Result<Vec<LinkedTopic>, MirrorError> {
        let mut all = self.mirror.topics(&self.mirror.shard().image());
        let named =
            std::collections::BTreeSet::from_iter(self.command.topics.iter().map(String::as_str));
        all.retain(|one| named.is_empty() || named.contains(one.topic.name.as_str()));
        all.sort_by_key(LinkedTopic::name);
        match named.iter().find(|name| {
            all.binary_search_by(|one| one.topic.name.as_str().cmp(name))
                .is_err()
        }) {
            Some(unknown) => Err(MirrorError::Request(format!(
                "the mirror {} has no topic {unknown}",
                self.mirror.name
            ))),
            None => Ok(all),
        }
    }

    /// Those of them whose links meet a condition at the moment.
    fn topics_where(
        &self,
        condition: impl Fn(&MirrorLink) -> bool,
    ) -> Result<Vec<LinkedTopic>, MirrorError> {
        let mut topics = self.topics()?;
        topics.retain(|linked| condition(&linked.link));
        Ok(topics)
    }

    /// Starts an operation for the topics, unless this is a dry run.
    async fn begin(
        &mut self,
        topics: &[LinkedTopic],
        edit: impl Fn(&mut MirrorLink),
    ) -> Result<(), MirrorError> {
        self.begin_each(topics, |_, link| edit(link)).await
    }

    /// The same with a change that depends on the topic.
    async fn begin_each(
        &mut self,
        topics: &[LinkedTopic],
        edit: impl Fn(&LinkedTopic, &mut MirrorLink),
    ) -> Result<(), MirrorError> {
        let operation = entropy::seed();
        let begun = self.mirror.context.update_links(
            if self.command.dry_run { &[] } else { topics },
            |linked, link| {
                link.operation = operation;
                link.note.clear();
                edit(linked, link);
            },
        );
        begun.await
    }

    fn in_ms(&self, millis: u64) -> Timestamp {
        Timestamp(
            self.mirror
                .shard()
                .clock
                .wall()
                .millis()
                .saturating_add_unsigned(millis),
        )
    }

    /// A new operation makes stopped partitions try again.
    async fn resume(&mut self) -> Result<(), MirrorError> {
        let mut topics = self.topics()?;
        topics.retain(|one| one.link.phase == MirrorPhase::Following);
        let (accepts_gap, now) = (self.command.accept_gap, self.in_ms(0));
        self.begin(&topics, |link| {
            (link.accepts_gap, link.deadline) = (link.accepts_gap || accepts_gap, now)
        })
        .await?;
        self.change.topics = topic_names(&topics);
        self.mirror
            .edit(|definition| definition.is_paused = false)
            .await
    }

    async fn take(&mut self) -> Result<(), MirrorError> {
        let (shard, name) = (self.mirror.shard(), &self.mirror.name);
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
            .map_err(MirrorError::Conflict)
    }
}
