//! Tests CreateAcls and DeleteAcls against the checks of Apache Kafka's `AclApis` and
//! `AclControlManager`.

use super::super::*;
use super::{World, told};
use crate::acl::AclFilter;

const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;
/// Any value in a filter.
const ANY: i8 = 1;

fn acl(name: &str) -> NewAcl {
    NewAcl {
        resource_type: TOPIC,
        pattern_type: LITERAL,
        name: name.to_owned(),
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: READ,
        permission: ALLOW,
    }
}

fn filter(name: Option<&str>) -> AclFilter {
    AclFilter {
        resource_type: ANY,
        pattern_type: ANY,
        name: name.map(str::to_owned),
        principal: None,
        host: None,
        operation: ANY,
        permission: ANY,
    }
}

fn create(world: &mut World, acls: &[NewAcl]) -> Vec<(i16, String)> {
    let reply = world.with(|controller| controller.create_acls(acls));
    reply.into_iter().map(told).collect()
}

fn names(world: &World) -> Vec<&str> {
    world
        .image
        .acls()
        .iter()
        .map(|acl| acl.name.as_str())
        .collect()
}

fn success() -> (i16, String) {
    (0, String::new())
}

#[test]
fn acls_are_created_once_and_deleted_by_every_matching_filter() {
    let mut world = World::new();
    let acls = [acl("b"), acl("a"), acl("b")];
    assert_eq!(create(&mut world, &acls), [success(), success(), success()]);
    assert_eq!(names(&world), ["a", "b"]);
    let again = world.with(|c| {
        let Decision { records, .. } = c.create_acls(&acls[..1]);
        Decision {
            reply: records.len(),
            records,
        }
    });
    assert_eq!(again, 0, "no new record");
    assert_eq!(create(&mut world, &acls[..1]), [success()]);

    let filters = [Some("a"), Some("c"), None].map(filter);
    let reply = world.with(|controller| controller.delete_acls(&filters));
    let found = reply.into_iter().map(|outcome| {
        let acls = outcome.expect("the filter is valid");
        acls.iter().map(|acl| acl.name.clone()).collect::<Vec<_>>()
    });
    let expected = [vec!["a"], vec![], vec!["a", "b"]];
    assert_eq!(found.collect::<Vec<_>>(), expected);
    assert_eq!(names(&world), [""; 0]);
}

#[test]
fn invalid_acls_are_refused_with_kafkas_texts_and_others_created() {
    let check = |spoil: fn(&mut NewAcl), expected: &str| {
        let mut spoilt = acl("spoilt");
        spoil(&mut spoilt);
        let mut world = World::new();
        let outcomes = create(&mut world, &[spoilt, acl("sound")]);
        assert_eq!(outcomes, [(42, expected.to_owned()), success()]);
        assert_eq!(names(&world), ["sound"]);
    };
    let cluster = "The only valid name for the CLUSTER resource is kafka-cluster";
    check(|acl| acl.resource_type = 4, cluster);
    check(|acl| acl.name.clear(), "Invalid empty resource name");
    check(|acl| acl.resource_type = 1, "Invalid resourceType ANY");
    check(|acl| acl.resource_type = 99, "Invalid resourceType UNKNOWN");
    check(|acl| acl.pattern_type = 1, "Invalid patternType ANY");
    check(|acl| acl.pattern_type = 2, "Invalid patternType MATCH");
    check(|acl| acl.operation = 1, "Invalid operation ANY");
    check(|acl| acl.operation = 16, "Invalid operation UNKNOWN");
    check(|acl| acl.permission = 1, "Invalid permissionType ANY");
    let principal = "Could not parse principal from `alice` (no colon is present separating the principal type from the principal name)";
    check(|acl| acl.principal = "alice".to_owned(), principal);
    let host = "Host pattern cannot be null or empty";
    check(|acl| acl.host.clear(), host);
    let range = "Invalid CIDR notation '10.0.0/8': Could not parse [10.0.0/8]";
    check(|acl| acl.host = "10.0.0/8".to_owned(), range);
}

#[test]
fn unknown_filters_are_refused_and_others_delete() {
    let check = |spoil: fn(&mut AclFilter), expected: &str| {
        let mut world = World::new();
        create(&mut world, &[acl("a")]);
        let mut spoilt = filter(None);
        spoil(&mut spoilt);
        let filters = [spoilt, filter(None)];
        let reply = world.with(|controller| controller.delete_acls(&filters));
        let outcomes: Vec<_> = reply.into_iter().map(told).collect();
        assert_eq!(outcomes, [(42, expected.to_owned()), success()]);
        assert_eq!(names(&world), [""; 0]);
    };
    check(|filter| filter.resource_type = 0, "Unknown patternFilter.");
    check(|filter| filter.pattern_type = 5, "Unknown patternFilter.");
    check(|filter| filter.operation = 16, "Unknown entryFilter.");
    check(|filter| filter.permission = 4, "Unknown entryFilter.");
}

#[test]
fn one_request_creates_and_deletes_at_most_ten_thousand_acls() {
    let mut world = World::new();
    let many: Vec<_> = (0..10_001).map(|number| acl(&number.to_string())).collect();
    let outcomes = create(&mut world, &many);
    let text = "Unable to perform excessively large batch operation.".to_owned();
    assert!(
        outcomes
            .iter()
            .all(|outcome| *outcome == (44, text.clone()))
    );
    assert_eq!(names(&world).len(), 0);

    create(&mut world, &many[..10_000]);
    create(&mut world, &many[10_000..]);
    let mut delete = |name| {
        let filters = [filter(Some("7")), filter(name)];
        let reply = world.with(|controller| controller.delete_acls(&filters));
        let outcomes = reply.into_iter().map(told).collect::<Vec<_>>();
        (outcomes, names(&world).len())
    };
    let text = "Cannot remove more than 10000 acls in a single delete operation.".to_owned();
    assert_eq!(delete(None), (vec![(42, text.clone()), (42, text)], 10_001));
    assert_eq!(delete(Some("8")), (vec![success(), success()], 9_999));
}

#[test]
fn acls_need_their_level() {
    let mut world = World::new();
    world.check_needs_level(8, |world| create(world, &[acl("a")])[0].0);
    world.set_level(7);
    let mut invalid = acl("a");
    invalid.host.clear();
    let outcomes = create(&mut world, &[acl("b"), invalid]);
    let text = "An ACL needs klamm.version 8, but the cluster is at 7: upgrade all brokers, then run `klamm cluster version --finalize`.";
    assert_eq!(outcomes[0], (35, text.to_owned()));
    assert_eq!(outcomes[1].0, 42, "its own reason");
}
