//! Searches: their ranges, limits and cursors, transactions, and live views.

use rdkafka::producer::Producer;
use serde_json::{Value, json};

use super::{Api, klamm, start};
use crate::broker::Broker;
use crate::requests::batch;
use crate::support::{TempDir, eventually};
use crate::transactional;

/// Creates the topic `t` with three partitions. Their values are `0-0` to `2-N`, each padded to 1 KB.
fn fill(broker: &Broker, api: &Api, count: usize) -> Vec<String> {
    api.ok("POST /v1/topics", &json!({"topic": "t", "partitions": 3}));
    let mut client = broker.client();
    let mut all = Vec::new();
    for partition in 0..3 {
        let values = (0..count).map(|number| format!("{:1000}", format!("{partition}-{number}")));
        let values: Vec<_> = values.collect();
        for values in values.chunks(70) {
            let values: Vec<_> = values.iter().map(String::as_bytes).collect();
            let produced = client.try_produce("t", partition, &batch(&values));
            produced.expect("a response").expect("it leads");
        }
        all.extend(values);
    }
    sorted(all)
}

fn sorted(values: Vec<String>) -> Vec<String> {
    let mut values: Vec<_> = values.iter().map(|value| value.trim().to_owned()).collect();
    values.sort();
    values
}

#[test]
fn a_search_reads_exactly_its_range() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    fill(&broker, &api, 100);
    let check = |query: &str, expected: &[&str], searched: u64| {
        let (values, end) = api.search("t", query);
        assert_eq!(sorted(values), expected, "{query}");
        assert_eq!(
            (&end["reason"], &end["cursor"]),
            (&json!("finished"), &Value::Null)
        );
        assert_eq!(
            (&end["searched"], &end["total"]),
            (&json!(searched), &json!(searched))
        );
    };
    check("from=-1", &["0-99", "1-99", "2-99"], 3);
    check("partition=1&from=69&until=71", &["1-69", "1-70"], 2);
    check("partition=0,2&text=-42", &["0-42", "2-42"], 200);
    check(
        "filter=offset+%3D%3D+7+%26%26+partition+%3E+1",
        &["2-7"],
        300,
    );
    check("from=1000", &[], 0);
    check("from=2000-01-01&until=2001-01-01&late_by=1h", &[], 0);
    check("from=2000-01-01&until=2200-01-01&key=absent", &[], 300);
    broker.stop();
}

#[test]
fn a_time_window_has_the_same_records_in_searches_replays_and_consume() {
    const MAY_1_2024: i64 = 1_714_521_600_000;
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    let topic = json!({"topic": "t", "configs": {"retention.ms": -1}});
    api.ok("POST /v1/topics", &topic);
    let times = [
        "09:00", "10:30", "12:00", "10:10", "08:00", "10:20", "11:00",
    ];
    for time in times {
        let [hours, minutes] =
            [&time[..2], &time[3..]].map(|part| part.parse::<i64>().expect("digits"));
        let timestamp = MAY_1_2024 + (hours * 60 + minutes) * 60_000;
        let record = json!({"timestamp": timestamp, "value": time});
        api.ok("POST /v1/topics/t/records", &record);
    }
    let from = "2024-05-01T10:00";
    let until = "2024-05-01T11:00";
    let window = format!("from={from}&until={until}");
    let expected = ["10:30", "10:10", "10:20"];
    assert_eq!(api.search("t", &window).0, expected);
    let (first, end) = api.search("t", &format!("{window}&limit=1"));
    let cursor = end["cursor"].as_str().expect("there is more");
    let rest = api.search("t", &format!("cursor={cursor}")).0;
    assert_eq!([first, rest].concat(), expected);
    assert_eq!(
        api.search("t", &format!("{window}&late_by=1h")).0,
        ["10:30"]
    );
    let reversed = format!("GET /v1/topics/t/records?from={until}&until={from}");
    api.refuses(&reversed, &Value::Null, 400, "earlier than from");

    let bootstrap = format!("127.0.0.1:{}", broker.port());
    let values = |words: &[&str]| {
        let (out, _) = klamm(&[words, &["--from", from, "--output", "json"]].concat());
        let lines = serde_json::Deserializer::from_str(&out).into_iter::<Value>();
        let values = lines.map(|line| line.expect("JSON")["value"].take());
        values.collect::<Vec<_>>()
    };
    let export = ["replay", "export", "t", "--until", until, "-b", &bootstrap];
    assert_eq!(values(&export), expected);
    let search = ["search", "t", "--http", &api.url];
    assert_eq!(
        values(&[&search[..], &["--until", until]].concat()),
        expected
    );
    let later = ["10:30", "12:00", "10:10", "10:20", "11:00"];
    assert_eq!(values(&search), later);
    assert_eq!(values(&["consume", "t", "-e", "-b", &bootstrap]), later);
    broker.stop();
}

#[test]
fn searches_that_end_at_their_limits_together_find_each_record_once() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    let all = fill(&broker, &api, 500);
    for (limit, reason) in [("limit=97", "limit"), ("max_bytes=1", "bytes")] {
        let (mut found, mut end) = api.search("t", limit);
        assert_eq!(end["reason"], reason);
        while let Some(cursor) = end["cursor"].as_str() {
            let (more, next_end) = api.search("t", &format!("{limit}&cursor={cursor}"));
            assert!(reason != "limit" || more.len() <= 97);
            found.extend(more);
            end = next_end;
        }
        assert_eq!(sorted(found), all, "{limit}");
    }
    // No partition crowds out the others.
    assert_eq!(sorted(api.search("t", "limit=3").0), ["0-0", "1-0", "2-0"]);
    broker.stop();
}

#[test]
fn the_newest_records_can_come_first_with_any_limit() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    fill(&broker, &api, 900);
    for query in [
        "text=",
        "text=&limit=400",
        "text=7&limit=97",
        "text=7&max_bytes=1",
    ] {
        let mut found = Vec::new();
        let mut from = "from=3".to_owned();
        while !from.is_empty() {
            let (more, end) = api.search("t", &format!("order=newest&{query}&{from}"));
            assert!(!query.contains("limit") || more.len() <= 400);
            assert!(
                end["reason"] != "finished" || end["searched"] == end["total"],
                "{end}"
            );
            found.extend(more.iter().map(|value| value.trim().to_owned()));
            from = end["cursor"]
                .as_str()
                .map_or(String::new(), |cursor| format!("cursor={cursor}"));
        }
        // This keeps the order within each partition.
        found.sort_by_key(|value| value.as_bytes()[0]);
        let all = (0..3).flat_map(|at| (3..900).rev().map(move |number| format!("{at}-{number}")));
        let wanted = all.filter(|value| !query.contains("text=7") || value.contains('7'));
        assert_eq!(found, wanted.collect::<Vec<_>>(), "{query}");
    }
    let (out, _) = klamm(&[
        "search",
        "t",
        "--newest-first",
        "-p=1",
        "-n=1",
        "--http",
        &api.url,
    ]);
    assert_eq!(out.trim(), "1-899");
    broker.stop();
}

#[test]
fn a_key_is_found_first_where_producers_put_it_and_then_anywhere() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t", "partitions": 20}));
    let produce = |record| api.ok("POST /v1/topics/t/records", &record)["partition"].take();
    let usual = produce(json!({"key": "4711", "value": "usual"}));
    assert_ne!(usual, 0);
    produce(json!({"key": "4711", "value": "elsewhere", "partition": 0}));
    assert_eq!(api.search("t", "key=4711").0, ["usual", "elsewhere"]);
    broker.stop();
}

#[test]
fn only_committed_transactions_are_found_unless_all_are_wanted_and_open_ones_are_named() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[("transaction.state.log.num.partitions", "1")]);
    let producer = transactional::producer(&[broker.port()], "id");
    for value in ["aborted", "committed", "open"] {
        transactional::send(&producer, value).expect("it is sent");
        match value {
            "aborted" => producer.abort_transaction(transactional::LIMIT),
            "committed" => producer.commit_transaction(transactional::LIMIT),
            _ => Ok(()),
        }
        .expect("it ends");
    }
    assert_eq!(api.search("a", "").0, ["committed"]);
    let all = api.search("a", "isolation=read_uncommitted").0;
    assert_eq!(all, ["aborted", "committed", "open"]);

    // Each transaction has a record and a marker, so the open one begins at offset 4.
    api.ok("POST /v1/topics/a/records", &json!({"value": "behind"}));
    let held = |query| api.stream("a", query).find(|line| line["event"] == "held");
    let all = held("text=behind").expect("the search names what it has left out");
    let open = &all["transactions"][0];
    assert_eq!(
        (&all["offsets"], &open["first_offset"]),
        (&json!(2), &json!(4))
    );
    assert!(
        open["transactional_id"] == "id" && open["seconds"].is_u64(),
        "{open}"
    );
    assert_eq!(held("from=5").expect("one is left")["offsets"], 1);
    assert_eq!(held("until=4"), None);
    assert_eq!(held("isolation=read_uncommitted"), None);
    let live = held("from=end&follow=true").expect("the live view names it, too");
    assert_eq!(live["transactions"][0]["transactional_id"], "id");
    let listed = api.get("/v1/transactions")["transactions"].take();
    assert_eq!([&listed[0]["topic"], &listed[1]["topic"]], ["a", "b"]);

    let (_, notes) = klamm(&["search", "a", "--http", &api.url]);
    assert!(
        notes.contains("from offset 4: the transaction id has been open for"),
        "{notes}"
    );
    let bootstrap = format!("127.0.0.1:{}", broker.port());
    let consume = ["consume", "a", "-e", "-b", &bootstrap];
    assert!(klamm(&consume).1.contains("a-0: offsets 4 to 5 wait"));
    let (out, notes) = klamm(&[&consume[..], &["--isolation", "read_uncommitted"]].concat());
    assert_eq!((out.lines().count(), notes.as_str()), (4, ""));

    // At offset 3, only a marker is left before the transaction.
    for (to, waits) in [(0, false), (2, false), (3, true), (4, true)] {
        let order = json!({"topics": ["a"], "to": to, "execute": true});
        eventually("the coordinator", || {
            (api.send("POST /v1/groups/g/reset", &order).status == 200).then_some(())
        });
        let group = api.get("/v1/groups/g");
        assert_eq!(
            group["partitions"][0]["waits_for_transaction"], waits,
            "{to}"
        );
        assert_eq!(group["transactions"][0]["transactional_id"], "id");
    }
    let (_, notes) = klamm(&["group", "describe", "g", "-b", &bootstrap]);
    assert!(notes.contains("a-0: offsets 4 to 5 wait"), "{notes}");
    broker.stop();
}

#[test]
fn a_live_view_shows_new_records_and_continues_from_its_cursor() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    fill(&broker, &api, 1);
    let produce = |value| api.ok("POST /v1/topics/t/records", &json!({"value": value}));
    let mut live = api.stream("t", "from=end&follow=true&text=new");
    live.next_with("total");
    produce("other");
    produce("new 1");
    assert_eq!(live.next_with("value")["value"], "new 1");
    let cursor = live.next_with("cursor")["cursor"].take();
    drop(live);
    produce("new 2");
    let cursor = cursor.as_str().expect("it never ends");
    let mut live = api.stream("t", &format!("cursor={cursor}&follow=true&text=new"));
    assert_eq!(live.next_with("value")["value"], "new 2");
    broker.stop();
}

#[test]
fn the_number_of_searches_is_limited_and_closed_ones_make_room() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    fill(&broker, &api, 1);
    let mut running: Vec<_> = (0..32).map(|_| api.stream("t", "follow=true")).collect();
    running
        .iter_mut()
        .for_each(|live| drop(live.next_with("total")));
    let search = "GET /v1/topics/t/records";
    api.refuses(search, &Value::Null, 429, "32 searches are running");
    running.pop();
    eventually("room for a search", || {
        (api.send(search, &Value::Null).status == 200).then_some(())
    });
    broker.stop();
}
