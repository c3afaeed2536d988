//! Commands for the admin port, and the check that their responses are true.

use std::time::Duration;

use klamm_broker::server::SimulatedBroker;
use klamm_data_plane::peer::AdminRequest;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_model::{PartitionIndex, Principal};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::super::rules::broker_id;
use super::super::world::World;
use super::Swarm;
use super::plan::Step;

/// How long `klamm` waits for a response.
const TIMEOUT: Duration = Duration::from_secs(15);

/// What a client knows after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    Refused,
    Unknown,
}

/// A request with a line such as `GET /cluster`.
pub(super) fn admin_request(line: &str, body: &Value) -> AdminRequest {
    let (method, target) = line.split_once(' ').expect("a method and a path");
    AdminRequest {
        client: ForwardedClient {
            principal: Principal::anonymous(),
            by_token: false,
            address: ([127, 0, 0, 1], 1).into(),
        },
        method: method.to_owned(),
        target: target.to_owned(),
        body: if body.is_null() {
            String::new()
        } else {
            body.to_string()
        }
        .into(),
    }
}

impl World {
    pub(super) async fn ask_admin(&self, place: usize, line: &str, body: Value) -> Outcome {
        match self.query_admin(place, line, &body).await {
            Ok(_) => Outcome::Done,
            Err(outcome) => outcome,
        }
    }

    /// Like [`ask_admin`](Self::ask_admin), but returns the body of a successful response.
    pub(super) async fn query_admin(
        &self,
        place: usize,
        line: &str,
        body: &Value,
    ) -> Result<Value, Outcome> {
        let request = admin_request(line, body);
        let asking = self.at_broker(place, async |broker: SimulatedBroker| {
            broker.ask_admin(request).await
        });
        let Ok(Some(Some(response))) = timeout(TIMEOUT, asking).await else {
            self.note(format!("{}: {line}: no response", place + 1));
            return Err(Outcome::Unknown);
        };
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let reasons = match body.is_null() {
            true => String::from_utf8_lossy(&response.body).replace('\n', " "),
            false => body["reasons"].to_string(),
        };
        self.note(format!(
            "{}: {line}: {} {reasons}",
            place + 1,
            response.status
        ));
        match response.status {
            200 => Ok(body),
            404 | 409 | 421 => Err(Outcome::Refused),
            // Its topics may be missing.
            400 if ["POST /replays", "POST /push"].contains(&line)
                || line.starts_with("POST /mirrors") =>
            {
                Err(Outcome::Refused)
            }
            // With 424, the source of a mirror does not answer.
            424 | 503 => Err(Outcome::Unknown),
            status => panic!("the admin port fails: {line}: {status} {body}"),
        }
    }

    /// Whether `klamm cluster health` passes on a broker.
    pub(super) async fn is_healthy_at(&self, place: usize) -> bool {
        self.ask_admin(place, "GET /cluster/health", Value::Null)
            .await
            == Outcome::Done
    }

    /// Waits until `klamm cluster health` has passed on every broker.
    pub(in super::super) async fn await_health(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        for place in self.in_use() {
            while !self.is_healthy_at(place).await {
                assert!(
                    Instant::now() < deadline,
                    "health fails without a fault: at {}",
                    place + 1
                );
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

impl Swarm {
    /// Moves a partition, and keeps its number of replicas.
    pub(super) async fn reassign(&self, step: &Step) {
        let world = &self.world;
        let name = step.text("topic");
        let index = PartitionIndex(step.number("partition"));
        let target = || {
            let image = world.operator.image();
            let partition = image.topic(name)?.partition(index)?;
            Some(partition.target().count())
        };
        let ids = step
            .text("to")
            .split(',')
            .map(|id| id.parse().expect("an id"));
        let ids: Vec<i32> = ids.take(target().unwrap_or(3)).collect();
        let body = json!({"partitions": [{"topic": name, "partition": index.0, "replicas": ids}]});
        world
            .ask_admin(world.any_broker(), step.action.route, body)
            .await;
    }

    pub(super) async fn cancel(&self, step: &Step) {
        let line = format!("{}?topic={}", step.action.route, step.text("topic"));
        self.world
            .ask_admin(self.world.any_broker(), &line, Value::Null)
            .await;
    }

    /// Gives a command without arguments.
    pub(super) async fn give_order(&self, step: &Step) {
        self.world
            .ask_admin(self.world.any_broker(), step.action.route, Value::Null)
            .await;
    }

    pub(super) async fn set_duty(&self, step: &Step) {
        self.give_duty(step.place("broker"), step.text("duty"))
            .await;
    }

    pub(super) async fn give_duty(&self, place: usize, duty: &str) -> Outcome {
        let world = &self.world;
        let id = broker_id(place);
        let line = format!("PUT /cluster/brokers/{}/duty", id.0);
        let attempt = self.duty_commands.borrow_mut().begin();
        let before = world.operator.image().duty(id).name();
        let outcome = world
            .ask_admin(
                world.any_broker(),
                &line,
                json!({"duty": duty, "fewer_racks": true}),
            )
            .await;
        let after = world.operator.image().duty(id).name();
        let mut commands = self.duty_commands.borrow_mut();
        match outcome {
            Outcome::Unknown => commands.lose(),
            _ if !commands.end(&attempt) => {}
            Outcome::Done => assert_eq!(after, duty, "a duty is accepted without its effect"),
            Outcome::Refused => assert_eq!(after, before, "a refused duty has an effect"),
        }
        outcome
    }
}
