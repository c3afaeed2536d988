//! A simulation in which a broker closes a replica and opens it again, as it does after an unclean
//! election or a copy of the log. Meanwhile, the partition gets another replica and other settings.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::hosting;
use klamm_model::PartitionIndex;
use tokio::time::sleep;

use super::clients::admin;
use super::rules::{DATA, broker_id, place_of};
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(5);
/// Time until all brokers have applied a change of the metadata.
const APPLYING: Duration = Duration::from_secs(2);
const RETENTION_MS: u64 = 86_400_123;

impl World {
    pub(super) async fn run_with_changes_while_a_replica_opens(self: Rc<Self>) {
        self.begin_quietly(BEGINNING).await;
        let image = self.operator.image();
        let topic = image.topic(DATA).expect("it was created");
        let group = Group {
            topic_id: topic.id,
            partition: PartitionIndex(0),
        };
        let mut holders: Vec<_> = topic.partitions[0].broker_ids().map(place_of).collect();
        let mut others = self.in_use().into_iter();
        let added = others.find(|place| !holders.contains(place));
        let added = added.expect("there are four brokers");
        holders.push(added);

        let world = self.clone();
        let place = holders[0];
        let reopened = self.at_broker(place, async move |broker: SimulatedBroker| {
            let shard = broker.shard();
            let closed = shard.hosted(group).expect("it is open");
            hosting::close(shard, &closed).await;
            let mut opening = pin!(hosting::reopen(shard, closed.id(), group.topic_id));
            // It reads the metadata, and waits for the disk.
            let begun = poll_fn(|context| Poll::Ready(opening.as_mut().poll(context)));
            assert!(begun.await.is_pending());
            admin::reassign(&world, (DATA, 0), &holders).await;
            admin::configure(&world, DATA, "retention.ms", RETENTION_MS).await;
            sleep(APPLYING).await;
            opening.await;
            let opened = shard.hosted(group).expect("it is open again");
            let knows_added = opened.replica_on(broker_id(added)).is_some();
            (knows_added, opened.config().retention_ms)
        });
        assert_eq!(reopened.await, Some((true, Some(RETENTION_MS))));
    }
}
