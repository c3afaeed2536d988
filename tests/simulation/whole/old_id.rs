//! A transactional id that existed long before the simulation. Its epochs are nearly used up, so its
//! producers soon get a new producer id.

use std::rc::Rc;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use klamm_coordinator::LogRecord;
use klamm_coordinator::record::transaction::transaction_record;
use klamm_coordinator::transactions::{
    TRANSACTIONS_TOPIC, Transaction, TransactionState, TransactionVersion,
};
use klamm_data_plane::peer::Group;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, RecordBatch};
use klamm_partition::AppendOrigin;
use tokio::time::sleep;

use super::host::WALL;
use super::world::World;

/// The transactional id.
pub(super) const OLD_ID: &str = "shared";

/// The producer id of [`OLD_ID`], far above those that the controller allocates.
const PRODUCER_ID: ProducerId = ProducerId(1 << 40);
/// Two less than the highest epoch that clients receive.
const EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 3);
const PAUSE: Duration = Duration::from_millis(100);

impl World {
    /// Writes the state of the id into the coordinator's log, and waits until another coordinator has
    /// taken over, which has read it.
    pub(super) async fn create_old_id(self: &Rc<Self>) {
        let (group, written_in) = loop {
            sleep(PAUSE).await;
            if let Some(written) = self.write_old_id().await {
                break written;
            }
        };
        let epoch_at = |leader: usize| {
            let partition = self.hosts[leader].broker()?.shard().hosted(group)?;
            Some(partition.driver().leader_epoch())
        };
        while self.leader_of(group).and_then(epoch_at) <= Some(written_in) {
            self.have_lead(group, self.any_broker());
            sleep(PAUSE).await;
        }
    }

    async fn write_old_id(&self) -> Option<(Group, LeaderEpoch)> {
        let group = Group {
            topic_id: self.operator.image().topic(TRANSACTIONS_TOPIC)?.id,
            partition: PartitionIndex(0),
        };
        let write = async move |broker: SimulatedBroker| {
            let shard = broker.shard();
            let partition = broker.shard().hosted(group)?;
            let epoch = partition.driver().leader_epoch();
            let written = shard.append_and_wait(&partition, batch(), AppendOrigin::Client);
            written.await.ok().map(|_| (group, epoch))
        };
        self.at_broker(self.leader_of(group)?, write).await?
    }
}

fn batch() -> RecordBatch {
    let transaction = Transaction {
        producer_id: PRODUCER_ID,
        epoch: EPOCH,
        previous_producer_id: Some(PRODUCER_ID),
        next_producer_id: None,
        renewed: false,
        timeout_ms: 1_000,
        state: TransactionState::Empty,
        partitions: Default::default(),
        changed: WALL,
        started: None,
        version: TransactionVersion::V1,
    };
    let LogRecord { key, value } = transaction_record(OLD_ID, Some(&transaction));
    let mut batch = BatchBuilder::new();
    batch.append(WALL, Some(&key), value.as_deref(), &[]);
    batch.build()
}
