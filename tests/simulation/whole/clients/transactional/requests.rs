//! The requests of a transactional producer to the coordinators.

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId,
    InitProducerIdRequest, OffsetCommitRequest, OffsetFetchRequest, TransactionalId,
    TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::Request;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::{Producer, TRANSACTIONS_TOPIC, TransactionVersion};
use klamm_model::{ProducerEpoch, ProducerId};
use klamm_simulation::history::event::{Event, Partition};
use tokio::time::Instant;

use super::super::super::rules::DATA;
use super::super::connection::repeat_late;
use super::super::writing::is_final;
use super::super::{CALL_TIMEOUT, error, offsets, text, topic_name};
use super::{ProducerLoss, StepFailure, TransactionalProducer};

/// After this time, the coordinator aborts a transaction.
const TIMEOUT_MS: i32 = 8_000;
/// The partition whose committed offset is the next input.
const INPUTS: i32 = 0;

/// Whether a request may arrive again after its transaction has ended.
///
/// In the older protocol, the next transaction has the same epoch. So a late commit of offsets or a late
/// end would count for that one, in Kafka, too.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LateDelivery {
    Never,
    Sometimes,
    WithNewEpochs,
}

fn producer(id: i64, epoch: i16) -> Producer {
    Producer {
        id: ProducerId(id),
        epoch: ProducerEpoch(epoch),
    }
}

impl TransactionalProducer {
    fn transactional_id(&self) -> TransactionalId {
        TransactionalId(text(self.id))
    }

    fn group(&self) -> String {
        format!("group of {}", self.id)
    }

    /// The first version of EndTxn and TxnOffsetCommit for the current protocol, or an older one.
    fn api_version(&self) -> i16 {
        match self.version {
            TransactionVersion::V1 => 3,
            TransactionVersion::V2 => 5,
        }
    }

    /// Sends a request to the coordinator of `topic`. `None` if it has to be repeated.
    async fn attempt<R: Request + Clone + 'static>(
        &mut self,
        (topic, late): (&str, LateDelivery),
        (version, request): (i16, &R),
        code_of: &impl Fn(&R::Response) -> i16,
    ) -> Option<Result<R::Response, StepFailure>> {
        let coordinator = self.client.coordinator(topic).await?;
        if late == LateDelivery::Sometimes
            || late == LateDelivery::WithNewEpochs && self.version == TransactionVersion::V2
        {
            repeat_late(&self.client.world, coordinator, version, request);
        }
        let response = self.client.call(coordinator, version, request).await?;
        let error = error(code_of(&response));
        let name = std::any::type_name::<R>().rsplit(':').next()?;
        self.client.note(format!("{name}: {}", error.name()));
        assert!(
            error.is_none() || error.is_retriable() || is_final(error),
            "{name}: {}",
            error.name()
        );
        (!error.is_retriable()).then(|| {
            if error.is_none() {
                Ok(response)
            } else {
                Err(StepFailure)
            }
        })
    }

    /// Sends a request to the coordinator of the transaction, until it succeeds or is refused for good.
    async fn ask<R: Request + Clone + 'static>(
        &mut self,
        late: LateDelivery,
        request: (i16, &R),
        code_of: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ProducerLoss> {
        loop {
            match self
                .attempt((TRANSACTIONS_TOPIC, late), request, &code_of)
                .await
            {
                Some(result) => return result.map_err(|StepFailure| ProducerLoss),
                None => self.client.back_off().await,
            }
        }
    }

    /// Requests an epoch. A producer that continues after an error claims to have the `last` one.
    pub(super) async fn initialize(&mut self, last: Producer) -> Result<(), ProducerLoss> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_transaction_timeout_ms(TIMEOUT_MS)
            .with_producer_id(last.id.0.into())
            .with_producer_epoch(last.epoch.0);
        let response = self
            .ask(LateDelivery::Never, (4, &request), |response| {
                response.error_code
            })
            .await?;
        let id = response.producer_id.0;
        let epoch = response.producer_epoch;
        self.client.world.record(Event::Initialized {
            transactional_id: self.id.to_owned(),
            producer: (id, epoch),
        });
        self.take_over(producer(id, epoch));
        Ok(())
    }

    /// Requests the next input, right behind a commit for another partition. A coordinator that was
    /// replaced and does not know it answers with old offsets, but cannot commit. Members of a group are
    /// safe for the same reason: they have to join first.
    pub(super) async fn resume(&mut self) -> i64 {
        let commit = offsets::commit(&self.group(), [(INPUTS + 1, 0)].into_iter());
        let fetch = offsets::fetch(&self.group(), vec![INPUTS]);
        let client = &mut self.client;
        loop {
            if let Some(place) = client.coordinator(OFFSETS_TOPIC).await {
                client.send(place, offsets::COMMIT_VERSION, &commit);
                client.send(place, offsets::FETCH_VERSION, &fetch);
                let committed = client.receive::<OffsetCommitRequest>(
                    place,
                    offsets::COMMIT_VERSION,
                    CALL_TIMEOUT,
                );
                let is_current = committed
                    .await
                    .is_some_and(|response| offsets::committed(&response).is_none());
                let fetched = client.receive::<OffsetFetchRequest>(
                    place,
                    offsets::FETCH_VERSION,
                    CALL_TIMEOUT,
                );
                if let (true, Some(found)) = (
                    is_current,
                    fetched.await.as_ref().and_then(offsets::fetched),
                ) {
                    return found[0];
                }
            }
            client.back_off().await;
        }
    }

    /// Adds the partitions and the offsets to the transaction, which only older clients do.
    pub(super) async fn add_partitions(
        &mut self,
        partitions: &[Partition],
    ) -> Result<(), ProducerLoss> {
        let Producer { id, epoch } = self.writer.producer;
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(topic_name(DATA))
            .with_partitions(partitions.iter().map(|partition| partition.index).collect());
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id())
            .with_v3_and_below_producer_id(id.0.into())
            .with_v3_and_below_producer_epoch(epoch.0)
            .with_v3_and_below_topics(vec![topic]);
        self.ask(LateDelivery::Sometimes, (3, &request), |response| {
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await?;
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(id.0.into())
            .with_producer_epoch(epoch.0)
            .with_group_id(GroupId(text(&self.group())));
        self.ask(LateDelivery::Sometimes, (3, &request), |response| {
            response.error_code
        })
        .await?;
        Ok(())
    }

    pub(super) async fn commit_offset(
        &mut self,
        input: i64,
        deadline: Instant,
    ) -> Result<(), StepFailure> {
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_partition_index(INPUTS)
            .with_committed_offset(input);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(DATA))
            .with_partitions(vec![partition]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_group_id(GroupId(text(&self.group())))
            .with_producer_id(self.writer.producer.id.0.into())
            .with_producer_epoch(self.writer.producer.epoch.0)
            .with_topics(vec![topic]);
        let to = (OFFSETS_TOPIC, LateDelivery::WithNewEpochs);
        let request = (self.api_version(), &request);
        while Instant::now() < deadline {
            match self
                .attempt(to, request, &|response| {
                    response.topics[0].partitions[0].error_code
                })
                .await
            {
                Some(result) => return result.map(drop),
                None => self.client.back_off().await,
            }
        }
        Err(StepFailure)
    }

    /// Ends the transaction. With the current protocol, the result is the producer of the next one.
    pub(super) async fn end(&mut self, commits: bool) -> Result<Producer, ProducerLoss> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(self.writer.producer.id.0.into())
            .with_producer_epoch(self.writer.producer.epoch.0)
            .with_committed(commits);
        let request = (self.api_version(), &request);
        let ended = self
            .ask(LateDelivery::WithNewEpochs, request, |response| {
                response.error_code
            })
            .await?;
        Ok(producer(ended.producer_id.0, ended.producer_epoch))
    }
}
