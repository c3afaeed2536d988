//! Tests UpdateFeatures.

use super::super::*;
use super::{World, registration, told};

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

fn update(world: &mut World, name: &str, level: i16, upgrade_type: i8) -> (i16, String) {
    let update = FeatureUpdate {
        name: name.to_owned(),
        level,
        upgrade_type,
    };
    told(world.with(|c| c.update_features(std::slice::from_ref(&update), false)))
}

/// A cluster created by the first version of Klamm.
fn old() -> World {
    let mut world = World::new();
    let level = MetadataRecord::Feature {
        name: KLAMM_VERSION.to_owned(),
        level: 1,
    };
    world.image.apply(&level).expect("it fits");
    world
}

#[test]
fn klamm_version_rises_on_request_and_never_falls() {
    let mut world = old();
    assert_eq!(update(&mut world, KLAMM_VERSION, 3, UPGRADE).0, 0);
    assert_eq!(world.image.feature(KLAMM_VERSION), Some(3));
    assert_eq!(update(&mut world, KLAMM_VERSION, 3, UPGRADE).0, 0);
    let (code, text) = update(&mut world, KLAMM_VERSION, 2, UPGRADE);
    assert_eq!(code, 95);
    assert!(text.contains("without setting the upgrade type"), "{text}");
    let (code, text) = update(&mut world, KLAMM_VERSION, 2, SAFE_DOWNGRADE);
    assert_eq!(code, 95);
    assert!(text.contains("does not support downgrades"), "{text}");
    let (code, text) = update(&mut world, KLAMM_VERSION, 99, UPGRADE);
    assert_eq!(code, 95);
    assert!(text.contains("levels are 1 to"), "{text}");
    assert_eq!(world.image.feature(KLAMM_VERSION), Some(3));
}

#[test]
fn a_level_that_a_broker_does_not_support_is_refused() {
    let mut world = old();
    let mut second = registration(2);
    second.version = 2;
    world.with(|c| c.register_broker(second).expect("it may come"));
    assert_eq!(update(&mut world, KLAMM_VERSION, 2, UPGRADE).0, 0);
    let (code, text) = update(&mut world, KLAMM_VERSION, 3, UPGRADE);
    assert_eq!(code, 95);
    assert!(text.contains("Broker 2 runs a version"), "{text}");
}

#[test]
fn all_features_of_a_request_change_or_none() {
    let mut world = old();
    let updates =
        [(KLAMM_VERSION, 2), ("transaction.version", 1)].map(|(name, level)| FeatureUpdate {
            name: name.to_owned(),
            level,
            upgrade_type: UPGRADE,
        });
    let (code, text) = told(world.with(|c| c.update_features(&updates, false)));
    assert_eq!(code, 95);
    assert!(text.contains("transaction.version"), "{text}");
    assert_eq!(world.image.feature(KLAMM_VERSION), Some(1));
    assert!(
        world
            .with(|c| c.update_features(&updates[..1], true))
            .is_ok()
    );
    assert_eq!(
        world.image.feature(KLAMM_VERSION),
        Some(1),
        "only validated"
    );
    assert_eq!(update(&mut world, "metadata.version", 33, UPGRADE).0, 0);
}
