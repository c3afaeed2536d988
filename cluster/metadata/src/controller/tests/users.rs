//! Tests AlterUserScramCredentials against the cases of Apache Kafka's `ScramControlManagerTest`.

use klamm_model::{ScramCredential, ScramMechanism};

use super::super::*;
use super::{World, told};
use crate::image::SECURITY_LEVEL;

const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

fn delete(user: &str, mechanism: i8) -> ScramDeletion {
    let user = user.to_owned();
    ScramDeletion { user, mechanism }
}

fn set(user: &str, mechanism: i8, iterations: u32) -> ScramUpsertion {
    let credential = ScramCredential {
        salt: vec![1],
        stored_key: vec![2; 32],
        server_key: vec![3; 32],
        iterations,
    };
    let mechanism = ScramMechanism::from_code(mechanism).expect("a known one");
    ScramUpsertion {
        user: user.to_owned(),
        credential: Ok((mechanism, credential)),
    }
}

/// A password that cannot be used.
fn unusable(user: &str, refusal: Refusal) -> ScramUpsertion {
    ScramUpsertion {
        user: user.to_owned(),
        credential: Err(refusal),
    }
}

/// The codes and texts of refusals, by user.
fn alter(
    world: &mut World,
    deletions: &[ScramDeletion],
    upsertions: &[ScramUpsertion],
) -> Vec<String> {
    let reply = world.with(|c| c.alter_user_scram_credentials(deletions, upsertions));
    let shown = reply.into_iter().map(|(user, outcome)| {
        let (code, text) = told(outcome);
        format!("{user} {code} {text}").trim_end().to_owned()
    });
    shown.collect()
}

/// The users and their iterations.
fn users(world: &World) -> Vec<String> {
    let users = world.image.users().describe([]).into_iter();
    let shown = users.map(|(user, described)| {
        let described = described.expect("the user exists");
        let iterations: Vec<_> = described.iter().map(|(_, iterations)| iterations).collect();
        format!("{user} {iterations:?}")
    });
    shown.collect()
}

#[test]
fn credentials_are_set_replaced_and_deleted() {
    let mut world = World::new();
    let both = [set("bob", SHA_256, 4_096), set("alice", SHA_512, 16_384)];
    assert_eq!(alter(&mut world, &[], &both), ["alice 0", "bob 0"]);
    let other = [set("alice", SHA_256, 5_000)];
    let outcomes = alter(&mut world, &[delete("bob", SHA_256)], &other);
    assert_eq!(outcomes, ["alice 0", "bob 0"]);
    assert_eq!(users(&world), ["alice [5000, 16384]"]);
    alter(&mut world, &[], &[set("alice", SHA_256, 6_000)]);
    assert_eq!(users(&world), ["alice [6000, 16384]"]);
}

#[test]
fn refusals_have_kafkas_texts_and_order_and_other_users_are_altered() {
    let check = |deletions: &[ScramDeletion], upsertions: &[ScramUpsertion], expected: &str| {
        let mut world = World::new();
        alter(&mut world, &[], &[set("known", SHA_256, 4_096)]);
        let sound = [set("sound", SHA_256, 4_096)];
        let upsertions = [upsertions, &sound].concat();
        let outcomes = alter(&mut world, deletions, &upsertions);
        assert_eq!(outcomes, [expected, "sound 0"]);
        assert_eq!(users(&world), ["known [4096]", "sound [4096]"]);
    };
    let unnamed = " 93 Username must not be empty";
    check(&[], &[unusable("", Refusal::TooFewIterations)], unnamed);
    check(&[delete("", 3)], &[], unnamed);
    let mechanism = "known 33 Unknown SCRAM mechanism";
    let unknown = unusable("known", Refusal::UnknownScramMechanism);
    check(&[], std::slice::from_ref(&unknown), mechanism);
    check(&[delete("known", 3)], &[], mechanism);
    let few = "known 93 Too few iterations";
    check(&[], &[unusable("known", Refusal::TooFewIterations)], few);
    let many = "known 93 Too many iterations";
    check(&[], &[unusable("known", Refusal::TooManyIterations)], many);
    let empty = "known 93 Password must not be empty";
    check(&[], &[unusable("known", Refusal::NoPassword)], empty);
    let missing = "known 91 Attempt to delete a user credential that does not exist";
    check(&[delete("known", SHA_512)], &[], missing);
    // The first error of a user counts.
    check(&[delete("known", SHA_512)], &[unknown], missing);
    let twice = "known 92 A user credential cannot be altered twice in the same request";
    let deletion = delete("known", SHA_256);
    check(&[deletion.clone(), deletion.clone()], &[], twice);
    check(&[deletion], &[set("known", SHA_512, 4_096)], twice);
    let both = [set("known", SHA_256, 5_000), set("known", SHA_512, 5_000)];
    check(&[], &both, twice);
}

#[test]
fn credentials_need_their_level() {
    let mut world = World::new();
    world.set_level(SECURITY_LEVEL - 1);
    let outcomes = alter(&mut world, &[], &[set("alice", SHA_256, 1)]);
    let expected = "alice 35 A user with a password needs klamm.version 8";
    assert!(outcomes[0].starts_with(expected), "{outcomes:?}");
}
