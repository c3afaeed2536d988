//! Tests of the bill and the advice. Most use the cluster of `docs/sizing.md`, which takes 15 MB/s.

use klamm_admin_api::cost::{
    Advice, ClientRates, CostChange, RelayUsage, ReplicaSpread, TopicRates,
};

use super::*;

const RACKS: [&str; 3] = ["a", "b", "c"];
/// The bytes per second that each broker appends.
const RATE: f64 = 5e6;

fn rates(same: f64, other: f64, unknown: f64) -> ZoneRates {
    ZoneRates {
        same,
        other,
        unknown,
    }
}

/// A compressed topic with one consumer group, whose clients ignore zones.
fn topic(name: &str, rate: f64) -> TopicRates {
    let spread = rates(rate / 3.0, rate * 2.0 / 3.0, 0.0);
    TopicRates {
        topic: Some(name.to_owned()),
        appended: rate,
        clients: ClientRates {
            produce: spread,
            fetch: spread,
            ..ClientRates::default()
        },
        placement: Some(ReplicaSpread {
            racks: 3.0,
            remote: 2.0,
            relayed: 0.0,
            spare: 1.0,
        }),
        ..TopicRates::default()
    }
}

fn cluster(rate: f64, change: impl Fn(&mut BrokerRates)) -> CostModel {
    let brokers = (1..).zip(RACKS).map(|(id, rack)| {
        let mut broker = BrokerRates {
            broker: id,
            rack: Some(rack.to_owned()),
            seconds: f64::from(60 * id),
            direct: rates(0.0, 2.0 * rate, 0.0),
            topics: vec![topic("orders", rate)],
            relay: RelayUsage {
                has_store: true,
                window_seconds: 0.25,
                object_bytes_min: 307_200.0,
                object_bytes_max: 8_388_608.0,
                ..RelayUsage::default()
            },
            has_rack_selector: true,
            ..BrokerRates::default()
        };
        change(&mut broker);
        broker.clients = broker.topics[0].clients;
        broker
    });
    let brokers: Vec<_> = brokers.collect();
    CostModel {
        price: 0.02,
        racks: brokers
            .iter()
            .filter_map(|broker| broker.rack.clone())
            .collect(),
        has_relay_level: true,
        brokers,
    }
}

fn relay_to(broker: &mut BrokerRates, followers: f64) {
    let spread = broker.topics[0].placement.as_mut().unwrap();
    spread.relayed = followers;
    spread.spare = followers;
    broker.relayed.other = followers * RATE;
    broker.direct.other -= followers * RATE;
    broker.relay.writes = 4.0;
    broker.relay.reads = 8.0;
}

fn bill(model: &CostModel) -> String {
    let items = model.report().items.into_iter();
    let items = items.map(|item| {
        format!(
            "{} {:.0}+{:.0}",
            item.traffic, item.measured_dollars, item.estimated_dollars
        )
    });
    Vec::from_iter(items).join(", ")
}

fn advice(model: &CostModel, change: CostChange) -> Option<Advice> {
    model
        .report()
        .advice
        .into_iter()
        .find(|advice| advice.change == change)
}

fn saved(model: &CostModel, change: CostChange) -> Option<f64> {
    advice(model, change).map(|advice| advice.saved_dollars.round())
}

#[test]
fn bytes_to_other_zones_and_requests_of_the_relay_are_billed() {
    let mut model = cluster(RATE, |_| {});
    assert_eq!(
        bill(&model),
        "replication 1469+0, producers 490+0, consumers 490+0"
    );
    let report = model.report();
    assert_eq!([report.seconds_min, report.seconds_max], [60.0, 180.0]);
    assert!(report.notes.is_empty());
    model.price = 0.01;
    assert_eq!(model.report().dollars.map(f64::round), Some(1224.0));
    let model = cluster(RATE, |broker| relay_to(broker, 2.0));
    assert_eq!(
        bill(&model),
        "replication 0+0, relay 183+0, producers 490+0, consumers 490+0"
    );
}

#[test]
fn traffic_with_an_unknown_zone_is_only_estimated() {
    let model = cluster(RATE, |broker| {
        broker.topics[0].clients.produce = rates(0.0, 0.0, RATE)
    });
    assert_eq!(
        bill(&model),
        "replication 1469+0, producers 0+490, consumers 490+0"
    );
    assert!(model.report().notes[0].contains("spread evenly over 3 zones"));
    assert!(
        advice(&model, CostChange::RackAwareProducers)
            .unwrap()
            .caveat
            .contains("already")
    );
}

#[test]
fn without_racks_there_is_neither_a_total_nor_advice() {
    let model = cluster(RATE, |broker| {
        let unknown = rates(0.0, 0.0, RATE);
        broker.rack = None;
        broker.direct = unknown;
        broker.topics[0].compressible = RATE;
        broker.topics[0].clients.produce = unknown;
        broker.topics[0].clients.fetch = unknown;
        broker.topics[0].placement = Some(ReplicaSpread::default());
    });
    let report = model.report();
    assert_eq!(report.dollars, None);
    assert!(report.advice.is_empty());
    assert!(report.notes[0].contains("set broker.rack"));
}

#[test]
fn the_three_largest_savings_are_named_in_order() {
    let model = cluster(RATE, |broker| {
        broker.topics[0].compressible = RATE;
        broker.topics[0].clients.fetch = rates(RATE, 2.0 * RATE, 0.0);
    });
    let all = model.report().advice.into_iter();
    let all =
        Vec::from_iter(all.map(|advice| format!("{} {:.0}", advice.change, advice.saved_dollars)));
    assert_eq!(all, ["compression 2284", "client_rack 1469", "relay 551"]);
}

#[test]
fn compression_is_advised_for_uncompressed_bytes_that_cross_zones() {
    assert_eq!(saved(&cluster(RATE, |_| {}), CostChange::Compression), None);
    let model = cluster(RATE, |broker| {
        broker.topics[0].compressible = RATE / 2.0;
        relay_to(broker, 2.0);
    });
    assert_eq!(saved(&model, CostChange::Compression), Some(326.0));
}

#[test]
fn the_relay_is_advised_one_mode_at_a_time() {
    let first = advice(&cluster(RATE, |_| {}), CostChange::Relay).unwrap();
    assert_eq!(
        first.commands,
        ["klamm config set topic orders klamm.relay=spare"]
    );
    assert!(first.action.starts_with("Set ") && first.action.contains("$183"));
    assert!(first.caveat.contains("klamm.relay=all would save $1286"));
    let second = advice(
        &cluster(RATE, |broker| relay_to(broker, 1.0)),
        CostChange::Relay,
    )
    .unwrap();
    assert_eq!(
        second.commands,
        ["klamm config set topic orders klamm.relay=all"]
    );
    assert_eq!(second.saved_dollars.round(), 734.0);
    assert_eq!(
        saved(
            &cluster(RATE, |broker| relay_to(broker, 2.0)),
            CostChange::Relay
        ),
        None
    );
}

#[test]
fn small_objects_lower_the_saving_of_the_relay() {
    let saved_with = |object_bytes_max| {
        let model = cluster(RATE, |broker| {
            broker.relay.object_bytes_max = object_bytes_max
        });
        saved(&model, CostChange::Relay).unwrap()
    };
    assert!(saved_with(6e5) < saved_with(8e6));
}

#[test]
fn the_relay_is_not_advised_where_it_would_save_nothing() {
    let requests_cost_more = cluster(5e5, |broker| broker.relay.object_bytes_min = 0.0);
    let sends_directly = CostModel {
        price: 1.0,
        ..cluster(5e5, |_| {})
    };
    let fails = cluster(RATE, |broker| broker.relay.is_suspended = true);
    let followers_are_down = cluster(RATE, |broker| broker.direct.other = 0.0);
    for model in [
        requests_cost_more,
        sends_directly,
        fails,
        followers_are_down,
    ] {
        assert_eq!(saved(&model, CostChange::Relay), None, "{model:?}");
    }
}

#[test]
fn advice_names_what_the_brokers_lack() {
    let mut model = cluster(RATE, |broker| {
        broker.relay.has_store = broker.broker != 2;
        broker.has_rack_selector = broker.broker != 3;
    });
    model.has_relay_level = false;
    let action = |change| advice(&model, change).unwrap().action;
    assert!(action(CostChange::Relay).contains("klamm.relay.url="));
    assert!(action(CostChange::Relay).contains("--finalize"));
    assert!(action(CostChange::ClientRack).contains("replica.selector.class="));
}

#[test]
fn consumers_save_only_in_zones_with_a_replica() {
    let check = |racks, fetch, expected| {
        let model = cluster(RATE, |broker| {
            broker.topics[0].placement.as_mut().unwrap().racks = racks;
            broker.topics[0].clients.fetch = fetch;
            broker.topics[0].clients.share_fetch = rates(0.0, RATE, 0.0);
        });
        assert_eq!(saved(&model, CostChange::ClientRack), expected);
    };
    check(3.0, rates(0.0, 0.0, RATE), Some(490.0));
    check(3.0, rates(RATE, 0.0, 0.0), None);
    check(2.0, rates(0.0, 0.0, RATE), Some(245.0));
    check(2.0, rates(2.0 * RATE, RATE, 0.0), None);
    check(1.0, rates(0.0, RATE, 0.0), None);
}

#[test]
fn producers_save_only_if_they_can_choose_a_leader() {
    let check = |change: fn(&mut BrokerRates), expected| {
        assert_eq!(
            saved(&cluster(RATE, change), CostChange::RackAwareProducers),
            expected
        );
    };
    check(|_| {}, Some(490.0));
    check(|broker| broker.topics[0].is_compacted = true, None);
    check(|broker| broker.topics[0].topic = broker.rack.clone(), None);
}

#[test]
fn topics_are_sorted_by_their_saving() {
    let model = cluster(RATE, |broker| {
        let unnamed = TopicRates {
            topic: None,
            ..topic("", 1e6)
        };
        broker.topics = vec![
            topic("saves-cents", 1_000.0),
            topic("-few", 1e6),
            topic("idle", 0.0),
            topic("many", 3e6),
            unnamed,
        ];
    });
    let relay = advice(&model, CostChange::Relay).unwrap();
    assert_eq!(relay.saved_dollars.round(), 551.0);
    assert_eq!(relay.topics, ["many", "-few"]);
    assert_eq!(
        relay.commands[1],
        "klamm config set topic -- -few klamm.relay=spare"
    );
}

#[test]
fn racks_that_no_broker_has_are_pointed_out() {
    let model = cluster(RATE, |broker| {
        broker.unmatched_client_racks = vec!["us-east-1a\n".to_owned()];
        broker.network_racks = vec!["a".to_owned(), "d".to_owned()];
    });
    let notes = model.report().notes;
    assert!(notes[0].contains(r#": "us-east-1a\n". The brokers are in a, b and c"#));
    assert!(notes[1].contains(r#"another zone: "d"."#));
}

#[test]
fn a_relay_that_carries_too_little_gets_a_note() {
    let has_note = |relayed_share: f64| {
        let model = cluster(RATE, |broker| {
            broker.topics[0].placement.as_mut().unwrap().relayed = 2.0;
            broker.relayed.other = 2.0 * broker.topics[0].appended * relayed_share;
        });
        super::notes::all(&model)
            .iter()
            .any(|note| note.contains("bypassed the relay"))
    };
    assert_eq!([0.0, 0.4, 0.9].map(has_note), [true, true, false]);
}
