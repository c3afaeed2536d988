//! AddPartitionsToTxn: a producer adds partitions to its transaction (KIP-98). Since version 4,
//! brokers use it for several transactions at once, also to check them only (KIP-890).

use std::rc::Rc;

use klamm_control_plane::coordinator::Coordinators;
use klamm_coordinator::transactions::{
    Enlist, Producer, Reply, Request, TransactionError, TransactionVersion,
};
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::TopicPartition;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use klamm_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResponse, AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
};
use tokio::sync::oneshot;

use crate::handler::call::Call;
use crate::handler::transactions::{self, FencedFrom};

/// The first version for brokers, with several transactions.
const BATCH_FROM: i16 = 4;
const FENCED: FencedFrom = FencedFrom(2);

pub(crate) fn handle(call: Call, request: AddPartitionsToTxnRequest) {
    if call.version() >= BATCH_FROM {
        return handle_batch(call, request.transactions);
    }
    let asked = RequestedTransaction {
        transactional_id: request.v3_and_below_transactional_id.to_string(),
        producer: transactions::producer(
            request.v3_and_below_producer_id.0,
            request.v3_and_below_producer_epoch,
        ),
        verify_only: false,
        topics: request.v3_and_below_topics,
    };
    let permitted = transactions::check_permission(&call, &asked.transactional_id);
    let checked = match permitted {
        Ok(()) => check_topics(&call, &asked.topics, true),
        Err(error) => Err(asked.refused(error.code())),
    };
    let version = call.version();
    let coordinators = call.broker.coordinators.clone();
    tasks::spawn(async move {
        let topics = asked.enlist(&coordinators, version, checked).await;
        let response = AddPartitionsToTxnResponse::default();
        call.reply(response.with_results_by_topic_v3_and_below(topics));
    });
}

fn handle_batch(call: Call, all: Vec<AddPartitionsToTxnTransaction>) {
    let response = AddPartitionsToTxnResponse::default();
    let permitted = call
        .rights
        .check(Operation::ClusterAction, Resource::CLUSTER);
    if let Err(error) = permitted {
        return call.reply(response.with_error_code(error.code()));
    }
    let version = call.version();
    let coordinators = call.broker.coordinators.clone();
    let all = all.into_iter().map(|transaction| {
        let asked = RequestedTransaction {
            transactional_id: transaction.transactional_id.to_string(),
            producer: transactions::producer(transaction.producer_id.0, transaction.producer_epoch),
            verify_only: transaction.verify_only,
            topics: transaction.topics,
        };
        let checked = check_topics(&call, &asked.topics, false);
        (transaction.transactional_id, asked, checked)
    });
    let all: Vec<_> = all.collect();
    tasks::spawn(async move {
        let mut results = Vec::new();
        for (id, asked, checked) in all {
            let topics = asked.enlist(&coordinators, version, checked).await;
            let result = AddPartitionsToTxnResult::default().with_transactional_id(id);
            results.push(result.with_topic_results(topics));
        }
        call.reply(response.with_results_by_transaction(results));
    });
}

/// One transaction of a request.
struct RequestedTransaction {
    transactional_id: String,
    producer: Producer,
    verify_only: bool,
    topics: Vec<AddPartitionsToTxnTopic>,
}

/// The partitions to add, or the response if one of them is refused.
type CheckResult = Result<Vec<TopicPartition>, Vec<AddPartitionsToTxnTopicResult>>;

impl RequestedTransaction {
    fn refused(&self, code: i16) -> Vec<AddPartitionsToTxnTopicResult> {
        results(&self.topics, std::iter::repeat(code))
    }

    async fn enlist(
        &self,
        coordinators: &Rc<Coordinators>,
        version: i16,
        checked: CheckResult,
    ) -> Vec<AddPartitionsToTxnTopicResult> {
        let partitions = match checked {
            Ok(partitions) => partitions,
            Err(results) => return results,
        };
        let enlist = Enlist {
            transactional_id: self.transactional_id.clone(),
            producer: self.producer,
            partitions,
            verify_only: self.verify_only,
            version: match version {
                5.. => TransactionVersion::V2,
                _ => TransactionVersion::V1,
            },
        };
        let (sender, receiver) = oneshot::channel();
        let respond = |reply| drop(sender.send(reply));
        coordinators
            .transactions
            .request(Request::Enlist(enlist), respond);
        let Ok(Reply::Enlist(answers)) = receiver.await else {
            return self.refused(TransactionError::NotCoordinator.code());
        };
        let codes = answers.into_iter();
        results(
            &self.topics,
            codes.map(|(_, error)| FENCED.code(version, error)),
        )
    }
}

/// Checks all partitions of a transaction. If one is refused, none is added.
fn check_topics(call: &Call, topics: &[AddPartitionsToTxnTopic], asks_rights: bool) -> CheckResult {
    let image = call.broker.shard.image();
    let check = |(name, id): (&str, Option<TopicPartition>)| {
        if asks_rights {
            call.rights.check(Operation::Write, Resource::topic(name))?;
        }
        let existing = || {
            let id = id?;
            let topic = image.topic(id.topic.as_str())?;
            topic.partition(id.partition).map(|_| id)
        };
        existing().ok_or(ErrorCode::UnknownTopicOrPartition)
    };
    let checked: Vec<_> = transactions::partitions_of(topics).map(check).collect();
    if checked.iter().all(Result::is_ok) {
        return Ok(checked.into_iter().flatten().collect());
    }
    let codes = checked.into_iter().map(|checked| {
        let refusal = checked.err().unwrap_or(ErrorCode::OperationNotAttempted);
        refusal.code()
    });
    Err(results(topics, codes))
}

/// The response, with the codes of all partitions in the order of the request.
fn results(
    topics: &[AddPartitionsToTxnTopic],
    mut codes: impl Iterator<Item = i16>,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let topics = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|index| {
            let code = codes.next().expect("each partition has a code");
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*index)
                .with_partition_error_code(code)
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    });
    topics.collect()
}
