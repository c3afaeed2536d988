//! Takes topics from one phase to the next, on the controller.
//!
//! The topics that one command has named form a step, which has a task. A step begins with what the
//! metadata says, and all that it does can be repeated, so a new controller simply starts it again.

mod promoting;
mod reverting;
mod yielding;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::tasks;
use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::promotion::StepError;
use klamm_mirror::report::{ReportKind, Reports};
use klamm_mirror::some_of;
use klamm_model::Instant;
use klamm_source::Source;

pub(super) use self::reverting::revert_group;
pub(super) use self::yielding::adopt_topic;
use super::notes::{PROMOTE, REVERT, has_fence_problem, set_fence_problem, set_fence_state};
use super::{LinkedTopic, Mirror, MirrorError, fences, reports, topic_names, wait_for_wakeup};

/// The pause between two attempts while producers wait, and while they do not.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));
/// The pause between attempts to change a fence, at the longest.
const FENCE_PAUSE_MAX: Duration = Duration::from_secs(5);
/// How long requests to the source may take, unless producers wait.
const SOURCE_TIME: Duration = Duration::from_secs(10);

/// The longest time for which a command may hold producers back.
pub(super) const HOLD_MS_MAX: u64 = 60_000;

/// The operation and the number of the phase.
type StepKey = (u64, u8);

/// Starts a task for each step, until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    let running = Rc::new(RefCell::new(BTreeSet::<StepKey>::new()));
    while !mirror.is_deleted.get() {
        if mirror.shard().is_controller() {
            yielding::begin(&mirror).await;
            for key in steps(&mirror)
                .into_keys()
                .filter(|key| running.borrow_mut().insert(*key))
            {
                let (mirror, running) = (mirror.clone(), running.clone());
                tasks::spawn(async move {
                    carry_out(&mirror, key).await;
                    running.borrow_mut().remove(&key);
                    mirror.phase_changed.set();
                });
            }
        }
        wait_for_wakeup(&mirror.phase_changed, FENCE_PAUSE_MAX).await;
    }
}

/// The topics that are between two phases, or whose source has the wrong fence.
fn steps(mirror: &Mirror) -> BTreeMap<StepKey, Vec<LinkedTopic>> {
    let mut steps = BTreeMap::<_, Vec<_>>::new();
    for one in mirror.topics(&mirror.shard().image()) {
        let is_settled = match one.link.phase {
            MirrorPhase::Following | MirrorPhase::Stopped => {
                one.link.fence_state == FenceState::Absent
            }
            MirrorPhase::Promoted => {
                one.link.fence == Fence::None || one.link.fence_state == FenceState::Set
            }
            _ => false,
        };
        if !is_settled {
            steps
                .entry((one.link.operation, one.link.phase as u8))
                .or_default()
                .push(one);
        }
    }
    steps
}

async fn carry_out(mirror: &Rc<Mirror>, key: StepKey) {
    let begun = mirror.shard().clock.now();
    let mut is_fenced = false;
    let mut failures = 0;
    let mut deadline = None;
    let mut last_delay = None;
    while let Some(topics) = steps(mirror)
        .remove(&key)
        .filter(|_| mirror.shard().is_controller())
    {
        let step = Step {
            mirror,
            link: &topics[0].link,
            topics: &topics,
            begun,
            deadline: *deadline.get_or_insert_with(|| deadline_of(mirror, &topics[0].link)),
        };
        let attempted = match step.link.phase {
            MirrorPhase::Following | MirrorPhase::Stopped => step.lift_fence().await,
            MirrorPhase::Promoted => step.fence_later().await,
            // The operator may have lifted the fence while this cluster was down, so it is not set again.
            MirrorPhase::Promoting if step.time_left() == Some(Duration::ZERO) => {
                Err(last_delay.take().unwrap_or_else(|| {
                    StepError::Retry("producers may wait no longer (--hold)".to_owned())
                }))
            }
            MirrorPhase::Promoting => step.promote(&mut is_fenced).await,
            MirrorPhase::Forcing => step.force().await,
            MirrorPhase::CopyingBack => step.copy_back().await,
            MirrorPhase::Reverting => step.revert().await,
            MirrorPhase::Yielding => step.close().await,
            MirrorPhase::Yielded => step.await_successor().await,
            MirrorPhase::Saving => step.replace().await,
        };
        let Err(delay) = attempted else { continue };
        failures += 1;
        last_delay = Some(delay.clone());
        step.handle(delay, failures).await;
    }
}

/// Another controller may have set the deadline, with another clock.
fn deadline_of(mirror: &Mirror, link: &MirrorLink) -> Instant {
    let clock = mirror.shard().clock;
    let left_ms = (link.deadline.millis() - clock.wall().millis())
        .max(0)
        .unsigned_abs();
    clock.now() + Duration::from_millis(left_ms.min(HOLD_MS_MAX))
}

/// Topics in the same phase of the same command.
struct Step<'a> {
    mirror: &'a Rc<Mirror>,
    topics: &'a [LinkedTopic],
    /// The first topic's link. The command gives all topics the same deadline and options.
    link: &'a MirrorLink,
    /// When this controller has begun the step.
    begun: Instant,
    deadline: Instant,
}

impl From<MirrorError> for StepError {
    fn from(error: MirrorError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl Step<'_> {
    /// The time until the command is given up; `None` if it never is.
    fn time_left(&self) -> Option<Duration> {
        let has_deadline = matches!(
            self.link.phase,
            MirrorPhase::Promoting | MirrorPhase::Reverting | MirrorPhase::Yielding
        );
        has_deadline.then(|| self.deadline.since(self.mirror.shard().clock.now()))
    }

    /// Runs requests to the source, as long as the step may take.
    async fn at_source<T>(
        &self,
        work: impl AsyncFnOnce(&Source) -> Result<T, StepError>,
    ) -> Result<T, StepError> {
        let source = self.mirror.source().map_err(StepError::Retry)?;
        let limit = self
            .time_left()
            .map_or(SOURCE_TIME, |left| left.max(PAUSES.1));
        let done = tokio::time::timeout(limit, work(&source)).await;
        done.unwrap_or_else(|_| Err(StepError::Retry(NO_ANSWER.to_owned())))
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
            topics = some_of(topic_names(self.topics)),
            "{message}"
        );
    }

    /// Gives up on the command, or waits before the next attempt.
    async fn handle(&self, delay: StepError, failures: u32) {
        let is_over =
            matches!(delay, StepError::Abort(_)) || self.time_left() == Some(Duration::ZERO);
        let (command, before) = match self.link.phase {
            MirrorPhase::Promoting if is_over => (PROMOTE, MirrorPhase::Following),
            MirrorPhase::CopyingBack | MirrorPhase::Reverting if is_over => {
                (REVERT, MirrorPhase::Promoted)
            }
            MirrorPhase::Yielding if is_over => {
                return drop(
                    self.take_back(&format!("the switch has failed: {delay}"))
                        .await,
                );
            }
            MirrorPhase::Following | MirrorPhase::Stopped | MirrorPhase::Promoted => {
                self.note_fence_problem(&delay, failures).await;
                return tokio::time::sleep(FENCE_PAUSE_MAX.min(PAUSES.1 * failures.min(100))).await;
            }
            phase => {
                return tokio::time::sleep(if phase.holds_writes() && failures < 1_000 {
                    PAUSES.0
                } else {
                    PAUSES.1
                })
                .await;
            }
        };
        tracing::warn!(mirror = self.mirror.name, topics = some_of(topic_names(self.topics)),
            command, reason = %delay, "a command has failed");
        if self
            .update_links(|_, link| {
                (link.phase, link.note) = (before, format!("{command} has failed: {delay}"))
            })
            .await
            .is_err()
        {
            tokio::time::sleep(PAUSES.1).await;
        }
    }

    /// Tells the operator why the fence cannot be set or lifted.
    async fn note_fence_problem(&self, error: &StepError, failures: u32) {
        let reason = error.to_string();
        // The reason may name another broker each time, and must not fill the metadata's log.
        let is_update_due =
            failures.is_multiple_of(NOTED_FAILURES) && !self.link.note.ends_with(&reason);
        if !has_fence_problem(self.link) || is_update_due {
            self.update_links(|_, link| set_fence_problem(link, &reason))
                .await
                .ok();
        }
    }

    /// Closes the source to its producers.
    async fn set_fence(&self) -> Result<(), StepError> {
        // Only a fence that the metadata knows is lifted after a crash.
        assert!(
            self.topics
                .iter()
                .all(|linked| linked.link.fence == Fence::None
                    || linked.link.fence_state != FenceState::Absent)
        );
        self.at_source(async |source| {
            let _changing = fences::lock(self.mirror, self.topics).await?;
            fences::set(source, &self.mirror.shard().cluster_id(), self.topics).await
        })
        .await
    }

    /// Opens the source again.
    async fn lift_fence(&self) -> Result<(), StepError> {
        let source = self
            .mirror
            .source_even_if_paused()
            .map_err(StepError::Retry)?;
        let lifting = async {
            let _changing = fences::lock(self.mirror, self.topics).await?;
            fences::lift(&source, &self.mirror.shard().cluster_id(), self.topics).await
        };
        let lifted = tokio::time::timeout(SOURCE_TIME, lifting).await;
        lifted.unwrap_or_else(|_| Err(StepError::Retry(NO_ANSWER.to_owned())))?;
        self.update_links(|_, link| set_fence_state(link, FenceState::Absent))
            .await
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

/// One of so many failures to change a fence renews its reason.
const NOTED_FAILURES: u32 = 6;
const NO_ANSWER: &str = "the source does not answer";
