//! A standby: a second cluster in the east, with mirrors in both directions, as in `docs/standby.md`.
//!
//! The east is a swarm of its own, with the plan's faults that have `region=east`. So it has all checks of a single
//! cluster. In addition:
//!
//! - [`commands`] are given in either region, at any time.
//! - [`producers`] write in one region or in both, and one [`group`] reads and moves between them.
//! - In some plans, [`devices`] write too, and [`push`] delivery calls a receiver.
//! - The [`ledger`] follows each record from its producer or device to the group, and has the groups' [`commits`].
//! - In the west, the topics may have an [`archive`] and a table.
//! - The [`ending`] follows the manual until one region is the standby of the other again.

mod archive;
mod commands;
mod commits;
mod coordinator;
mod devices;
mod ending;
mod group;
mod ledger;
mod producers;
mod push;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::CreateAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use klamm_metadata::MirrorLink;
use serde_json::{Value, json};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use self::devices::Devices;
use self::ledger::Ledger;
pub(in super::super) use self::push::PUSH_PROGRAM;
use self::push::PushDelivery;
use super::super::clients::{Client, admin, text};
use super::super::network::CLIENT_PORT;
use super::super::regions::Region;
use super::super::rules::Rules;
use super::super::standing::METADATA;
use super::super::world::World;
use super::actions::DAYS_PASS;
use super::cluster::Outcome;
use super::ending::PATIENCE;
use super::plan::{Feature, Plan};
use super::{FOUNDING, Swarm, pace_of, rules_of, start_cluster};

/// The topics that are mirrored. They keep all committed records, even if they are compacted: each has its own key.
pub(in super::super) const TOPICS: [&str; 2] = [ORDERS, CLICKS];
/// Its producers are idempotent.
const ORDERS: &str = "orders";
/// Its producers are not, except in transactions.
const CLICKS: &str = "clicks";
/// Where `resync` saves the records of each of the [`TOPICS`].
const UNMIRRORED: [&str; 2] = ["orders.unmirrored", "clicks.unmirrored"];
/// A topic that each region has for itself. It gets dead letters, and the first records of devices.
const LOCAL: &str = "local";
const PARTITIONS: i32 = 2;
const GROUP: &str = "billing";
/// The default of `offsets.retention.minutes`.
const OFFSETS_RETENTION_DAYS: u32 = 7;
/// The pause before the operator repeats a command.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Standby {
    /// The cluster that begins as the standby.
    pub(super) east: Rc<Swarm>,
    ledger: Rc<RefCell<Ledger>>,
    devices: Option<Rc<Devices>>,
    push: Option<Rc<PushDelivery>>,
    /// The regions in which the producers run.
    producing: RefCell<Vec<Region>>,
    /// Where the group should run.
    placement: Cell<group::Placement>,
    clients: RefCell<Vec<AbortHandle>>,
}

impl Standby {
    /// Starts the second cluster, and creates the topics and both mirrors.
    pub(super) async fn found(west: &Rc<World>, plan: &Plan) -> Self {
        let plan = plan.of_standby();
        let east = west.add_region(rules_of(&plan), pace_of(&plan));
        start_cluster(&east).await;
        let ledger = Rc::default();
        let devices = plan
            .has(Feature::Devices)
            .then(|| Devices::new(west, &ledger));
        let push = plan
            .has(Feature::Push)
            .then(|| PushDelivery::new(west, &ledger));
        let founding = async {
            create_topics(west, &plan).await;
            // The pipeline is older than its standby.
            if let Some(devices) = &devices {
                devices.write_at_each_broker(&[LOCAL]).await;
            }
            if let Some(push) = &push {
                push.subscribe().await;
            }
            mirror_each_other(west, &east).await;
        };
        let founded = timeout(FOUNDING, founding).await;
        founded.expect("two healthy clusters can mirror each other");
        if let Some(devices) = &devices {
            devices.check_each_broker_accepts().await;
        }
        if let Some(push) = &push {
            let copied = timeout(PATIENCE, push.await_copy()).await;
            copied.expect("a standby copies subscriptions and their offsets");
        }
        Self {
            east: Swarm::new(east, plan, None),
            ledger,
            devices,
            push,
            producing: RefCell::new(vec![Region::West]),
            placement: Cell::default(),
            clients: RefCell::default(),
        }
    }

    fn world(&self, region: Region) -> Rc<World> {
        self.east.world.in_region(region)
    }

    /// A topic's link in the newest metadata of a region.
    fn link(&self, region: Region, topic: &str) -> Option<Arc<MirrorLink>> {
        self.world(region).operator.image().link_of(topic).cloned()
    }

    /// Whether a region appends the records of its producers itself.
    fn takes_writes(&self, region: Region, topic: &str) -> bool {
        let image = self.world(region).operator.image();
        let link = image.link_of(topic);
        image.topic(topic).is_some() && link.is_none_or(|link| link.phase.takes_writes())
    }

    /// Gives a command to a region's mirror.
    async fn command(&self, region: Region, action: &str, body: Value) -> Outcome {
        let world = self.world(region);
        world.note(format!("operator: {action} {body}"));
        let line = format!("POST /mirrors/{}/{action}", region.other().name());
        world.ask_admin(controller_of(&world), &line, body).await
    }
}

/// The broker that gets a command. Sometimes it is not the controller, or no longer.
fn controller_of(world: &World) -> usize {
    let controller = world.leader_of(METADATA).filter(|_| !world.one_in(10));
    controller.unwrap_or_else(|| world.any_broker())
}

/// Adds the brokers' settings for the features of a standby.
pub(super) fn add_settings(rules: &mut Rules, plan: &Plan) {
    if plan.has(Feature::Devices) {
        devices::add_settings(rules);
    }
    if plan.has(Feature::Push) {
        push::add_settings(rules);
    }
    if plan.has(Feature::TopicAcls) {
        rules.set("super.users", "User:nobody");
        rules.set("allow.everyone.if.no.acl.found", true);
    }
}

async fn create_topics(west: &Rc<World>, plan: &Plan) {
    for topic in TOPICS {
        admin::create(&mut Client::new(west, "admin"), (topic, PARTITIONS)).await;
        while admin::try_to_configure(west, topic, "retention.ms", "-1").await != Some(0) {
            sleep(PAUSE).await;
        }
    }
    for region in Region::BOTH {
        let mut client = Client::new(&west.in_region(region), "admin");
        if plan.has(Feature::Devices) || plan.has(Feature::Push) {
            admin::create(&mut client, (LOCAL, 1)).await;
        }
        if plan.has(Feature::TopicAcls) {
            allow_everyone(&mut client).await;
        }
    }
}

/// Gives the mirrored topics an ACL, so that a fence does not lock out their readers. The saved records of a topic with
/// ACLs need one, too.
async fn allow_everyone(client: &mut Client) {
    const TOPIC: i8 = 2;
    const LITERAL: i8 = 3;
    const ALL_OPERATIONS: i8 = 2;
    const ALLOW: i8 = 3;
    let creations = TOPICS.into_iter().chain(UNMIRRORED).map(|topic| {
        AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(topic))
            .with_resource_pattern_type(LITERAL)
            .with_principal(text("User:*"))
            .with_host(text("*"))
            .with_operation(ALL_OPERATIONS)
            .with_permission_type(ALLOW)
    });
    let request = CreateAclsRequest::default().with_creations(creations.collect());
    loop {
        if let Some(response) = client.call_any(2, &request).await
            && response.results.iter().all(|result| result.error_code == 0)
        {
            return;
        }
        sleep(PAUSE).await;
    }
}

async fn mirror_each_other(west: &Rc<World>, east: &Rc<World>) {
    for world in [east, west] {
        while create_mirror(world).await != Outcome::Done {
            sleep(PAUSE).await;
        }
        let has_topics = |world: &World| {
            let image = world.operator.image();
            TOPICS.iter().all(|topic| image.topic(topic).is_some())
        };
        world.wait_for(FOUNDING, has_topics).await;
    }
}

/// Creates the mirror of the other region, which is named after it.
async fn create_mirror(world: &Rc<World>) -> Outcome {
    let source = world.rules.region.other();
    let addresses = world.in_region(source).in_use().into_iter();
    let addresses = addresses.map(|place| format!("{}:{CLIENT_PORT}", source.address_of(place)));
    let options = json!({
        "name": source.name(),
        "source": {"bootstrap": Vec::from_iter(addresses)},
        "topics": TOPICS,
        "groups": [GROUP, push::group_of(ORDERS), push::group_of(CLICKS)],
        "forward": true,
        "skip_existing": true,
    });
    world
        .ask_admin(controller_of(world), "POST /mirrors", options)
        .await
}

impl Swarm {
    /// Starts the producers and the group of the mirrored topics.
    pub(super) fn start_standby_clients(&self, standby: &Rc<Standby>) {
        let world = &self.world;
        let mut steps = self.plan.steps.iter();
        standby.ledger.borrow_mut().may_lack_offsets |= steps.any(|step| {
            step.action.name == DAYS_PASS && step.number::<u32>("days") >= OFFSETS_RETENTION_DAYS
        });
        let protocol = match self.plan.has(Feature::ClassicGroup) {
            true => group::Protocol::Classic,
            false => group::Protocol::Consumer,
        };
        let mut clients = standby.clients.borrow_mut();
        clients.push(world.spawn(standby.clone().run_group(protocol)));
        for region in Region::BOTH {
            clients.push(world.spawn(standby.clone().produce_orders(region)));
            clients.push(world.spawn(standby.clone().produce_clicks(region)));
            if self.plan.has(Feature::Transactions) {
                clients.push(world.spawn(standby.clone().run_transactions(region)));
            }
            if let Some(devices) = &standby.devices {
                let http = devices.clone().run_http_device(standby.clone(), region);
                let mqtt = devices.clone().run_mqtt_device(standby.clone(), region);
                clients.extend([world.spawn(http), world.spawn(mqtt)]);
            }
        }
    }

    /// Panics unless the plan has a standby.
    fn standby(&self) -> &Rc<Standby> {
        let standby = self.standby.as_ref();
        standby.expect("other plans skip the steps of a standby")
    }

    /// The swarm of a region. Call it on that of the west.
    pub(super) fn in_region(&self, region: Region) -> &Self {
        match region {
            Region::West => self,
            Region::East => &self.standby().east,
        }
    }
}
