//! Tests AlterClientQuotas against the cases of Apache Kafka's `ClientQuotaControlManagerTest`.

use super::super::*;
use super::World;
use crate::client_quota::{EntityQuotas, QuotaRefusal};
use crate::image::SECURITY_LEVEL;

type Parts<'a> = &'a [(&'a str, Option<&'a str>)];
type Ops<'a> = &'a [(&'a str, Option<f64>)];

fn alteration(parts: Parts<'_>, ops: Ops<'_>) -> QuotaAlteration {
    let entity = parts
        .iter()
        .map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned)));
    let ops = ops.iter().map(|(key, value)| QuotaOp {
        key: (*key).to_owned(),
        value: *value,
    });
    QuotaAlteration {
        entity: entity.collect(),
        ops: ops.collect(),
    }
}

fn alter(world: &mut World, parts: Parts<'_>, ops: Ops<'_>) -> Result<(), QuotaRefusal> {
    let alterations = [alteration(parts, ops)];
    let mut reply = world.with(|controller| controller.alter_client_quotas(&alterations, false));
    assert_eq!(reply.len(), 1);
    reply.remove(0).1
}

/// All limits, as text: the user, client-id or address, and the limit.
fn limits(world: &World) -> Vec<String> {
    let all = world.image.client_quotas().described();
    all.flat_map(|EntityQuotas { entity, limits }| {
        let name = |wanted: &str| {
            let mut parts = entity.iter();
            let part = parts.find(|(entity_type, _)| *entity_type == wanted);
            part.map_or("-", |(_, name)| name.as_deref().unwrap_or("*"))
                .to_owned()
        };
        let entity = match name("ip") {
            ip if ip == "-" => format!("{} {}", name("user"), name("client-id")),
            ip => ip,
        };
        limits
            .into_iter()
            .map(move |(key, limit)| format!("{entity} {key}={limit}"))
    })
    .collect()
}

const ALICE: Parts<'static> = &[("user", Some("alice"))];

#[test]
fn limits_are_set_changed_and_removed_for_every_kind_of_entity() {
    let mut world = World::new();
    let entities: [Parts<'_>; 6] = [
        ALICE,
        &[("user", None)],
        &[("client-id", Some("app"))],
        &[("client-id", None)],
        &[("user", Some("alice")), ("client-id", None)],
        &[("user", None), ("client-id", Some("app"))],
    ];
    for entity in entities {
        let ops = [("producer_byte_rate", Some(1000.0))];
        assert_eq!(alter(&mut world, entity, &ops), Ok(()));
    }
    let all = [
        "- * producer_byte_rate=1000",
        "- app producer_byte_rate=1000",
        "* - producer_byte_rate=1000",
        "* app producer_byte_rate=1000",
        "alice - producer_byte_rate=1000",
        "alice * producer_byte_rate=1000",
    ];
    assert_eq!(limits(&world), all);
    let ops = [
        ("producer_byte_rate", None),
        ("consumer_byte_rate", Some(2000.0)),
        ("request_percentage", Some(12.5)),
    ];
    assert_eq!(alter(&mut world, ALICE, &ops), Ok(()));
    for entity in &entities[1..] {
        let ops = [("producer_byte_rate", None)];
        assert_eq!(alter(&mut world, entity, &ops), Ok(()));
    }
    let left = [
        "alice - consumer_byte_rate=2000",
        "alice - request_percentage=12.5",
    ];
    assert_eq!(limits(&world), left);
}

#[test]
fn limits_for_addresses_are_set_changed_and_removed() {
    let mut world = World::new();
    let mut set = |ip, rate| {
        let ops = [("connection_creation_rate", rate), ("other", None)];
        assert_eq!(alter(&mut world, &[("ip", ip)], &ops), Ok(()));
        limits(&world)
    };
    let default = "* connection_creation_rate=5";
    assert_eq!(set(None, Some(5.0)), [default]);
    let address = "10.0.0.7 connection_creation_rate=7";
    assert_eq!(set(Some("::ffff:10.0.0.7"), Some(7.0)), [default, address]);
    assert_eq!(set(None, None), [address]);
    assert_eq!(set(Some("10.0.0.7"), None), [""; 0]);
}

#[test]
fn limits_for_addresses_need_their_level() {
    let mut world = World::new();
    let ops = [("connection_creation_rate", Some(5.0))];
    world.check_needs_level(SECURITY_LEVEL, |world| {
        alter(world, &[("ip", None)], &ops).map_or_else(|refusal| refusal.code(), |()| 0)
    });
    world.set_level(1);
    assert_eq!(
        alter(&mut world, ALICE, &[("producer_byte_rate", Some(5.0))]),
        Ok(())
    );
}

#[test]
fn an_unchanged_limit_creates_no_record() {
    let mut world = World::new();
    let ops = [
        ("request_percentage", Some(5.0)),
        ("consumer_byte_rate", None),
    ];
    let alterations = [alteration(ALICE, &ops)];
    let mut decide = |validate_only| {
        let mut records = 0;
        world.with(|controller| {
            let decision = controller.alter_client_quotas(&alterations, validate_only);
            records = decision.records.len();
            decision
        });
        records
    };
    assert_eq!(decide(true), 0, "only validated");
    assert_eq!(decide(false), 1);
    assert_eq!(decide(false), 0);
    let set = ["alice - request_percentage=5"];
    assert_eq!(limits(&world), set, "the first change still applies");
}

#[test]
fn refusals_have_kafkas_texts_and_change_nothing() {
    let quota = [("producer_byte_rate", Some(1.0))];
    let check = |parts: Parts<'_>, ops: Ops<'_>, expected: &str| {
        let mut world = World::new();
        let refusal = alter(&mut world, parts, ops).expect_err(expected);
        assert_eq!(
            (refusal.to_string().as_str(), refusal.code()),
            (expected, 42)
        );
        assert_eq!(limits(&world), [""; 0]);
    };
    check(&[], &quota, "Invalid empty client quota entity");
    let unhandled = "Unhandled client quota entity type: group";
    check(&[("group", Some("g"))], &quota, unhandled);
    check(&[("user", Some(""))], &quota, "Empty user not supported");
    check(
        &[("client-id", Some(""))],
        &quota,
        "Empty client-id not supported",
    );
    let both =
        "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId";
    check(&[("ip", None), ("user", None)], &quota, both);
    let rate = "connection_creation_rate";
    let invalid = "localhost is not a valid IP. Klamm does not resolve host names.";
    check(&[("ip", Some("localhost"))], &[(rate, Some(1.0))], invalid);
    check(
        &[("ip", Some(""))],
        &[(rate, Some(1.0))],
        "Empty ip not supported",
    );
    let key = "Invalid configuration key producer_byte_rate";
    check(&[("ip", None)], &quota, key);
    let large = "Proposed value for connection_creation_rate is too large for an INT.";
    check(&[("ip", None)], &[(rate, Some(3e9))], large);
    let fraction = "connection_creation_rate cannot be a fractional value.";
    check(&[("ip", None)], &[(rate, Some(1.5))], fraction);
    let zero = "Quota connection_creation_rate must be greater than 0";
    check(&[("ip", None)], &[(rate, Some(0.0))], zero);

    let check = |key, value, expected| check(ALICE, &[quota[0], (key, Some(value))], expected);
    let rate = "consumer_byte_rate";
    check("burst", 1.0, "Invalid configuration key burst");
    check(rate, 0.0, "Quota consumer_byte_rate must be greater than 0");
    check(
        rate,
        -1.0,
        "Quota consumer_byte_rate must be greater than 0",
    );
    check(
        rate,
        f64::NAN,
        "Quota consumer_byte_rate must be a finite number",
    );
    check(
        rate,
        1.5,
        "consumer_byte_rate cannot be a fractional value.",
    );
    let large = "Proposed value for consumer_byte_rate is too large for a LONG.";
    check(rate, 1e19, large);
    let infinite = "Quota request_percentage must be a finite number";
    check("request_percentage", f64::INFINITY, infinite);
    let address = "Invalid configuration key connection_creation_rate";
    check("connection_creation_rate", 1.0, address);
    let unenforced =
        "Klamm does not support the quota controller_mutation_rate, so it cannot be set.";
    check("controller_mutation_rate", 1.0, unenforced);
}

#[test]
fn entities_are_decided_independently_and_duplicates_are_errors() {
    let mut world = World::new();
    let set = |parts, value| alteration(parts, &[("producer_byte_rate", Some(value))]);
    let twice: Ops<'_> = &[
        ("request_percentage", Some(1.0)),
        ("request_percentage", None),
    ];
    let alterations = [
        set(ALICE, 1.0),
        set(&[("client-id", None)], -1.0),
        set(ALICE, 2.0),
        alteration(&[("user", None), ("client-id", None)], twice),
        set(&[("client-id", Some("app"))], 3.0),
    ];
    let reply = world.with(|controller| controller.alter_client_quotas(&alterations, false));
    let told: Vec<_> = reply
        .iter()
        .map(|(_, outcome)| outcome.as_ref().err().map(ToString::to_string))
        .collect();
    let alice = "Ignoring duplicate entity ClientQuotaEntity(entries={user=alice})";
    let default =
        "Ignoring duplicate entity ClientQuotaEntity(entries={client-id=null, user=null})";
    let negative = "Quota producer_byte_rate must be greater than 0";
    let expected = [Some(alice), Some(negative), Some(default), None];
    assert_eq!(told, expected.map(|text| text.map(str::to_owned)));
    let set = ["- app producer_byte_rate=3", "alice - producer_byte_rate=1"];
    assert_eq!(limits(&world), set);
}
