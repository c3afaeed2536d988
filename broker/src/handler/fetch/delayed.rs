//! A fetch that waits until there is enough to read, or until records have been loaded from disk or
//! from the archive.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use klamm_archive::reading::{self, ArchiveFetch};
use klamm_data_plane::background::POPULATE_ROUNDS_MAX;
use klamm_data_plane::counters::RequestKind;
use klamm_data_plane::net::connection::{Connection, ParkedRequest};
use klamm_data_plane::partition::{News, Partition, Waiter};
use klamm_data_plane::purgatory::{DelayedRequest, Ticket};
use klamm_data_plane::tasks;
use klamm_storage::PopulateTicket;
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout_at};

use super::plan::Plan;
use super::read::{self, PlanReadResult};
use crate::handler::call::Call;
use crate::handler::succession;

/// A Fetch request that waits. A fetch may be woken and expire any number of times, but responds only
/// once: whoever responds has to take `call` first.
pub(super) struct DelayedFetch {
    plan: Plan,
    call: RefCell<Option<Call>>,
    ticket: Cell<Option<Ticket>>,
    /// Bytes that have to become visible before reading again can be worthwhile.
    missing_bytes: Cell<usize>,
    /// The client's time is up: the next result is the response.
    is_due: Cell<bool>,
    /// A task is waiting for a partition's next leader, and will read again then.
    awaits_successor: Cell<bool>,
    /// A task is loading records from disk or from the archive, or is reading in steps. Nothing else reads
    /// in the meantime; that task goes on when it is done.
    fetching: Cell<bool>,
    /// The fetch was woken while that task ran.
    has_missed_news: Cell<bool>,
    /// How often records were loaded into memory.
    rounds: Cell<usize>,
}

impl DelayedFetch {
    /// Responds at once, or registers as a waiter with every partition of the plan.
    pub(super) fn start(mut call: Call, plan: Plan) {
        let result = read::read_plan(&plan, false);
        let is_due = plan.wait.is_zero();
        if result.is_whole() && (is_due || plan.is_satisfied(&result)) {
            return plan.answer(call, result);
        }
        let shard = call.broker.shard.clone();
        shard.counters().delayed_fetches.add(1);
        call.slot.set_kind(RequestKind::DelayedFetch);
        let deadline = call.arrived() + plan.wait;
        let delayed = Rc::new(Self {
            plan,
            call: RefCell::new(Some(call)),
            ticket: Cell::new(None),
            missing_bytes: Cell::new(0),
            is_due: Cell::new(is_due),
            awaits_successor: Cell::new(false),
            fetching: Cell::new(false),
            has_missed_news: Cell::new(false),
            rounds: Cell::new(0),
        });
        for partition in delayed.partitions() {
            partition.add_waiter(delayed.clone());
        }
        if !is_due {
            let ticket = shard.purgatory.insert(deadline, delayed.clone());
            delayed.ticket.set(Some(ticket));
        }
        delayed.connection_of(|connection| connection.park(delayed.clone()));
        delayed.settle(result);
    }

    /// The partitions that the fetch waits for, without duplicates: a client may name one any
    /// number of times.
    fn partitions(&self) -> Vec<&Rc<Partition>> {
        let mut partitions: Vec<_> = self.plan.hosted().collect();
        partitions.sort_unstable_by_key(|partition| Rc::as_ptr(partition));
        partitions.dedup_by_key(|partition| Rc::as_ptr(partition));
        partitions
    }

    /// Calls `work` with the client's connection, unless the response has been sent.
    fn connection_of(&self, work: impl FnOnce(&Connection)) {
        if let Some(call) = &*self.call.borrow() {
            work(call.slot.connection());
        }
    }

    /// Reads the partitions again, unless a loading task will do so.
    fn read_again(self: &Rc<Self>) {
        let answered = self.call.borrow().is_none();
        self.has_missed_news.set(self.fetching.get());
        if !answered && !self.fetching.get() {
            self.settle(read::read_plan(&self.plan, self.waits_for_disk()));
        }
    }

    /// Whether loading in the background has failed to help so often that this thread has to read the records
    /// itself.
    fn waits_for_disk(&self) -> bool {
        self.rounds.get() >= POPULATE_ROUNDS_MAX
    }

    /// Reads the remaining partitions in steps, and lets other clients have their turn in between.
    fn read_rest(self: &Rc<Self>, mut result: PlanReadResult) {
        self.fetching.set(true);
        // Each wake-up has to be noticed, because the partitions that were read may get more records.
        self.missing_bytes.set(0);
        let delayed = self.clone();
        tasks::spawn(async move {
            while result.partitions_left > 0 {
                tokio::task::yield_now().await;
                if delayed.call.borrow().is_none() {
                    return;
                }
                read::read_more(&delayed.plan, &mut result, delayed.waits_for_disk());
            }
            delayed.fetching.set(false);
            delayed.settle(result);
            if delayed.has_missed_news.get() {
                delayed.read_again();
            }
        });
    }

    /// Responds if the result is good enough; otherwise loads what is missing, or waits.
    fn settle(self: &Rc<Self>, mut result: PlanReadResult) {
        if result.partitions_left > 0 {
            return self.read_rest(result);
        }
        let cold = std::mem::take(&mut result.cold);
        let archived = std::mem::take(&mut result.archived);
        if !cold.is_empty() {
            self.populate(cold);
        } else if !archived.is_empty() {
            self.read_archive(archived);
        } else if self.is_due.get() || self.plan.is_satisfied(&result) {
            self.answer(result);
        } else {
            let missing_bytes = self.plan.bytes_min.saturating_sub(result.available_bytes);
            self.missing_bytes.set(missing_bytes);
            if result.awaits_successor {
                self.await_successor();
            }
        }
    }

    /// Reads again once all partitions have a leader.
    fn await_successor(self: &Rc<Self>) {
        if self.awaits_successor.replace(true) {
            return;
        }
        let delayed = self.clone();
        tasks::spawn(async move {
            succession::ended(|| delayed.plan.has_open_succession()).await;
            delayed.awaits_successor.set(false);
            delayed.read_again();
        });
    }

    /// Loads records into memory, then reads again.
    fn populate(self: &Rc<Self>, cold: Vec<(usize, PopulateTicket)>) {
        let Some(shard) = self
            .call
            .borrow()
            .as_ref()
            .map(|call| call.broker.shard.clone())
        else {
            return;
        };
        self.rounds.set(self.rounds.get() + 1);
        self.fetching.set(true);
        let delayed = self.clone();
        tasks::spawn(async move {
            let (numbers, tickets): (Vec<_>, Vec<_>) = cold.into_iter().unzip();
            let populated = shard.background.populate_all(tickets).await;
            for (number, populated) in numbers.into_iter().zip(populated) {
                delayed.plan.partitions[number].populated(populated);
            }
            delayed.fetching.set(false);
            delayed.read_again();
        });
    }

    /// Requests records from the archive. The response is sent once all have arrived, or after
    /// `remote.fetch.max.wait.ms` with those that have. Later ones are available when the client
    /// asks again.
    fn read_archive(self: &Rc<Self>, wanted: Vec<(usize, ArchiveFetch)>) {
        let Some(broker) = self.call.borrow().as_ref().map(|call| call.broker.clone()) else {
            return;
        };
        self.fetching.set(true);
        let delayed = self.clone();
        tasks::spawn(async move {
            let deadline = tokio::time::Instant::now() + broker.shard.config().archive.fetch_wait;
            let planned = |number: usize| &delayed.plan.partitions[number];
            let mut reads = JoinSet::new();
            for (number, wanted) in &wanted {
                if let Ok(partition) = planned(*number).partition.clone() {
                    let broker = broker.clone();
                    let number = *number;
                    let wanted = *wanted;
                    reads.spawn_local(tasks::abort_on_panic(async move {
                        (
                            number,
                            reading::read(&broker.archiver, &partition, wanted).await,
                        )
                    }));
                }
            }
            let mut has_records = false;
            while let Ok(Some(Ok((number, read)))) = timeout_at(deadline, reads.join_next()).await {
                has_records |= matches!(read, Ok(Some(_)));
                planned(number).archived.replace(Some(read));
            }
            for (number, _) in &wanted {
                let mut archived = planned(*number).archived.borrow_mut();
                archived.get_or_insert(Ok(None));
            }
            if !has_records {
                // Otherwise the client would repeat its request at once, even after an error.
                sleep_until(deadline).await;
            }
            delayed.is_due.set(true);
            delayed.fetching.set(false);
            delayed.read_again();
        });
    }

    fn answer(self: &Rc<Self>, result: PlanReadResult) {
        if let Some(call) = self.wait_no_longer() {
            self.plan.answer(call, result);
        }
    }

    /// Stops waiting and returns the call; `None` if that has been done already.
    fn wait_no_longer(self: &Rc<Self>) -> Option<Call> {
        let call = self.call.take()?;
        if let Some(ticket) = self.ticket.take() {
            call.broker.shard.purgatory.remove(ticket);
        }
        let waiter: Rc<dyn Waiter> = self.clone();
        for partition in self.partitions() {
            partition.remove_waiter(&waiter);
        }
        let parked: Rc<dyn ParkedRequest> = self.clone();
        call.slot.connection().unpark(&parked);
        Some(call)
    }
}

impl Waiter for DelayedFetch {
    fn woken(self: Rc<Self>, news: News) {
        if let News::Records(bytes) = news {
            let missing = self.missing_bytes.get().saturating_sub(bytes);
            self.missing_bytes.set(missing);
            if missing > 0 {
                return;
            }
        }
        self.read_again();
    }
}

impl fmt::Debug for DelayedFetch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DelayedFetch").finish_non_exhaustive()
    }
}

impl ParkedRequest for DelayedFetch {
    fn abandoned(self: Rc<Self>) {
        drop(self.wait_no_longer());
    }
}

impl DelayedRequest for DelayedFetch {
    fn expire(self: Rc<Self>) {
        self.ticket.set(None);
        // Records that are being loaded are still waited for, as for any read from disk: without
        // them, the client would only repeat its request.
        self.is_due.set(true);
        self.read_again();
    }
}
