//! Push delivery: each mirrored topic has a subscription with its name, which the standby copies.
//!
//! The brokers' own supervisor starts each [`process`]. That runs the product's `Worker` over a simulated [`consumer`],
//! and calls the [`receiver`], which checks what arrives.

mod consumer;
mod process;
mod receiver;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use klamm_model::record_batch::BatchBuilder;
use klamm_push::GROUP_PREFIX;
use serde_json::{Value, json};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

pub(in super::super::super) use self::process::PUSH_PROGRAM;
use self::receiver::{Condition, Receiver};
use super::super::super::clients::Client;
use super::super::super::regions::Region;
use super::super::super::rules::Rules;
use super::super::super::world::World;
use super::super::Swarm;
use super::super::cluster::Outcome;
use super::super::ending::PATIENCE;
use super::super::plan::Step;
use super::super::workload::{WRITE_TIMEOUT, locate, produce};
use super::coordinator::GroupClient;
use super::ledger::{Ledger, PlacedRecord};
use super::{LOCAL, ORDERS, PARTITIONS, PAUSE, TOPICS, controller_of};

/// A name that is reserved for examples. No real socket ever gets it.
const RECEIVER_HOST: &str = "receiver.example";
const CONCURRENCY: u32 = 8;

/// The subscriptions of both regions, and their receiver.
pub(super) struct PushDelivery {
    west: Rc<World>,
    ledger: Rc<RefCell<Ledger>>,
    receiver: Receiver,
    processes: RefCell<Vec<AbortHandle>>,
    /// The number of consumers that were started.
    member_count: Cell<u32>,
}

pub(super) fn add_settings(rules: &mut Rules) {
    rules.set(
        "klamm.cluster.secret",
        "c2ltdWxhdGVkIHNlY3JldCBvZiBib3RoIHJlZ2lvbnM=",
    );
    rules.set("klamm.push.allow", RECEIVER_HOST);
}

/// The group of a topic's subscription.
pub(super) fn group_of(topic: &str) -> String {
    format!("{GROUP_PREFIX}{topic}")
}

/// The body of `POST /push`. Orders are delivered one by one, and clicks in batches.
fn options_of(topic: &str, concurrency: u32) -> Value {
    let mut options = json!({
        "name": topic,
        "topic": topic,
        "to": format!("https://{RECEIVER_HOST}/{topic}"),
        "concurrency": concurrency,
        "timeout_ms": 2_000,
        "attempts": 3,
        "retry_pauses_ms": [100, 500],
        "patience_ms": 2_000,
        "dead_letters": LOCAL,
    });
    if topic != ORDERS {
        options["format"] = "cloudevents".into();
        options["batch"] = 5.into();
    }
    options
}

impl PushDelivery {
    pub(super) fn new(west: &Rc<World>, ledger: &Rc<RefCell<Ledger>>) -> Rc<Self> {
        let delivery = Rc::new(Self {
            west: west.clone(),
            ledger: ledger.clone(),
            receiver: Receiver::new(west, ledger),
            processes: RefCell::default(),
            member_count: Cell::new(0),
        });
        delivery.provide_program();
        delivery
    }

    /// Creates the subscriptions in the west, and gives each partition a first record.
    pub(super) async fn subscribe(&self) {
        let mut client = Client::new(&self.west, "first producer");
        for topic in TOPICS {
            let options = options_of(topic, CONCURRENCY);
            while self
                .command(Region::West, "POST /push", options.clone())
                .await
                != Outcome::Done
            {
                sleep(PAUSE).await;
            }
            for partition in 0..PARTITIONS {
                while self
                    .write_first_record(&mut client, topic, partition)
                    .await
                    .is_none()
                {
                    sleep(PAUSE).await;
                }
            }
        }
    }

    async fn write_first_record(
        &self,
        client: &mut Client,
        topic: &str,
        partition: i32,
    ) -> Option<()> {
        let mut leaders = locate(client, topic).await.into_iter();
        let leader = leaders.find(|leader| leader.group.partition.0 == partition)?;
        let mut batch = BatchBuilder::new();
        self.ledger
            .borrow_mut()
            .append_record(&mut batch, self.west.wall());
        let batch = batch.build().to_bytes();
        produce(client, topic, leader, batch, WRITE_TIMEOUT)
            .await
            .map(drop)
    }

    /// Waits until the east has the subscriptions, and offsets behind the first records. From then on, these records
    /// must not be delivered again.
    pub(super) async fn await_copy(&self) {
        let east = self.west.in_region(Region::East);
        for topic in TOPICS {
            let mut coordinator = self.group_client(&east, group_of(topic), "observer");
            loop {
                let offsets = coordinator
                    .committed(topic, Vec::from_iter(0..PARTITIONS))
                    .await;
                let advanced = offsets
                    .iter()
                    .flatten()
                    .filter(|offset| offset.commit.offset > 0);
                if advanced.count() == PARTITIONS as usize
                    && east.operator.image().push(topic).is_some()
                {
                    break;
                }
                coordinator.client.back_off().await;
                sleep(PAUSE).await;
            }
        }
        self.receiver.refuse_first_records();
    }

    /// Call without faults, when the west is the primary. Checks that these records reach the receiver.
    pub(super) async fn check_delivered(&self, kept: &[PlacedRecord]) {
        let deadline = Instant::now() + PATIENCE;
        while let Some(record) = self.receiver.find_missing(kept) {
            assert!(
                Instant::now() < deadline,
                "push delivery skips a record: {record:?}"
            );
            for topic in TOPICS {
                self.change(Region::West, topic, "resume").await;
            }
            sleep(4 * PAUSE).await;
        }
        self.west.note(self.receiver.summary());
    }

    /// Call when the regions are separate clusters. Deletes all subscriptions, which ends the processes.
    pub(super) async fn unsubscribe(&self) {
        let deadline = Instant::now() + PATIENCE;
        for region in Region::BOTH {
            let world = self.west.in_region(region);
            for topic in TOPICS {
                while world.operator.image().push(topic).is_some() {
                    assert!(
                        Instant::now() < deadline,
                        "a subscription cannot be deleted"
                    );
                    self.change(region, topic, "delete").await;
                    sleep(PAUSE).await;
                }
            }
        }
        let have_ended = |_: &World| self.processes.borrow().iter().all(AbortHandle::is_finished);
        assert!(
            self.west.wait_for(PATIENCE, have_ended).await,
            "a process of push delivery is left"
        );
    }

    async fn change(&self, region: Region, name: &str, change: &str) {
        let line = format!("POST /push/{name}/{change}");
        self.command(region, &line, Value::Null).await;
    }

    async fn command(&self, region: Region, line: &str, body: Value) -> Outcome {
        let world = self.west.in_region(region);
        world.ask_admin(controller_of(&world), line, body).await
    }

    fn group_client(&self, world: &Rc<World>, group: String, member_id: &str) -> GroupClient {
        GroupClient {
            client: Client::new(world, &format!("{group} {member_id}")),
            ledger: self.ledger.clone(),
            group,
            member_id: member_id.to_owned(),
        }
    }
}

impl Swarm {
    /// `klamm push pause`, `resume` or `rotate`.
    pub(in super::super) async fn change_push(&self, step: &Step) {
        self.push()
            .change(step.region(), step.text("topic"), step.text("change"))
            .await;
    }

    /// `klamm push create --replace`, which keeps the position.
    pub(in super::super) async fn replace_push(&self, step: &Step) {
        let mut options = options_of(step.text("topic"), step.number("concurrency"));
        options["replace"] = true.into();
        self.push()
            .command(step.region(), step.action.route, options)
            .await;
    }

    /// Kills one process. Its broker starts another.
    pub(in super::super) async fn kill_worker(&self, _: &Step) {
        let mut processes = self.push().processes.borrow_mut();
        processes.retain(|process| !process.is_finished());
        if !processes.is_empty() {
            self.world.any_of(&processes).abort();
        }
    }

    pub(in super::super) async fn disturb_receiver(&self, step: &Step) {
        let receiver = &self.push().receiver;
        receiver.condition.set(Condition::named(step.text("is")));
        sleep(step.time("for")).await;
        receiver.condition.set(Condition::Good);
    }

    fn push(&self) -> &PushDelivery {
        let push = self.standby().push.as_ref();
        push.expect("other plans skip the steps of push delivery")
    }
}
