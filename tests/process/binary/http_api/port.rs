//! The console's port: its setting, and the requests that it keeps out.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::{Api, start};
use crate::broker::{Broker, refuses, serve};
use crate::http::connect;
use crate::support::TempDir;

#[test]
fn a_port_that_cannot_be_used_is_named_with_its_setting() {
    let dir = TempDir::new();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = taken.local_addr().expect("it is bound").to_string();
    let texts = [&address, "none with --set klamm.http.listeners="];
    refuses(serve(&dir, &[("klamm.http.listeners", &address)]), &texts);
    let texts = ["klamm.http.listeners must look like 127.0.0.1:8080"];
    refuses(serve(&dir, &[("klamm.http.listeners", "8080")]), &texts);
    let lines = Broker::start(&dir, &[("klamm.http.listeners", "")]).stop();
    assert!(!lines.iter().any(|line| line.contains("console: ")));
}

#[test]
fn pages_may_use_only_their_own_files() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    let page = api
        .with(&["--include", "--compressed"])
        .send_bare("GET /", b"");
    let page = page.text().to_ascii_lowercase();
    for expected in [
        "content-encoding: gzip",
        "script-src 'self';",
        "frame-ancestors 'none'",
        "<!doctype html>",
    ] {
        assert!(page.contains(expected), "{page}");
    }
    broker.stop();
}

#[test]
fn pages_of_other_sites_can_neither_change_nor_read_anything() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[("klamm.http.host.names", "console.example")]);
    let create = "POST /v1/topics";
    let topic = json!({"topic": "t"});
    let bare = api.send_bare(create, topic.to_string().as_bytes());
    assert_eq!(bare.status, 403, "{}", bare.text());
    for (header, reason) in [
        ("Origin: http://other.example", "other sites"),
        ("Sec-Fetch-Site: same-site", "other sites"),
        ("Host: other.example", "klamm.http.host.names"),
    ] {
        let page = api.with(&["--header", header]);
        page.refuses(create, &topic, 403, reason);
        page.refuses("GET /v1/topics", &Value::Null, 403, reason);
    }
    let own = api.with(&["--header", "Host: console.example"]);
    assert_eq!(own.get("/v1/topics")["topics"], json!([]));
    broker.stop();
}

#[test]
fn silent_connections_do_not_push_out_a_live_view() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    api.ok("POST /v1/topics", &json!({"topic": "t"}));
    let mut live = api.stream("t", "follow=true");
    live.next_with("total");
    let port = port_of(&api);
    let silent: Vec<_> = (0..300)
        .map(|_| connect(port).expect("it listens"))
        .collect();
    api.ok(
        "POST /v1/topics/t/records",
        &json!({"value": "still there"}),
    );
    assert_eq!(live.next_with("value")["value"], "still there");
    drop(silent);
    broker.stop();
}

pub(super) fn port_of(api: &Api) -> u16 {
    let (_, port) = api.url.rsplit_once(':').expect("it ends with the port");
    port.parse().expect("a port")
}

#[test]
fn a_password_for_a_proxy_is_ignored_where_nobody_can_log_in() {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[]);
    let behind_proxy = api.with(&["--user", "operator:of-the-proxy"]);
    assert_eq!(behind_proxy.get("/v1/session")["user"], "User:ANONYMOUS");
    broker.stop();
    let names = [("klamm.http.trusted.proxies", "proxy.example")];
    refuses(serve(&dir, &names), &["must list IP addresses"]);
}

#[test]
fn programs_are_asked_for_their_password_and_browsers_are_not() {
    let dir = TempDir::new();
    let (broker, api) = start(
        &dir,
        &[
            ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
            (
                "klamm.initial.users",
                "alice=SCRAM-SHA-512=[password=secret]",
            ),
        ],
    );
    // With `--anyauth`, curl waits for the challenge, as wget does.
    let waiting = api.with(&["--anyauth", "--user", "alice:secret"]);
    assert_eq!(waiting.get("/v1/topics")["topics"], json!([]));
    let browser = waiting.with(&["--header", "Sec-Fetch-Site: same-origin"]);
    browser.refuses("GET /v1/topics", &Value::Null, 401, "sign in");
    let wrong = api.with(&["--user", "alice:wrong"]);
    wrong.refuses("GET /v1/session", &Value::Null, 401, "wrong name");
    broker.stop();
}
