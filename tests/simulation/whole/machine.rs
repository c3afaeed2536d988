//! The pure coordinators behind one interface: `GroupCoordinator` for the partition of
//! `__consumer_offsets`, and `TransactionCoordinator` for that of `__transaction_state`. Replaces
//! `coordinator::machine`.

use std::time::Duration;

use klamm_coordinator::transactions::{
    self, Durability, MarkerId, Markers, Producer, TRANSACTIONS_TOPIC, TransactionCoordinator,
    TransactionError,
};
use klamm_coordinator::{
    AppendError, AppendId, GroupCoordinator, GroupError, LogRecord, Now, RecordOrigin, Token,
};
use klamm_model::record_batch::Marker;
use klamm_model::{Instant, LeaderEpoch, Offset, ProducerId, RecordBatch, TopicPartition};

use super::hosted::records;
use super::messages::{Reply, Request};
use super::old_id;
use super::rules::OFFSETS_TOPIC;

/// See the [module](self).
pub(super) enum Machine {
    Groups(Box<GroupCoordinator>),
    Transactions(Box<TransactionCoordinator>),
}

/// An event for a coordinator.
pub(super) enum Input {
    Request {
        token: Token,
        request: Request,
    },
    Appended {
        append_id: AppendId,
        result: Result<Offset, AppendError>,
    },
    DeadlineReached,
    Resigned,
    /// The partition has a marker that ends a transaction.
    TransactionEnded {
        producer_id: ProducerId,
        commits: bool,
        offset: Offset,
    },
    /// New producer ids, for transactions.
    ProducerIds(Vec<ProducerId>),
    /// A partition of a transaction has its marker.
    Marked {
        transaction: MarkerId,
        partition: TopicPartition,
    },
}

/// An effect that a coordinator requests.
pub(super) enum Output {
    Reply {
        token: Token,
        reply: Reply,
    },
    Append {
        append_id: AppendId,
        records: Vec<LogRecord>,
        producer: Option<Producer>,
        when: Durability,
    },
    WantProducerIds {
        count: usize,
    },
    Mark(Markers),
    Notice,
}

impl Machine {
    pub(super) fn handle(&mut self, now: Now, input: Input) -> Vec<Output> {
        match self {
            Self::Groups(groups) => {
                let mut effects = Vec::new();
                groups.handle(now, input.for_groups(), &mut effects);
                effects.into_iter().map(Output::from).collect()
            }
            Self::Transactions(transactions) => {
                let mut effects = Vec::new();
                transactions.handle(now, input.for_transactions(), &mut effects);
                effects.into_iter().map(Output::from).collect()
            }
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        match self {
            Self::Groups(groups) => groups.next_deadline(),
            Self::Transactions(transactions) => transactions.next_deadline(),
        }
    }
}

impl Input {
    fn for_groups(self) -> klamm_coordinator::Event {
        use klamm_coordinator::Event;
        match self {
            Self::Request {
                token,
                request: Request::Group(request),
            } => Event::Request { token, request },
            Self::Appended { append_id, result } => Event::Appended { append_id, result },
            Self::DeadlineReached => Event::DeadlineReached,
            Self::Resigned => Event::Resigned,
            Self::TransactionEnded {
                producer_id,
                commits,
                offset,
            } => Event::TransactionEnded {
                producer_id,
                commits,
                offset,
            },
            Self::Request { .. } | Self::ProducerIds(_) | Self::Marked { .. } => {
                unreachable!("not for groups")
            }
        }
    }

    fn for_transactions(self) -> transactions::Event {
        use transactions::Event;
        match self {
            Self::Request {
                token,
                request: Request::Transaction(request),
            } => Event::Request { token, request },
            Self::Appended { append_id, result } => Event::Appended {
                append_id,
                result: result.map(|_| ()),
            },
            Self::DeadlineReached => Event::DeadlineReached,
            Self::Resigned => Event::Resigned,
            Self::ProducerIds(ids) => Event::ProducerIds(ids),
            Self::Marked {
                transaction,
                partition,
            } => Event::Marked {
                transaction,
                partitions: vec![partition],
            },
            Self::Request { .. } | Self::TransactionEnded { .. } => {
                unreachable!("not for transactions")
            }
        }
    }
}

impl From<klamm_coordinator::Effect> for Output {
    fn from(effect: klamm_coordinator::Effect) -> Self {
        use klamm_coordinator::Effect;
        match effect {
            Effect::Reply { token, reply } => Self::Reply {
                token,
                reply: Reply::Group(reply),
            },
            Effect::Notice(_) => Self::Notice,
            Effect::Append {
                append_id,
                records,
                producer,
            } => Self::Append {
                append_id,
                records,
                producer,
                when: Durability::Visible,
            },
        }
    }
}

impl From<transactions::Effect> for Output {
    fn from(effect: transactions::Effect) -> Self {
        use transactions::Effect;
        match effect {
            Effect::Reply { token, reply } => Self::Reply {
                token,
                reply: Reply::Transaction(reply),
            },
            Effect::Append {
                append_id,
                records,
                when,
            } => Self::Append {
                append_id,
                records,
                producer: None,
                when,
            },
            Effect::WantProducerIds { count } => Self::WantProducerIds { count },
            Effect::Mark(markers) => Self::Mark(markers),
            Effect::Notice(_) => Self::Notice,
        }
    }
}

/// What a coordinator is responsible for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Groups,
    Transactions,
}

impl Kind {
    /// The coordinator that a partition of this topic needs, if any.
    pub(super) fn of(topic: &str) -> Option<Self> {
        match topic {
            OFFSETS_TOPIC => Some(Self::Groups),
            TRANSACTIONS_TOPIC => Some(Self::Transactions),
            _ => None,
        }
    }
}

/// Collects the state from the log.
#[derive(Debug)]
pub(super) enum Loader {
    Groups(klamm_coordinator::Loader),
    Transactions(transactions::Loader),
}

impl Loader {
    /// A loader that has read nothing yet, except for the state of an old transactional id.
    pub(super) fn new(kind: Kind) -> Self {
        match kind {
            Kind::Groups => Self::Groups(klamm_coordinator::Loader::new()),
            Kind::Transactions => {
                let mut loader = transactions::Loader::new();
                let LogRecord { key, value } = old_id::record();
                let replayed = loader.replay(Some(&key), value.as_deref());
                replayed.expect("a record of the coordinator's");
                Self::Transactions(loader)
            }
        }
    }

    pub(super) fn replay(&mut self, batch: &RecordBatch) {
        let header = batch.header();
        let producer = Producer {
            id: header.producer_id(),
            epoch: header.producer_epoch(),
        };
        match self {
            Self::Groups(loader) if header.is_control() => {
                let marker = Marker::read(batch).expect("no marker is compacted");
                loader.end_transaction(producer.id, !marker.aborts, header.base_offset());
            }
            Self::Groups(loader) => {
                let producer = header.is_transactional().then_some(producer);
                for record in records(batch) {
                    let offset = record.offset;
                    let origin = RecordOrigin { offset, producer };
                    let replayed =
                        loader.replay(origin, record.key.as_deref(), record.value.as_deref());
                    replayed.expect("a record of the coordinator's");
                }
            }
            Self::Transactions(loader) => {
                for record in records(batch) {
                    let replayed = loader.replay(record.key.as_deref(), record.value.as_deref());
                    replayed.expect("a record of the coordinator's");
                }
            }
        }
    }

    /// Creates the coordinator once everything is read.
    pub(super) fn finish(self, epoch: LeaderEpoch, seed: u64, now: Now) -> (Machine, Vec<Output>) {
        match self {
            Self::Groups(loader) => {
                let mut bytes = [0; 32];
                bytes[..8].copy_from_slice(&seed.to_be_bytes());
                let mut effects = Vec::new();
                let groups = loader.finish(group_config(), bytes, now, &mut effects);
                let outputs = effects.into_iter().map(Output::from).collect();
                (Machine::Groups(Box::new(groups)), outputs)
            }
            Self::Transactions(loader) => {
                let config = transactions::Config::default();
                let mut effects = Vec::new();
                let transactions = loader.finish(config, epoch.0, now, &mut effects);
                let outputs = effects.into_iter().map(Output::from).collect();
                (Machine::Transactions(Box::new(transactions)), outputs)
            }
        }
    }
}

/// The reply to a request while no coordinator serves here.
pub(super) fn refusal(request: &Request) -> Reply {
    match request {
        Request::Group(request) => Reply::Group(request.refused(GroupError::NotCoordinator)),
        Request::Transaction(request) => {
            Reply::Transaction(request.refused(TransactionError::NotCoordinator))
        }
        other => unreachable!("not for a coordinator: {other}"),
    }
}

fn group_config() -> klamm_coordinator::Config {
    klamm_coordinator::Config {
        session_timeout_min_ms: 500,
        initial_rebalance_delay: Duration::from_millis(200),
        ..klamm_coordinator::Config::default()
    }
}
