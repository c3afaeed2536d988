//! Takes topics from one phase to the next, on the controller.
//!
//! A [command](super::commands) records the first phase in the topics' links. The modules here do the rest:
//!
//! | module | phases | phase after a failure |
//! |---|---|---|
//! | [`promoting`] | Following → Promoting → Promoted | Following |
//! | [`forcing`], a failover | Following → Forcing → Promoted | retries without limit |
//! | [`reverting`] | Promoted → CopyingBack → Reverting → Following or Stopped | Promoted |
//! | [`yielding`], the old primary in a switch | Promoted → Yielding → Yielded → Following | Promoted |
//! | [`resyncing`] | Saving → Cutting → Following; or deleted, and created again | retries without limit |
//!
//! [`fencing`] sets or lifts the fence of topics that have reached their final phase without the right one.
//!
//! A [`Step`] is the topics of one command that are in the same phase. Its task calls the phase's function again
//! and again, each time with the current links. So `Ok` only means that the attempt has made progress: the step
//! ends when the metadata has no more work for it.
//!
//! Three rules make this safe:
//! - Every attempt can be repeated, so a new controller simply starts the step again.
//! - Links are replaced only if they have not changed since the attempt began, so an attempt cannot undo a later
//!   command.
//! - A broker applies the current phase before it reports, so its report proves that it obeys the phase.

mod cutting;
mod fencing;
mod forcing;
mod group_offsets;
mod promoting;
mod resyncing;
mod reverting;
mod yielding;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::tasks;
use klamm_metadata::{CommandOutcome, Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::first_names;
use klamm_mirror::promotion::StepError;
use klamm_mirror::report::{ReportKind, Reports};
use klamm_mirror_client::Source;
use klamm_model::Instant;

pub(super) use self::group_offsets::{offsets_in_topics, revert_group};
pub(super) use self::yielding::adopt_topic;
use super::{LinkedTopic, Mirror, MirrorError, reports, topic_names, wait_for_wakeup};

/// The pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The pause while producers are waiting, for the first [`SHORT_RETRIES_MAX`] attempts.
const SHORT_RETRY_PAUSE: Duration = Duration::from_millis(10);
const SHORT_RETRIES_MAX: u32 = 1_000;
/// The longest pause between attempts to change a fence.
const FENCE_PAUSE_MAX: Duration = Duration::from_secs(5);
/// How long requests to the source may take in phases without a deadline.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time for which a command may hold producers back.
pub(super) const HOLD_MS_MAX: u64 = 60_000;

/// Identifies a step across its attempts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StepKey {
    operation: u64,
    phase_number: u8,
}

/// The state that a step keeps between attempts. It is not stored, so a new controller starts without it.
#[derive(Default)]
struct StepProgress {
    /// Whether a promotion has completed `close_source`. Without a fence, the source still accepts writes
    /// afterwards.
    is_fencing_done: bool,
    failures: u32,
    last_error: Option<StepError>,
}

/// Starts a task for each step, until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    let running = Rc::new(RefCell::new(BTreeSet::<StepKey>::new()));
    while !mirror.is_deleted.get() {
        if mirror.shard().is_controller() {
            yielding::begin_requested_switches(&mirror).await;
            for key in pending_steps(&mirror).into_keys() {
                if !running.borrow_mut().insert(key) {
                    continue;
                }
                let mirror = mirror.clone();
                let running = running.clone();
                tasks::spawn(async move {
                    run_step(&mirror, key).await;
                    running.borrow_mut().remove(&key);
                    mirror.phase_changed.set();
                });
            }
        }
        wait_for_wakeup(&mirror.phase_changed, FENCE_PAUSE_MAX).await;
    }
}

/// The topics that are between two phases, or whose source has the wrong fence.
fn pending_steps(mirror: &Mirror) -> BTreeMap<StepKey, Vec<LinkedTopic>> {
    let mut steps = BTreeMap::<_, Vec<_>>::new();
    for linked in mirror.topics(&mirror.shard().image()) {
        let is_settled = match linked.link.phase {
            MirrorPhase::Following | MirrorPhase::Stopped => {
                linked.link.fence_state == FenceState::Absent
            }
            MirrorPhase::Promoted => {
                linked.link.fence == Fence::None || linked.link.fence_state == FenceState::Set
            }
            _ => false,
        };
        if !is_settled {
            steps
                .entry(StepKey {
                    operation: linked.link.operation,
                    phase_number: linked.link.phase as u8,
                })
                .or_default()
                .push(linked);
        }
    }
    steps
}

/// Attempts a step until it has no topics left, or this broker is not the controller.
async fn run_step(mirror: &Rc<Mirror>, key: StepKey) {
    let started_at = mirror.shard().clock.now();
    let mut deadline = None;
    let mut progress = StepProgress::default();
    while let Some(topics) = pending_steps(mirror).remove(&key)
        && mirror.shard().is_controller()
    {
        let link = &topics[0].link;
        let step = Step {
            mirror,
            topics: &topics,
            link,
            started_at,
            deadline: *deadline.get_or_insert_with(|| deadline_of(mirror, link)),
        };
        if let Err(error) = step.attempt(&mut progress).await {
            progress.failures += 1;
            step.handle_error(&error, progress.failures).await;
            progress.last_error = Some(error);
        }
    }
}

/// Converts a link's deadline to this broker's monotonic clock. The result is capped, because another controller
/// may have set the deadline with a different wall clock.
fn deadline_of(mirror: &Mirror, link: &MirrorLink) -> Instant {
    let clock = mirror.shard().clock;
    let left_ms = (link.deadline.millis() - clock.wall().millis())
        .max(0)
        .unsigned_abs();
    clock.now() + Duration::from_millis(left_ms.min(HOLD_MS_MAX))
}

/// The work that takes the topics of one command through one phase. Each attempt runs that phase's function, so one
/// `Step` covers all the numbered steps in the function's comments.
struct Step<'a> {
    mirror: &'a Rc<Mirror>,
    topics: &'a [LinkedTopic],
    /// The first topic's link. The command gives all topics the same deadline and options.
    link: &'a MirrorLink,
    /// When this controller has begun the step.
    started_at: Instant,
    deadline: Instant,
}

impl From<MirrorError> for StepError {
    fn from(error: MirrorError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl Step<'_> {
    async fn attempt(&self, progress: &mut StepProgress) -> Result<(), StepError> {
        match self.link.phase {
            MirrorPhase::Following | MirrorPhase::Stopped => self.lift_fence().await,
            MirrorPhase::Promoted => self.fence_after_promotion().await,
            MirrorPhase::Promoting => self.promote(progress).await,
            MirrorPhase::Forcing => self.force().await,
            MirrorPhase::CopyingBack => self.copy_back().await,
            MirrorPhase::Reverting => self.finish_revert().await,
            MirrorPhase::Yielding => self.yield_topics().await,
            MirrorPhase::Yielded => self.await_successor().await,
            MirrorPhase::Saving => self.finish_saving().await,
            MirrorPhase::Cutting => self.finish_cutting().await,
        }
    }

    /// The same step for some of its topics.
    fn with_topics<'a>(&'a self, topics: &'a [LinkedTopic]) -> Step<'a> {
        Step { topics, ..*self }
    }

    fn is_past_deadline(&self) -> bool {
        self.time_left() == Some(Duration::ZERO)
    }

    /// The time until the command is cancelled; `None` in phases without a deadline.
    fn time_left(&self) -> Option<Duration> {
        let has_deadline = matches!(
            self.link.phase,
            MirrorPhase::Promoting | MirrorPhase::Reverting | MirrorPhase::Yielding
        );
        has_deadline.then(|| self.deadline.since(self.mirror.shard().clock.now()))
    }

    /// Sends requests to the source, with a timeout that follows from the step's deadline.
    async fn at_source<T>(
        &self,
        work: impl AsyncFnOnce(&Source) -> Result<T, StepError>,
    ) -> Result<T, StepError> {
        let source = self.mirror.source()?;
        let limit = self
            .time_left()
            .map_or(SOURCE_TIMEOUT, |left| left.max(RETRY_PAUSE));
        retry_after(limit, work(&source)).await
    }

    async fn reports(&self, kind: ReportKind) -> Reports {
        reports::gather(self.mirror, &topic_names(self.topics), kind).await
    }

    async fn update_links(
        &self,
        edit: impl FnMut(&LinkedTopic, &mut MirrorLink),
    ) -> Result<(), StepError> {
        Ok(self.mirror.context.update_links(self.topics, edit).await?)
    }

    fn log(&self, message: &str) {
        tracing::info!(
            mirror = self.mirror.name,
            topics = first_names(topic_names(self.topics)),
            "{message}"
        );
    }

    /// Cancels the command, or waits before the next attempt.
    async fn handle_error(&self, error: &StepError, failures: u32) {
        let must_cancel = matches!(error, StepError::Abort(_)) || self.is_past_deadline();
        match self.link.phase {
            MirrorPhase::Promoting if must_cancel => {
                self.cancel("promote", error, |link| {
                    link.phase = MirrorPhase::Following;
                    link.note = CommandOutcome::PromotionFailed(error.to_string()).into();
                })
                .await;
            }
            MirrorPhase::CopyingBack | MirrorPhase::Reverting if must_cancel => {
                self.cancel("revert", error, |link| {
                    link.phase = MirrorPhase::Promoted;
                    link.note_unfinished_revert(CommandOutcome::RevertFailed(error.to_string()));
                })
                .await;
            }
            MirrorPhase::Yielding if must_cancel => {
                let note = format!("the switch has failed: {error}");
                self.cancel_switch(&note).await.ok();
            }
            // In these phases, only the fence is left to change. That is retried without limit.
            MirrorPhase::Following | MirrorPhase::Stopped | MirrorPhase::Promoted => {
                self.note_fence_problem(error, failures).await;
                tokio::time::sleep(FENCE_PAUSE_MAX.min(RETRY_PAUSE * failures.min(100))).await;
            }
            phase if phase.holds_writes() && failures < SHORT_RETRIES_MAX => {
                tokio::time::sleep(SHORT_RETRY_PAUSE).await;
            }
            _ => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }

    /// Ends a command. `restore` returns a link to the phase that it had before.
    ///
    /// This does not touch the source, which may be unreachable. If the fence does not fit the restored phase,
    /// [`pending_steps`] finds that, and a new step corrects it.
    async fn cancel(&self, command: &str, error: &StepError, restore: impl Fn(&mut MirrorLink)) {
        tracing::warn!(
            mirror = self.mirror.name,
            topics = first_names(topic_names(self.topics)),
            command,
            reason = %error,
            "a command has failed"
        );
        let restored = self.update_links(|_, link| restore(link));
        if restored.await.is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// The topics whose links meet a condition.
    fn topics_where(&self, condition: impl Fn(&MirrorLink) -> bool) -> Vec<LinkedTopic> {
        self.topics
            .iter()
            .filter(|linked| condition(&linked.link))
            .cloned()
            .collect()
    }
}

/// Waits for requests to the source. If they take longer than `limit`, the step is tried again.
async fn retry_after<T>(
    limit: Duration,
    requests: impl Future<Output = Result<T, StepError>>,
) -> Result<T, StepError> {
    let answered = tokio::time::timeout(limit, requests).await;
    answered.unwrap_or_else(|_| Err(StepError::Retry("the source does not answer".to_owned())))
}

/// Ends a link's promotion, so that its topic is a copy again.
fn become_copy(link: &mut MirrorLink, phase: MirrorPhase) {
    link.phase = phase;
    for partition in &mut link.partitions {
        partition.end = None;
    }
}
