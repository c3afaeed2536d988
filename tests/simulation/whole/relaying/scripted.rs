//! How long producers wait with the relay's default times, when one thing goes wrong.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_protocol::ErrorCode;
use klamm_simulation::Trace;
use tokio::time::{Instant, sleep};

use super::super::clients::{Client, admin, keyed};
use super::super::relay_store::{self, Condition};
use super::super::rules::{DATA, broker_id};
use super::super::standing::leads;
use super::super::world::World;

const WINDOW: Duration = Duration::from_millis(250);
/// Longer than any acknowledgement without the relay, and shorter than any with it.
const DIRECT: Duration = Duration::from_millis(20);

/// Three brokers in three racks with one partition, whose relay works.
struct Bed {
    world: Rc<World>,
    client: Client,
    leader: usize,
    partition: Rc<Partition>,
}

impl Bed {
    fn run(mode: &str, script: impl AsyncFnOnce(&mut Self)) {
        let (rules, mut pace, mut random) = super::super::draw(0, None);
        let mut rules = rules.relayed(&mut random);
        rules.brokers = 3;
        rules.founders = 3;
        rules.set("klamm.relay", mode);
        rules.set("klamm.relay.window.ms", WINDOW.as_millis());
        rules.set("klamm.relay.timeout.ms", 1_000);
        rules.set("klamm.relay.min.bytes", 0);
        rules.set("klamm.relay.buffer.bytes", 128 << 20);
        rules.set("log.flush.interval.messages", i64::MAX);
        rules.set("log.index.size.max.bytes", 1 << 20);
        pace.message_ms = 2;
        pace.write_ms = 1;
        World::run((rules, pace, random), &Trace::default(), async |world| {
            script(&mut Self::start(world).await).await;
        });
    }

    async fn start(world: Rc<World>) -> Self {
        relay_store::reset(0);
        world.is_healed.set(true);
        world.set_clocks_right();
        world
            .in_use()
            .into_iter()
            .for_each(|place| world.start(place));
        let mut client = Client::new(&world, "producer");
        admin::create(&mut client, (DATA, 1)).await;
        sleep(Duration::from_secs(2)).await;
        let led = world
            .replicas()
            .find(|(_, replica)| replica.id().topic.as_str() == DATA && leads(replica));
        let (leader, partition) = led.expect("the topic has a leader");
        let mut bed = Self {
            world,
            client,
            leader,
            partition,
        };
        bed.longest_wait(Duration::from_secs(2)).await;
        assert!(relay_store::read_bytes() > 1_000, "the relay is in use");
        bed
    }

    /// Produces one record after the other for this long, and returns the longest wait.
    async fn longest_wait(&mut self, time: Duration) -> Duration {
        let end = self.world.elapsed() + time;
        let mut longest = Duration::ZERO;
        while self.world.elapsed() < end {
            longest = longest.max(keyed::produce(&mut self.client, DATA, 1).await);
        }
        longest
    }

    /// The places of the followers that use the relay.
    fn relayed(&self) -> Vec<usize> {
        let replica = |place| {
            self.partition
                .replica_on(broker_id(place))
                .expect("each broker has one")
        };
        (0..3)
            .filter(|place| self.partition.is_relayed(replica(*place)))
            .collect()
    }

    fn suspensions(&self) -> usize {
        let leader = self.world.hosts[self.leader].broker().expect("it runs");
        leader.shard().relay_suspensions().len()
    }
}

#[test]
fn with_spare_producers_wait_neither_for_the_store_nor_for_a_silent_follower() {
    Bed::run("spare", async |bed| {
        assert!(bed.longest_wait(2 * WINDOW).await < DIRECT);
        let spare = bed.relayed()[0];
        let direct = (0..3)
            .find(|place| ![bed.leader, spare].contains(place))
            .unwrap();
        bed.world.hosts[direct]
            .halted_until
            .set(Instant::now() + 2 * WINDOW);
        assert!(bed.longest_wait(4 * WINDOW).await < Duration::from_millis(30) + DIRECT);
        assert_eq!(bed.relayed(), [direct]);
        relay_store::set_condition(Condition::Down);
        assert!(bed.longest_wait(8 * WINDOW).await < DIRECT);
        assert_eq!(bed.suspensions(), 1);
    });
}

#[test]
fn with_all_a_store_that_is_down_is_avoided_until_it_works_again() {
    Bed::run("all", async |bed| {
        relay_store::set_condition(Condition::Down);
        assert!(bed.longest_wait(6 * WINDOW).await < 2 * WINDOW);
        assert!(
            bed.longest_wait(Duration::from_secs(12)).await < DIRECT,
            "probes delay nothing"
        );
        assert_eq!(bed.suspensions(), 2);
        relay_store::set_condition(Condition::Good);
        assert!(bed.longest_wait(Duration::from_secs(11)).await > WINDOW);
        assert_eq!(bed.suspensions(), 0);
    });
}

#[test]
fn with_all_a_thousand_requests_of_one_connection_wait_side_by_side() {
    Bed::run("all", async |bed| {
        let waited = keyed::produce(&mut bed.client, DATA, 1_000).await;
        assert!(DIRECT < waited && waited < 2 * WINDOW, "{waited:?}");
    });
}

#[test]
fn a_relayed_follower_takes_over_without_waiting_for_its_lane() {
    Bed::run("spare", async |bed| {
        let spare = bed.relayed()[0];
        keyed::produce(&mut bed.client, DATA, 3_000).await;
        let replica = bed.partition.replica_on(broker_id(spare)).unwrap();
        assert!(
            bed.partition.has_caught_up(replica) && !bed.partition.driver().has_caught_up(replica)
        );
        // From now on, every request to the store is slow or fails.
        relay_store::set_condition(Condition::Flaky { one_in: 1 });
        let group = bed.partition.group();
        bed.world.have_lead(group, spare);
        assert!(
            bed.world
                .wait_for(WINDOW, |world| world.leader_of(group) == Some(spare))
                .await
        );
    });
}

#[test]
fn deleted_records_do_not_return_when_the_relayed_follower_takes_over() {
    Bed::run("spare", async |bed| {
        let spare = bed.relayed()[0];
        // The lane becomes empty, so that the next record waits for a whole window.
        sleep(Duration::from_secs(5)).await;
        keyed::produce(&mut bed.client, DATA, 1).await;
        let start = keyed::delete_all(&mut bed.client, bed.leader, DATA).await;
        let group = bed.partition.group();
        bed.world.have_lead(group, spare);
        let leads = bed
            .world
            .wait_for(WINDOW, |world| world.leader_of(group) == Some(spare));
        assert!(leads.await);
        let found = keyed::fetch(&mut bed.client, spare, DATA, start - 1).await;
        assert_eq!(found.error_code, ErrorCode::OffsetOutOfRange.code());
    });
}

#[test]
fn a_relayed_follower_calls_an_offset_out_of_range_only_if_it_does_not_arrive() {
    Bed::run("spare", async |bed| {
        let spare = bed.relayed()[0];
        keyed::produce(&mut bed.client, DATA, 3).await;
        let end = bed.partition.driver().high_watermark().get();
        for (offset, expected) in [
            (end - 1, ErrorCode::None),
            (end + 1, ErrorCode::OffsetOutOfRange),
        ] {
            let found = keyed::fetch(&mut bed.client, spare, DATA, offset).await;
            assert_eq!(found.error_code, expected.code());
        }
    });
}

#[test]
fn a_relayed_follower_reports_no_end_while_acknowledged_records_are_in_transit() {
    Bed::run("spare", async |bed| {
        let spare = bed.relayed()[0];
        // The lane becomes empty, so that the next record waits for a whole window.
        sleep(Duration::from_secs(5)).await;
        let end = bed.partition.driver().high_watermark().get();
        assert_eq!(
            keyed::fetch_once(&mut bed.client, spare, DATA, end)
                .await
                .high_watermark,
            end
        );
        keyed::produce(&mut bed.client, DATA, 1).await;
        assert_eq!(
            keyed::fetch_once(&mut bed.client, spare, DATA, end)
                .await
                .high_watermark,
            -1
        );
    });
}

#[test]
fn a_topic_for_dead_letters_never_waits_for_the_store() {
    Bed::run("all", async |bed| {
        admin::configure(
            &bed.world,
            DATA,
            "errors.deadletterqueue.group.enable",
            true,
        )
        .await;
        sleep(WINDOW).await;
        assert!(bed.longest_wait(2 * WINDOW).await < DIRECT);
        assert_eq!(bed.relayed().len(), 1);
    });
}
