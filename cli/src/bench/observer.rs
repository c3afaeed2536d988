//! Runs a load in this process for another command, which learns the outcome of each message.

use std::sync::Arc;
use std::time::Duration;

use super::load::{Load, Run, START};
use super::plan::Plan;
use super::progress::POLL_INTERVAL;
use super::share::Share;
use super::stamp;
use super::topic::Topic;
use super::totals::{EndDetector, Totals};
use crate::clock;
use crate::cluster::Cluster;
use crate::error::CliError;
use crate::files;
use crate::interrupt::Interrupt;

/// Receives the outcome of each message. Its methods are called by the threads that send and
/// receive, and must not block.
pub trait Observer: Send + Sync {
    /// A message was acknowledged.
    fn acknowledged(&self, _message: AcknowledgedMessage) {}
    /// A message was received, perhaps more than once.
    fn received(&self, _sequence: u64) {}
    /// A message was received for the first time. It was sent `late` and received `took` after it
    /// was due.
    fn measured(&self, _sequence: u64, _late: Duration, _took: Duration) {}
}

/// A message that was acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcknowledgedMessage {
    /// Its number in the load, from 0.
    pub sequence: u64,
    /// The partition that has it.
    pub partition: i32,
    /// Time of the acknowledgement, since the start.
    pub at: Duration,
    /// Latency, counted from when the message was due.
    pub took: Duration,
}

/// Puts a load on the cluster. `words` are arguments of `klamm bench`. `each` is called regularly
/// with the running totals; if it returns an error, the load ends.
///
/// # Errors
/// The arguments are invalid, the cluster refuses a request, or `each` returns an error.
pub(crate) fn run(
    words: &[String],
    cluster: &Cluster,
    observer: Arc<dyn Observer>,
    interrupt: &Interrupt,
    mut each: impl FnMut(&Totals) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let plan = Plan::from_arguments(words)?;
    let payload = plan.messages(None)?;
    files::ask_for_precise_timers();
    let topic = Topic::prepare(&plan, cluster)?;
    let share = Share::new(0, 1, 1, 1);
    let load = Load::prepare(
        &plan,
        cluster,
        &topic,
        share,
        stamp::new_run(),
        Some(observer),
    );
    let follow = |run: &Run| {
        let mut ending = EndDetector::new(plan.drain);
        loop {
            clock::sleep(POLL_INTERVAL);
            let totals = run.totals();
            if let Err(error) = each(&totals) {
                interrupt.request();
                return Err(error);
            }
            if ending.is_over(&totals) {
                return Ok(());
            }
        }
    };
    load?
        .run(&payload, clock::now() + START, interrupt, follow)
        .1
}
