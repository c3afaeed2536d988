//! The admin port: metrics, health, the log level, and invalid requests.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::TcpListener;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{
    FetchRequest, FindCoordinatorRequest, GroupId, JoinGroupRequest, TopicName,
};
use klamm_broker::metrics::metrics;
use rustix::process::Signal;

use crate::broker::{Broker, refuses, serve};
use crate::http::{Answer, ask, connect, read_answer};
use crate::needs;
use crate::ports::Ports;
use crate::process::{Process, command};
use crate::requests::{ALL, OFFSET_OUT_OF_RANGE, batch, produce_request, text};
use crate::support::{TempDir, eventually};

pub(crate) const SOMEWHERE: (&str, &str) = ("klamm.admin.listener", "127.0.0.1:0");

/// Returns the admin port of a broker with the setting [`SOMEWHERE`], from its log.
pub(crate) fn port_of(process: &Process) -> u16 {
    let line = process.says("admin port: http://");
    let port = line
        .trim()
        .rsplit_once(':')
        .expect("the address ends with the port");
    port.1.parse().expect("a port")
}

fn get(port: u16, path: &str) -> Answer {
    ask(port, "GET", path, "").unwrap_or_else(|| panic!("no answer to {path}"))
}

/// Requests the metrics. The keys are names with labels, exactly as in the response.
pub(crate) fn scrape(port: u16) -> BTreeMap<String, f64> {
    let answer = get(port, "/metrics");
    assert_eq!(answer.status, 200);
    assert!(
        answer
            .head
            .contains("content-type: text/plain; version=0.0.4")
    );
    let samples = answer.body.lines().filter(|line| !line.starts_with('#'));
    let parsed = samples.map(|line| {
        let (name, value) = line.rsplit_once(' ').unwrap_or_else(|| panic!("{line}"));
        let value = value.parse().unwrap_or_else(|_| panic!("{line}"));
        (name.to_owned(), value)
    });
    let all: Vec<_> = parsed.collect();
    let count = all.len();
    let samples: BTreeMap<_, _> = all.into_iter().collect();
    assert_eq!(samples.len(), count, "no sample is repeated");
    samples
}

/// The name of the metric to which a sample belongs.
fn metric_of(sample: &str) -> &str {
    let name = sample.split('{').next().unwrap_or_default();
    let endings = ["_bucket", "_sum", "_count"];
    let of_histogram = endings.iter().find_map(|end| name.strip_suffix(end));
    let is_known = |name: &str| metrics().any(|metric| metric.name == name);
    of_histogram.filter(|name| is_known(name)).unwrap_or(name)
}

#[test]
fn metrics_count_the_brokers_traffic() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let mut client = broker.client();
    client.create_topic("t", &[("flush.messages", "1")]);
    for _ in 0..3 {
        client
            .produce("t", &batch(&[b"a", b"b"]))
            .expect("it is appended");
    }
    assert_eq!(client.fetch("t", 0, 2).records.len(), 4);
    assert_eq!(client.fetch("t", 0, 99).error, OFFSET_OUT_OF_RANGE);
    join_a_group(&mut client);

    let samples = scrape(port);
    let value = |name: &str| *samples.get(name).unwrap_or_else(|| panic!("{name}"));
    assert!((value("klamm_requests_total{api=\"Produce\"}") - 3.0).abs() < 0.1);
    assert!((value("klamm_requests_total{api=\"Fetch\"}") - 2.0).abs() < 0.1);
    let error = "klamm_request_errors_total{api=\"Fetch\",error=\"OFFSET_OUT_OF_RANGE\"}";
    assert!((value(error) - 1.0).abs() < 0.1);
    for (name, expected) in [
        ("klamm_topic_appended_records_total{topic=\"t\"}", 6.0),
        ("klamm_topic_fetched_records_total{topic=\"t\"}", 4.0),
        ("klamm_fetched_records_total", 4.0),
        ("klamm_request_seconds_count{request=\"produce\"}", 3.0),
        ("klamm_request_seconds_count{request=\"fetch\"}", 2.0),
        ("klamm_connections", 1.0),
        ("klamm_connections_accepted_total", 1.0),
        ("klamm_request_bytes_in_flight", 0.0),
        ("klamm_partitions{state=\"offline\"}", 0.0),
        ("klamm_groups{state=\"CompletingRebalance\"}", 1.0),
        ("klamm_groups{state=\"Stable\"}", 0.0),
        ("klamm_ready", 1.0),
    ] {
        assert!(
            (value(name) - expected).abs() < 0.1,
            "{name} {}",
            value(name)
        );
    }
    assert!(value("klamm_partitions{state=\"online\"}") >= 4.0);
    assert!(value("klamm_appended_records_total") >= 6.0);
    assert!(value("klamm_topic_appended_bytes_total{topic=\"t\"}") > 100.0);
    let dir_bytes = format!("klamm_log_dir_bytes{{dir=\"{}\"}}", dir.data().display());
    assert!(value(&dir_bytes) > 100.0);
    let took = value("klamm_request_seconds_sum{request=\"produce\"}");
    assert!(took > 0.0 && took < 30.0, "{took}");
    assert!(value("klamm_write_seconds_count") >= 3.0);
    assert!(value("klamm_fsync_seconds_count") >= 1.0);
    assert!(value("klamm_turn_records_sum") >= 6.0);
    assert!(value("klamm_turn_seconds_count{stage=\"staged\"}") >= 3.0);
    assert!(value("process_resident_memory_bytes") > 1e6);
    assert!(value("process_open_fds") > 3.0);
    assert!(value("klamm_data_plane_cpu_seconds_total") > 0.0);
    assert!(value("klamm_heartbeat_age_seconds") < 30.0);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn metrics_count_throttled_clients_which_do_not_delay_the_stop() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let mut client = broker.client().named("app");
    client.create_topic("t", &[]);
    client.limit_default("producer_byte_rate", 1.0);
    client
        .produce("t", &batch(&[&[7; 1_000]]))
        .expect("it is appended");
    let samples = scrape(port);
    let value = |name: &str| *samples.get(name).unwrap_or_else(|| panic!("{name}"));
    for (name, expected) in [
        (
            "klamm_throttle_seconds_count{quota=\"producer_byte_rate\"}",
            1.0,
        ),
        (
            "klamm_throttle_seconds_count{quota=\"consumer_byte_rate\"}",
            0.0,
        ),
        (
            "klamm_throttle_seconds_count{quota=\"request_percentage\"}",
            0.0,
        ),
        ("klamm_muted_connections", 1.0),
        ("klamm_quota_sensors", 1.0),
    ] {
        assert!(
            (value(name) - expected).abs() < 0.1,
            "{name} {}",
            value(name)
        );
    }
    let told = value("klamm_throttle_seconds_sum{quota=\"producer_byte_rate\"}");
    assert!(told > 900.0, "{told}");
    broker.assert_no_errors();
    broker.stop();
}

/// Joins a group and leaves it waiting for the leader's assignment.
fn join_a_group(client: &mut crate::client::Client) {
    let group = || GroupId(text("g"));
    let find = FindCoordinatorRequest::default().with_key(text("g"));
    eventually("there is a coordinator", || {
        (client.call(1, &find).error_code == 0).then_some(())
    });
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(group())
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    eventually("the group takes a member", || {
        (client.call(2, &join).error_code == 0).then_some(())
    });
}

#[test]
fn all_metrics_are_in_the_table() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let text = get(port, "/metrics").body;
    let typed = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let typed: BTreeSet<_> = typed.filter_map(|line| line.split(' ').next()).collect();
    let table: BTreeSet<_> = metrics().map(|metric| metric.name).collect();
    assert_eq!(typed, table);
    for sample in scrape(port).keys() {
        assert!(table.contains(metric_of(sample)), "{sample}");
    }
    broker.stop();
}

#[test]
fn the_broker_is_ready_from_its_log_line_until_it_stops() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    assert_eq!(broker.client().try_create_topic("t", 200, &[]).0, 0);
    broker.kill();

    // Before the log line "is ready", the route may return either; afterwards it must return 200.
    let mut process = Process::start(serve(&dir, &[SOMEWHERE]));
    let port = port_of(&process);
    let mut answers = Vec::new();
    eventually("it is ready", || {
        let answer = get(port, "/health/ready");
        answers.push(answer.status);
        assert_eq!(get(port, "/health/live").status, 200);
        assert_eq!(answer.status == 503, answer.body.contains("starting"));
        (answer.status == 200).then_some(())
    });
    assert!(answers.iter().all(|status| matches!(status, 200 | 503)));
    process.says("is ready");

    // After the log line "stopping", the route must return 503 as long as it responds.
    process.signal(Signal::TERM);
    process.says("stopping");
    while let Some(answer) = ask(port, "GET", "/health/ready", "") {
        assert_eq!(answer.status, 503);
        assert!(answer.body.contains("stopping"), "{}", answer.body);
    }
    assert_eq!(process.wait(crate::broker::STOP_LIMIT).code(), Some(0));
}

#[test]
fn the_log_level_can_be_changed_while_the_broker_runs() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let put = |level: &str| ask(port, "PUT", "/log/level", level).expect("an answer");
    assert_eq!(get(port, "/log/level").body, "info\n");
    drop(broker.client());
    for wrong in ["loud", "", "info,klamm_broker=much", &"x".repeat(5_000)] {
        assert_eq!(put(wrong).status, 400, "{wrong:.20}");
    }
    assert_eq!(get(port, "/log/level").body, "info\n");
    let lines = broker.process.lines();
    assert!(
        lines
            .iter()
            .all(|line| !line.contains("the client closed it"))
    );

    let answer = put("Info, klamm_broker::net=debug\n");
    assert_eq!(
        (answer.status, answer.body.as_str()),
        (200, "info,klamm_broker::net=debug\n")
    );
    assert_eq!(
        get(port, "/log/level").body,
        "info,klamm_broker::net=debug\n"
    );
    broker.client().metadata("t");
    broker.process.says("the client closed it");

    assert_eq!(put("off").status, 200);
    let lines = broker.process.lines().len();
    broker.client().metadata("t");
    assert_eq!(get(port, "/health/live").status, 200);
    assert_eq!(
        broker.process.lines().len(),
        lines,
        "nothing more is logged"
    );
}

#[test]
fn invalid_requests_get_errors_and_do_no_harm() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let answer = get(port, "/nowhere");
    assert_eq!(answer.status, 404);
    assert!(answer.body.contains("GET /metrics"), "{}", answer.body);
    let answer = ask(port, "DELETE", "/log/level", "").expect("an answer");
    assert_eq!(answer.status, 405);
    assert!(
        answer.head.contains("allow: get, head, put"),
        "{}",
        answer.head
    );
    assert_eq!(
        ask(port, "POST", "/metrics", "").expect("an answer").status,
        405
    );

    // Invalid bytes, headers without end, and a request that announces an enormous body.
    let mut garbage = connect(port).expect("it listens");
    garbage
        .write_all(&[0, 0, 0, 9, 255, 0, 13, 10, 13, 10])
        .expect("it is sent");
    let refused = read_answer(garbage);
    assert!(refused.is_none_or(|answer| answer.status == 400));
    let mut endless = connect(port).expect("it listens");
    endless
        .write_all(b"GET /metrics HTTP/1.1\r\n")
        .expect("it is sent");
    while endless
        .write_all(&b"X-Header: more and more of it\r\n".repeat(64))
        .is_ok()
    {}
    let enormous =
        "PUT /log/level HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999999\r\n\r\ninfo";
    let mut stream = connect(port).expect("it listens");
    stream.write_all(enormous.as_bytes()).expect("it is sent");
    stream.write_all(&[b'x'; 8_000]).expect("it is sent");
    assert_eq!(read_answer(stream).map(|answer| answer.status), Some(400));

    // More connections than the port accepts, which send nothing or an incomplete request.
    let slow: Vec<_> = (0..100)
        .map(|_| {
            let mut slow = connect(port).expect("it listens");
            slow.write_all(b"GET /met").expect("it is sent");
            slow
        })
        .collect();
    for _ in 0..20 {
        assert_eq!(get(port, "/health/live").status, 200);
    }
    drop(slow);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    assert_eq!(client.produce("t", &batch(&[b"a"])), Ok(0));
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn web_pages_cannot_use_the_admin_port() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let status = |request: &str, headers: &str| {
        let mut stream = connect(port).expect("it listens");
        let request = format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("it is sent");
        read_answer(stream).expect("an answer").status
    };
    let own = format!("Host: 127.0.0.1:{port}");
    for request in ["POST /recovery?trial=true", "POST /replays", "GET /metrics"] {
        let foreign = format!("{own}\r\nOrigin: http://pages.example");
        assert_eq!(status(request, &foreign), 403, "{request}");
        let rebound = format!("Host: pages.example:{port}");
        assert_eq!(status(request, &rebound), 403, "{request}");
    }
    assert_eq!(status("GET /metrics", &own), 200);
    let same_site = format!("{own}\r\nOrigin: http://127.0.0.1:{port}");
    assert_eq!(status("GET /metrics", &same_site), 200);
    broker.stop();
}

#[test]
fn the_admin_port_responds_while_the_broker_is_busy() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    broker.client().create_topic("t", &[]);
    let value = vec![b'x'; 500_000];
    let request = produce_request("t", 0, ALL, &batch(&[&value]));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut client = broker.client();
                for _ in 0..30 {
                    client.send_produce(&request).expect("it is sent");
                    client
                        .receive_produced()
                        .expect("an answer")
                        .expect("it is appended");
                }
            });
        }
        for _ in 0..20 {
            assert_eq!(get(port, "/health/live").status, 200);
            scrape(port);
        }
    });
    let samples = scrape(port);
    assert!((samples["klamm_topic_appended_records_total{topic=\"t\"}"] - 120.0).abs() < 0.1);
    broker.assert_no_errors();
}

#[test]
fn the_error_for_a_port_in_use_names_the_setting() {
    let other = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = other.local_addr().expect("it is bound").to_string();
    let dir = TempDir::new();
    let texts = [
        address.as_str(),
        "setting klamm.admin.listener",
        "another process uses the port",
        "none with --set klamm.admin.listener=",
    ];
    refuses(serve(&dir, &[("klamm.admin.listener", &address)]), &texts);
    assert!(!dir.data().exists(), "nothing was created on the disk");
    refuses(
        serve(&dir, &[("klamm.admin.listener", "9644")]),
        &["klamm.admin.listener must look like 127.0.0.1:9644"],
    );
}

#[test]
fn the_error_for_a_port_used_twice_names_both_settings() {
    let dir = TempDir::new();
    let mut ports = Ports::default();
    let address = format!("127.0.0.1:{}", ports.add());
    let clients = format!("PLAINTEXT://{address}");
    let admin = ("klamm.admin.listener", address.as_str());
    let peers = [
        ("klamm.seed.brokers", address.as_str()),
        ("klamm.peer.listener", address.as_str()),
    ];
    let listeners = ("listeners", clients.as_str());
    let check = |settings: &[(&str, &str)], texts: &[&str]| refuses(serve(&dir, settings), texts);
    check(
        &[admin, listeners],
        &["setting listeners", "klamm.admin.listener of this broker"],
    );
    check(
        &[admin, peers[0], peers[1]],
        &[
            "setting klamm.peer.listener",
            "klamm.admin.listener of this broker",
        ],
    );
    check(
        &[listeners, peers[0], peers[1]],
        &["setting klamm.peer.listener", "listeners of this broker"],
    );
}

#[test]
fn the_broker_starts_without_the_default_port_if_it_is_in_use() {
    let dir = TempDir::new();
    let binary = crate::process::binary();
    let binary = binary.to_str().expect("the path is text");
    let first = format!("{binary} serve --set log.dirs=a");
    let second = format!("{binary} serve --set log.dirs=b --set listeners=PLAINTEXT://:0");
    // All processes end with the first one.
    needs::user_namespaces();
    needs::program("ip");
    let mut twice = command("unshare");
    twice.current_dir(dir.path());
    twice.args([
        "--net",
        "--pid",
        "--fork",
        "--kill-child",
        "--map-root-user",
    ]);
    twice.args(["sh", "-c"]);
    twice.arg(format!(
        "ip link set lo up && {{ {first} & {second} & wait; }}"
    ));
    let both = Process::start(twice);
    both.says("admin port: http://127.0.0.1:9644");
    both.says("there is no admin port: cannot listen on 127.0.0.1:9644");
    eventually("both are ready", || {
        let lines = both.lines();
        let ready = lines.iter().filter(|line| line.contains("is ready"));
        (ready.count() == 2).then_some(())
    });
    drop(both);

    let broker = Broker::start(&dir, &[("klamm.admin.listener", "")]);
    let lines = broker.process.lines();
    assert!(
        lines.iter().all(|line| !line.contains("admin port")),
        "{lines:?}"
    );
    broker.stop();
}

#[test]
fn a_waiting_fetch_is_dropped_when_its_connection_ends() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE]);
    let port = port_of(&broker.process);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let wanted = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![wanted]);
    let request = FetchRequest::default()
        .with_max_wait_ms(i32::MAX)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic]);
    client.send(4, &request).expect("it is open");
    let waiting = |count: f64| {
        eventually("the number of requests that wait", || {
            (scrape(port)["klamm_delayed_requests"] == count).then_some(())
        });
    };
    waiting(1.0);
    drop(client);
    waiting(0.0);
    broker.assert_no_errors();
}
