//! The HTTP API of the console, with curl as the client. `tests/console` tests the pages.

mod changes;
mod port;
mod requests;
mod searches;

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::Value;

use crate::broker::Broker;
use crate::process::{binary, command};
use crate::support::{LIMIT, TempDir};

pub(crate) const CONSOLE: (&str, &str) = ("klamm.http.listeners", "127.0.0.1:0");

/// A client of a broker's API.
#[derive(Clone)]
pub(crate) struct Api {
    /// Such as `http://127.0.0.1:8080`.
    pub(crate) url: String,
    /// Arguments of curl for each request.
    arguments: Vec<String>,
}

/// A response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

/// A response that is read line by line. Dropping it closes the connection.
pub(crate) struct Stream {
    curl: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
}

/// Starts a broker with a console.
fn start(dir: &TempDir, settings: &[(&str, &str)]) -> (Broker, Api) {
    let broker = Broker::start(dir, &[&[CONSOLE], settings].concat());
    let api = Api::of(&broker);
    (broker, api)
}

/// Runs a command that has to succeed. Returns its output and its notes.
fn klamm(words: &[&str]) -> (String, String) {
    let output = command(binary()).args(words).output().expect("it starts");
    assert!(output.status.success(), "{words:?}: {output:?}");
    let text = |bytes| String::from_utf8(bytes).expect("it prints text");
    (text(output.stdout), text(output.stderr))
}

impl Api {
    /// The API of a broker with the setting [`CONSOLE`].
    pub(crate) fn of(broker: &Broker) -> Self {
        let line = broker.says("console: http");
        let (_, url) = line.split_once("console: ").expect("it was found");
        Self {
            url: url.trim().to_owned(),
            arguments: Vec::new(),
        }
    }

    /// The same API with further arguments of curl, such as a login.
    pub(crate) fn with(&self, arguments: &[&str]) -> Self {
        let mut api = self.clone();
        api.arguments
            .extend(arguments.iter().map(|argument| (*argument).to_owned()));
        api
    }

    fn curl(&self, path: &str) -> Command {
        let mut curl = command("curl");
        curl.args(["--silent", "--noproxy", "*", "--globoff", "--no-buffer"]);
        curl.arg("--max-time").arg(LIMIT.as_secs().to_string());
        curl.args(&self.arguments)
            .arg(format!("{}{path}", self.url));
        curl.stdin(Stdio::piped()).stdout(Stdio::piped());
        curl
    }

    /// Sends a request such as `GET /v1/topics`, without the header that changes need.
    pub(crate) fn send_bare(&self, request: &str, body: &[u8]) -> Reply {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let mut curl = self.curl(path);
        curl.args(["--request", method, "--write-out", "%{http_code}"]);
        if !body.is_empty() {
            curl.args(["--data-binary", "@-"]);
        }
        let mut curl = curl.spawn().expect("curl is installed");
        let input = curl.stdin.take().expect("it is piped").write_all(body);
        input.expect("curl reads its input");
        let mut body = curl.wait_with_output().expect("it ends").stdout;
        let status = String::from_utf8(body.split_off(body.len() - 3));
        let status = status.expect("digits").parse().expect("a status");
        Reply { status, body }
    }

    pub(crate) fn send(&self, request: &str, body: &Value) -> Reply {
        let body = Some(body).filter(|body| !body.is_null());
        let body = body.map(Value::to_string).unwrap_or_default();
        let api = self.with(&["--header", "Klamm-Console: 1"]);
        api.send_bare(request, body.as_bytes())
    }

    /// Sends a request that has to succeed.
    pub(crate) fn ok(&self, request: &str, body: &Value) -> Value {
        let reply = self.send(request, body);
        assert_eq!(reply.status, 200, "{request}: {}", reply.text());
        reply.json()
    }

    pub(crate) fn get(&self, path: &str) -> Value {
        self.ok(&format!("GET {path}"), &Value::Null)
    }

    /// Sends a request that has to fail with a status, and with an error that contains `text`.
    pub(crate) fn refuses(&self, request: &str, body: &Value, status: u16, text: &str) -> Value {
        let reply = self.send(request, body);
        assert_eq!(reply.status, status, "{request}: {}", reply.text());
        let error = reply.json();
        let said = error["error"].as_str().expect("an error");
        assert!(said.contains(text), "{request}: {said}");
        error
    }

    /// Starts a search with events.
    pub(crate) fn stream(&self, topic: &str, query: &str) -> Stream {
        let mut curl = self.curl(&format!("/v1/topics/{topic}/records?events=true&{query}"));
        let mut curl = curl.spawn().expect("curl is installed");
        let lines = BufReader::new(curl.stdout.take().expect("it is piped")).lines();
        Stream { curl, lines }
    }

    /// Returns the values that a search finds, and its last event.
    pub(crate) fn search(&self, topic: &str, query: &str) -> (Vec<String>, Value) {
        let mut lines: Vec<_> = self.stream(topic, query).collect();
        let end = lines.pop().expect("a response");
        assert_eq!(end["event"], "end", "{query}: {end}");
        let values = lines.iter().filter_map(|line| line["value"].as_str());
        (values.map(str::to_owned).collect(), end)
    }
}

impl Reply {
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("not JSON: {}", self.text()))
    }
}

impl Iterator for Stream {
    type Item = Value;

    fn next(&mut self) -> Option<Value> {
        let line = self.lines.next()?.expect("it is text");
        Some(serde_json::from_str(&line).unwrap_or_else(|_| panic!("not JSON: {line}")))
    }
}

impl Stream {
    /// The next line with a field of this name.
    pub(crate) fn next_with(&mut self, field: &str) -> Value {
        let found = self.find(|line| line.get(field).is_some());
        found.unwrap_or_else(|| panic!("the stream has ended without {field}"))
    }

    /// Reads to the end, and returns whether the broker has cut the response off.
    pub(crate) fn ends_incomplete(mut self) -> bool {
        const PARTIAL_FILE: i32 = 18;
        self.by_ref().for_each(drop);
        self.curl.wait().expect("it ends").code() == Some(PARTIAL_FILE)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.curl.kill().ok();
        self.curl.wait().ok();
    }
}
