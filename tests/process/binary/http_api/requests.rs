//! How the admin port and the gateway read methods, paths, parameters and bodies.
//!
//! Each line of the tables in `requests/` is `METHOD TARGET [BODY] => STATUS [PART OF THE RESPONSE]`.
//! The lines of a table are sent to one broker, in their order.

use std::io::Write;

use super::port::port_of;
use super::start;
use crate::binary::admin_port::{self, SOMEWHERE};
use crate::http::{Answer, connect, read_answer};
use crate::support::{TempDir, eventually};

#[test]
fn the_admin_port_responds_as_its_table_says() {
    check(&[], &[], include_str!("requests/admin.txt"));
}

#[test]
fn the_gateway_responds_as_its_table_says() {
    // One group of each coordinator.
    let loaded = ["GET /v1/groups/g", "GET /v1/groups/h"];
    check(&[], &loaded, include_str!("requests/gateway.txt"));
}

#[test]
fn anonymous_clients_are_refused_as_their_table_says() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let alice = "alice=SCRAM-SHA-512=[password=secret]";
    let settings = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
        ("klamm.initial.users", alice),
        ("authorizer.class.name", authorizer),
        ("super.users", "User:alice"),
    ];
    check(&settings, &[], include_str!("requests/anonymous.txt"));
}

/// Begins with the table when the requests in `awaited` get 404.
fn check(settings: &[(&str, &str)], awaited: &[&str], table: &str) {
    let dir = TempDir::new();
    let (broker, api) = start(&dir, &[&[SOMEWHERE], settings].concat());
    let ports = (admin_port::port_of(&broker.process), port_of(&api));
    for request in awaited {
        eventually(request, || {
            (send(ports, request).status == 404).then_some(())
        });
    }
    let mut differences = Vec::new();
    for line in table.lines() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (request, expected) = line.split_once(" => ").expect("an arrow");
        let (status, text) = expected.split_once(' ').unwrap_or((expected, ""));
        let answer = send(ports, request);
        let methods = text.trim_start_matches("this path supports only ");
        let allow = format!("allow: {}", methods.to_ascii_lowercase());
        let has_allow = answer.head.lines().any(|header| header == allow);
        if answer.status.to_string() != status
            || !answer.body.contains(text)
            || has_allow != (status == "405")
        {
            differences.push(format!("{line}\n{answer:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
    broker.stop();
}

/// Sends the target exactly as written, which curl would not.
fn send((admin, gateway): (u16, u16), request: &str) -> Answer {
    let (method, rest) = request.split_once(' ').expect("a method");
    let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let is_api = target.starts_with("/v1");
    let mut stream = connect(if is_api { gateway } else { admin }).expect("it listens");
    let request = format!(
        "{method} {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Klamm-Console: 1\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).expect("it reads");
    read_answer(stream).expect("a response")
}
