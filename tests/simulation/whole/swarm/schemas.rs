//! Clients that register schemas on all brokers.
//!
//! An acknowledged id has one meaning for good, and from then on no broker says that it is unknown.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::Swarm;
use super::cluster::admin_request;

/// Time until the registry works again, once the faults have ended.
const RECOVERY_TIME: Duration = Duration::from_secs(60);
const CLIENTS: u64 = 2;

/// The text of each acknowledged id.
pub(super) type AcknowledgedIds = RefCell<BTreeMap<i64, Value>>;

impl Swarm {
    pub(super) fn start_registrations(self: &Rc<Self>) {
        for nth in 1..=CLIENTS {
            let swarm = self.clone();
            self.world
                .start_client(&format!("registrar {nth}"), async move |client| {
                    while !client.is_ending() {
                        sleep(client.world.millis(1, 1_000)).await;
                        swarm.register_schema().await;
                    }
                });
        }
    }

    /// Checks that a schema can be registered, and that every broker has all acknowledged ones.
    pub(super) async fn check_schemas(self: &Rc<Self>) {
        let deadline = Instant::now() + RECOVERY_TIME;
        while !self.register_schema().await {
            assert!(Instant::now() < deadline, "no schemas can be registered");
            sleep(Duration::from_millis(500)).await;
        }
        let expected = self.schemas.borrow().clone();
        for place in self.world.in_use() {
            let all = self.ask_until(deadline, place, "GET /schemas").await;
            let all = all.as_array().expect("a list").iter();
            let stored: BTreeMap<_, _> = all
                .map(|version| (id_of(version), &version["schema"]))
                .collect();
            for (id, text) in &expected {
                assert_eq!(stored.get(id), Some(&text), "a schema is lost: id {id}");
            }
            // A second schema for an id would be skipped, even if nobody was told about it.
            let status = self
                .ask_until(deadline, place, "GET /v1/metadata/status")
                .await;
            assert_eq!(status["skipped_records"], 0);
        }
    }

    /// Returns whether the registration was acknowledged.
    async fn register_schema(self: &Rc<Self>) -> bool {
        let world = &self.world;
        let name = format!("s{}", world.below(u64::MAX));
        let schema = json!({"type": "fixed", "name": name, "size": 1});
        let request = format!("POST /subjects/{name}/versions");
        let registering = self.ask_registry(
            world.any_broker(),
            &request,
            json!({"schema": schema.to_string()}),
        );
        let Ok(Some(version)) = timeout(world.millis(10, 3_000), registering).await else {
            return false;
        };
        let id = id_of(&version);
        world.note(format!("{name} has the id {id}"));
        let earlier = self
            .schemas
            .borrow_mut()
            .insert(id, version["schema"].clone());
        assert_eq!(earlier, None, "an id is assigned twice: {id}");
        for place in world.in_use() {
            world.spawn(self.clone().expect_schema(place, version.clone()));
        }
        true
    }

    async fn expect_schema(self: Rc<Self>, place: usize, version: Value) {
        let request = format!("GET /schemas/ids/{}", id_of(&version));
        if let Some(found) = self.ask_registry(place, &request, Value::Null).await {
            assert_eq!(found, version);
        }
    }

    async fn ask_until(&self, deadline: Instant, place: usize, line: &str) -> Value {
        loop {
            if let Some(body) = self.ask_registry(place, line, Value::Null).await {
                return body;
            }
            assert!(
                Instant::now() < deadline,
                "a registry stays unavailable: at {}",
                place + 1
            );
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// The body of the response; `None` if the broker is down or unavailable. Any other error fails the simulation.
    async fn ask_registry(&self, place: usize, line: &str, body: Value) -> Option<Value> {
        let request = admin_request(line, &body);
        let asking = async |broker: SimulatedBroker| broker.ask_registry(request).await;
        let response = self.world.at_broker(place, asking).await?;
        let body: Value = serde_json::from_slice(&response.body).expect("JSON");
        if response.status == 500 {
            self.world.note(format!("{}: {line}: {body}", place + 1));
            return None;
        }
        assert_eq!(
            response.status,
            200,
            "the registry fails: at {}: {line}: {body}",
            place + 1
        );
        Some(body)
    }
}

fn id_of(version: &Value) -> i64 {
    version["id"].as_i64().expect("a number")
}
