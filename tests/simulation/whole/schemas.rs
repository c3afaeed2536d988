//! A simulation in which clients register schemas on all brokers during random faults. Then all brokers lose power.
//!
//! An acknowledged id has one meaning for good, and from then on no broker says that it is unknown.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use klamm_data_plane::peer::AdminRequest;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_model::Principal;
use klamm_storage::Crash;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::world::World;

const FAULTS_TIME: Duration = Duration::from_secs(20);
/// Time until registrations succeed again, once the faults have ended.
const RECOVERY_TIME: Duration = Duration::from_secs(30);
const CLIENTS: u64 = 3;

/// The text of each acknowledged id.
type AcknowledgedIds = Rc<RefCell<BTreeMap<i64, Value>>>;

impl World {
    /// Returns the number of acknowledged ids.
    pub(super) async fn run_with_schemas(self: Rc<Self>) -> usize {
        let acknowledged = AcknowledgedIds::default();
        self.in_use()
            .into_iter()
            .for_each(|place| self.start(place));
        self.spawn(self.clone().cause_faults());
        self.spawn(self.clone().watch_disks());
        for _ in 0..CLIENTS {
            self.spawn(self.clone().register_schemas(acknowledged.clone()));
        }
        sleep(FAULTS_TIME).await;
        self.heal().await;
        self.await_registrations(&acknowledged).await;
        self.in_use()
            .into_iter()
            .for_each(|place| self.end(place, Crash::PowerLoss));
        self.await_registrations(&acknowledged).await;

        let expected = acknowledged.borrow().clone();
        for place in self.in_use() {
            self.wait_for(RECOVERY_TIME, |world| world.hosts[place].broker().is_some())
                .await;
            let all = self
                .ask_registry(place, "GET /schemas", Value::Null)
                .await
                .expect("no faults are left");
            let all = all.as_array().expect("a list").iter();
            let stored: BTreeMap<_, _> = all
                .map(|version| (id_of(version), &version["schema"]))
                .collect();
            for (id, text) in &expected {
                assert_eq!(stored.get(id), Some(&text), "id {id}");
            }
            // A second schema for an id would be skipped, even if nobody was told about it.
            let status = self
                .ask_registry(place, "GET /v1/metadata/status", Value::Null)
                .await;
            assert_eq!(status.expect("no faults are left")["skipped_records"], 0);
        }
        expected.len()
    }

    async fn register_schemas(self: Rc<Self>, acknowledged: AcknowledgedIds) {
        loop {
            sleep(self.millis(1, 200)).await;
            let name = format!("s{}", self.below(u64::MAX));
            let schema = json!({"type": "fixed", "name": name, "size": 1});
            let request = format!("POST /subjects/{name}/versions");
            let registering = self.ask_registry(
                self.any_broker(),
                &request,
                json!({"schema": schema.to_string()}),
            );
            let Ok(Some(version)) = timeout(self.millis(10, 3_000), registering).await else {
                continue;
            };
            let id = id_of(&version);
            self.note(format!("{name} has the id {id}"));
            let earlier = acknowledged
                .borrow_mut()
                .insert(id, version["schema"].clone());
            assert_eq!(earlier, None, "the id {id} was assigned twice");
            for place in self.in_use() {
                self.spawn(self.clone().expect_schema(place, version.clone()));
            }
        }
    }

    async fn expect_schema(self: Rc<Self>, place: usize, version: Value) {
        let request = format!("GET /schemas/ids/{}", id_of(&version));
        if let Some(found) = self.ask_registry(place, &request, Value::Null).await {
            assert_eq!(found, version);
        }
    }

    async fn await_registrations(&self, acknowledged: &AcknowledgedIds) {
        let wanted = acknowledged.borrow().len() + 2 * CLIENTS as usize;
        let succeed = self
            .wait_for(RECOVERY_TIME, |_| acknowledged.borrow().len() >= wanted)
            .await;
        assert!(succeed, "no schemas can be registered");
    }

    /// The body of the response; `None` if the broker is down or unavailable. Any other error fails the simulation.
    async fn ask_registry(&self, place: usize, line: &str, body: Value) -> Option<Value> {
        let (method, target) = line.split_once(' ').expect("a method and a path");
        let request = AdminRequest {
            client: ForwardedClient {
                principal: Principal::anonymous(),
                by_token: false,
                address: ([127, 0, 0, 1], 1).into(),
            },
            method: method.to_owned(),
            target: target.to_owned(),
            body: body.to_string().into(),
        };
        let response = self
            .at_broker(place, async |broker: SimulatedBroker| {
                broker.ask_registry(request).await
            })
            .await?;
        let body: Value = serde_json::from_slice(&response.body).expect("JSON");
        if response.status == 500 {
            self.note(format!("{}: {line}: {body}", place + 1));
            return None;
        }
        assert_eq!(response.status, 200, "broker {}: {line}: {body}", place + 1);
        Some(body)
    }
}

fn id_of(version: &Value) -> i64 {
    version["id"].as_i64().expect("a number")
}
