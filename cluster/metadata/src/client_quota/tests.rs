//! Tests which limit applies to a client, and which entities a filter finds.

use super::*;

fn name(text: &str) -> Option<EntityName> {
    match text {
        "-" => None,
        "*" => Some(EntityName::Default),
        name => Some(EntityName::Named(name.to_owned())),
    }
}

/// Quotas of `producer_byte_rate` for entities written as "user client-id". Each limit is the
/// position of the entity, starting with 1.
fn quotas(entities: &[&str]) -> ClientQuotas {
    let mut quotas = ClientQuotas::default();
    for (limit, entity) in (1..).zip(entities) {
        let (user, client_id) = entity.split_once(' ').expect("two words");
        let entity = QuotaEntity {
            user: name(user),
            client_id: name(client_id),
        };
        let limit = QuotaLimit::new(f64::from(limit));
        quotas.set(&entity, QuotaKey::ProducerByteRate, limit);
    }
    quotas
}

fn filter(components: &[(&str, i8, Option<&str>)]) -> Vec<FilterComponent> {
    let components = components.iter();
    let components = components.map(|(entity_type, match_type, name)| FilterComponent {
        entity_type: (*entity_type).to_owned(),
        match_type: *match_type,
        match_name: name.map(str::to_owned),
    });
    components.collect()
}

/// Kafka's order of precedence, most specific first.
const ORDER: [&str; 8] = ["u c", "u *", "u -", "* c", "* *", "* -", "- c", "- *"];

#[test]
fn the_most_specific_entity_with_a_limit_applies() {
    use QuotaScope::{ClientId, User, UserAndClientId};
    const SHARED_BY: [QuotaScope; 8] = [
        UserAndClientId,
        UserAndClientId,
        User,
        UserAndClientId,
        UserAndClientId,
        User,
        ClientId,
        ClientId,
    ];
    for chosen in 0_u32..256 {
        let is_chosen = |position: &usize| chosen >> position & 1 == 1;
        let positions: Vec<usize> = (0..ORDER.len()).filter(is_chosen).collect();
        let mut entities: Vec<_> = positions.iter().map(|position| ORDER[*position]).collect();
        entities.extend(["other c", "u other", "- other", "other -"]);
        let quotas = quotas(&entities);
        let key = QuotaKey::ProducerByteRate;
        let found = quotas.resolve(key, "u", "c");
        let found = found.map(|(shared_by, limit)| (shared_by, limit.get()));
        let expected = positions.first().map(|first| (SHARED_BY[*first], 1.0));
        assert_eq!(found, expected, "{entities:?}");
        let other = quotas.resolve(QuotaKey::ConsumerByteRate, "u", "c");
        assert_eq!(other, None, "a limit for another key");
    }
}

#[test]
fn default_limits_apply_to_clients_without_a_client_id() {
    let check = |entities: &[&str], expected: Option<(QuotaScope, f64)>| {
        let found = quotas(entities).resolve(QuotaKey::ProducerByteRate, "u", "");
        let found = found.map(|(shared_by, limit)| (shared_by, limit.get()));
        assert_eq!(found, expected, "{entities:?}");
    };
    check(&["- c", "u c", "* c"], None);
    check(&["- c", "- *"], Some((QuotaScope::ClientId, 2.0)));
    check(&["u c", "* *"], Some((QuotaScope::UserAndClientId, 2.0)));
}

#[test]
fn filters_match_all_their_parts_and_strict_ones_allow_no_others() {
    let quotas = quotas(&ORDER);
    let check = |components: &[(&str, i8, Option<&str>)], strict, expected: &[&str]| {
        let components = filter(components);
        let found = describe(&quotas, &components, strict).expect("the filter is valid");
        let limits = found.iter().flat_map(|quotas| &quotas.limits);
        let mut found: Vec<_> = limits
            .map(|(_, limit)| ORDER[*limit as usize - 1])
            .collect();
        found.sort_by_key(|entity| ORDER.iter().position(|other| other == entity));
        assert_eq!(found, expected, "{components:?} strict={strict}");
    };
    check(&[], false, &ORDER);
    check(&[], true, &[]);
    check(&[("user", 0, Some("u"))], false, &["u c", "u *", "u -"]);
    check(&[("user", 0, Some("u"))], true, &["u -"]);
    check(&[("user", 1, None)], true, &["* -"]);
    check(&[("user", 2, None)], true, &["u -", "* -"]);
    check(&[("client-id", 2, None)], true, &["- c", "- *"]);
    let both = [("user", 2, None), ("client-id", 0, Some("c"))];
    check(&both, true, &["u c", "* c"]);
    check(&both, false, &["u c", "* c"]);
    check(&[("client-id", 1, None)], false, &["u *", "* *", "- *"]);
    check(&[("user", 0, Some("nobody"))], false, &[]);
    check(&[("ip", 2, None)], false, &[]);
}

#[test]
fn new_connections_have_the_limit_of_their_address_or_the_default() {
    let address = |text: &str| text.parse::<IpAddr>().expect(text);
    let mut quotas = ClientQuotas::default();
    let found = |quotas: &ClientQuotas, text| {
        let limit = quotas.connection_creation_rate(address(text));
        limit.map(QuotaLimit::get)
    };
    quotas.set_address(Some(address("10.0.0.7")), QuotaLimit::new(5.0));
    assert_eq!(found(&quotas, "10.0.0.7"), Some(5.0));
    assert_eq!(found(&quotas, "::ffff:10.0.0.7"), Some(5.0));
    assert_eq!(found(&quotas, "::1"), None);
    quotas.set_address(None, QuotaLimit::new(3.0));
    assert_eq!(found(&quotas, "::1"), Some(3.0));
    assert_eq!(found(&quotas, "10.0.0.7"), Some(5.0));
    assert!(quotas.is_empty(), "requests are unlimited");
}

#[test]
fn addresses_are_found_by_filters_for_addresses_and_those_without_components() {
    let mut quotas = quotas(&["u -"]);
    let address = "2001:db8::1".parse().expect("an address");
    quotas.set_address(Some(address), QuotaLimit::new(5.0));
    quotas.set_address(None, QuotaLimit::new(3.0));
    let check = |components: &[(&str, i8, Option<&str>)], strict, expected: &[f64]| {
        let found = describe(&quotas, &filter(components), strict).expect("the filter is valid");
        let limits = found.iter().flat_map(|quotas| &quotas.limits);
        let limits: Vec<_> = limits.map(|(_, limit)| *limit).collect();
        assert_eq!(limits, expected, "{components:?} strict={strict}");
    };
    check(&[], false, &[1.0, 3.0, 5.0]);
    check(&[("ip", 2, None)], true, &[3.0, 5.0]);
    check(&[("ip", 1, None)], false, &[3.0]);
    check(&[("ip", 0, Some("2001:DB8:0::1"))], true, &[5.0]);
    check(&[("ip", 0, Some("10.0.0.7"))], true, &[]);
    check(&[("user", 2, None)], false, &[1.0]);
    let all: Vec<_> = quotas
        .described()
        .flat_map(|quotas| quotas.entity)
        .collect();
    let named = |name: &str| Some(name.to_owned());
    let expected = [
        ("user", named("u")),
        ("ip", None),
        ("ip", named("2001:db8::1")),
    ];
    assert_eq!(all, expected);
}

#[test]
fn invalid_filters_are_refused_with_kafkas_texts() {
    let check = |components: &[(&str, i8, Option<&str>)], code, expected: &str| {
        let components = filter(components);
        let none = ClientQuotas::default();
        let refusal = describe(&none, &components, false);
        let refusal = refusal.expect_err(expected);
        assert_eq!(
            (refusal.to_string().as_str(), refusal.code()),
            (expected, code)
        );
    };
    check(&[("", 2, None)], 42, "Invalid empty entity type.");
    check(&[("group", 2, None)], 35, "Unsupported entity type group");
    let twice = "Entity type user cannot appear more than once in the filter.";
    check(&[("user", 2, None), ("user", 1, None)], 42, twice);
    let null = "Request specified MATCH_TYPE_EXACT, but set match string to null.";
    check(&[("user", 0, None)], 42, null);
    let named = "Request specified MATCH_TYPE_DEFAULT, but also specified a match string.";
    check(&[("user", 1, Some("u"))], 42, named);
    let named = "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.";
    check(&[("user", 2, Some("u"))], 42, named);
    check(&[("user", 3, None)], 42, "Unknown match type 3");
    let mixed = QuotaRefusal::IpAndOthersInFilter.to_string();
    check(&[("ip", 2, None), ("user", 2, None)], 42, &mixed);
}
