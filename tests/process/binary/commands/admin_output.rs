//! The exact output of the commands that use the admin port, and the shape of a broker's reports.
//!
//! Scripts and command lines of other versions depend on both.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use serde_json::{Value, json};

use super::{CommandResult, World, did, limited};
use crate::binary::admin_port::port_of;
use crate::broker::Broker;
use crate::http::ask;
use crate::support::{TempDir, eventually};

/// Its first lines explain the format.
const TRANSCRIPT: &str = include_str!("admin_output.txt");

/// The status and body for each method and path.
type Responses<'a> = BTreeMap<String, (&'a str, &'a str)>;

#[test]
fn commands_print_the_responses_of_this_and_other_versions() {
    let mut responses = Responses::new();
    let mut lines = TRANSCRIPT.lines().peekable();
    while let Some(line) = lines.next() {
        if let Some(words) = line.strip_prefix("$ ") {
            let result = std::iter::from_fn(|| lines.next_if(|it| it.starts_with(['|', '!', '?'])));
            let expected: Vec<_> = result.collect();
            assert_eq!(transcribe(&run(words, &responses)), expected, "{line}");
        } else if let ["<", method, path, status, body] =
            line.splitn(5, ' ').collect::<Vec<_>>()[..]
        {
            responses.insert(format!("{method} {path}"), (status, body));
        }
    }
}

/// Runs a command against an admin port that has these responses.
fn run(words: &str, responses: &Responses<'_>) -> CommandResult {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    std::thread::scope(|scope| {
        scope.spawn(|| while respond(&listener, responses).is_some() {});
        let mut command = limited();
        command.env("KLAMM_ADMIN", address.to_string());
        let result = did(command.args(words.split(' ')));
        drop(TcpStream::connect(address));
        result
    })
}

/// Responds to the next connection; `None` if it is closed without a request.
fn respond(listener: &TcpListener, responses: &Responses<'_>) -> Option<()> {
    let mut stream = BufReader::new(listener.accept().ok()?.0);
    let lines = stream.by_ref().lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let (request, _) = head.first()?.rsplit_once(' ')?;
    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.read_exact(&mut vec![0; length.unwrap_or(0)]).ok()?;
    let (status, body) = responses.get(request).copied().unwrap_or(("500", request));
    let response = format!("HTTP/1.1 {status} -\r\nConnection: close\r\n\r\n{body}\n");
    stream.get_mut().write_all(response.as_bytes()).ok()
}

fn transcribe(result: &CommandResult) -> Vec<String> {
    let out = result.out.lines().map(|line| format!("| {line}"));
    let err = result.err.lines().map(|line| format!("! {line}"));
    let code = (result.code != 0).then(|| format!("? {}", result.code));
    let lines = out.chain(err).chain(code);
    lines.map(|line| line.trim_end().to_owned()).collect()
}

/// Replaces integers by 0, other numbers by 0.5 and strings by "", and shortens lists to one item.
fn shape(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => json!(0.5),
        Value::Number(_) => json!(0),
        Value::String(_) => json!(""),
        Value::Array(items) => items.iter().take(1).map(shape).collect(),
        Value::Object(fields) => fields.iter().map(|(name, it)| (name, shape(it))).collect(),
        other => other.clone(),
    }
}

#[test]
fn the_reports_of_archives_and_replays_keep_their_fields() {
    let dir = TempDir::new();
    let archive = format!("dir:{}", dir.join("archive").display());
    let settings = [
        ("klamm.admin.listener", "127.0.0.1:0"),
        ("klamm.archive.url", &archive),
        ("klamm.archive.interval.ms", "1000"),
    ];
    let broker = Broker::start(&dir, &settings);
    let world = World { broker, dir };
    let port = port_of(&world.broker.process);
    let request = |method: &str, path: &str| -> Value {
        let body = ask(port, method, path, "").expect("it responds").body;
        serde_json::from_str(&body).unwrap_or_else(|_| panic!("{path}: {body}"))
    };
    let job = |path: &str, query: &str| {
        let begun = request("POST", &format!("{path}?{query}"));
        assert_eq!(shape(&begun), json!({"job": 0, "state": ""}));
        shape(&eventually("the job has ended", || {
            Some(request("GET", path)).filter(|job| job["state"] != "running")
        }))
    };
    let done = |report: Value| json!({"job": 0, "state": "", "report": report});
    assert_eq!(request("GET", "/recovery"), json!({"state": "none"}));

    let create = "topic create orders --partitions 1 --config remote.storage.enable=true \
        --config klamm.table.enable=true --config klamm.table.value.format=json \
        --config klamm.table.flush.ms=1000";
    world.out(&create.split(' ').collect::<Vec<_>>());
    let records = b"{\"id\": 1}\nno JSON\n";
    world.feed(&["produce", "orders"], records).refused(0, &[]);
    let status = eventually("both records are archived and counted", || {
        let status = request("GET", "/archive");
        let partition = &status["partitions"][0];
        (partition["log"]["end"] == 2 && partition["table"]["counts"]["end"] == 2).then_some(status)
    });
    let with = |mut object: Value, name: &str, value: Value| {
        object[name] = value;
        object
    };
    let bill = json!({
        "hours": 0.5, "measured_hours": 0.5, "requests_per_hour": 0.5, "dollars_per_month": 0.5,
        "put": 0, "get": 0, "list": 0, "delete": 0,
    });
    let task = json!({"end": 0, "backlog_bytes": 0, "waits_ms": 0, "trouble": null});
    let counts = json!({
        "end": 0, "rows": 0, "errors": 0, "is_complete": true,
        "last_error": {"offset": 0, "timestamp": 0, "code": "", "message": ""},
    });
    let expected = json!({
        "broker": 0, "archive": "", "trouble": null, "disk": "",
        "requests": with(bill.clone(), "failed", json!(0)),
        "topics": [with(bill, "topic", json!(""))],
        "partitions": [{
            "topic": "", "partition": 0, "start": 0, "local_start": 0, "log_end": 0, "reading": null,
            "log": task, "table": with(task.clone(), "counts", counts),
        }],
    });
    assert_eq!(shape(&status), expected);

    let verified = json!([{
        "topic": "", "partition": 0, "partitions": 0, "start": 0, "end": 0, "bytes": 0, "table": "",
        "damages": [],
    }]);
    assert_eq!(job("/archive/verification", "topic=orders"), done(verified));
    let redriven = json!([{"partition": 0, "partitions": 0, "redriven": 0, "left": 0}]);
    assert_eq!(job("/tables/redriving", "topic=orders"), done(redriven));

    let replay = "replay create orders --to again --name once --create-target";
    world.out(&replay.split(' ').collect::<Vec<_>>());
    let replays = eventually("the replay is done", || {
        Some(request("GET", "/replays")).filter(|replays| replays[0]["state"] == "done")
    });
    let expected = json!([{
        "name": "once", "user": "User:ANONYMOUS", "state": "done", "reason": null,
        "request": {"topic": "orders", "to": "again", "name": "once", "create_target": true},
        "progress": {"copied": 2, "is_lower_bound": false},
    }]);
    assert_eq!(replays, expected);

    world.out(&["topic", "delete", "orders"]);
    let deleted = json!({"deleted": [{
        "topic": "", "id": "", "deleted": 0, "kept_until": 0, "partitions": 0, "records": 0, "newest": 0,
    }]});
    assert_eq!(job("/recovery", "deleted=true"), done(deleted));
    let restored = json!({
        "positions": [], "written": 0, "groups": {}, "restored_groups": [],
        "topics": [{
            "topic": "", "id": "", "archived": true, "moved_files": [], "retention_ms": null, "trouble": null,
            "partitions": [{"start": 0, "end": 0, "next": 0, "newest": 0, "complete_until": null}],
        }],
    });
    assert_eq!(job("/recovery", "topic=orders"), done(restored));
    let failed = json!({"job": 0, "state": "", "reason": ""});
    assert_eq!(job("/recovery", "topic=orders"), failed);
    assert_eq!(job("/recovery", "fresh=true"), done(json!({"archive": ""})));
}
