//! Operators' commands about the topics and groups of a mirror, on the controller. A command only records a
//! phase; [`phases`](super::phases) does the rest.

use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::mirror::{MirrorChange, MirrorCommand};
use klamm_data_plane::entropy;
use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::promotion::{Conditions, QUIET, all_replicas_answer};
use klamm_mirror::report::{Depth, Subject};
use klamm_mirror::some_of;
use klamm_mirror::status::{FENCES, Inputs};
use klamm_model::Timestamp;

use super::phases::{HOLD_MS_MAX, REVERT, adopted, commit_at_source};
use super::{LinkedTopic, Mirror, MirrorError, Mirrors, fences, groups, reports, within};
use crate::controller::internal_topics::ensure_offsets_topic;

/// How long a promotion may hold producers back, by default.
const HOLD_MS: u64 = 10_000;
/// How long a check at the source may take.
const SOURCE_TIME: Duration = Duration::from_secs(2);
/// How long a coordinator may take to move a group.
const TAKE_TIME: Duration = Duration::from_secs(6);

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
        let mut order = Order {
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
            _ => return None,
        };
        Some(done.map(|()| order.change))
    }
}

struct Order<'a> {
    mirror: &'a Rc<Mirror>,
    command: &'a MirrorCommand,
    change: MirrorChange,
}

fn conflict(one: &LinkedTopic, reason: &str) -> MirrorError {
    MirrorError::Conflict(format!("{}: {reason}", one.topic.name))
}

impl Order<'_> {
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

    /// Starts an operation for the topics, unless this is a dry run.
    async fn begin(
        &mut self,
        topics: &[LinkedTopic],
        edit: impl Fn(&mut MirrorLink),
    ) -> Result<(), MirrorError> {
        let operation = entropy::seed();
        let begun = self.mirror.context.relink(
            if self.command.dry_run { &[] } else { topics },
            |_, link| {
                (link.operation, link.note) = (operation, String::new());
                edit(link);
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
        self.change.topics = fences::names(&topics);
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
        let each = self.command.groups.iter().map(async |group| {
            let coordinator = groups::coordinator(shard, group)
                .ok_or("the group has no coordinator at the moment")?;
            reports::ask::<()>(
                self.mirror,
                coordinator,
                Subject::Take(group.clone()),
                TAKE_TIME,
            )
            .await
        });
        futures_util::future::try_join_all(each)
            .await
            .map(drop)
            .map_err(MirrorError::Conflict)
    }

    async fn promote(&mut self) -> Result<(), MirrorError> {
        let fence = match &self.command.fence {
            None => Some(Fence::Size),
            Some(name) => FENCES
                .iter()
                .find(|(known, _)| known == name)
                .map(|(_, fence)| *fence),
        };
        let fence = fence.ok_or_else(|| {
            MirrorError::Request("the fence must be size, acl, switch or none".to_owned())
        })?;
        let mut topics = self.topics()?;
        if topics.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "the mirror {} has no topics; promote them in the cluster that follows",
                self.mirror.name
            )));
        }
        self.change.topics = fences::names(&topics);
        let reverting: Vec<_> = topics
            .extract_if(.., |one| one.link.phase == MirrorPhase::CopyingBack)
            .collect();
        self.begin(&reverting, |link| {
            (link.phase, link.note) = (MirrorPhase::Promoted, format!("{REVERT} was given up"))
        })
        .await?;
        topics
            .retain(|one| !matches!(one.link.phase, MirrorPhase::Promoted | MirrorPhase::Forcing));
        if self.command.force {
            return self.force(&topics, fence).await;
        }
        topics.retain(|one| one.link.phase != MirrorPhase::Promoting);
        let hold_ms = self.command.hold_ms.unwrap_or(HOLD_MS);
        if !(1..=HOLD_MS_MAX).contains(&hold_ms) {
            return Err(MirrorError::Request(format!(
                "producers can be held back for at most {} s",
                HOLD_MS_MAX / 1_000
            )));
        }
        if !topics.is_empty() {
            self.check_promotion(&topics, fence).await?;
        }
        let deadline = self.in_ms(hold_ms);
        self.begin(&topics, |link| {
            (link.phase, link.fence, link.deadline) = (MirrorPhase::Promoting, fence, deadline)
        })
        .await
    }

    async fn check_promotion(
        &self,
        topics: &[LinkedTopic],
        fence: Fence,
    ) -> Result<(), MirrorError> {
        for one in topics {
            match one.link.phase {
                MirrorPhase::Following if one.link.fence_state != FenceState::Absent => {
                    return Err(conflict(
                        one,
                        "the fence of the last attempt is not lifted yet",
                    ));
                }
                MirrorPhase::Following | MirrorPhase::Stopped => {}
                _ => {
                    return Err(conflict(
                        one,
                        "another command is at work: see `klamm mirror status`",
                    ));
                }
            }
        }
        let reports = reports::gather(
            self.mirror,
            &fences::names(topics),
            if fence == Fence::Switch {
                Depth::Known
            } else {
                Depth::Groups
            },
        )
        .await;
        let (shard, plan) = (self.mirror.shard(), self.mirror.plan());
        let conditions = Conditions {
            quiet: self.command.quiet_ms.map_or(QUIET, Duration::from_millis),
            fence,
            now: shard.clock.wall(),
        };
        let inputs = Inputs {
            name: &self.mirror.name,
            definition: &plan.definition,
            image: &shard.image(),
            reports: &reports,
            conditions,
        };
        let obstacles = topics.iter().flat_map(|one| {
            inputs
                .topic(&one.topic, &one.link)
                .obstacles
                .into_iter()
                .map(|obstacle| format!("\n  {}: {obstacle}", one.topic.name))
        });
        let obstacles: String = obstacles.take(50).collect();
        if !obstacles.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "nothing was promoted:{obstacles}"
            )));
        }
        let source = self.mirror.source().map_err(MirrorError::Conflict)?;
        within(SOURCE_TIME, fences::prepare(&source, fence, topics))
            .await
            .map(drop)
            .map_err(MirrorError::Source)
    }

    async fn force(&mut self, topics: &[LinkedTopic], fence: Fence) -> Result<(), MirrorError> {
        if fence == Fence::Switch {
            return Err(MirrorError::Request(
                "a switch needs the source, so it cannot be forced".to_owned(),
            ));
        }
        if let Some(busy) = topics.iter().find(|one| !one.link.phase.is_mirror()) {
            return Err(conflict(
                busy,
                "another command is at work: see `klamm mirror status`",
            ));
        }
        let forcing = |link: &mut MirrorLink| {
            (link.phase, link.is_forced, link.translates) = (MirrorPhase::Forcing, true, false);
            // A fence that may be set has to be lifted in the same way later. A switch is over.
            if link.fence_state == FenceState::Absent || link.fence == Fence::Switch {
                (link.fence, link.fence_state) = (fence, FenceState::Absent);
            }
        };
        self.begin(topics, forcing).await
    }

    async fn revert(&mut self) -> Result<(), MirrorError> {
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
                .map(|group| commit_at_source(self.mirror, group));
            return futures_util::future::join_all(each)
                .await
                .into_iter()
                .collect::<Result<(), _>>()
                .map_err(MirrorError::Conflict);
        }
        let mut topics = self.topics()?;
        let mirrors: Vec<_> = topics
            .extract_if(.., |one| {
                matches!(
                    one.link.phase,
                    MirrorPhase::Following | MirrorPhase::Stopped
                )
            })
            .collect();
        if !mirrors.is_empty() {
            self.change.notes.push(format!(
                "there is nothing to revert in topics that are not promoted: {}",
                some_of(fences::names(&mirrors))
            ));
        }
        self.change.topics = fences::names(&topics);
        if let Some(busy) = topics.iter().find(|one| {
            one.link.phase.holds_writes() && one.link.phase != MirrorPhase::Reverting
                || one.link.phase == MirrorPhase::Saving
        }) {
            return Err(conflict(
                busy,
                "another command is at work: see `klamm mirror status`",
            ));
        }
        topics.retain(|one| one.link.phase == MirrorPhase::Promoted);
        if topics.is_empty() {
            return Ok(());
        }
        let source = self.mirror.source().map_err(MirrorError::Conflict)?;
        let checking = async {
            fences::leaders(&source, &topics)
                .await
                .and(fences::settings(&source, None, &topics).await)
        };
        let settings = within(SOURCE_TIME * 2, checking)
            .await
            .map_err(MirrorError::Source)?;
        if let Some(switched) = topics
            .iter()
            .find(|one| settings[&one.name()].follows(&self.mirror.shard().cluster_id()))
        {
            return Err(conflict(
                switched,
                "the source follows this cluster: promote the topic there, with --fence switch",
            ));
        }
        if let Some(stranger) = topics.iter().find(|one| {
            one.link
                .partitions
                .iter()
                .any(|partition| partition.end.is_none())
        }) {
            return Err(conflict(stranger, "the topic was not promoted here"));
        }
        let reports = reports::gather(self.mirror, &self.change.topics, Depth::Known).await;
        for one in &topics {
            all_replicas_answer(&one.topic, &reports)
                .map_err(|delay| MirrorError::Conflict(delay.to_string()))?;
        }
        let translates = self.command.translate;
        self.begin(&topics, |link| {
            (link.phase, link.translates) = (MirrorPhase::CopyingBack, translates)
        })
        .await
    }

    async fn resync(&mut self) -> Result<(), MirrorError> {
        let (mirror, names) = (self.mirror, &self.command.topics);
        if names.is_empty() {
            return Err(MirrorError::Request("name the topics".to_owned()));
        }
        let (image, source) = (
            mirror.shard().image(),
            mirror.source().map_err(MirrorError::Conflict)?,
        );
        let settings = within(SOURCE_TIME * 2, source.settings(None, names))
            .await
            .map_err(MirrorError::Source)?;
        let (operation, mut changes) = (entropy::seed(), Vec::new());
        for (name, settings) in settings {
            let refused = |reason: &str| MirrorError::Conflict(format!("{name}: {reason}"));
            let (settings, link) = (
                settings.map_err(|error| refused(&error.to_string()))?,
                image.link_of(&name),
            );
            let topic = match image.topic(&name) {
                _ if !mirror.plan().selector.has_topic(&name) => {
                    return Err(refused("the mirror does not select it"));
                }
                _ if settings.follows(&mirror.shard().cluster_id()) => {
                    return Err(refused(
                        "the source follows this cluster: promote the topic there first",
                    ));
                }
                _ if settings.has_size_fence() => {
                    return Err(refused(
                        "the source is fenced, so the newest records are here: use `revert`",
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
                    changes.push(adopted(mirror, &image, topic, |link| {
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
        self.change.topics.clone_from(names);
        match self.command.dry_run {
            true => Ok(()),
            false => {
                mirror
                    .context
                    .change(|decider| decider.replace_links(&changes))
                    .await
            }
        }
    }
}
