//! The public interface of earlier releases still exists, because programs, scripts and files use
//! it. `tests/released/` contains a list for each release.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use kafka_protocol::messages::ApiVersionsRequest;
use serde_json::Value;

use crate::binary::admin_port::{SOMEWHERE, port_of};
use crate::binary::http_api::{Api, CONSOLE};
use crate::broker::Broker;
use crate::http::ask;
use crate::process::binary;
use crate::support::TempDir;

/// For each release, one line for each API with its versions, and for each command, flag, metric
/// and setting. A `route` responds to `GET` with 200. A `request` needs more than its path to
/// succeed.
const INTERFACES: [&str; 4] = [
    include_str!("../../released/1ce8539.interface.txt"),
    include_str!("../../released/c623bfd8.interface.txt"),
    include_str!("../../released/3625c78e.interface.txt"),
    include_str!("../../released/e9dd85ba.interface.txt"),
];

/// Returns the lines of a kind, each as words without the kind.
fn lines(kind: &str) -> Vec<Vec<&'static str>> {
    let lines = INTERFACES.iter().flat_map(|interface| interface.lines());
    let lines = lines.map(|line| line.split(' '));
    let of_kind =
        lines.filter_map(|mut words| (words.next() == Some(kind)).then(|| words.collect()));
    let of_kind: Vec<_> = of_kind.collect();
    assert!(!of_kind.is_empty(), "{kind}");
    of_kind
}

/// Runs the binary, which must succeed, and returns its output.
fn printed(arguments: &[&str]) -> String {
    let output = Command::new(binary()).args(arguments).output();
    let output = output.expect("the binary can be started");
    assert!(output.status.success(), "{arguments:?} {output:?}");
    String::from_utf8(output.stdout).expect("it prints text")
}

#[test]
fn every_released_command_and_flag_exists() {
    let mut commands: BTreeMap<Vec<&str>, BTreeSet<&str>> = BTreeMap::new();
    for command in lines("command") {
        commands.entry(command).or_default();
    }
    for mut words in lines("flag") {
        let flag = words.pop().expect("a flag follows its command");
        // Flags without a subcommand are listed under `klamm`.
        words.retain(|word| *word != "klamm");
        commands.entry(words).or_default().insert(flag);
    }
    for (command, flags) in commands {
        let help = printed(&[&command[..], &["--help"]].concat());
        let words: BTreeSet<_> = help
            .split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-')
            .collect();
        let missing: Vec<_> = flags
            .iter()
            .filter(|flag| !words.contains(**flag))
            .collect();
        assert!(missing.is_empty(), "klamm {command:?} has no {missing:?}");
    }
}

#[test]
fn every_released_api_version_and_metric_exists() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let served = broker.client().call(2, &ApiVersionsRequest::default());
    for api in lines("api") {
        let numbers: Vec<i16> = api
            .iter()
            .map(|word| word.parse().expect("a number"))
            .collect();
        let [key, min, max] = numbers[..] else {
            panic!("{api:?}");
        };
        let range = served.api_keys.iter().find(|range| range.api_key == key);
        let range = range.unwrap_or_else(|| panic!("api {key} is not served"));
        assert!(
            range.min_version <= min && range.max_version >= max,
            "api {key} is served in {} to {}, not {min} to {max}",
            range.min_version,
            range.max_version
        );
    }

    let port = port_of(&broker.process);
    let metrics = ask(port, "GET", "/metrics", "").expect("an answer").body;
    for metric in lines("metric") {
        let line = format!("\n# TYPE {} ", metric[0]);
        assert!(metrics.contains(&line), "metric {metric:?}");
    }
    broker.stop();
}

#[test]
fn every_released_route_exists() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE, CONSOLE]);
    let port = port_of(&broker.process);
    let console = Api::of(&broker);
    let send = |method: &str, path: &str| {
        if path.starts_with("/v1/") {
            let reply = console.send(&format!("{method} {path}"), &Value::Null);
            (reply.status, reply.text())
        } else {
            let answer = ask(port, method, path, "").expect("an answer");
            (answer.status, answer.body)
        }
    };
    let exists = |method: &str, path: &str| {
        let (status, text) = send(method, path);
        status != 405 && !text.contains("no such path")
    };
    for route in lines("route") {
        assert_eq!(send("GET", route[0]).0, 200, "{route:?}");
    }
    for request in lines("request") {
        assert!(exists(request[0], request[1]), "{request:?}");
    }
    for path in ["/none", "/cluster/none", "/v1/none", "/v1/cluster/none"] {
        assert!(!exists("GET", path), "{path}");
    }
    assert!(!exists("DELETE", "/metrics") && !exists("PUT", "/v1/topics"));
    broker.stop();
}

#[test]
fn every_released_setting_exists() {
    let page = printed(&["settings"]);
    for setting in lines("setting") {
        assert!(
            page.contains(&format!("| `{}` |", setting[0])),
            "{setting:?}"
        );
    }
}
