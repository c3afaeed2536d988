//! Looks into a broker after each poll of its tasks. Tells the [oracle](super::oracle) what the broker
//! leads, shows and has applied, and starts the [faults](super::targeted) that aim at these moments.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use klamm_broker::server::SimulatedBroker;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::Shard;
use klamm_metadata::LOG_STARTS_LEVEL;
use klamm_model::{LeaderEpoch, Offset, RecordBatch, Timestamp};
use klamm_storage::{Log, ReadError};

use super::operator::transitions::Transition;
use super::rules::Sabotage;
use super::standing::METADATA;
use super::swarm::{NAMES, standby};
use super::world::World;

/// What was last seen of one process.
pub(super) struct Observer {
    place: usize,
    replicas: BTreeMap<Group, SeenReplica>,
    applied: Offset,
}

struct SeenReplica {
    /// A partition that leaves the broker and returns is another replica.
    partition: Weak<Partition>,
    leads: Option<LeaderEpoch>,
    epoch: LeaderEpoch,
    start: Offset,
    shown: Offset,
    end: Offset,
    is_joint: bool,
}

impl Observer {
    pub(super) fn new(place: usize) -> Self {
        Self {
            place,
            replicas: BTreeMap::new(),
            applied: Offset::ZERO,
        }
    }

    pub(super) fn observe(&mut self, world: &Rc<World>, broker: &SimulatedBroker) {
        for partition in broker.shard().all_partitions() {
            self.observe_replica(world, broker.shard(), &partition);
        }
        let applied = broker.applied();
        if std::mem::replace(&mut self.applied, applied) != applied {
            let image = broker.shard().image();
            let mut oracle = world.oracle.borrow_mut();
            let metadata = broker.shard().metadata();
            let is_visible = applied <= oracle.end_of(metadata.group());
            let has_disk_fault = world.hosts[self.place].has_disk_fault.get();
            assert!(
                is_visible || has_disk_fault,
                "metadata are applied before they are committed"
            );
            // Otherwise the image may contain the next changes already.
            if applied == metadata.driver().high_watermark() {
                oracle.applied(applied, Arc::clone(&image));
            }
            drop(oracle);
            world.notice_transitions(self.place, applied, image);
            world
                .model
                .borrow_mut()
                .follow(&world.operator.image(), world.wall());
        }
    }

    fn observe_replica(&mut self, world: &Rc<World>, shard: &Shard, partition: &Rc<Partition>) {
        let place = self.place;
        let group = partition.group();
        let id = partition.id();
        let new = || SeenReplica {
            partition: Rc::downgrade(partition),
            leads: None,
            epoch: partition.driver().leader_epoch(),
            start: Offset::ZERO,
            shown: Offset::ZERO,
            end: Offset::ZERO,
            is_joint: false,
        };
        let seen = self.replicas.entry(group).or_insert_with(new);
        if seen.partition.as_ptr() != Rc::as_ptr(partition) {
            *seen = new();
        }
        let visible = match group {
            METADATA => shard.metadata_end(),
            _ => partition.driver().high_watermark(),
        };
        let is_compacted = world.may_compact(partition);
        let mut driver = partition.driver_mut();
        if driver.offline().is_some() {
            return;
        }
        let end = driver.log_end_offset();
        assert!(
            visible >= seen.shown,
            "{}: {id} hides records again",
            place + 1
        );
        let elections = driver.members().unclean_elections;
        if world.oracle.borrow().has_missed_cut(group, elections) {
            return;
        }
        if is_after_cut(shard, group, elections) {
            let mut oracle = world.oracle.borrow_mut();
            oracle.continues_after_cut(group, elections, end);
        }
        // Retention may delete the records of an earlier leader at the moment at which they become visible.
        if driver.log_start_offset() > Offset::ZERO && world.rules.compacts {
            let mut oracle = world.oracle.borrow_mut();
            oracle.shows_compacted(group, driver.log_start_offset().min(visible));
        }
        let from = seen.shown.max(driver.log_start_offset());
        let shown = visible.min(end);
        if shown > from
            && let Ok(batches) = batches(driver.log_mut(), from, shown)
        {
            let mut oracle = world.oracle.borrow_mut();
            match is_compacted {
                true => oracle.shows_compacted(group, shown),
                false => oracle.shows(group, &batches),
            }
            world
                .model
                .borrow_mut()
                .shows(group, &batches, world.wall());
            seen.shown = shown;
        }
        if let Some(state) = driver.archive() {
            world
                .model
                .borrow_mut()
                .note_archived(group, state.end().get());
        }
        let start = driver.log_start_offset();
        if std::mem::replace(&mut seen.start, start) != start {
            world.note(format!("{}: {id} starts at {start}", place + 1));
            let mut model = world.model.borrow_mut();
            model.check_local_start(group, start.get(), world.wall());
            if shard.image().level() < LOG_STARTS_LEVEL {
                model.note_unreplicated_start(group, start.get());
            }
        }
        if std::mem::replace(&mut seen.end, end) > end {
            world.note(format!("{}: truncates {id} to {end}", place + 1));
            world.oracle.borrow_mut().corrections += 1;
            world.target_truncated_log(place, group);
        }
        let epoch = driver.leader_epoch();
        if std::mem::replace(&mut seen.epoch, epoch) != epoch {
            world.note(format!("{}: {id} is in epoch {}", place + 1, epoch.0));
        }
        let leads = driver.is_leader().then_some(epoch);
        match (std::mem::replace(&mut seen.leads, leads), leads) {
            (before, Some(epoch)) if before != leads => {
                world.note(format!("{}: leads {id} in epoch {}", place + 1, epoch.0));
                let life = world.hosts[place].life.get();
                world.oracle.borrow_mut().leads(group, epoch, (place, life));
                world.target_new_leader(place);
                if world.rules.sabotage == Some(Sabotage::ProducersAreForgotten) {
                    driver.log_mut().expire_producers(Timestamp(i64::MAX));
                }
            }
            (Some(_), None) => {
                world.note(format!("{}: no longer leads {id}", place + 1));
                world.target_deposed_leader(place);
            }
            _ => {}
        }
        let is_joint = leads.is_some() && driver.members().is_joint();
        if !std::mem::replace(&mut seen.is_joint, is_joint) && is_joint {
            world.passed(Transition::JointConfiguration, place);
        }
    }
}

/// Whether the unclean election with this number is a partition's last one, and has cut its log.
fn is_after_cut(shard: &Shard, group: Group, number: u64) -> bool {
    let last_election = || {
        let image = shard.image();
        let topic = image.topic_by_id(group.topic_id)?;
        topic.partition(group.partition)?.unclean_election
    };
    number > 0
        && last_election()
            .is_some_and(|election| election.number == number && election.cut.is_some())
}

impl World {
    /// Whether each replica of a partition may have removed other records.
    pub(super) fn may_compact(&self, partition: &Partition) -> bool {
        let topic = &partition.id().topic;
        let has_policy = topic.is_internal()
            || NAMES.contains(&topic.as_str())
            || standby::TOPICS.contains(&topic.as_str());
        self.rules.compacts && partition.group() != METADATA && has_policy
    }
}

/// The batches of a log between two offsets.
pub(super) fn batches(
    log: &mut Log,
    from: Offset,
    end: Offset,
) -> Result<Vec<RecordBatch>, ReadError> {
    let mut batches = Vec::new();
    let mut next = from;
    while next < end {
        let read = log.read(next, end, 64 << 10, true)?;
        let mut bytes = read.records;
        assert!(
            read.next_offset > next,
            "nothing to read at {next} below {end}"
        );
        while !bytes.is_empty() {
            batches.push(RecordBatch::parse(&mut bytes).expect("a whole batch"));
        }
        next = read.next_offset;
    }
    Ok(batches)
}
