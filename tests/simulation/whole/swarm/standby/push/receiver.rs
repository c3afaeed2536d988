//! The web service that the subscriptions of both regions call. It checks that:
//!
//! - A record has the same id in each call, so a service can recognize duplicates. No other record has that id.
//! - No record is aborted.
//! - No subscription goes back to the beginning of its topic.
//! - In the end, it has accepted each record that is no dead letter.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use hyper::{Request, Response, StatusCode};
use klamm_push_worker::RequestError;
use serde_json::Value;
use tokio::time::sleep;

use super::super::super::super::world::World;
use super::super::TOPICS;
use super::super::ledger::{Ledger, Location, PlacedRecord, number_in};

/// The service rejects one in this many records for good.
const REJECTED_ONE_IN: u64 = 50;

/// The state of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Good,
    /// Half of the calls fail, in any way.
    Flaky,
    /// Some calls take longer than their timeout.
    Slow,
    Down,
}

pub(super) struct Receiver {
    world: Rc<World>,
    ledger: Rc<RefCell<Ledger>>,
    pub(super) condition: Cell<Condition>,
    /// Whether both regions have had offsets behind the first record of each partition.
    has_first_records: Cell<bool>,
    log: RefCell<Log>,
}

/// The records that have arrived.
#[derive(Default)]
struct Log {
    ids: BTreeMap<PlacedRecord, String>,
    numbers: BTreeMap<String, u64>,
    accepted: BTreeSet<u64>,
    dead_letters: BTreeSet<u64>,
    /// How often a record was accepted again.
    repetitions: usize,
}

/// A record in a call.
struct CloudEvent {
    id: String,
    record: PlacedRecord,
}

impl Condition {
    pub(super) fn named(name: &str) -> Self {
        match name {
            "flaky" => Self::Flaky,
            "slow" => Self::Slow,
            "down" => Self::Down,
            _ => panic!("there is no such condition: {name}"),
        }
    }
}

impl Receiver {
    pub(super) fn new(world: &Rc<World>, ledger: &Rc<RefCell<Ledger>>) -> Self {
        Self {
            world: world.clone(),
            ledger: ledger.clone(),
            condition: Cell::new(Condition::Good),
            has_first_records: Cell::new(false),
            log: RefCell::default(),
        }
    }

    pub(super) async fn answer(
        &self,
        request: &Request<Bytes>,
    ) -> Result<Response<Vec<u8>>, RequestError> {
        let world = &self.world;
        let condition = self.condition.get();
        let time_max_ms = if condition == Condition::Slow {
            3_000
        } else {
            40
        };
        sleep(world.millis(1, time_max_ms)).await;
        if condition == Condition::Down {
            return Err(RequestError::NotSent("connection refused".to_owned()));
        }
        let events = events_of(request).expect("a call has CloudEvents");
        events.iter().for_each(|event| self.check(event));
        let numbers = Vec::from_iter(events.iter().map(|event| event.record.number));
        let status = if condition == Condition::Flaky && world.one_in(3) {
            world.any_of(&[
                StatusCode::INTERNAL_SERVER_ERROR,
                StatusCode::BAD_GATEWAY,
                StatusCode::SERVICE_UNAVAILABLE,
                StatusCode::TOO_MANY_REQUESTS,
            ])
        } else if numbers
            .iter()
            .any(|number| number % REJECTED_ONE_IN == REJECTED_ONE_IN - 1)
        {
            StatusCode::BAD_REQUEST
        } else {
            self.accept(&numbers);
            StatusCode::OK
        };
        world.note(format!("receiver: {numbers:?}: {status}"));
        if condition == Condition::Flaky && world.one_in(4) {
            return Err(RequestError::Unanswered("connection reset".to_owned()));
        }
        let mut response = Response::new(Vec::new());
        *response.status_mut() = status;
        Ok(response)
    }

    fn check(&self, CloudEvent { id, record }: &CloudEvent) {
        let ledger = self.ledger.borrow();
        let mut log = self.log.borrow_mut();
        ledger.check_not_aborted(*record);
        // After an override, a producer's retry can put a second copy at another offset. The ledger judges that.
        if let Some(earlier) = log.ids.insert(*record, id.clone()) {
            // That copy can also get the same offset, but with the time of another broker.
            let may_be_second_copy = ledger.has_override && ledger.has_broker_times;
            assert!(
                earlier == *id || ledger.has_translation || may_be_second_copy,
                "a record is pushed with two ids: {record:?} as {earlier} and {id}"
            );
        }
        // Regions that have diverged can give two records the same offset in the same millisecond.
        if let Some(earlier) = log.numbers.insert(id.clone(), record.number) {
            assert!(
                earlier == record.number || ledger.has_override,
                "two records are pushed with one id: {record:?} and {earlier} as {id}"
            );
        }
        assert!(
            record.location.offset > 0 || !self.has_first_records.get() || ledger.may_lack_offsets,
            "push delivery repeats a whole partition: {record:?}"
        );
    }

    fn accept(&self, numbers: &[u64]) {
        let mut log = self.log.borrow_mut();
        for number in numbers {
            if !log.accepted.insert(*number) {
                log.repetitions += 1;
            }
        }
    }

    /// From now on, the first record of a partition must not arrive again.
    pub(super) fn refuse_first_records(&self) {
        self.has_first_records.set(true);
    }

    /// Call when the dead letter of a record is acknowledged.
    pub(super) fn note_dead_letter(&self, number: u64) {
        let mut log = self.log.borrow_mut();
        assert!(
            log.ids.keys().any(|record| record.number == number),
            "a record becomes a dead letter without a call: {number}"
        );
        log.dead_letters.insert(number);
    }

    /// The first of these records that was not accepted, and is no dead letter.
    pub(super) fn find_missing(&self, records: &[PlacedRecord]) -> Option<PlacedRecord> {
        let log = self.log.borrow();
        let mut records = records.iter().copied();
        records.find(|record| {
            !log.accepted.contains(&record.number) && !log.dead_letters.contains(&record.number)
        })
    }

    pub(super) fn summary(&self) -> String {
        let log = self.log.borrow();
        format!(
            "receiver: {} records are accepted, with {} repetitions, and {} are dead letters",
            log.accepted.len(),
            log.repetitions,
            log.dead_letters.len()
        )
    }
}

/// Reads one CloudEvent in binary mode, or a batch.
fn events_of(request: &Request<Bytes>) -> Option<Vec<CloudEvent>> {
    let headers = request.headers();
    if let Some(id) = headers.get("ce-id") {
        assert_eq!(headers.get("webhook-id"), Some(id));
        let attribute = |name: &str| headers.get(format!("ce-{name}"))?.to_str().ok();
        return Some(vec![event_of(attribute, request.body())?]);
    }
    let batch: Vec<Value> = serde_json::from_slice(request.body()).ok()?;
    let events = batch.iter().map(|event| {
        let data = BASE64.decode(event["data_base64"].as_str()?).ok()?;
        event_of(|name| event[name].as_str(), &data)
    });
    events.collect()
}

fn event_of<'a>(attribute: impl Fn(&str) -> Option<&'a str>, data: &[u8]) -> Option<CloudEvent> {
    let topic = attribute("klammtopic")?;
    let location = Location {
        topic: TOPICS.into_iter().find(|name| *name == topic)?,
        partition: attribute("klammpartition")?.parse().ok()?,
        offset: attribute("klammoffset")?.parse().ok()?,
    };
    Some(CloudEvent {
        id: attribute("id")?.to_owned(),
        record: PlacedRecord {
            number: number_in(data),
            location,
        },
    })
}
