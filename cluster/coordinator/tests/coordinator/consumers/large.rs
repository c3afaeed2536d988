//! A group whose records do not fit into one append.

use std::collections::BTreeSet;

use klamm_coordinator::request::ConsumerHeartbeat;
use klamm_coordinator::{Config, Epoch, GroupState, Reply};

use crate::consumers::{heartbeat, request};
use crate::script::Command;
use crate::world::World;

const MEMBERS: usize = 60;
const PARTITIONS: i32 = 2_000;

/// The first heartbeat of a member with a long id.
fn join(number: usize) -> ConsumerHeartbeat {
    let mut join = heartbeat(&Command::parse("beat g=g m=m topics=t"));
    join.member.member_id = format!("{number:0>20000}");
    join
}

/// Lets all members report that they have nothing, until the group is stable.
fn settle(world: &mut World) {
    for _ in 0..4 {
        world.advance(std::time::Duration::from_secs(1));
        for number in 0..MEMBERS {
            world.request(request(world, join(number)));
        }
        world.finish_jobs();
    }
}

#[test]
fn a_log_that_ends_within_a_target_leads_to_one_owner_for_each_partition() {
    let mut world = World::new(Config::default());
    world.change_topics(|topics| topics.resize("t", PARTITIONS));
    world.advance(std::time::Duration::from_secs(1));
    for number in 0..MEMBERS {
        world.request(request(&world, join(number)));
    }
    // The first job had only the first member.
    world.finish_jobs();
    world.advance(std::time::Duration::from_secs(1));
    world.request(request(&world, join(0)));
    world.holding = true;
    world.finish_jobs();
    let token = world.request(request(&world, join(1)));
    assert!(world.settle_next(Ok(())) && world.under_way().count() > 1);
    assert!(world.is_outstanding(token), "it waits for the whole target");

    world.restart();
    world.holding = false;
    world.replies.clear();
    settle(&mut world);
    let group = world.coordinator.describe_consumer_group("g").unwrap();
    assert_eq!(group.state, GroupState::Stable);
    let owned: Vec<_> = group.members.iter().flat_map(|one| &one.assigned).collect();
    assert_eq!(owned.len(), PARTITIONS as usize);
    assert_eq!(BTreeSet::from_iter(&owned).len(), owned.len());
    let is_accepted =
        |reply| matches!(reply, &Reply::MemberHeartbeat(Ok(ref it)) if it.epoch > Epoch::JOIN);
    assert!(world.replies.iter().all(|(_, reply)| is_accepted(reply)));
}
