//! The common interface of the coordinators of groups and transactions: pure state machines whose state
//! is in the log of one partition.

use std::time::Duration;

use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{AppendError, AppendId, CurrentTime, LogRecord, Notice, Token};
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::shard::Shard;
use klamm_model::{Instant, LeaderEpoch, Offset};

use super::load::Replay;
use super::served_log::CoordinatorHandle;

/// A pure coordinator.
pub(super) trait Machine: Sized + 'static {
    /// The things that the coordinator manages, for messages in the broker's log.
    const SUBJECT: &'static str;

    /// Builds the state from the log.
    type Loader: Replay;
    type Request;
    type Reply: 'static;
    type Event: From<Input<Self::Request>>;
    type Effect;
    /// The effects that other coordinators do not have.
    type Special;
    /// The broker's services that the special effects need.
    type Context: Clone + 'static;

    /// Starts the coordinator after the whole log was read. `epoch` is the leader epoch.
    fn begin(
        loader: Self::Loader,
        context: &Self::Context,
        shard: &Shard,
        epoch: LeaderEpoch,
        effects: &mut Vec<Self::Effect>,
    ) -> Self;

    fn handle(&mut self, now: CurrentTime, event: Self::Event, effects: &mut Vec<Self::Effect>);

    fn next_deadline(&self) -> Option<Instant>;

    fn output(effect: Self::Effect) -> Output<Self::Reply, Self::Special>;

    /// Performs a special effect. Events that result from it are for [`CoordinatorHandle`] only.
    fn perform(
        context: &Self::Context,
        coordinator: CoordinatorHandle<Self>,
        effect: Self::Special,
    );

    /// The reply to a request while there is no active coordinator.
    fn refusal(request: &Self::Request, reason: Unavailability) -> Self::Reply;

    /// How long a request may wait for the log, and its reply after that time. Its append is not
    /// withdrawn, and takes effect if it succeeds.
    fn time_limit(request: &Self::Request, shard: &Shard) -> Option<(Duration, Self::Reply)>;
}

/// The events that all coordinators have.
pub(super) enum Input<R> {
    Request {
        token: Token,
        request: R,
    },
    Appended {
        append_id: AppendId,
        /// The offset of the first record.
        result: Result<Offset, AppendError>,
    },
    DeadlineReached,
    Resigned,
}

/// The effects that all coordinators have.
pub(super) enum Output<R, S> {
    Reply {
        token: Token,
        reply: R,
    },
    Append {
        append_id: AppendId,
        records: Vec<LogRecord>,
        /// The producer to whose transaction the records belong.
        producer: Option<Producer>,
        /// When to report success.
        when: AckWhen,
    },
    Notice(Notice),
    Special(S),
}

/// Why there is no active coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unavailability {
    /// The log is still being read.
    Loading,
    /// Another broker leads the partition, or the log cannot be read.
    Elsewhere,
}
