//! Simulations of a mirror. A forgotten producer writes at the [`source`] until it is fenced. Some write again
//! whenever the fence is lifted.

mod late_export;
mod refusals;
mod source;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::mirror::{
    MirrorCommand, MirrorOptions, SourceAccess, TopicState, TopicStatus,
};
use klamm_data_plane::peer::Group;
use klamm_metadata::MirrorPhase;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{Offset, PartitionIndex, ProducerEpoch, ProducerId, RecordBatch};
use klamm_simulation::Tally;
use klamm_simulation::history::event::{Event, Partition, Value};
use klamm_simulation::history::payload;
use klamm_storage::Crash;
use tokio::time::sleep;

use self::source::{EPOCH, Source, TOPIC};
use super::clients::producer;
use super::host::WALL;
use super::network::{CLIENT_PORT, OUTSIDE};
use super::observer::batches;
use super::regions::Region;
use super::standing::METADATA;
use super::world::World;

const NAME: &str = "old";
const TROUBLE: Duration = Duration::from_secs(25);
/// How long anything may take without faults.
const PATIENCE: Duration = Duration::from_secs(120);
/// The numbers of the source's own producers in the history begin here.
const FORGOTTEN: u32 = 900_000;

struct MirrorRun {
    world: Rc<World>,
    source: Rc<Source>,
    /// The partition and the offset of each record that the source has acknowledged to its own producers.
    acknowledged: RefCell<BTreeMap<Value, (i32, i64)>>,
}

impl World {
    /// Promotes and reverts during faults. Each acknowledged record must be there once, at its offset. Returns how
    /// many of them were written through this cluster, and the faults and moves.
    pub(super) async fn run_with_moves(self: Rc<Self>) -> (usize, Tally) {
        let run = MirrorRun::begin(&self, false).await;
        if self.one_in(2) {
            run.source.limit_size(2_000_000);
        }
        let settings_before = run.source.own_settings();
        for index in [0, 1] {
            let produce = async move |client| {
                producer::run(client, 1 + index as u32, Partition::new(TOPIC, index)).await
            };
            self.start_client(&format!("producer {index}"), produce);
        }
        let operator = run.clone();
        let operating = self.spawn(async move {
            let mut settled = Some(MirrorPhase::Following);
            loop {
                sleep(operator.world.millis(200, 3_000)).await;
                let phase = operator.phase();
                if matches!(phase, Some(MirrorPhase::Following | MirrorPhase::Promoted))
                    && std::mem::replace(&mut settled, phase) != phase
                {
                    operator.world.count("moves");
                }
                operator
                    .command(if operator.phase() == Some(MirrorPhase::Promoted) {
                        "revert"
                    } else {
                        "promote"
                    })
                    .await;
            }
        });
        run.trouble().await;
        operating.abort();
        // Its last command may still be on its way.
        sleep(Duration::from_secs(10)).await;
        run.promote().await;
        self.await_clients().await;
        let written = run.check_acknowledged().await;
        run.command("unfence").await;
        assert_eq!(run.source.own_settings(), settings_before);
        (written, self.tally.borrow().clone())
    }

    /// All machines lose power as soon as the topic is promoted. No record of the source may be missing.
    pub(super) async fn run_with_a_blackout(self: Rc<Self>) {
        let run = MirrorRun::begin(&self, false).await;
        // After a blackout, a partition waits for all its replicas, so none may stay cut off.
        self.heal().await;
        run.promote().await;
        self.in_use()
            .into_iter()
            .for_each(|place| self.end(place, Crash::PowerLoss));
        self.oracle.borrow_mut().forget_records();
        run.check_acknowledged().await;
    }

    /// The source compacts or loses records. Each partition must have what the source has, or be stopped. Returns
    /// how many are stopped.
    pub(super) async fn run_with_a_changing_source(self: Rc<Self>) -> usize {
        let is_compacted = self.one_in(2);
        let run = MirrorRun::begin(&self, is_compacted).await;
        let changer = run.clone();
        let world = self.clone();
        self.spawn(async move {
            while !world.is_healed.get() {
                changer.change_source();
                sleep(world.millis(100, if is_compacted { 500 } else { 40_000 })).await;
            }
        });
        run.trouble().await;
        let status = run.until("the mirror has caught up or stopped", |status| {
            status.partitions.iter().all(|partition| {
                partition.reason.as_ref().map_or(
                    partition.end == partition.source_end && partition.end.is_some(),
                    |reason| reason.starts_with("diverged"),
                )
            })
        });
        let partitions = status.await.partitions;
        // The status includes batches that still wait for the leader's disk.
        sleep(Duration::from_secs(1)).await;
        let mut stopped = 0;
        for partition in partitions {
            let here = run.log(partition.partition).await;
            let there = run.source.logs[partition.partition as usize]
                .borrow()
                .clone();
            let is_copied = |batch: &RecordBatch| {
                here.iter().any(|local_batch| {
                    local_batch.base_offset() == batch.base_offset()
                        && local_batch.header().checksum() == batch.header().checksum()
                })
            };
            let mut due = there
                .iter()
                .filter(|batch| Some(batch.next_offset().get()) <= partition.end);
            assert!(
                partition.reason.is_some() || due.all(is_copied),
                "partition {} differs, and follows",
                partition.partition
            );
            assert!(
                partition.reason.is_none() || !is_compacted,
                "compaction has stopped a partition"
            );
            stopped += usize::from(partition.reason.is_some());
        }
        stopped
    }
}

impl MirrorRun {
    /// Starts the brokers and the source, and creates the mirror.
    async fn begin(world: &Rc<World>, is_compacted: bool) -> Rc<Self> {
        let run = Rc::new(Self {
            world: world.clone(),
            source: Rc::default(),
            acknowledged: RefCell::default(),
        });
        run.source.is_compacted.set(is_compacted);
        run.source.listen(world);
        world
            .in_use()
            .into_iter()
            .for_each(|place| world.start(place));
        for index in [0, 1] {
            world.spawn(run.clone().write_at_source(index));
        }
        let source = SourceAccess {
            bootstrap: vec![format!(
                "{}:{CLIENT_PORT}",
                Region::West.address_of(OUTSIDE)
            )],
            ..SourceAccess::default()
        };
        let options = MirrorOptions {
            name: Some(NAME.to_owned()),
            source: Some(source),
            topics: Some(vec![TOPIC.to_owned()]),
            forward: Some(true),
            ..MirrorOptions::default()
        };
        let is_formed =
            |world: &World| world.operator.image().broker_count() == world.rules.founders;
        assert!(
            world.wait_for(PATIENCE, is_formed).await,
            "there is no cluster"
        );
        while run.phase().is_none() {
            assert!(world.elapsed() < PATIENCE, "there is no mirror topic");
            let options = options.clone();
            let created = world
                .at_broker(world.any_broker(), async |broker| {
                    broker.create_mirror(options).await
                })
                .await;
            world.note(format!("create: {created:?}"));
            sleep(Duration::from_millis(300)).await;
        }
        run
    }

    /// Its producers have the lowest ids, as those of a new cluster would.
    async fn write_at_source(self: Rc<Self>, index: i32) {
        let partition = Partition::new(TOPIC, index);
        let mut sequence = 0;
        let gives_up = !self.world.one_in(8);
        for number in 0.. {
            let value = Value {
                producer: FORGOTTEN + index as u32,
                number,
            };
            let mut batch =
                BatchBuilder::new().producer(ProducerId(index.into()), ProducerEpoch(0), sequence);
            batch.append(
                WALL,
                Some(&number.to_be_bytes()),
                Some(&payload::payload(&partition, value, 0)),
                &[],
            );
            // A truncation takes the producer's state with it.
            match self.source.append(index, batch.build()) {
                Ok(offset) => drop(
                    self.acknowledged
                        .borrow_mut()
                        .insert(value, (index, offset.get())),
                ),
                Err(_) if gives_up => return,
                Err(_) => self.world.count("fenced writes"),
            }
            let log = self.source.logs[index as usize]
                .borrow()
                .iter()
                .rev()
                .map(|batch| *batch.header())
                .find(|header| header.producer_id().0 == i64::from(index));
            sequence = log.map_or(0, |last| last.last_sequence() + 1);
            sleep(self.world.millis(1, 80)).await;
        }
    }

    /// Removes an old batch from a compacted log, or the newest batches from another, as an unclean election does.
    fn change_source(&self) {
        let mut log = self.source.logs[self.world.below(2) as usize].borrow_mut();
        let length = log.len();
        if self.source.is_compacted.get() && length > 10 {
            log.remove(length - 6 - self.world.below(4) as usize);
        } else if length > 50 {
            self.world.note("source: truncated");
            log.truncate(length - 1 - self.world.below(4) as usize);
            self.restart_source();
        }
    }

    fn restart_source(&self) {
        self.world.reset_connections(OUTSIDE);
        self.world.count("resets of the source");
    }

    async fn trouble(self: &Rc<Self>) {
        let world = &self.world;
        let run = self.clone();
        world.spawn(world.clone().cause_faults());
        world.spawn(world.clone().watch_disks());
        world.spawn(async move {
            while !run.world.is_healed.get() {
                run.restart_source();
                sleep(run.world.millis(100, 6_000)).await;
            }
        });
        sleep(TROUBLE).await;
        world.heal().await;
    }

    fn phase(&self) -> Option<MirrorPhase> {
        self.world
            .operator
            .image()
            .link_of(TOPIC)
            .map(|link| link.phase)
    }

    async fn command(&self, action: &'static str) {
        let Some(controller) = self.world.leader_of(METADATA) else {
            return;
        };
        let command = MirrorCommand {
            quiet_ms: Some(0),
            hold_ms: Some(3_000),
            ..MirrorCommand::default()
        };
        let done = self.world.at_broker(controller, async move |broker| {
            broker.command_mirror(NAME, action, &command).await
        });
        self.world.note(format!("{action}: {:?}", done.await));
    }

    async fn promote(&self) {
        let deadline = self.world.elapsed() + PATIENCE;
        while self.phase() != Some(MirrorPhase::Promoted) {
            assert!(self.world.elapsed() < deadline, "the topic is not promoted");
            if self.phase() == Some(MirrorPhase::Following) {
                self.command("promote").await;
            }
            sleep(Duration::from_millis(
                if self.phase() == Some(MirrorPhase::Following) {
                    200
                } else {
                    1
                },
            ))
            .await;
        }
    }

    async fn until(&self, what: &str, holds: impl Fn(&TopicStatus) -> bool) -> TopicStatus {
        let deadline = self.world.elapsed() + PATIENCE;
        loop {
            sleep(Duration::from_secs(3)).await;
            let status = self
                .world
                .at_broker(self.world.any_broker(), async |broker| {
                    broker.mirrors().await
                })
                .await;
            let status = status.and_then(|mut all| all.mirrors.pop()?.topics.pop());
            match status {
                Some(status) if holds(&status) => return status,
                status => assert!(
                    self.world.elapsed() < deadline,
                    "not within {PATIENCE:?}: {what}: {status:?}"
                ),
            }
        }
    }

    /// The batches of a partition's leader.
    async fn log(&self, index: i32) -> Vec<RecordBatch> {
        let topic_id = self
            .world
            .operator
            .image()
            .topic(TOPIC)
            .expect("it exists")
            .id;
        let group = Group {
            topic_id,
            partition: PartitionIndex(index),
        };
        assert!(
            self.world
                .wait_for(PATIENCE, |world| world.leader_of(group).is_some())
                .await,
            "there is no leader"
        );
        let leader = self.world.hosts[self.world.leader_of(group).expect("it leads")]
            .broker()
            .expect("it leads")
            .shard()
            .hosted(group)
            .expect("it leads");
        let mut driver = leader.driver_mut();
        assert!(
            driver.leader_epoch().0 > EPOCH + 1_000,
            "clients of the source would ignore this leader"
        );
        let end = driver.log_end_offset();
        batches(driver.log_mut(), Offset::ZERO, end).expect("the log is sound")
    }

    async fn check_acknowledged(&self) -> usize {
        let status = self
            .until("the source is fenced, or in use again", |status| {
                let is_in_use = status
                    .reason
                    .as_ref()
                    .is_some_and(|reason| reason.contains("stays open"));
                status.state == TopicState::Promoted && (status.fence.is_some() || is_in_use)
            })
            .await;
        let mut found = BTreeMap::new();
        for index in [0, 1] {
            for record in self
                .log(index)
                .await
                .iter()
                .flat_map(|batch| batch.records(1 << 20).expect("the log is sound"))
                .map(|record| record.expect("the log is sound"))
            {
                let value = payload::value(
                    &Partition::new(TOPIC, index),
                    &record.value.expect("the log is sound"),
                )
                .expect("a whole record");
                assert!(
                    found.insert(value, record.offset.get()).is_none(),
                    "{value:?} is there twice"
                );
            }
        }
        // A revert that has not ended well has left the source open for a while. The status has to tell these records.
        let promoted_at = |index: i32| {
            status.partitions[index as usize]
                .promoted_at
                .expect("it is promoted")
        };
        for (value, (index, offset)) in &*self.acknowledged.borrow() {
            if *offset >= promoted_at(*index) {
                assert!(
                    status
                        .reason
                        .as_ref()
                        .is_some_and(|reason| reason.starts_with("revert")),
                    "{value:?} was left behind"
                );
            } else {
                assert_eq!(found.get(value), Some(offset), "{value:?}");
            }
        }
        let history = self.world.history.borrow();
        let acknowledged = history.iter().filter_map(|entry| match entry.event {
            Event::Acknowledged { value, offset } => Some((value, offset)),
            _ => None,
        });
        acknowledged
            .map(|(value, offset)| assert_eq!(found.get(&value).copied(), offset, "{value:?}"))
            .count()
    }
}
