//! Tests the states of replays.

use klamm_model::Principal;

use super::*;
use crate::image::{REPLAYS_LEVEL, ReplayImage, ReplayState, SECURITY_LEVEL};

/// Creates a replay with the name "x".
fn create(controller: &Controller<'_>, request: &str) -> Result<Decision<ReplayImage>, Refusal> {
    controller.create_replay("x", request, &Principal::anonymous())
}

#[test]
fn a_repeated_request_creates_one_replay() {
    let mut world = World::of_brokers(3);
    for _ in 0..2 {
        let created = world.with_either(|c| create(c, "{}"));
        assert_eq!(created.expect("free").state, ReplayState::Running);
    }
    assert_eq!(world.image.replays().count(), 1);
    let other = world.with_either(|c| create(c, "{\"topic\": 1}"));
    assert_eq!(other, Err(Refusal::ReplayExists));
}

#[test]
fn a_finished_replay_cannot_be_resumed() {
    let mut world = World::of_brokers(1);
    let created = world.with_either(|c| create(c, "{}"));
    created.expect("free");
    for state in [
        ReplayState::Paused,
        ReplayState::Running,
        ReplayState::Failed,
        ReplayState::Running,
        ReplayState::Done,
    ] {
        let moved = world.with_either(|c| c.move_replay("x", state, String::new()));
        assert_eq!(moved.expect("it may").state, state);
    }
    let again = world.with_either(|c| c.move_replay("x", ReplayState::Running, String::new()));
    assert_eq!(again, Err(Refusal::ReplayDone));
    let cancelled = world.with_either(|c| c.cancel_replay("x"));
    assert_eq!(cancelled.expect("it exists").state, ReplayState::Done);
    let gone = world.with_either(|c| c.cancel_replay("x"));
    assert_eq!(gone, Err(Refusal::NoReplay));
}

#[test]
fn replays_need_their_level() {
    let code = |world: &mut World| told(world.with_either(|c| create(c, "{}"))).0;
    World::new().check_needs_level(REPLAYS_LEVEL, code);
}

#[test]
fn a_replay_belongs_to_the_user_who_created_it() {
    let mut world = World::of_brokers(1);
    let alice = Principal::user("alice");
    let of_alice = |c: &mut Controller<'_>| c.create_replay("x", "{}", &alice);
    world.check_needs_level(SECURITY_LEVEL, |world| told(world.with_either(of_alice)).0);
    let paused = world.with_either(|c| c.move_replay("x", ReplayState::Paused, String::new()));
    assert_eq!(paused.expect("it may").user, alice);
    assert!(world.with_either(of_alice).is_ok());
    let other = world.with_either(|c| create(c, "{}"));
    assert_eq!(other, Err(Refusal::ReplayExists));
}
