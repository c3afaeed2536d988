//! The exact JSON of each query. Scripts and command lines of other versions depend on it.

use super::*;

#[test]
fn responses_keep_their_fields() {
    let mut world = World::of("abc-");
    world.add("orders", &[1, 2, 3], GB);
    world.add("solo", &[3], GB);
    world.join('a');
    let remove = json!({"command": "remove", "broker": 5, "dead": true});
    world.stop(5);
    world.command(remove).unwrap();
    let healthy = world.ask(Query::Health);
    world.set_duty(2, "drains");
    let planned = json!([{"partition": "orders-0", "from": [1, 2, 3], "to": [1, 4, 3], "bytes": GB, "goal": "drain"}]);
    assert_eq!(world.ask(Query::Balance).body["moves"], planned);
    world.round();
    world.stop(3);
    world.pass(20 * MINUTE);
    let queries = [
        Query::Status,
        Query::Broker(BrokerId(5)),
        Query::Broker(BrokerId(9)),
        Query::Health,
        Query::Balance,
        Query::Version,
        Query::Reassignments,
    ];
    let responses = queries.map(|query| world.ask(query));
    let brokers = json!({"brokers": responses[0].body["brokers"]});
    assert_eq!(world.ask(Query::Brokers).body, brokers);
    let lines = responses.iter().chain([&healthy]);
    let lines = lines.map(|response| String::from_utf8(response.encode()).unwrap() + "\n");
    let text: String = lines.collect();
    let expected = include_str!("responses.txt").replace("LEVEL", &KLAMM_VERSION_LEVEL.to_string());
    assert!(text == expected, "\n{text}");
}

#[test]
fn requests_and_responses_have_the_same_names_for_duties() {
    for duty in klamm_metadata::Duty::ALL {
        let mut world = World::of("---");
        world.set_duty(3, duty.name());
        assert_eq!(
            world.ask(Query::Broker(BrokerId(3))).body["duty"],
            duty.name()
        );
    }
}
