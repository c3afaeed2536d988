//! Tests changes of push subscriptions.

use klamm_model::Principal;

use super::*;
use crate::image::{PUSH_LEVEL, PushImage};

fn push(definition: &str) -> PushImage {
    PushImage {
        definition: definition.to_owned(),
        user: Principal::anonymous(),
        pause: None,
    }
}

fn replace(
    world: &mut World,
    name: &str,
    old: Option<&str>,
    new: Option<&str>,
) -> Result<(), Refusal> {
    world.with_either(|c| c.replace_push(name, old.map(push).as_ref(), new.map(push)))
}

#[test]
fn of_two_concurrent_changes_only_the_first_applies() {
    let mut world = World::of_brokers(1);
    for (old, new) in [(None, Some("a")), (Some("a"), Some("b")), (Some("b"), None)] {
        assert_eq!(replace(&mut world, "x", old, new), Ok(()));
        assert_eq!(
            replace(&mut world, "x", old, Some("c")),
            Err(Refusal::PushChanged)
        );
        assert_eq!(
            world
                .image
                .push("x")
                .map(|subscription| &*subscription.definition),
            new
        );
    }
}

#[test]
fn at_the_limit_subscriptions_can_only_be_changed() {
    let mut world = World::of_brokers(1);
    for number in 0..100 {
        assert_eq!(
            replace(&mut world, &number.to_string(), None, Some("a")),
            Ok(())
        );
    }
    assert_eq!(
        replace(&mut world, "x", None, Some("a")),
        Err(Refusal::PushesMax(100))
    );
    assert_eq!(replace(&mut world, "0", Some("a"), Some("b")), Ok(()));
}

#[test]
fn subscriptions_need_their_level() {
    let code = |world: &mut World| told(replace(world, "x", None, Some("a"))).0;
    World::new().check_needs_level(PUSH_LEVEL, code);
}
