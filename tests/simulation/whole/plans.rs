//! The invariants of the planner, checked in each of its rounds against what the controller knew.

use std::rc::Rc;
use std::sync::Arc;

use klamm_metadata::{Duty, MetadataImage, MetadataRecord, PartitionImage};
use klamm_model::BrokerId;
use klamm_operations::{Presence, Query, Round, Snapshot};

use super::operator::transitions::Transition;
use super::world::World;

impl World {
    /// Checks a round of the controller at `place`.
    pub(super) fn check_round(self: &Rc<Self>, place: usize, snapshot: &Snapshot, round: &Round) {
        for record in &round.records {
            self.note(format!("{}: plans {record:?}", place + 1));
            check_record(snapshot, record);
        }
        check_moves_count(snapshot);
        for goal in &round.started {
            self.passed(Transition::Move(*goal), place);
        }
    }
}

/// Checks a record that starts, changes or cancels a move.
fn check_record(snapshot: &Snapshot, record: &MetadataRecord) {
    let MetadataRecord::Partition { topic, index, .. } = record else {
        return;
    };
    let later = with_records(snapshot, [record.clone()]);
    let [before, after] = [snapshot, &later].map(|snapshot| {
        let topic = snapshot.image.topic_by_id(*topic);
        topic
            .and_then(|topic| topic.partition(*index))
            .expect("the partition exists")
    });
    let is_reached = |id: &BrokerId| is_reached(snapshot, *id);
    let reached = |partition| target(partition).into_iter().filter(is_reached).count();
    assert!(
        reached(after) >= reached(before).max(1),
        "a plan gives up reachable replicas: {before:?} becomes {after:?}"
    );
    assert!(
        before
            .replicas
            .iter()
            .all(|replica| after.replicas.contains(replica)),
        "a plan deletes a replica before the group has let it go: {before:?} becomes {after:?}"
    );
    assert_eq!(
        target(after).len(),
        target(before).len(),
        "a plan keeps the number of replicas"
    );
    for new in after
        .broker_ids()
        .filter(|id| before.replica_on(*id).is_none())
    {
        let may_receive = is_reached(&new) && snapshot.image.duty(new) == Duty::Full;
        assert!(may_receive, "a plan gives broker {} a replica", new.0);
    }
}

/// Checks that moves in progress count as done: if nothing will be left to do after them, nothing
/// more is planned now.
fn check_moves_count(snapshot: &Snapshot) {
    let completed = completions(&snapshot.image);
    // A move to a broker that is away may have to be changed.
    let are_all_reached = snapshot.brokers.keys().all(|id| is_reached(snapshot, *id));
    if completed.is_empty() || !are_all_reached {
        return;
    }
    let planned = |snapshot: &Snapshot| Query::Balance.answer(snapshot).body["moves"].take();
    let later = planned(&with_records(snapshot, completed));
    if later.as_array().is_some_and(Vec::is_empty) {
        let now = planned(snapshot);
        assert_eq!(now, later, "moves in progress are not counted");
    }
}

fn is_reached(snapshot: &Snapshot, broker: BrokerId) -> bool {
    matches!(
        snapshot.brokers.get(&broker),
        Some(Presence::Reached { .. })
    )
}

/// The brokers of a partition after its reassignment.
pub(super) fn target(partition: &PartitionImage) -> Vec<BrokerId> {
    partition.target().map(|replica| replica.broker).collect()
}

/// The records that complete all reassignments.
fn completions(image: &MetadataImage) -> Vec<MetadataRecord> {
    let records = image.topics().flat_map(|topic| {
        let partitions = topic.partition_indexes().zip(&topic.partitions);
        let moving = partitions.filter(|(_, partition)| partition.is_reassigning());
        moving.map(move |(index, partition)| {
            MetadataRecord::partition(topic.id, index, partition.completed())
        })
    });
    records.collect()
}

fn with_records(
    snapshot: &Snapshot,
    records: impl IntoIterator<Item = MetadataRecord>,
) -> Snapshot {
    let mut image = MetadataImage::clone(&snapshot.image);
    for record in records {
        image.apply(&record).expect("it was decided on this image");
    }
    Snapshot {
        image: Arc::new(image),
        ..snapshot.clone()
    }
}
