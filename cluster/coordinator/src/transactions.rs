//! The transactions of one partition of `__transaction_state`.
//!
//! A [`TransactionCoordinator`] hands out producer ids and epochs, collects the partitions of each
//! transaction, and decides whether it is committed or aborted. The behaviour is that of Apache
//! Kafka's `TransactionCoordinator`; the records are byte-compatible with Kafka's.
//!
//! The driver passes in [`Event`]s and performs the [`Effect`]s in order, as for groups:
//!
//! - Each [`Token`] passed in with a request returns in exactly one [`Effect::Reply`].
//! - Each [`Effect::Append`] must be answered with one [`Event::Appended`], when the records are as
//!   durable as requested. An error means that they will never be in the log.
//! - Each [`Effect::Mark`] must be answered with [`Event::Marked`] for all of its partitions.
//!
//! **A decision changes the state at once; everything that depends on it waits for its record.**
//! There are no intermediate states, because one log orders all decisions. Replies and markers are
//! what would tell others about a decision: the commit or abort of a transaction and a new producer
//! epoch wait until their record is synced, and the partitions of a transaction until it is
//! visible. Refusals do not wait. If a record cannot be appended, the decision is undone. Each
//! record has the whole state of its id, so a later decision for the same id stays valid.
//!
//! Not here: which partition serves an id and which broker leads it, whether a topic exists,
//! authorization, protocol versions, and how markers reach the partitions.
//!
//! Start with `transaction` (the states of an id), then read `init`, `enlist` and `end` (one for
//! each request) and `decide` (what happens to every decision).

mod transaction;

mod end;
mod enlist;
mod init;

mod decide;
mod expiry;
mod history;
mod ids;
mod load;
mod markers;
mod query;
mod settle;

mod held;
mod producer_ids;
mod promises;

pub mod config;
pub mod error;
pub mod event;
pub mod reply;
pub mod request;

use std::collections::BTreeMap;

use klamm_model::Instant;

pub use crate::record::transaction::{Transaction, TransactionState, TransactionVersion};
pub use config::Config;
pub use error::TransactionError;
pub use event::{Durability, Effect, Event, MarkerId, Markers};
pub use load::Loader;
pub use reply::{Description, Listing, Reply};
pub use request::{End, Enlist, Init, Producer, Request, SettleRequest, TransactionResult};

use crate::notice::NoticeLimit;
use crate::{AppendId, CurrentTime, Notice, Token, TransactionalId};
use held::{HeldRequest, HeldRequests, WaitReason};
use ids::Ids;
use producer_ids::ProducerIds;
use promises::Promises;

/// The topic of transactional ids and their transactions.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The transactional ids of one partition of `__transaction_state`, after it was loaded.
///
/// # Example
///
/// A producer commits a transaction in the partition `p`, with version 2 of the protocol.
///
/// | event | effects | state, producer id/epoch |
/// |---|---|---|
/// | InitProducerId | append | `Empty` 1000/0 |
/// | `Appended` (synced) | reply 1000/0 | |
/// | the leader of `p` enlists it | append | `Ongoing` 1000/0 |
/// | `Appended` (visible) | reply, so that `p` accepts the batch | |
/// | EndTxn, commit | append | `PrepareCommit` 1000/1 |
/// | `Appended` (synced) | reply 1000/1, and `Mark` `p` | |
/// | `Marked` | append | `CompleteCommit` 1000/1 |
///
/// A coordinator that loads `PrepareCommit` writes the markers again. The scripts in
/// `testdata/transactions` have such exchanges as tests.
///
/// # Invariants
///
/// - No reply and no marker reveals a commit, an abort or a new epoch before its record is synced.
///   So no later coordinator decides otherwise.
/// - A partition accepts a transaction's records only after the record that adds it is visible.
/// - A transaction is complete only when each of its partitions has a marker or no longer exists.
/// - Each id has one current producer. A new epoch fences all earlier ones.
/// - Each request gets exactly one reply, also when the coordinator resigns.
#[derive(Debug)]
pub struct TransactionCoordinator {
    config: Config,
    /// The leader epoch of the partition. Markers carry it, so that those of an earlier coordinator
    /// are recognized.
    coordinator_epoch: i32,
    /// Whether this broker still leads the partition.
    is_active: bool,
    ids: Ids,
    /// The ids whose transactions are being marked.
    marking: BTreeMap<MarkerId, TransactionalId>,
    promises: Promises,
    held: HeldRequests,
    producer_ids: ProducerIds,
    /// The notices about aborts, until their records are synced. An abort that cannot be recorded
    /// is decided again, and must not be reported twice.
    aborts: BTreeMap<AppendId, Notice>,
    /// Limits the notices that the ids are close to their limit.
    warnings: NoticeLimit,
    /// Limits the notices about refused requests.
    refusals: NoticeLimit,
}

/// The context for processing one event.
struct TransactionContext<'a> {
    now: CurrentTime,
    effects: &'a mut Vec<Effect>,
}

impl TransactionContext<'_> {
    fn reply(&mut self, token: Token, reply: Reply) {
        self.effects.push(Effect::Reply { token, reply });
    }

    /// Tells the operator, if `limit` allows it.
    fn notice(&mut self, limit: &mut NoticeLimit, notice: Notice) {
        if limit.allows(self.now.instant) {
            self.effects.push(Effect::Notice(notice));
        }
    }
}

/// The next step for a request that was not refused.
enum Answer {
    /// Reply at once.
    Now(Reply),
    /// Reply when the append has succeeded.
    After(AppendId, Reply),
    /// Start again when the obstacle is gone.
    Wait(WaitReason),
}

impl TransactionCoordinator {
    /// Processes an event, and adds the resulting effects in order.
    pub fn handle(&mut self, now: CurrentTime, event: Event, effects: &mut Vec<Effect>) {
        let context = &mut TransactionContext { now, effects };
        match event {
            Event::Request { token, request } => self.request(context, token, request),
            Event::Appended { append_id, result } => self.appended(context, append_id, result),
            Event::ProducerIds(ids) => {
                self.producer_ids.add(ids);
                self.wake(context, &WaitReason::ProducerId);
            }
            Event::Marked {
                transaction,
                partitions,
            } => self.marked(context, transaction, &partitions),
            Event::DeadlineReached => {
                self.give_up_waiting(context);
                self.perform_due(context);
            }
            Event::Resigned => self.resign(context),
        }
        self.order_producer_ids(context);
    }

    /// The latest time for the next [`Event::DeadlineReached`].
    pub fn next_deadline(&self) -> Option<Instant> {
        [self.ids.next_deadline(), self.held.next_deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Changes the settings. Deadlines that were calculated before remain.
    pub fn set_config(&mut self, config: Config) {
        self.config = config;
    }

    fn request(&mut self, context: &mut TransactionContext<'_>, token: Token, request: Request) {
        if !self.is_active {
            return context.reply(token, request.refused(TransactionError::NotCoordinator));
        }
        let wait = match &request {
            Request::Init(_) | Request::End(_) => self.config.init_wait,
            Request::Enlist(_) | Request::Settle(_) => self.config.enlist_wait,
        };
        let until = context.now.instant + wait;
        self.answer(
            context,
            HeldRequest {
                token,
                request,
                until,
            },
        );
    }

    fn answer(&mut self, context: &mut TransactionContext<'_>, held: HeldRequest) {
        let answer = match &held.request {
            Request::Init(init) => self.init(context, init),
            Request::Enlist(enlist) => self.enlist(context, enlist),
            Request::End(end) => self.end(context, end),
            Request::Settle(settle) => self.settle(context, settle),
        };
        match answer {
            Err(error) => context.reply(held.token, held.request.refused(error)),
            Ok(Answer::Now(reply)) => context.reply(held.token, reply),
            Ok(Answer::After(append_id, reply)) => {
                self.promises.hold(append_id, held.token, reply);
            }
            Ok(Answer::Wait(obstacle)) => self.held.hold(obstacle, held),
        }
    }

    /// Orders producer ids if too few are left. To be called after every event.
    fn order_producer_ids(&mut self, context: &mut TransactionContext<'_>) {
        if self.producer_ids.order() {
            let count = ProducerIds::order_size(self.held.count(&WaitReason::ProducerId));
            context.effects.push(Effect::WantProducerIds { count });
        }
    }

    /// Handles requests again, in the order of their arrival, because what they waited for has
    /// happened.
    fn wake(&mut self, context: &mut TransactionContext<'_>, obstacle: &WaitReason) {
        for held in self.held.take(obstacle) {
            self.answer(context, held);
        }
    }

    /// Refuses requests that have waited for too long. Clients retry after both errors.
    fn give_up_waiting(&mut self, context: &mut TransactionContext<'_>) {
        while let Some((obstacle, held)) = self.held.pop_due(context.now.instant) {
            let error = match obstacle {
                WaitReason::Markers(_) => TransactionError::ConcurrentTransactions,
                WaitReason::ProducerId => TransactionError::CoordinatorLoadInProgress,
            };
            context.reply(held.token, held.request.refused(error));
        }
    }

    fn resign(&mut self, context: &mut TransactionContext<'_>) {
        let error = TransactionError::NotCoordinator;
        for (token, reply) in self.promises.abandon() {
            context.reply(token, reply.refused(error));
        }
        for held in self.held.abandon() {
            context.reply(held.token, held.request.refused(error));
        }
        self.is_active = false;
        self.ids = Ids::default();
        self.marking.clear();
        self.aborts.clear();
        self.producer_ids = ProducerIds::default();
    }
}
