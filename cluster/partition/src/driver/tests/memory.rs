//! Which entries stay in memory, and which buffers they keep alive.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use klamm_model::raft::{LogEntry, MetaKind};
use klamm_replication::frame;

use super::group::{Group, id, voters};
use super::*;

/// More batches than a leader sends to a follower that does not answer.
const BEYOND_WINDOW: usize = 300;

/// Three voters whose first one leads, with this budget.
fn group_with(budget: &CacheBudget) -> Group {
    let mut group = Group::of_voters(3);
    group.driver(0).set_cache_budget(budget.clone());
    group.produce(0, 1);
    group
}

fn budget_of(bytes_max: usize) -> CacheBudget {
    CacheBudget {
        bytes_max,
        ..CacheBudget::default()
    }
}

fn used(budget: &CacheBudget) -> usize {
    budget.used_bytes.load(Ordering::Relaxed)
}

/// Lets the leader write a batch that is a slice of a buffer, and returns the buffer.
fn write_from_buffer(group: &mut Group, records: usize) -> Bytes {
    let buffer = batch(records).to_bytes();
    let slice = RecordBatch::parse(&mut buffer.clone()).unwrap();
    group.driver(0).stage(slice, AppendOrigin::Client).unwrap();
    turn(group.driver(0));
    buffer
}

/// Delivers a message like a connection, and returns the buffer into which it was read.
fn receive(group: &mut Group, message: &OutgoingMessage) -> Bytes {
    let mut encoded = Vec::new();
    frame::encode(
        &message.envelope,
        &message.entries,
        group.format,
        &mut encoded,
    );
    let buffer = Bytes::from(encoded);
    let (envelope, entries) = frame::decode(buffer.clone()).unwrap();
    let to = usize::try_from(envelope.to.get()).unwrap() - 1;
    let receiver = group.driver(to);
    receiver.received(NOW, envelope, entries, &mut Vec::new());
    turn(receiver);
    buffer
}

/// Produces batches while the third replica is down, and checks that no buffer stays alive.
fn produce_without_third(group: &mut Group, batches: usize, records: usize) {
    let third = group.nodes.pop().unwrap();
    for number in 0..batches {
        let buffer = write_from_buffer(group, records);
        group.exchange();
        assert!(buffer.is_unique(), "batch {number} keeps its buffer");
    }
    group.nodes.push(third);
}

/// Lets the leader send a few heartbeats, in less time than copies need to expire.
fn send_heartbeats(group: &mut Group) {
    for tick in 0..8 {
        let now = NOW + Duration::from_secs(60) + Duration::from_millis(50) * tick;
        group.driver(0).tick(now, &mut Vec::new());
        group.exchange();
    }
}

#[test]
fn no_replica_keeps_the_buffer_of_a_batch_that_is_written_and_sent() {
    let budget = budget_of(usize::MAX);
    let mut group = group_with(&budget);
    let mut buffers = vec![write_from_buffer(&mut group, 1)];
    for message in group.driver(0).take_outgoing() {
        assert_eq!(message.entries.len(), 1);
        buffers.push(receive(&mut group, &message));
    }
    let are_free: Vec<_> = buffers.iter().map(Bytes::is_unique).collect();
    assert_eq!(are_free, [true; 3]);
    assert_eq!(used(&budget), 0, "nothing is copied if followers keep up");
}

#[test]
fn a_follower_does_not_keep_the_buffer_of_a_change_of_members() {
    let mut group = group_with(&CacheBudget::default());
    send_heartbeats(&mut group);
    let (fixture, leader) = &mut group.nodes[0];
    assert!(leader.can_change_members());
    leader.change_members(NOW, voters(&[0, 1]), &mut Vec::new());
    fixture.sync_journal(leader);
    let message = leader.take_outgoing().remove(0);
    let [LogEntry::Meta(change)] = &message.entries[..] else {
        panic!("{message:?}");
    };
    assert!(matches!(change.kind, MetaKind::Membership(_)));
    assert!(receive(&mut group, &message).is_unique());
}

#[test]
fn entries_that_wait_for_a_follower_are_copies_until_they_expire() {
    let budget = budget_of(usize::MAX);
    let mut group = group_with(&budget);
    produce_without_third(&mut group, BEYOND_WINDOW, 1);
    assert!(used(&budget) > 10 * batch(1).size_bytes());
    for seconds in [60, 61] {
        assert_ne!(used(&budget), 0);
        let now = NOW + Duration::from_secs(seconds);
        group.driver(0).tick(now, &mut Vec::new());
    }
    assert_eq!(used(&budget), 0);
    produce_without_third(&mut group, 1, 1);
    assert_eq!(used(&budget), 0, "the follower has to read the log anyway");
}

#[test]
fn a_follower_gets_the_same_entries_from_copies_and_from_the_log() {
    for bytes_max in [0, 3_000, usize::MAX] {
        let budget = budget_of(bytes_max);
        let mut group = group_with(&budget);
        produce_without_third(&mut group, BEYOND_WINDOW, 1);
        group.driver(0).peer_restarted(NOW, id(2), &mut Vec::new());
        send_heartbeats(&mut group);
        assert_eq!(group.segments(2), group.segments(0));
        assert_eq!(used(&budget), 0, "bytes_max={bytes_max}");
    }
}

#[test]
fn partitions_share_one_budget_and_give_it_back_when_they_close() {
    let unlimited = budget_of(usize::MAX);
    let mut alone = group_with(&unlimited);
    produce_without_third(&mut alone, BEYOND_WINDOW, 1);
    let of_one = used(&unlimited);

    let budget = budget_of(of_one * 3 / 2);
    let mut groups = [group_with(&budget), group_with(&budget)];
    for group in &mut groups {
        produce_without_third(group, BEYOND_WINDOW, 1);
    }
    assert_eq!(used(&budget), of_one, "the second one has given up");
    drop(groups);
    assert_eq!(used(&budget), 0);
}

#[test]
fn a_follower_has_caught_up_if_it_lacks_few_bytes_although_none_are_in_memory() {
    let mut group = group_with(&CacheBudget::default());
    let records_in_message = PartitionDriver::MESSAGE_BYTES / 100;
    produce_without_third(&mut group, 3, records_in_message);
    assert!(group.driver(0).has_caught_up(id(2)));
    produce_without_third(&mut group, 3, records_in_message);
    assert!(!group.driver(0).has_caught_up(id(2)));
    assert!(group.driver(0).has_caught_up(id(1)));
}

/// A leader without followers, with this budget.
fn alone_with(fixture: &Fixture, budget: &CacheBudget) -> PartitionDriver {
    let mut driver = fixture.leader(LogConfig::default());
    driver.set_cache_budget(budget.clone());
    driver
}

/// Writes a batch, and returns whether a consumer finds it in memory.
fn is_recent_after_write(driver: &mut PartitionDriver, records: usize) -> bool {
    let from = driver.log_end_offset();
    driver.stage(batch(records), AppendOrigin::Client).unwrap();
    turn(driver);
    is_recent(driver, from)
}

fn is_recent(driver: &PartitionDriver, from: Offset) -> bool {
    let offsets = from..driver.high_watermark();
    driver.read_recent(offsets, usize::MAX, true).is_some()
}

#[test]
fn small_batches_stay_in_memory_only_while_a_consumer_keeps_up() {
    let fixture = Fixture::new();
    let budget = budget_of(usize::MAX);
    let mut driver = alone_with(&fixture, &budget);
    assert!(!is_recent_after_write(&mut driver, 1), "nobody reads");
    driver.note_consumer_at_end();
    assert!(!is_recent_after_write(&mut driver, 1_000), "it is large");
    assert!(is_recent_after_write(&mut driver, 1));
    let mut now = NOW;
    for _ in 0..3 {
        now = now.max(driver.next_deadline().expect("copies expire"));
        driver.tick(now, &mut Vec::new());
        is_recent_after_write(&mut driver, 1);
    }
    assert!(!is_recent_after_write(&mut driver, 1), "it has left");
    assert_eq!(used(&budget), 0);
    assert_eq!(driver.next_deadline(), None);
}

#[test]
fn consumers_find_only_the_newest_batches_and_fewer_if_the_budget_is_scarce() {
    for (bytes_max, expected_batches) in [(usize::MAX, 11), (40_000, 2), (5_000, 0)] {
        let fixture = Fixture::new();
        let budget = budget_of(bytes_max);
        let mut driver = alone_with(&fixture, &budget);
        driver.note_consumer_at_end();
        for _ in 0..50 {
            is_recent_after_write(&mut driver, 100);
        }
        let starts = (0..50).map(|batch| Offset::new(100 * batch));
        let found = starts.filter(|start| is_recent(&driver, *start));
        assert_eq!(found.count(), expected_batches, "bytes_max={bytes_max}");
    }
}
