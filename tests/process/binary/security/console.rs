//! Logins, permissions and TLS of the console's API.

use serde_json::{Value, json};

use super::admin::{AUDIT_LOG, AUTHORIZER, Network};
use super::tls::Authority;
use crate::binary::commands::{did, limited};
use crate::binary::http_api::{Api, CONSOLE};
use crate::broker::{Broker, serve};
use crate::process::{Process, command};
use crate::support::{TempDir, eventually};

const NO_BODY: &Value = &Value::Null;

/// All clients have to log in.
const LOGINS: [(&str, &str); 3] = [
    ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
    ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
    (
        "klamm.initial.users",
        "admin=SCRAM-SHA-256=[password=of-admin]",
    ),
];

/// Starts a broker with ACLs and the topic `t`. Returns the API for nobody, for `admin`, who may do
/// everything, and for `alice`, who may do nothing.
fn restricted(dir: &TempDir) -> (Broker, [Api; 3]) {
    let more = [
        CONSOLE,
        AUTHORIZER,
        ("super.users", "User:admin"),
        ("klamm.audit.log", AUDIT_LOG),
    ];
    let broker = Broker::start(dir, &[&LOGINS[..], &more].concat());
    let nobody = Api::of(&broker);
    let admin = nobody.with(&["--user", "admin:of-admin"]);
    admin.ok("PUT /v1/users/alice", &json!({"password": "of-alice"}));
    admin.ok("POST /v1/topics", &json!({"topic": "t"}));
    let alice = nobody.with(&["--user", "alice:of-alice"]);
    (broker, [nobody, admin, alice])
}

fn acls(operation: &str, resource: &str, name: &str) -> Value {
    json!({"acls": [{
        "principal": "User:alice", "permission": "allow", "operation": operation,
        "resource": resource, "name": name, "pattern": "literal", "host": "*",
    }]})
}

/// All requests that name a resource, or need a permission on the cluster.
fn requests() -> Vec<(&'static str, Value)> {
    let reads = [
        "GET /v1/topics/t",
        "GET /v1/topics/t/records",
        "GET /v1/topics/t/partitions/0/records/0/value",
        "GET /v1/groups/g",
        "GET /v1/transactions?topic=t",
        "GET /v1/openapi.json",
        "DELETE /v1/topics/t/records",
        "GET /v1/users",
        "GET /v1/acls",
        "GET /v1/acls/check",
        "GET /v1/cluster",
        "GET /v1/cluster/check",
        "GET /v1/cluster/cost",
        "GET /v1/replays",
        "GET /v1/devices",
        "GET /v1/push",
        "GET /v1/mirrors",
        "GET /v1/tables/t?engine=duckdb",
        "GET /v1/archive",
        "GET /v1/latency",
        "DELETE /v1/topics/t",
        "DELETE /v1/groups/g",
        "DELETE /v1/users/admin",
        "POST /v1/replays/x/pause",
        "POST /v1/push/x/pause",
        "POST /v1/mirrors/x/pause",
    ];
    let with_bodies = [
        ("POST /v1/topics", json!({"topic": "u"})),
        ("POST /v1/table-proposals/t", json!({})),
        ("PUT /v1/topics/t/partitions", json!({"partitions": 2})),
        ("PATCH /v1/topics/t/configs", json!({"retention.ms": 1})),
        (
            "PATCH /v1/topics/t/configs?preview=true",
            json!({"retention.ms": 1}),
        ),
        ("POST /v1/topics/t/records", json!({"value": "a"})),
        (
            "POST /v1/groups/g/reset",
            json!({"topics": ["t"], "to": 0, "execute": true}),
        ),
        ("PUT /v1/users/admin", json!({"password": "hers"})),
        ("POST /v1/acls", acls("all", "topic", "*")),
        ("DELETE /v1/acls", acls("all", "topic", "*")),
        ("PUT /v1/cluster/brokers/self/duty", json!({"duty": "full"})),
        (
            "POST /v1/replays",
            json!({"topic": "t", "to": "u", "name": "x"}),
        ),
    ];
    let reads = reads.into_iter().map(|request| (request, Value::Null));
    reads.chain(with_bodies).collect()
}

#[test]
fn every_route_needs_a_login_and_a_permission_and_changes_nothing_without() {
    let dir = TempDir::new();
    let (broker, [nobody, admin, alice]) = restricted(&dir);
    let state =
        || ["topics", "topics/t", "users", "acls"].map(|path| admin.get(&format!("/v1/{path}")));
    let before = state();
    for (request, body) in requests() {
        nobody.refuses(request, &body, 401, "sign in");
        alice.refuses(request, &body, 403, "");
    }
    assert_eq!(state(), before);
    assert_eq!(alice.get("/v1/topics")["topics"], json!([]));
    let stranger = nobody.get("/v1/session");
    assert!(
        stranger["user"].is_null() && stranger["cluster"].is_null(),
        "{stranger}"
    );
    eventually("the audit log", || {
        let lines = std::fs::read_to_string(dir.join(AUDIT_LOG)).ok()?;
        let mut of_alice = lines.lines().filter(|line| line.contains("User:alice"));
        of_alice
            .any(|line| line.contains("DeleteTopics"))
            .then_some(())
    });
    broker.stop();
}

#[test]
fn acls_decide_what_a_user_sees_and_may_do() {
    let dir = TempDir::new();
    let (broker, [_, admin, alice]) = restricted(&dir);
    admin.ok("POST /v1/topics/t/records", &json!({"value": "secret"}));
    let check = "/v1/acls/check?principal=User:alice&operation=read&resource=topic&name=t";
    assert_eq!(
        admin.get(check),
        json!({"allowed": false, "rule": "no ACL applies"})
    );

    admin.ok("POST /v1/acls", &acls("describe", "topic", "t"));
    let topic = alice.get("/v1/topics/t");
    assert_eq!(topic["may"], json!(["describe"]));
    assert!(
        topic["configs"].is_null() && topic["bytes"].is_null(),
        "{topic}"
    );
    alice.refuses(
        "GET /v1/topics/t/records",
        NO_BODY,
        403,
        "Read on the topic t",
    );
    alice.refuses(
        "GET /v1/topics/t/partitions/0/records/0/value",
        NO_BODY,
        403,
        "t-0",
    );

    let read = acls("read", "topic", "t");
    admin.ok("POST /v1/acls", &read);
    assert_eq!(admin.get(check)["allowed"], true);
    let mut live = alice.stream("t", "follow=true");
    assert_eq!(live.next_with("value")["value"], "secret");
    assert_eq!(admin.ok("DELETE /v1/acls", &read), read);
    assert_eq!(admin.get("/v1/acls"), acls("describe", "topic", "t"));
    assert_eq!(live.next_with("reason")["reason"], "incomplete");
    admin.refuses(
        "POST /v1/acls",
        &acls("write", "group", "g"),
        400,
        "no operation write",
    );
    for (field, value, reason) in [
        ("name", "t*", "no topic can have this name"),
        ("principal", "user:alice", "User:NAME"),
        ("host", "kafka1", "an address"),
    ] {
        let mut impossible = acls("read", "topic", "t");
        impossible["acls"][0][field] = json!(value);
        admin.refuses("POST /v1/acls", &impossible, 400, reason);
    }
    let mut denial = acls("read", "topic", "t");
    denial["acls"][0]["principal"] = json!("User:admin");
    denial["acls"][0]["permission"] = json!("deny");
    admin.refuses("POST /v1/acls", &denial, 400, "super.users");
    let mut for_bob = denial["acls"][0].clone();
    for_bob["principal"] = json!("User:bob");
    let both = json!({"acls": [denial["acls"][0], for_bob]});
    assert_eq!(admin.ok("POST /v1/acls", &both)["acls"], both["acls"]);
    broker.stop();
}

#[test]
fn a_session_ends_when_its_user_signs_out_or_gets_another_password() {
    let dir = TempDir::new();
    let (broker, [nobody, admin, _]) = restricted(&dir);
    admin.ok("POST /v1/acls", &acls("read", "topic", "t"));
    let jar = dir.join("cookies").display().to_string();
    let sign_in = |password| {
        let login = json!({"user": "alice", "password": password});
        nobody
            .with(&["--cookie-jar", &jar])
            .send("POST /v1/session", &login)
    };
    // This client ignores that its cookie is deleted.
    let browser = nobody.with(&["--cookie", &jar]);
    assert_eq!(sign_in("wrong").status, 401);
    broker.says("login at the console refused");
    let new_password = json!({"password": "other"});
    for (api, request, body) in [
        (&browser, "DELETE /v1/session", NO_BODY),
        (&admin, "PUT /v1/users/alice", &new_password),
    ] {
        assert_eq!(sign_in("of-alice").json()["user"], "User:alice");
        let mut live = browser.stream("t", "follow=true");
        live.next_with("total");
        api.ok(request, body);
        browser.refuses("GET /v1/topics", NO_BODY, 401, "the session has ended");
        assert!(live.ends_incomplete(), "{request}");
    }
    broker.stop();
}

#[test]
fn clients_log_in_over_tls_with_a_password_or_a_certificate() {
    let dir = TempDir::new();
    let authority = Authority::new();
    authority.sign("localhost").save(&dir.join("broker.pem"));
    authority.sign("client").save(&dir.join("client.pem"));
    std::fs::write(dir.join("ca.pem"), authority.certificate.pem()).expect("it is writable");
    let tls = [
        CONSOLE,
        ("listener.name.http.ssl.keystore.location", "broker.pem"),
        ("listener.name.http.ssl.truststore.location", "ca.pem"),
        ("listener.name.http.ssl.client.auth", "requested"),
    ];
    let broker = Broker::start(&dir, &[&LOGINS[..], &tls].concat());
    let [ca, client] = ["ca.pem", "client.pem"].map(|name| dir.join(name).display().to_string());
    let mut api = Api::of(&broker).with(&["--cacert", &ca]);
    api.url = api.url.replace("127.0.0.1", "localhost");
    // Even without an authorizer, the console lets nobody in whom the broker would not.
    api.refuses("GET /v1/topics", NO_BODY, 401, "sign in");
    assert_eq!(
        api.with(&["--cert", &client]).get("/v1/session")["user"],
        "User:CN=client"
    );
    let login = json!({"user": "admin", "password": "of-admin"});
    let signed_in = api
        .with(&["--include"])
        .send("POST /v1/session", &login)
        .text();
    assert!(
        signed_in.contains("HttpOnly; SameSite=Strict; Secure"),
        "{signed_in}"
    );
    let admin = api.with(&["--user", "admin:of-admin"]);
    admin.ok("POST /v1/topics", &json!({"topic": "t"}));
    admin.ok("POST /v1/topics/t/records", &json!({"value": "found"}));
    let properties = "sasl.username=admin\nsasl.password=of-admin\nssl.ca.location=ca.pem\n";
    std::fs::write(dir.join("client.properties"), properties).expect("it is writable");
    let search = ["search", "t", "--client-config=client.properties"];
    let searched = did(limited()
        .current_dir(dir.path())
        .args(search)
        .args(["--http", &api.url]));
    assert_eq!(searched.out, "found\n", "{}", searched.err);
    api.url = api.url.replace("https", "http");
    assert!(api.send("GET /", NO_BODY).text().contains("use https://"));
    broker.stop();
}

#[test]
fn other_machines_get_no_more_than_they_would_as_kafka_clients() {
    let dir = TempDir::new();
    let network = Network::new();
    let check = |listeners: &[(&str, &str)], address: &str, login: &[&str], expected: &str| {
        let plain = serve(
            &dir,
            &[&[("klamm.http.listeners", ":8080")], listeners].concat(),
        );
        let process = Process::start(network.command(&plain));
        process.says("is ready");
        let mut curl = command("curl");
        curl.args(["--silent", "--noproxy", "*"]).args(login);
        curl.arg(format!("http://{address}:8080/v1/topics"));
        let body = network.command(&curl).output().expect("it starts").stdout;
        let body = String::from_utf8_lossy(&body);
        assert!(body.contains(expected), "{listeners:?} {address}: {body}");
    };
    let local = [];
    let open = [("listeners", "PLAINTEXT://10.9.9.9:9092")];
    check(&local, "127.0.0.1", &[], "\"topics\"");
    check(&local, "10.9.9.9", &[], "a login is needed");
    check(&open, "10.9.9.9", &[], "\"topics\"");
    check(
        &open,
        "10.9.9.9",
        &["--user", "admin:of-admin"],
        "change it",
    );
}

#[test]
fn the_console_is_on_port_8080_of_this_machine_unless_that_is_taken() {
    let network = Network::new();
    let start = |dir: &TempDir| {
        let mut klamm = command(crate::process::binary());
        klamm.current_dir(dir.path());
        klamm.args(["--set", "listeners=PLAINTEXT://127.0.0.1:0"]);
        let process = Process::start(network.command(&klamm));
        process.says("is ready");
        process
    };
    let dirs = [TempDir::new(), TempDir::new()];
    let [first, second] = dirs.each_ref().map(start);
    first.says("console: http://127.0.0.1:8080");
    second.says("there is no console: cannot listen on 127.0.0.1:8080");
}
