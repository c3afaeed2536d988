//! A standby: a second cluster in the east, with mirrors in both directions, as in `docs/standby.md`.
//!
//! The east is a swarm of its own, with the plan's faults that have `region=east`. So it has all checks of a single
//! cluster. In addition:
//!
//! - [`commands`] are given in either region, at any time.
//! - [`producers`] write in one region or in both, and one [`group`] reads and moves between them.
//! - The [`ledger`] follows each record from its producer to the group.
//! - The [`ending`] follows the manual until one region is the standby of the other again.

mod commands;
mod ending;
mod group;
mod ledger;
mod producers;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_metadata::MirrorLink;
use serde_json::{Value, json};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use self::ledger::Ledger;
use super::super::clients::{Client, admin};
use super::super::network::CLIENT_PORT;
use super::super::regions::Region;
use super::super::standing::METADATA;
use super::super::world::World;
use super::cluster::Outcome;
use super::plan::{Feature, Plan};
use super::{FOUNDING, Swarm, pace_of, rules_of, start_cluster};

/// The topics that are mirrored. They keep all committed records, even if they are compacted: each has its own key.
pub(in super::super) const TOPICS: [&str; 2] = [ORDERS, CLICKS];
/// Its producers are idempotent.
const ORDERS: &str = "orders";
/// Its producers are not, except in transactions.
const CLICKS: &str = "clicks";
const PARTITIONS: i32 = 2;
const GROUP: &str = "billing";
/// The pause before the operator repeats a command.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Standby {
    /// The cluster that begins as the standby.
    pub(super) east: Rc<Swarm>,
    ledger: RefCell<Ledger>,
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
        let mirroring = timeout(FOUNDING, mirror_each_other(west, &east)).await;
        mirroring.expect("two healthy clusters can mirror each other");
        Self {
            east: Swarm::new(east, plan, None),
            ledger: RefCell::default(),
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

async fn mirror_each_other(west: &Rc<World>, east: &Rc<World>) {
    for topic in TOPICS {
        admin::create(&mut Client::new(west, "admin"), (topic, PARTITIONS)).await;
        while admin::try_to_configure(west, topic, "retention.ms", "-1").await != Some(0) {
            sleep(PAUSE).await;
        }
    }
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
        "groups": [GROUP],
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
        let mut clients = standby.clients.borrow_mut();
        clients.push(world.spawn(standby.clone().run_group()));
        for region in Region::BOTH {
            clients.push(world.spawn(standby.clone().produce_orders(region)));
            clients.push(world.spawn(standby.clone().produce_clicks(region)));
            if self.plan.has(Feature::Transactions) {
                clients.push(world.spawn(standby.clone().run_transactions(region)));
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
