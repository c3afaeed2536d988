//! One partition and the coordinator whose state it has.
//!
//! Performs the coordinator's effects: appends become batches in the partition, replies go to the
//! callers, and deadlines to the shard's purgatory. If the outcome of an append is unknown (the
//! partition went offline, or has another leader), the coordinator ends. Another one is loaded if
//! this broker leads the partition again.
//!
//! Followers read the log too, up to the high watermark, so that a new leader can start its
//! coordinator at once.

mod loading;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{AppendError, AppendId, CurrentTime, LogRecord, Token};
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::partition::{AckWhen, Partition};
use klamm_data_plane::purgatory::{DelayedRequest, Ticket};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, Offset};
use klamm_partition::{AppendOrigin, StageError, StagedBatch};
use klamm_protocol::ErrorCode;

use self::loading::LoadWaker;
use super::load::Progress;
use super::machine::{Input, Machine, Output, Unavailability};
use super::notices;

/// Receives the reply to a request.
pub(super) type Respond<R> = Box<dyn FnOnce(R)>;

/// The driver of one coordinator.
pub(super) struct ServedLog<M: Machine> {
    weak_self: Weak<Self>,
    shard: Weak<Shard>,
    partition: Rc<Partition>,
    context: M::Context,
    state: RefCell<State<M>>,
    /// The progress of reading the log; `None` while a piece is being read, and once the
    /// coordinator is active.
    progress: RefCell<Option<Progress<M::Loader>>>,
    /// How often reading was restarted. A piece that was read before a restart is discarded.
    restart_count: Cell<u64>,
    /// Notified when there may be more to read.
    load_waker: Rc<LoadWaker>,
    waiting: RefCell<BTreeMap<Token, WaitingRequest<M::Reply>>>,
    next_token: Cell<u64>,
    /// Events that arrived while another one was being handled.
    events: RefCell<VecDeque<NextEvent<M::Event>>>,
    handling: Cell<bool>,
    timer: Cell<Option<Ticket>>,
    /// Whether the partition was closed.
    closed: Cell<bool>,
}

/// One coordinator on a log, from its start until it resigns. A later one on the same log must not
/// get its events.
pub(super) struct CoordinatorHandle<M: Machine> {
    served: Weak<ServedLog<M>>,
    acks: Weak<Acks<M>>,
}

impl<M: Machine> CoordinatorHandle<M> {
    /// Passes an event to the coordinator, if it is still active.
    pub(super) fn handle(&self, event: M::Event) {
        if self.is_active()
            && let Some(served) = self.served.upgrade()
        {
            served.handle(event);
        }
    }

    /// Runs `work` on a background thread, and passes its result to the coordinator.
    pub(super) fn compute(self, work: impl FnOnce() -> M::Event + Send + 'static)
    where
        M::Event: Send,
    {
        if let Some(shard) = self
            .served
            .upgrade()
            .and_then(|served| served.shard.upgrade())
        {
            let event = shard.background.start_work(work);
            tasks::spawn(async move { self.handle(event.await) });
        }
    }

    /// Whether the coordinator is still active.
    pub(super) fn is_active(&self) -> bool {
        let served = self.served.upgrade();
        let acks = self.acks.upgrade();
        served.is_some_and(|served| acks.is_some_and(|acks| served.is_current(&acks)))
    }
}

/// A request that waits for its reply, and the deadline for it, if it has one.
struct WaitingRequest<R> {
    respond: Respond<R>,
    timeout: Option<Ticket>,
}

/// The next event.
enum NextEvent<E> {
    Event(E),
    /// An append was refused. This comes before other events, which would build on its records.
    Failure(E),
    /// The coordinator ends.
    Resigned,
}

enum State<M: Machine> {
    /// This broker does not lead the partition. It reads the log up to the high watermark, so that
    /// little is left to read if it becomes the leader.
    Following,
    /// This broker leads the partition since this epoch, and reads the rest of the log.
    Loading(LeaderEpoch),
    Serving(Box<ActiveCoordinator<M>>),
    /// The log cannot be read.
    Broken,
}

struct ActiveCoordinator<M: Machine> {
    coordinator: M,
    /// The leader epoch in which the coordinator was loaded.
    epoch: LeaderEpoch,
    acks: Rc<Acks<M>>,
}

impl<M: Machine> ServedLog<M> {
    /// Loads the coordinator: at once if there is nothing to read, otherwise in the background.
    pub(super) fn open(
        shard: &Rc<Shard>,
        partition: Rc<Partition>,
        context: M::Context,
    ) -> Rc<Self> {
        let load_waker = Rc::new(LoadWaker::default());
        partition.add_waiter(load_waker.clone());
        let served = Rc::new_cyclic(|weak_self| Self {
            weak_self: weak_self.clone(),
            shard: Rc::downgrade(shard),
            progress: RefCell::new(Some(Progress::start(&partition))),
            restart_count: Cell::new(0),
            load_waker,
            partition,
            context,
            state: RefCell::new(State::Following),
            waiting: RefCell::default(),
            next_token: Cell::new(0),
            events: RefCell::default(),
            handling: Cell::new(false),
            timer: Cell::new(None),
            closed: Cell::new(false),
        });
        tasks::spawn(served.clone().read_log());
        served.load();
        served
    }

    /// The partition was closed. Waiting clients are told to look for the coordinator again.
    pub(super) fn close(&self) {
        self.closed.set(true);
        self.load_waker.0.notify_one();
        self.resign();
    }

    /// Whether this broker leads the partition.
    pub(super) fn leads(&self) -> bool {
        let driver = self.partition.driver();
        driver.is_leader() && driver.offline().is_none()
    }

    pub(super) fn request(&self, request: M::Request, respond: Respond<M::Reply>) {
        self.load_if_inactive();
        if let Err(reason) = self.availability() {
            return respond(M::refusal(&request, reason));
        }
        let token = Token(self.next_token.get());
        self.next_token.set(token.0 + 1);
        let timeout = self.limit_wait(token, &request);
        let waiting = WaitingRequest { respond, timeout };
        self.waiting.borrow_mut().insert(token, waiting);
        self.handle(Input::Request { token, request }.into());
    }

    fn limit_wait(&self, token: Token, request: &M::Request) -> Option<Ticket> {
        let shard = self.shard.upgrade()?;
        let (limit, reply) = M::time_limit(request, &shard)?;
        let timeout = RequestDeadline {
            owner: self.weak_self.clone(),
            token,
            reply: Cell::new(Some(reply)),
        };
        let deadline = shard.clock.now() + limit;
        Some(shard.purgatory.insert(deadline, Rc::new(timeout)))
    }

    pub(super) fn partition(&self) -> &Rc<Partition> {
        &self.partition
    }

    /// Calls `read` with the coordinator.
    pub(super) fn read<T>(&self, read: impl FnOnce(&M) -> T) -> Result<T, Unavailability> {
        self.load_if_inactive();
        self.availability()?;
        self.peek(read).ok_or(Unavailability::Elsewhere)
    }

    /// Calls `read` with the coordinator; `None` if it is not active. Unlike a request, this never
    /// loads it.
    pub(super) fn peek<T>(&self, read: impl FnOnce(&M) -> T) -> Option<T> {
        match &*self.state.borrow() {
            State::Serving(serving) => Some(read(&serving.coordinator)),
            _ => None,
        }
    }

    /// This broker has become the partition's leader, in a new epoch.
    pub(super) fn led(&self) {
        self.lost();
        self.load();
    }

    /// This broker no longer leads the partition. Waiting clients look for the coordinator
    /// elsewhere.
    pub(super) fn lost(&self) {
        let is_serving = matches!(*self.state.borrow(), State::Serving(_));
        if is_serving {
            self.resign();
        } else if matches!(*self.state.borrow(), State::Loading(_)) {
            // Records beyond the high watermark may have been read, which no majority has.
            self.follow();
        }
    }

    fn availability(&self) -> Result<(), Unavailability> {
        match &*self.state.borrow() {
            State::Serving(_) => Ok(()),
            State::Loading(_) => Err(Unavailability::Loading),
            State::Following | State::Broken => Err(Unavailability::Elsewhere),
        }
    }

    // ---- Events and effects ----

    /// Passes an event to the coordinator. Ignored if it is not active.
    pub(super) fn handle(&self, event: M::Event) {
        self.handle_next(NextEvent::Event(event));
    }

    fn resign(&self) {
        self.handle_next(NextEvent::Resigned);
    }

    fn handle_next(&self, next: NextEvent<M::Event>) {
        self.events.borrow_mut().push_back(next);
        if let Some(shard) = self.shard.upgrade() {
            self.handle_all(&shard);
        }
    }

    /// Handles events until there are none left. Replies and appends may cause further ones.
    fn handle_all(&self, shard: &Shard) {
        if self.handling.replace(true) {
            return;
        }
        // Batch the replies to many members.
        shard.net.batch(|| {
            while let Some(next) = self.next_event() {
                let (event, resigned) = match next {
                    NextEvent::Event(event) | NextEvent::Failure(event) => (event, false),
                    NextEvent::Resigned => (Input::Resigned.into(), true),
                };
                let mut effects = Vec::new();
                if let State::Serving(serving) = &mut *self.state.borrow_mut() {
                    serving.coordinator.handle(now(shard), event, &mut effects);
                }
                if resigned {
                    self.follow();
                }
                self.perform(shard, effects);
            }
        });
        self.handling.set(false);
        self.set_timer(shard);
    }

    /// Restarts reading the log from its beginning: the state in memory may contain records that
    /// were never appended.
    fn follow(&self) {
        self.state.replace(State::Following);
        self.restart_count.set(self.restart_count.get() + 1);
        self.progress
            .replace(Some(Progress::start(&self.partition)));
        self.load_waker.0.notify_one();
    }

    fn next_event(&self) -> Option<NextEvent<M::Event>> {
        self.events.borrow_mut().pop_front()
    }

    fn perform(&self, shard: &Shard, effects: Vec<M::Effect>) {
        for effect in effects {
            match M::output(effect) {
                Output::Reply { token, reply } => {
                    // The request may have got an error already because its time was up.
                    let waiting = self.waiting.borrow_mut().remove(&token);
                    if let Some(WaitingRequest { respond, timeout }) = waiting {
                        timeout
                            .into_iter()
                            .for_each(|ticket| shard.purgatory.remove(ticket));
                        respond(reply);
                    }
                }
                Output::Notice(notice) => {
                    notices::report(shard.counters(), self.partition.id(), notice);
                }
                Output::Special(effect) => {
                    if let Some(handle) = self.own_handle() {
                        M::perform(&self.context, handle, effect);
                    }
                }
                Output::Append {
                    append_id,
                    records,
                    producer,
                    when,
                } => self.append(shard, append_id, producer, &records, when),
            }
        }
    }

    fn append(
        &self,
        shard: &Shard,
        append_id: AppendId,
        producer: Option<Producer>,
        records: &[LogRecord],
        when: AckWhen,
    ) {
        let (epoch, acks) = match &*self.state.borrow() {
            State::Serving(serving) => (serving.epoch, serving.acks.clone()),
            // The coordinator has just resigned, and the waiting clients were told so.
            _ => return,
        };
        let batch = BatchBuilder::new();
        let mut batch = match producer {
            Some(producer) => batch
                .producer(producer.id, producer.epoch, -1)
                .transactional(),
            None => batch,
        };
        let timestamp = shard.clock.wall();
        for LogRecord { key, value } in records {
            batch.append(timestamp, Some(key), value.as_deref(), &[]);
        }
        let origin = AppendOrigin::Coordinator {
            leader_epoch: epoch,
        };
        let part = usize::try_from(append_id.0).expect("usize has 64 bits");
        let target: (Rc<dyn AckTarget>, usize) = (acks.clone(), part);
        let appended = shard.append(&self.partition, batch.build(), origin, when, Some(target));
        match appended {
            Ok(
                StagedBatch::Appended { base_offset, .. }
                | StagedBatch::Duplicate { base_offset, .. },
            ) => {
                acks.offsets.borrow_mut().insert(append_id, base_offset);
            }
            Err(error) => {
                let result = Err(refusal(&error));
                let failed = Input::Appended { append_id, result };
                let mut events = self.events.borrow_mut();
                let failures =
                    events.partition_point(|event| matches!(event, NextEvent::Failure(_)));
                events.insert(failures, NextEvent::Failure(failed.into()));
                if matches!(error, StageError::NotLeader | StageError::Offline) {
                    events.push_back(NextEvent::Resigned);
                }
            }
        }
    }

    fn own_handle(&self) -> Option<CoordinatorHandle<M>> {
        match &*self.state.borrow() {
            State::Serving(serving) => Some(CoordinatorHandle {
                served: self.weak_self.clone(),
                acks: Rc::downgrade(&serving.acks),
            }),
            _ => None,
        }
    }

    fn is_current(&self, acks: &Rc<Acks<M>>) -> bool {
        match &*self.state.borrow() {
            State::Serving(serving) => Rc::ptr_eq(&serving.acks, acks),
            _ => false,
        }
    }

    fn acknowledged(&self, acks: &Rc<Acks<M>>, append_id: AppendId, result: Result<(), ErrorCode>) {
        if !self.is_current(acks) {
            return;
        }
        match result {
            Ok(()) => {
                let offset = acks.offsets.borrow_mut().remove(&append_id);
                let result = Ok(offset.expect("the append was staged"));
                self.handle(Input::Appended { append_id, result }.into());
            }
            // This happens in every handover, and needs no warning.
            Err(ErrorCode::NotLeaderOrFollower) => self.resign(),
            Err(error) => {
                tracing::warn!(partition = %self.partition.id(), error = error.name(),
                    "this broker stops coordinating the {} of the partition: an append failed",
                    M::SUBJECT);
                self.resign();
            }
        }
    }

    // ---- Time ----

    fn set_timer(&self, shard: &Shard) {
        let deadline = match &*self.state.borrow() {
            State::Serving(serving) => serving.coordinator.next_deadline(),
            _ => None,
        };
        if self.timer.get().map(|(at, _)| at) == deadline {
            return;
        }
        if let Some(ticket) = self.timer.take() {
            shard.purgatory.remove(ticket);
        }
        if let (Some(deadline), Some(weak_self)) = (deadline, self.weak_self.upgrade()) {
            self.timer
                .set(Some(shard.purgatory.insert(deadline, weak_self)));
        }
    }
}

impl<M: Machine> DelayedRequest for ServedLog<M> {
    /// Handles requests that have already arrived first, so that a waiting heartbeat does not count as missed.
    fn expire(self: Rc<Self>) {
        self.timer.set(None);
        tasks::spawn(async move {
            tokio::task::yield_now().await;
            self.handle(Input::DeadlineReached.into());
        });
    }
}

/// The deadline of a request, and the error for its client.
struct RequestDeadline<M: Machine> {
    owner: Weak<ServedLog<M>>,
    token: Token,
    reply: Cell<Option<M::Reply>>,
}

impl<M: Machine> DelayedRequest for RequestDeadline<M> {
    fn expire(self: Rc<Self>) {
        let Some(owner) = self.owner.upgrade() else {
            return;
        };
        let waiting = owner.waiting.borrow_mut().remove(&self.token);
        if let (Some(waiting), Some(reply)) = (waiting, self.reply.take()) {
            (waiting.respond)(reply);
        }
    }
}

/// Reports the outcome of appends to the coordinator that made them. A coordinator that is loaded
/// later has its own `Acks`.
struct Acks<M: Machine> {
    owner: Weak<ServedLog<M>>,
    /// The first offset of each append that is not acknowledged yet.
    offsets: RefCell<BTreeMap<AppendId, Offset>>,
}

impl<M: Machine> AckTarget for Acks<M> {
    fn acknowledged(self: Rc<Self>, part: usize, result: Result<(), ErrorCode>) {
        if let Some(owner) = self.owner.upgrade() {
            owner.acknowledged(&self, AppendId(part as u64), result);
        }
    }
}

fn refusal(error: &StageError) -> AppendError {
    match error {
        StageError::NotLeader | StageError::MarkerMissing => AppendError::NotLeader,
        StageError::NoSpace | StageError::Offline => AppendError::Storage,
        StageError::BatchTooLarge { .. } => AppendError::TooLarge,
        StageError::Overloaded => AppendError::NotAvailable,
        StageError::Producer(_) | StageError::NotEnlisted | StageError::Mirrored => {
            AppendError::Fenced
        }
    }
}

pub(super) fn now(shard: &Shard) -> CurrentTime {
    CurrentTime {
        instant: shard.clock.now(),
        wall: shard.checked_wall(),
    }
}
