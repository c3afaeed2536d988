//! Periodic work of leaders for their partitions: reassignments move the members of a group to the
//! brokers in the metadata, draining brokers give up their leaderships, and preferred leaders get
//! theirs back.
//!
//! All of them compare the current state with the wanted one and take a single step. So work that was
//! interrupted, by a crash or a new leader, continues where it stopped.

use std::rc::Rc;

use klamm_control_plane::controller::{Controller, requests};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::Request;
use klamm_data_plane::shard::{Shard, leadership};
use klamm_data_plane::tasks;
use klamm_partition::assignment::{LeaderView, Step};

/// How many partitions hand over their leadership at the same time: each is without a leader for a
/// moment.
const TRANSFERS_MAX: usize = 50;

/// Takes the next step of each reassignment, for the partitions that this broker leads.
pub(crate) fn move_replicas(controller: &Rc<Controller>) {
    let shard = &controller.shard;
    for partition in shard.partitions() {
        match next_step(shard, &partition) {
            Some(Step::Change(members)) => {
                let brokers = partition.name(&members);
                tracing::debug!(partition = %partition.id(), brokers, "changing the group's members");
                let now = shard.clock.now();
                partition.drive(|driver, outcomes| driver.change_members(now, members, outcomes));
                shard.handle_pending(&partition);
            }
            Some(Step::HandOver(to)) => {
                shard.hand_over(partition.group(), to);
            }
            Some(Step::Complete(members)) => complete(controller, &partition, members),
            None => {}
        }
    }
    shard.peers.flush();
}

fn complete(controller: &Rc<Controller>, partition: &Rc<Partition>, members: Vec<u64>) {
    let controller = controller.clone();
    let id = partition.id().clone();
    let group = partition.group();
    tasks::spawn(async move {
        let request = Request::Reassigned { group, members };
        if let Err(refused) = requests::ask(&controller, request).await {
            tracing::warn!(partition = %id, %refused, "the controller has not recorded a completed reassignment yet");
        }
    });
}

fn next_step(shard: &Shard, partition: &Partition) -> Option<Step> {
    let driver = partition.driver();
    if !driver.is_leader() || !driver.can_change_members() {
        return None;
    }
    let image = shard.image();
    let topic = image.topic_by_id(partition.topic_id())?;
    let wanted = topic.partition(partition.id().partition)?;
    let standing = LeaderView {
        members: driver.members(),
        are_known: driver.members_are_known(),
        own: shard.node_id,
        is_ready: &|replica| {
            let holder = wanted.broker_of(replica.get());
            let can_lead = holder.is_some_and(|holder| {
                let group = partition.group();
                shard.peers.can_lead(holder, group)
            });
            can_lead && partition.has_caught_up(replica)
        },
    };
    standing.next_step(wanted)
}

/// Hands partitions over to other brokers, if this one's duty is not to lead.
pub(crate) fn follow_duty(shard: &Rc<Shard>) {
    leadership::follow_duty(shard, TRANSFERS_MAX);
}

/// Hands partitions over to their preferred leaders, if these have been reached for a while, have
/// caught up, and are able to lead.
pub(crate) fn restore_preferred_leaders(shard: &Rc<Shard>) {
    let config = shard.config();
    let cluster = config.cluster.as_ref();
    let Some(cluster) = cluster.filter(|cluster| cluster.restores_leaders) else {
        return;
    };
    let delay = cluster.settled_after;
    let image = shard.image();
    let now = shard.clock.now();
    let successors = shard.partitions().into_iter().filter_map(|partition| {
        let topic = image.topic_by_id(partition.topic_id())?;
        let wanted = topic.partition(partition.id().partition)?;
        let preferred = image.preferred_leader(wanted)?;
        let driver = partition.driver();
        let is_settled = !wanted.is_reassigning() && driver.can_change_members();
        if !driver.is_leader() || !is_settled || preferred == shard.node_id {
            return None;
        }
        let replica = partition.replica_on(preferred)?;
        let group = partition.group();
        let is_back = shard.peers.has_been_reached(preferred, delay, now)
            && shard.peers.can_lead(preferred, group)
            && image.duty(preferred).leads();
        (is_back && partition.has_caught_up(replica)).then_some((group, preferred))
    });
    let successors: Vec<_> = successors.take(TRANSFERS_MAX).collect();
    for (group, successor) in successors {
        shard.hand_over(group, successor);
    }
}
