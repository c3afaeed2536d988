//! Batches that wait until the coordinator has added their partition to the transaction.
//!
//! The leader of a partition asks the coordinator once for each transaction, before the first batch.
//! Later batches of the same producer wait behind it, so that they stay in order.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_coordinator::transactions::{
    Enlist, Producer, Reply, Request, TransactionError, TransactionVersion,
};
use klamm_data_plane::peer;
use klamm_data_plane::tasks;
use klamm_model::{ProducerId, TopicPartition};

use crate::coordinator::Coordinators;

/// The error in the reply to a request for one partition.
pub fn error_of(reply: Reply) -> Option<TransactionError> {
    let Reply::Enlist(partitions) = reply else {
        unreachable!("the reply has the kind of the request")
    };
    partitions.into_iter().find_map(|(_, error)| error)
}

/// Called once the coordinator has answered.
pub type Resume = Box<dyn FnOnce(Result<(), TransactionError>)>;

type Key = (TopicPartition, ProducerId);

/// Requests to coordinators, with the batches that wait for them.
#[derive(Default)]
pub struct Enlistments {
    waiting: RefCell<BTreeMap<Key, WaitingEnlistment>>,
}

struct WaitingEnlistment {
    request: Enlist,
    /// Whether a transaction of this producer has ended here since the coordinator was asked. With
    /// the older protocol, the next one has the same epoch, so the answer may be about the wrong
    /// one.
    is_outdated: bool,
    batches: Vec<Resume>,
}

/// How many batches of a producer may wait: as many as it may have in flight.
const BATCHES_MAX: usize = 5;

impl Enlistments {
    /// A marker of this producer is about to be written.
    pub(super) fn marked(&self, partition: &TopicPartition, producer: ProducerId) {
        let mut all = self.waiting.borrow_mut();
        if !all.is_empty()
            && let Some(waiting) = all.get_mut(&(partition.clone(), producer))
        {
            waiting.is_outdated = waiting.request.version == TransactionVersion::V1;
        }
    }

    /// Calls `resume` once the transaction includes the partition.
    pub fn add(
        coordinators: &Rc<Coordinators>,
        partition: &TopicPartition,
        transactional_id: &str,
        producer: Producer,
        version: TransactionVersion,
        resume: Resume,
    ) {
        let key = (partition.clone(), producer.id);
        let mut all = coordinators.transactions.enlisting.waiting.borrow_mut();
        if let Some(waiting) = all.get_mut(&key) {
            if waiting.batches.len() < BATCHES_MAX && waiting.request.producer == producer {
                waiting.batches.push(resume);
                return;
            }
            drop(all);
            return resume(Err(TransactionError::ConcurrentTransactions));
        }
        let request = Enlist {
            transactional_id: transactional_id.to_owned(),
            producer,
            partitions: vec![partition.clone()],
            // Older clients have added the partition themselves.
            verify_only: version == TransactionVersion::V1,
            version,
        };
        let waiting = WaitingEnlistment {
            request: request.clone(),
            is_outdated: false,
            batches: vec![resume],
        };
        all.insert(key.clone(), waiting);
        drop(all);
        Self::ask(coordinators.clone(), key, request);
    }

    fn ask(coordinators: Rc<Coordinators>, key: Key, request: Enlist) {
        let Some(broker) = coordinators
            .transactions
            .remote_coordinator(&request.transactional_id)
        else {
            let asked = coordinators.clone();
            asked
                .transactions
                .request(Request::Enlist(request), move |reply| {
                    Self::answered(coordinators, key, error_of(reply));
                });
            return;
        };
        let partition = &key.0;
        let enlist = peer::Enlist {
            transactional_id: request.transactional_id,
            producer: (request.producer.id, request.producer.epoch),
            topic: partition.topic.as_str().to_owned(),
            partition: partition.partition,
            verify_only: request.verify_only,
        };
        tasks::spawn(async move {
            let request = peer::Request::Enlist(enlist);
            let answer = coordinators.transactions.ask(broker, &request).await;
            Self::answered(coordinators, key, answer.err());
        });
    }

    fn answered(coordinators: Rc<Coordinators>, key: Key, error: Option<TransactionError>) {
        let mut all = coordinators.transactions.enlisting.waiting.borrow_mut();
        let Some(waiting) = all.get_mut(&key) else {
            return;
        };
        if std::mem::take(&mut waiting.is_outdated) {
            let request = waiting.request.clone();
            drop(all);
            return Self::ask(coordinators, key, request);
        }
        let batches = all.remove(&key).map(|waiting| waiting.batches);
        drop(all);
        for resume in batches.unwrap_or_default() {
            resume(error.map_or(Ok(()), Err));
        }
    }
}
