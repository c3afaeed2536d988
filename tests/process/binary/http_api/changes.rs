//! Topics, records and groups, and the errors for wrong requests.

use serde_json::{Value, json};

use super::{klamm, start};
use crate::requests::{batch, now};
use crate::support::{TempDir, eventually};

const NO_BODY: &Value = &Value::Null;

#[test]
fn a_topic_is_created_changed_and_deleted() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    let topic = json!({"topic": "t", "partitions": 2, "configs": {"retention.ms": 60_000}});
    api.ok("POST /v1/topics", &topic);
    api.refuses("POST /v1/topics", &topic, 409, "already exists");
    api.ok("PUT /v1/topics/t/partitions", &json!({"partitions": 3}));
    let changes = json!({"retention.ms": null, "max.message.bytes": "2000"});
    api.ok("PATCH /v1/topics/t/configs", &changes);
    assert_eq!(broker.client().produce("t", &batch(&[b"a", b"b"])), Ok(0));

    let topic = api.get("/v1/topics/t");
    let configs = topic["configs"].as_array().expect("a list").iter();
    let changed = configs.filter(|config| config["source"] == "topic");
    let changed: Vec<_> = changed.map(|config| &config["name"]).collect();
    assert_eq!(changed, ["max.message.bytes"]);
    assert_eq!(topic["partitions"][0]["end"], 2);
    let listed = &api.get("/v1/topics")["topics"][0];
    assert_eq!(
        (&listed["partitions"], &listed["records"]),
        (&json!(3), &json!(2))
    );
    assert_eq!(listed["bytes"], batch(&[b"a", b"b"]).size_bytes());

    let large = json!({"value": "x".repeat(3_000)});
    api.refuses("POST /v1/topics/t/records", &large, 413, "t-");
    api.ok("DELETE /v1/topics/t", NO_BODY);
    api.refuses(
        "GET /v1/topics/t",
        NO_BODY,
        404,
        "topic t: there is no such topic",
    );
    api.refuses("POST /v1/topics/t/records", &large, 404, "topic t");
    broker.stop();
}

#[test]
fn a_preview_names_each_way_in_which_settings_would_delete_records() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t"}));
    for _ in 0..4 {
        api.ok("POST /v1/topics/t/records", &json!({"value": "a"}));
    }
    let half = api.get("/v1/topics/t")["bytes"].as_i64().expect("a size") / 2;
    let before = api.get("/v1/topics/t")["configs"].take();
    let preview = "PATCH /v1/topics/t/configs?preview=true";
    let check = |changes: Value, expected: Value| {
        let deletes = api.ok(preview, &changes)["deletes"].take();
        let deletes = deletes.as_array().expect("a list").iter();
        let found: Value = deletes
            .map(|deletion| json!([deletion["cause"], deletion["records"]]))
            .collect();
        assert_eq!(found, expected, "{changes}");
    };
    check(json!({"retention.ms": 0}), json!([["age", 4]]));
    check(json!({"retention.ms": 3_600_000}), json!([["age", 0]]));
    check(json!({"retention.ms": -1, "segment.ms": 1}), json!([]));
    check(json!({"retention.bytes": half}), json!([["size", 2]]));
    check(
        json!({"cleanup.policy": "compact", "retention.ms": 0}),
        json!([["compaction", null]]),
    );
    api.refuses(
        preview,
        &json!({"retention.ms": "soon"}),
        400,
        "retention.ms",
    );
    assert_eq!(api.get("/v1/topics/t")["configs"], before);
    broker.stop();
}

#[test]
fn a_topic_is_emptied_unless_it_is_only_compacted() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t", "partitions": 2}));
    let bootstrap = format!("127.0.0.1:{}", broker.port());
    let by_api = || drop(api.ok("DELETE /v1/topics/t/records", NO_BODY));
    let by_command = || drop(klamm(&["topic", "empty", "t", "-b", &bootstrap]));
    for empty in [&by_api as &dyn Fn(), &by_command] {
        for partition in 0..2 {
            api.ok(
                "POST /v1/topics/t/records",
                &json!({"partition": partition, "value": "a"}),
            );
        }
        empty();
        assert_eq!(api.get("/v1/topics/t")["records"], 0);
    }
    // A search does not pass over what it was asked for without saying so.
    assert_eq!(api.search("t", "from=1").1["deleted"], 2);
    assert_eq!(api.search("t", "from=beginning").1["deleted"], 0);
    api.ok(
        "PATCH /v1/topics/t/configs",
        &json!({"cleanup.policy": "compact"}),
    );
    eventually("the refusal", || {
        let reply = api.send("DELETE /v1/topics/t/records", NO_BODY);
        reply.text().contains("only compacted").then_some(())
    });
    broker.stop();
}

#[test]
fn a_record_keeps_its_bytes() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t", "partitions": 10}));
    let record = json!({
        "key": "21",
        "value_base64": "AP8KDQ==",
        "timestamp": 1_700_000_000_000_i64,
        "headers": [{"key": "a", "value": "1"}, {"key": "a", "value": null}],
    });
    // Java's hash of this key is -973,932,308.
    let place = json!({"topic": "t", "partition": 0, "offset": 0});
    assert_eq!(api.ok("POST /v1/topics/t/records", &record), place);
    let mut expected = record;
    let place = place.as_object().expect("an object").clone();
    expected.as_object_mut().expect("an object").extend(place);
    assert_eq!(api.get("/v1/topics/t/records"), expected);
    let value = api.send("GET /v1/topics/t/partitions/0/records/0/value", NO_BODY);
    assert_eq!(value.body, b"\0\xff\n\r");
    let found = api.get("/v1/topics/t/records?decode=true&preview=100");
    api.ok("POST /v1/topics", &json!({"topic": "copy"}));
    api.ok("POST /v1/topics/copy/records", &found);
    let later = "GET /v1/topics/t/partitions/0/records/1/key";
    api.refuses(later, NO_BODY, 404, "no record at offset 1");
    broker.stop();
}

#[test]
fn a_group_shows_its_lag_in_records_and_seconds_and_can_be_reset() {
    const HOUR_MS: i64 = 3_600_000;
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t", "partitions": 2}));
    for hours in [3, 2, 1] {
        let record = json!({"partition": 1, "timestamp": now().millis() - hours * HOUR_MS});
        api.ok("POST /v1/topics/t/records", &record);
    }
    // The name is `a/b ..`.
    let group = "/v1/groups/a%2Fb%20..";
    let reset = "POST /v1/groups/a%2Fb%20../reset";
    let order = json!({"topics": ["t:1"], "to": -2, "execute": true});
    eventually("the coordinator", || {
        (api.send(reset, &order).status == 200).then_some(())
    });
    let lag = |group: &Value| {
        let hours = group["lag_seconds"].as_i64().map(|seconds| seconds / 3_600);
        (group["lag"].as_i64(), hours)
    };
    assert_eq!(lag(&api.get(group)), (Some(2), Some(2)));
    assert_eq!(
        lag(&api.get("/v1/groups?topic=t")["groups"][0]),
        (Some(2), Some(2))
    );
    assert_eq!(api.get("/v1/groups?topic=u")["groups"], json!([]));

    let preview = api.ok(reset, &json!({"topics": ["t"], "to": "end"}));
    let row = &preview["partitions"][1];
    assert_eq!((&row["committed"], &row["new"]), (&json!(1), &json!(3)));
    assert_eq!(lag(&api.get(group)), (Some(2), Some(2)));
    api.ok(
        reset,
        &json!({"topics": ["t"], "to": "end", "execute": true}),
    );
    assert_eq!(lag(&api.get(group)), (Some(0), Some(0)));
    let time_as_offset = json!({"topics": ["t"], "to": 1_700_000_000_000_i64});
    api.refuses(
        reset,
        &time_as_offset,
        400,
        "did you mean the time 2023-11-14",
    );
    api.ok(&format!("DELETE {group}"), NO_BODY);
    api.refuses(&format!("GET {group}"), NO_BODY, 404, "no group a/b ..");
    broker.stop();
}

#[test]
fn a_wrong_request_gets_an_error_that_says_what_is_wrong() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t"}));
    let create = "POST /v1/topics";
    let produce = "POST /v1/topics/t/records";
    for (request, body, status, text) in [
        (create, json!([]), 400, "not a JSON object"),
        (create, json!({}), 400, "topic is missing"),
        (
            create,
            json!({"topic": "u", "partition": 2}),
            400,
            "unknown field",
        ),
        (
            create,
            json!({"topic": "u", "partitions": -1}),
            400,
            "from 0",
        ),
        (create, json!({"topic": "<b>"}), 400, "<b>"),
        (
            create,
            json!({"topic": "x".repeat(40_000)}),
            400,
            "longer than",
        ),
        (
            create,
            json!({"topic": "x".repeat(2 << 20)}),
            413,
            "larger than",
        ),
        (
            "PATCH /v1/topics/t/configs",
            json!({"retention": "1"}),
            400,
            "retention",
        ),
        (
            "PATCH /v1/topics/t/configs",
            json!({"unclean.leader.election.enable": "true"}),
            400,
            "has no effect",
        ),
        (produce, json!({"partition": 1}), 404, "no partition 1"),
        (
            produce,
            json!({"value": "a", "header": []}),
            400,
            "unknown field \"header\"",
        ),
        (
            produce,
            json!({"value": "a", "headers": [{"key": "a", "val": 1}]}),
            400,
            "headers.val",
        ),
        (produce, json!({"value_base64": "?"}), 400, "value_base64"),
        (
            "GET /v1/topics/t/records?form=end",
            json!(null),
            400,
            "form",
        ),
        (
            "GET /v1/topics/t/records?from=yesterday",
            json!(null),
            400,
            "from is not",
        ),
        (
            "GET /v1/topics/t/records?cursor=x",
            json!(null),
            400,
            "cursor",
        ),
        ("GET /v1/acls", json!(null), 409, "ACLs"),
        ("GET /v1/tables/t", json!(null), 400, "engine"),
        ("PUT /v1/topics", json!(null), 405, "GET, HEAD, POST"),
    ] {
        api.refuses(request, &body, status, text);
    }
    let filter = "GET /v1/topics/t/records?filter=key+%3D%3D+1+%26%26+valeu+%3E+2";
    let error = api.refuses(filter, NO_BODY, 400, "valeu");
    assert_eq!(
        (&error["position"], &error["length"]),
        (&json!(12), &json!(5))
    );
    let with_mark = api.with(&["--header", "Klamm-Console: 1"]);
    let created = with_mark.send_bare(create, "\u{feff}{\"topic\": \"u\"}\r\n".as_bytes());
    assert_eq!(created.status, 200);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn latencies_include_the_newest_requests() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t"}));
    (0..3).for_each(|_| drop(api.ok("POST /v1/topics/t/records", &json!({"value": "a"}))));
    let produce = api.get("/v1/latency")["brokers"][0]["series"][0].take();
    assert_eq!(
        (&produce["name"], &produce["hour"]["count"]),
        (&json!("produce"), &json!(3))
    );
    assert!(produce["hour"]["p99"].as_f64() >= produce["hour"]["p50"].as_f64());
    broker.stop();
}
