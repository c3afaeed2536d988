//! Tests with clients that exceed their quotas.

use klamm_metadata::MetadataImage;
use klamm_metadata::client_quota::{EntityName, QuotaEntity, QuotaLimit};
use klamm_metadata::record::MetadataRecord;

use super::sensors::{NAMES_BYTES_MAX, SENSORS_MAX};
use super::*;

const ANONYMOUS: &str = "ANONYMOUS";

const WINDOW: Window = Window {
    samples: 11,
    length: Duration::from_secs(1),
};

fn at(millis: u64) -> Instant {
    Instant::START + Duration::from_millis(millis)
}

fn name(text: &str) -> Option<EntityName> {
    match text {
        "-" => None,
        "*" => Some(EntityName::Default),
        name => Some(EntityName::Named(name.to_owned())),
    }
}

/// Quotas by user, client-id, key and limit.
fn quotas(entries: &[(&str, &str, QuotaKey, f64)]) -> ClientQuotas {
    let mut image = MetadataImage::default();
    for (user, client_id, key, limit) in entries {
        let record = MetadataRecord::ClientQuota {
            entity: QuotaEntity {
                user: name(user),
                client_id: name(client_id),
            },
            key: *key,
            limit: QuotaLimit::new(*limit),
        };
        image.apply(&record).unwrap();
    }
    image.client_quotas().clone()
}

const PRODUCE: QuotaKey = QuotaKey::ProducerByteRate;
const FETCH: QuotaKey = QuotaKey::ConsumerByteRate;
const REQUEST: QuotaKey = QuotaKey::RequestPercentage;

struct World {
    quotas: ClientQuotas,
    manager: QuotaManager,
}

impl World {
    fn new(entries: &[(&str, &str, QuotaKey, f64)]) -> Self {
        let quotas = quotas(entries);
        let manager = QuotaManager::new(WINDOW, &quotas);
        Self { quotas, manager }
    }

    fn change(&mut self, entries: &[(&str, &str, QuotaKey, f64)]) {
        self.quotas = quotas(entries);
        self.manager.changed(&self.quotas);
    }

    fn client(&self, cached: &CachedClient, client_id: &str, now: Instant) -> Rc<QuotaClient> {
        let names = (ANONYMOUS, client_id);
        self.manager.client(cached, &self.quotas, names, now)
    }

    fn begin(&self, client_id: &str, now: Instant) -> MeteredRequest {
        let client = self.client(&CachedClient::default(), client_id, now);
        self.manager.begin(client, now)
    }

    /// Returns for how many milliseconds a client is throttled after producing.
    fn produce(&self, client_id: &str, bytes: usize, now: Instant) -> u128 {
        let metered = self.begin(client_id, now);
        let throttle = self.manager.produced(&metered, bytes, now);
        throttle.map_or(0, |throttle| throttle.time.as_millis())
    }

    fn fetch(&self, client_id: &str, bytes: usize, now: Instant) -> (u128, bool) {
        let metered = self.begin(client_id, now);
        let verdict = self.manager.fetching(&metered, bytes, None, now);
        let throttle = verdict.throttle.map(|throttle| throttle.time.as_millis());
        (throttle.unwrap_or(0), verdict.is_withheld)
    }
}

#[test]
fn only_clients_under_the_same_quota_share_its_limit() {
    let world = World::new(&[
        ("-", "*", PRODUCE, 100.0),
        (ANONYMOUS, "mine", PRODUCE, 200.0),
        ("other", "-", PRODUCE, 1.0),
    ]);
    assert_eq!(world.produce("a", 1_000, at(0)), 0);
    assert_eq!(
        world.produce("a", 100, at(0)),
        1_000,
        "over 10 s, 110 a second"
    );
    assert_eq!(world.produce("b", 1_000, at(0)), 0, "each has its own");
    assert_eq!(
        world.produce("mine", 2_000, at(0)),
        0,
        "the more specific limit"
    );
    assert_eq!(world.fetch("a", 1 << 30, at(0)), (0, false), "not limited");

    let world = World::new(&[(ANONYMOUS, "-", PRODUCE, 100.0)]);
    assert_eq!(world.produce("a", 1_000, at(0)), 0);
    assert_eq!(
        world.produce("b", 100, at(0)),
        1_000,
        "the user's, whatever the client-id"
    );
}

#[test]
fn a_changed_limit_applies_to_the_next_request_and_to_earlier_use() {
    let mut world = World::new(&[("-", "*", PRODUCE, 1_000.0)]);
    let cached = CachedClient::default();
    let before = world.client(&cached, "a", at(0));
    assert_eq!(world.produce("a", 5_000, at(0)), 0);
    let same = world.client(&cached, "a", at(0));
    assert!(Rc::ptr_eq(&before, &same), "nothing was made anew");
    world.change(&[("-", "a", PRODUCE, 100.0)]);
    let after = world.client(&cached, "a", at(0));
    assert!(!Rc::ptr_eq(&before, &after));
    assert_eq!(
        world.produce("a", 0, at(0)),
        40_000,
        "500 a second over 10 s"
    );
    world.change(&[]);
    assert!(!world.manager.has_quotas());
    assert_eq!(world.manager.sensor_count(), 0);
}

#[test]
fn a_fetch_over_the_limit_is_withheld_and_not_charged() {
    let world = World::new(&[("-", "*", FETCH, 100.0)]);
    let max = world.manager.fetch_bytes_max(&world.begin("a", at(0)));
    assert_eq!(max, Some(1_000));
    assert_eq!(world.fetch("a", 1_000, at(0)), (0, false));
    assert_eq!(world.fetch("a", 500, at(0)), (5_000, true));
    assert_eq!(world.fetch("a", 500, at(1_000)), (4_000, true));
    assert_eq!(world.fetch("a", 500, at(5_000)), (0, false));
    assert_eq!(world.fetch("a", 100, at(5_000)), (1_000, true));
}

#[test]
fn a_batch_that_always_exceeds_the_limit_is_returned_once_and_throttled_afterwards() {
    let world = World::new(&[("-", "*", FETCH, 100.0)]);
    assert_eq!(world.fetch("a", 3_000, at(0)), (20_000, false));
    assert_eq!(world.fetch("a", 3_000, at(20_000)), (10_000, true));
    // 3,000 bytes every 30 seconds are the limit.
    assert_eq!(world.fetch("a", 3_000, at(30_000)), (20_000, false));
}

#[test]
fn a_client_throttled_for_its_request_time_gets_no_records() {
    let world = World::new(&[("-", "*", FETCH, 100.0)]);
    let metered = world.begin("a", at(0));
    let busy = Throttle {
        key: REQUEST,
        time: Duration::from_millis(7),
    };
    let verdict = world.manager.fetching(&metered, 900, Some(busy), at(0));
    let expected = FetchVerdict {
        throttle: Some(busy),
        is_withheld: true,
    };
    assert_eq!(verdict, expected);
    assert_eq!(
        world.fetch("a", 1_000, at(0)),
        (0, false),
        "it was not charged"
    );
}

#[test]
fn the_threads_time_counts_until_the_request_is_handed_on() {
    let world = World::new(&[("-", "*", REQUEST, 1.0)]);
    let quotas = &world.manager;
    // 100 ms of 10 s are one percent.
    let answered = world.begin("a", at(0));
    assert_eq!(quotas.answering(&answered, at(100)), None);
    quotas.sent(&answered, at(100), at(110));
    quotas.end(at(110));
    let later = world.begin("a", at(110));
    let throttle = quotas.answering(&later, at(110)).expect("110 ms were used");
    assert_eq!((throttle.key, throttle.time.as_millis()), (REQUEST, 990));
    quotas.end(at(110));
    assert_eq!(
        quotas.answering(&later, at(900)),
        Some(Throttle {
            time: Duration::from_millis(200),
            ..throttle
        }),
        "answered later, it takes no time of the thread"
    );
}

#[test]
fn a_throttle_for_time_lasts_one_sample_at_most_and_exempt_requests_do_not_count() {
    let world = World::new(&[("-", "*", REQUEST, 1.0)]);
    let quotas = &world.manager;
    let exempt = world.begin("a", at(0));
    quotas.exempt(&exempt);
    quotas.end(at(5_000));
    let long = world.begin("a", at(5_000));
    quotas.exempt(&exempt);
    let throttle = quotas.answering(&long, at(8_000)).map(|t| t.time);
    assert_eq!(throttle, Some(WINDOW.length), "3 s of 10 s: 30 percent");
}

#[test]
fn invented_client_ids_cannot_exceed_the_limit_of_sensors() {
    let world = World::new(&[("-", "*", PRODUCE, 100.0)]);
    for number in 0..SENSORS_MAX {
        assert_eq!(world.produce(&format!("made-up-{number}"), 500, at(0)), 0);
    }
    assert_eq!(world.manager.sensor_count(), SENSORS_MAX);
    // All other clients share one quota.
    assert_eq!(world.produce("one", 1_000, at(1_500)), 0);
    assert_eq!(world.produce("two", 100, at(1_500)), 1_000);
    let throttle = world.produce("made-up-7", 650, at(1_500));
    assert_eq!(throttle, 0, "but not with those that have one");
    let long = "x".repeat(NAMES_BYTES_MAX);
    let throttle = world.produce(&long, 100, at(1_500));
    assert_eq!(throttle, 2_000, "nor a name without bound");
    assert_eq!(world.manager.sensor_count(), SENSORS_MAX);

    // Sensors that contain nothing make room.
    let cached = CachedClient::default();
    let idle = world.client(&cached, "made-up-8", at(0));
    assert_eq!(world.produce("three", 1_000, at(6_000)), 0);
    assert_eq!(world.manager.sensor_count(), 2, "made-up-7 and three");
    let found = world.client(&cached, "made-up-8", at(6_000));
    assert!(
        !Rc::ptr_eq(&idle, &found),
        "who was idle gets another sensor"
    );
    let long = world.client(&cached, &"x".repeat(2 * NAMES_BYTES_MAX), at(6_000));
    assert_eq!(
        Rc::strong_count(&long),
        1,
        "and no connection keeps a long name"
    );
}

#[test]
fn idle_sensors_are_removed_after_an_hour() {
    let world = World::new(&[("-", "*", PRODUCE, 100.0)]);
    world.produce("a", 1, at(0));
    world.produce("b", 1, at(1_000));
    assert_eq!(world.manager.sensor_count(), 2);
    world.produce("c", 1, at(3_600_000));
    assert_eq!(world.manager.sensor_count(), 2, "a is gone");
}
