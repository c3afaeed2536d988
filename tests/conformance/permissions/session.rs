//! Sends all requests to one broker, and keeps the responses.

use std::collections::BTreeMap;
use std::time::Instant;

use klamm_test_support::cluster::START_LIMIT;
use klamm_test_support::process::POLL;
use serde_json::{Map, Value, json};

use super::connection::{Connection, Schemas};
use super::requests::{self, GROUPS, RequestCase, TOPICS, UNKNOWN_ID};
use super::schema::NO_ID;
use super::users::{self, ADMIN, Acls, World};

/// The versions of an API that Klamm advertises.
pub(super) type Versions = BTreeMap<&'static str, (i16, i16)>;

/// A request that was sent, with its response.
pub(super) struct Exchange {
    pub(super) user: usize,
    pub(super) acls: Acls,
    pub(super) api: &'static str,
    pub(super) version: i16,
    pub(super) request: Value,
    pub(super) response: Value,
}

/// What a broker has told so far.
struct Session<'a> {
    schemas: &'a Schemas,
    port: u16,
    admin: Connection<'a>,
    /// The ids of all topics.
    ids: BTreeMap<String, String>,
    /// The last value of each field of a response, for variables in requests.
    fields: Map<String, Value>,
    /// Whether the ACL exists that [`Session::settle`] creates and deletes.
    is_marked: bool,
}

/// Prepares a broker, and sends the requests of all users.
pub(super) fn run(
    schemas: &Schemas,
    versions: &Versions,
    world: &World,
    port: u16,
) -> Result<Vec<Exchange>, String> {
    let mut session = Session {
        schemas,
        port,
        admin: Connection::login(schemas, port, ADMIN)?,
        ids: BTreeMap::new(),
        fields: Map::new(),
        is_marked: false,
    };
    session.prepare(world)?;
    let asks = requests::all();
    let mut exchanges = Vec::new();
    for (user, acls) in world.users.iter().enumerate() {
        for pass in Pass::ALL {
            exchanges.extend(session.pass(versions, &asks, (user, acls), pass)?);
        }
    }
    Ok(exchanges)
}

/// Which of an API's versions a user sends.
#[derive(Clone, Copy, PartialEq)]
enum Pass {
    First,
    Middle,
    Last,
}

impl Pass {
    const ALL: [Self; 3] = [Self::First, Self::Middle, Self::Last];

    /// The version; `None` if an earlier pass has sent it.
    fn version(self, (first, last): (i16, i16)) -> Option<i16> {
        let middle = first + (last - first) / 2;
        match self {
            Self::First => Some(first),
            Self::Middle => (middle > first).then_some(middle),
            Self::Last => (last > first).then_some(last),
        }
    }
}

impl<'a> Session<'a> {
    fn pass(
        &mut self,
        versions: &Versions,
        asks: &[RequestCase],
        (user, acls): (usize, Acls),
        pass: Pass,
    ) -> Result<Vec<Exchange>, String> {
        self.settle()?;
        self.commit_offsets()?;
        let name = users::name(user);
        let mut connection = Connection::login(self.schemas, self.port, &name)?;
        let mut exchanges = Vec::new();
        for ask in asks {
            let version = pass.version(versions[ask.api]);
            let Some(version) = version.filter(|version| *version >= ask.since) else {
                continue;
            };
            let request = self.with_values(&ask.body, &name);
            let response = connection.call(ask.api, version, &request);
            let response =
                response.map_err(|error| format!("{} v{version} {name}: {error}", ask.api))?;
            if let Value::Object(fields) = &response {
                self.fields.extend(fields.clone());
            }
            exchanges.push(Exchange {
                user,
                acls,
                api: ask.api,
                version,
                request: ask.body.clone(),
                response: self.with_names(response),
            });
        }
        Ok(exchanges)
    }

    /// Replaces the variables in a request.
    fn with_values(&self, request: &Value, user: &str) -> Value {
        let value = |value| self.with_values(value, user);
        match request {
            Value::Array(values) => values.iter().map(value).collect(),
            Value::Object(fields) => {
                let fields = fields.iter();
                fields
                    .map(|(key, field)| (key.clone(), value(field)))
                    .collect()
            }
            Value::String(text) => {
                let text = text.replace('~', user);
                match (text.strip_prefix("$id "), text.strip_prefix('$')) {
                    (Some(topic), _) => {
                        json!(self.ids.get(topic).map_or(UNKNOWN_ID, String::as_str))
                    }
                    (None, Some(field)) => self.fields.get(field).cloned().unwrap_or_default(),
                    (None, None) => json!(text),
                }
            }
            other => other.clone(),
        }
    }

    /// Replaces the ids of topics by their names.
    fn with_names(&self, response: Value) -> Value {
        match response {
            Value::Array(values) => values
                .into_iter()
                .map(|value| self.with_names(value))
                .collect(),
            Value::Object(fields) => fields
                .into_iter()
                .map(|(key, value)| {
                    let value = match (key.as_str(), value) {
                        ("topicId", Value::String(id)) => self.name_of(&id),
                        (_, value) => self.with_names(value),
                    };
                    (key, value)
                })
                .collect(),
            other => other,
        }
    }

    fn name_of(&self, id: &str) -> Value {
        let known = self.ids.iter().find(|(_, known)| *known == id);
        match known {
            Some((name, _)) => json!(format!("id of {name}")),
            None if [NO_ID, UNKNOWN_ID].contains(&id) => json!(id),
            None => json!("id of a new topic"),
        }
    }

    /// Creates everything that requests name, and the ACLs.
    fn prepare(&mut self, world: &World) -> Result<(), String> {
        let topic = |name: &str, count| json!({"name": name, "numPartitions": count, "replicationFactor": 1});
        let shared = TOPICS.iter().map(|name| topic(name, 2));
        let old =
            (0..world.users.len()).map(|user| topic(&format!("{}-old", users::name(user)), 1));
        let topics: Value = shared.chain(old).collect();
        self.admin("CreateTopics", 7, json!({"topics": topics}))?;
        self.admin("CreateAcls", 3, json!({"creations": world.acls()}))?;
        self.settle()?;
        let data = json!([{"index": 0, "records": requests::batch()}]);
        let topic = |name| json!({"name": name, "partitionData": data});
        let data: Value = TOPICS.into_iter().map(topic).collect();
        let produce = json!({"acks": -1, "timeoutMs": 5_000, "topicData": data});
        self.admin("Produce", 9, produce)?;
        // Kafka creates the topics of coordinators when they are needed first.
        for kind in [0, 1] {
            let find = json!({"keyType": kind, "coordinatorKeys": ["any"]});
            self.await_admin("FindCoordinator", 6, find, |found| {
                let code = &found["coordinators"][0]["errorCode"];
                COORDINATOR_ERRORS.iter().all(|error| code != error)
            })?;
        }
        let producer = json!({"transactionalId": "any", "transactionTimeoutMs": 60_000});
        self.await_admin("InitProducerId", 5, producer, |producer| {
            COORDINATOR_ERRORS
                .iter()
                .all(|error| producer["errorCode"] != *error)
        })
    }

    /// Restores the committed offsets, which users may have deleted.
    fn commit_offsets(&mut self) -> Result<(), String> {
        let partition = json!([{"partitionIndex": 0, "committedOffset": 1}]);
        let topic = |name| json!({"name": name, "partitions": partition});
        let topics: Value = TOPICS.into_iter().map(topic).collect();
        for group in GROUPS {
            let commit = json!({"groupId": group, "topics": topics});
            self.await_admin("OffsetCommit", 9, commit, |committed| {
                committed["topics"][0]["partitions"][0]["errorCode"] == 0
            })?;
        }
        Ok(())
    }

    /// Waits until the broker knows all changes of the metadata. Kafka's controller answers before
    /// that. Each call creates or deletes an ACL, which the broker learns last.
    fn settle(&mut self) -> Result<(), String> {
        self.is_marked = !self.is_marked;
        let acl = |pattern: &str, kind: &str, name: &str, principal: &str, host: &str| {
            json!({
                pattern: 3,
                kind: 2,
                name: "settled",
                principal: "User:nobody",
                host: "*",
                "operation": 3,
                "permissionType": 3,
            })
        };
        let filter = acl(
            "patternTypeFilter",
            "resourceTypeFilter",
            "resourceNameFilter",
            "principalFilter",
            "hostFilter",
        );
        if self.is_marked {
            let created = acl(
                "resourcePatternType",
                "resourceType",
                "resourceName",
                "principal",
                "host",
            );
            self.admin("CreateAcls", 3, json!({"creations": [created]}))?;
        } else {
            self.admin("DeleteAcls", 3, json!({"filters": [filter]}))?;
        }
        let count = usize::from(self.is_marked);
        self.await_admin("DescribeAcls", 3, filter, |found| {
            found["resources"].as_array().map(Vec::len) == Some(count)
        })?;
        let topics = self.admin("Metadata", 13, json!({"topics": null}))?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let topics = topics["topics"].as_array().into_iter().flatten();
        self.ids = topics
            .map(|topic| (text(&topic["name"]), text(&topic["topicId"])))
            .collect();
        Ok(())
    }

    fn admin(&mut self, api: &str, version: i16, request: Value) -> Result<Value, String> {
        self.admin.call(api, version, &request)
    }

    /// Repeats a request until its response is the expected one.
    fn await_admin(
        &mut self,
        api: &str,
        version: i16,
        request: Value,
        is_expected: impl Fn(&Value) -> bool,
    ) -> Result<(), String> {
        let deadline = Instant::now() + START_LIMIT;
        loop {
            let response = self.admin.call(api, version, &request)?;
            if is_expected(&response) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(format!("{api} still answers {response}"));
            }
            std::thread::sleep(POLL);
        }
    }
}

/// COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR.
const COORDINATOR_ERRORS: [i16; 3] = [14, 15, 16];
