//! The coordinator whose state is in a partition of `__consumer_offsets` or `__transaction_state`.
//! Uses the real one with its loader, and replaces the asynchronous code around them
//! (`coordinator::served_log`).
//!
//! A follower reads the visible part of the log. A new leader reads the rest, and then serves
//! requests. The state is compared with that of a coordinator that reads the whole log at that
//! moment.

use std::collections::{BTreeMap, VecDeque};

use klamm_coordinator::transactions::{Durability, Markers};
use klamm_coordinator::{AppendId, LogRecord, Now, Token};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, Offset, RecordBatch};
use klamm_storage::{Log, ReadError};

use super::hosted::batches;
use super::machine::{Input, Kind, Loader, Machine, Output, refusal};
use super::messages::{Asker, Reply, Request};

/// See the [module](self).
pub(super) struct Coordinator {
    kind: Kind,
    state: State,
    /// How often it has begun to serve.
    lives: u64,
    askers: BTreeMap<Token, Asker>,
    next_token: u64,
    inputs: VecDeque<Input>,
}

enum State {
    /// The log has been read up to `next`.
    Following { loader: Loader, next: Offset },
    Serving {
        machine: Machine,
        epoch: LeaderEpoch,
    },
}

/// An effect that the coordinator requests.
pub(super) enum CoordinatorEffect {
    Reply(Asker, Reply),
    Append {
        append_id: AppendId,
        batch: RecordBatch,
        epoch: LeaderEpoch,
        when: Durability,
    },
    WantProducerIds {
        count: usize,
    },
    Mark(Markers),
}

impl Coordinator {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            state: State::start(kind),
            lives: 0,
            askers: BTreeMap::new(),
            next_token: 0,
            inputs: VecDeque::new(),
        }
    }

    /// The coordinator, if it serves requests.
    pub(super) fn serving(&self) -> Option<&Machine> {
        match &self.state {
            State::Serving { machine, .. } => Some(machine),
            State::Following { .. } => None,
        }
    }

    /// How often it has begun to serve; `None` if it does not serve now.
    pub(super) fn life(&self) -> Option<u64> {
        self.serving().map(|_| self.lives)
    }

    /// Continues reading up to the high watermark.
    pub(super) fn follow(
        &mut self,
        log: &mut Log,
        high_watermark: Offset,
    ) -> Result<(), ReadError> {
        match &mut self.state {
            State::Following { loader, next } => replay(loader, log, next, high_watermark),
            State::Serving { .. } => Ok(()),
        }
    }

    /// Called when this broker becomes leader: reads the rest of the log, and begins to serve
    /// requests.
    pub(super) fn serve(
        &mut self,
        log: &mut Log,
        epoch: LeaderEpoch,
        seed: u64,
        now: Now,
    ) -> Result<Vec<CoordinatorEffect>, ReadError> {
        let end = log.log_end_offset();
        let State::Following {
            mut loader,
            mut next,
        } = std::mem::replace(&mut self.state, State::start(self.kind))
        else {
            panic!("the coordinator already serves");
        };
        replay(&mut loader, log, &mut next, end)?;
        let (mut whole, mut from) = (Loader::new(self.kind), log.log_start_offset());
        replay(&mut whole, log, &mut from, end)?;
        assert_eq!(
            format!("{loader:?}"),
            format!("{whole:?}"),
            "following the log gives the same state as reading it at once"
        );
        let (machine, outputs) = loader.finish(epoch, seed, now);
        self.state = State::Serving { machine, epoch };
        self.lives += 1;
        let mut performed = self.perform(now, outputs);
        performed.extend(self.handle_all(now));
        Ok(performed)
    }

    /// Called when this broker is no longer leader. Changes in memory may never have been appended.
    pub(super) fn lost(&mut self, now: Now) -> Vec<CoordinatorEffect> {
        self.handle(now, Input::Resigned)
    }

    pub(super) fn request(
        &mut self,
        now: Now,
        asker: Asker,
        request: Request,
    ) -> Vec<CoordinatorEffect> {
        if self.serving().is_none() {
            return vec![CoordinatorEffect::Reply(asker, refusal(&request))];
        }
        let token = Token(self.next_token);
        self.next_token += 1;
        self.askers.insert(token, asker);
        self.handle(now, Input::Request { token, request })
    }

    pub(super) fn tick(&mut self, now: Now) -> Vec<CoordinatorEffect> {
        let due = self.serving().and_then(Machine::next_deadline);
        if due.is_some_and(|due| due <= now.instant) {
            self.inputs.push_back(Input::DeadlineReached);
        }
        self.handle_all(now)
    }

    pub(super) fn handle(&mut self, now: Now, input: Input) -> Vec<CoordinatorEffect> {
        self.inputs.push_back(input);
        self.handle_all(now)
    }

    fn handle_all(&mut self, now: Now) -> Vec<CoordinatorEffect> {
        let mut performed = Vec::new();
        while let Some(input) = self.inputs.pop_front() {
            let resigned = matches!(input, Input::Resigned);
            let outputs = match &mut self.state {
                State::Serving { machine, .. } => machine.handle(now, input),
                State::Following { .. } => Vec::new(),
            };
            performed.extend(self.perform(now, outputs));
            if resigned {
                self.state = State::start(self.kind);
            }
        }
        performed
    }

    fn perform(&mut self, now: Now, outputs: Vec<Output>) -> Vec<CoordinatorEffect> {
        let State::Serving { epoch, .. } = &self.state else {
            return Vec::new();
        };
        let epoch = *epoch;
        let outputs = outputs.into_iter();
        let outputs = outputs.filter(|output| !matches!(output, Output::Notice));
        let outputs = outputs.map(|output| match output {
            Output::Notice => unreachable!("nobody reads notices here"),
            Output::Reply { token, reply } => {
                let asker = self.askers.remove(&token).expect("answered once");
                CoordinatorEffect::Reply(asker, reply)
            }
            Output::Append {
                append_id,
                records,
                producer,
                when,
            } => {
                let mut batch = BatchBuilder::new();
                if let Some(producer) = producer {
                    batch = batch
                        .producer(producer.id, producer.epoch, -1)
                        .transactional();
                }
                for LogRecord { key, value } in &records {
                    batch.append(now.wall, Some(key), value.as_deref(), &[]);
                }
                CoordinatorEffect::Append {
                    append_id,
                    batch: batch.build(),
                    epoch,
                    when,
                }
            }
            Output::WantProducerIds { count } => CoordinatorEffect::WantProducerIds { count },
            Output::Mark(markers) => CoordinatorEffect::Mark(markers),
        });
        outputs.collect()
    }
}

impl State {
    fn start(kind: Kind) -> Self {
        Self::Following {
            loader: Loader::new(kind),
            next: Offset::ZERO,
        }
    }
}

fn replay(
    loader: &mut Loader,
    log: &mut Log,
    next: &mut Offset,
    end: Offset,
) -> Result<(), ReadError> {
    for batch in batches(log, *next, end)? {
        loader.replay(&batch);
        *next = batch.next_offset();
    }
    Ok(())
}
