//! New brokers that find the archive of a cluster that has lost all its disks.

use std::path::Path;
use std::process::Command;

use kafka_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use kafka_protocol::messages::{GroupId, HeartbeatRequest, InitProducerIdRequest};
use serde_json::Value;

use super::commands::did;
use super::compaction::{commit, committed};
use crate::broker::{Broker, read, serve};
use crate::http::ask;
use crate::process::{Process, binary, command};
use crate::requests::{NOT_LEADER_OR_FOLLOWER, batch, text};
use crate::s3_server::S3Server;
use crate::support::{TempDir, eventually};

const SOON: [(&str, &str); 2] = [
    ("klamm.archive.interval.ms", "500"),
    ("klamm.admin.listener", "127.0.0.1:0"),
];
const ARCHIVED: [(&str, &str); 1] = [("remote.storage.enable", "true")];

/// More producers than the lost cluster can have had.
const MANY_PRODUCERS: i64 = 1_000_000_000;

const LEADER_NOT_AVAILABLE: i16 = 5;
const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
const COORDINATOR_NOT_AVAILABLE: i16 = 15;
const NOT_CONTROLLER: i16 = 41;

pub(crate) fn start(dir: &TempDir, archive: &str, more: &[(&str, &str)]) -> Broker {
    let settings = [&SOON[..], &[("klamm.archive.url", archive)], more].concat();
    Broker::start(dir, &settings)
}

/// The command `klamm` with these arguments, for a broker.
pub(crate) fn command_for(broker: &Broker, words: &[&str]) -> Command {
    let mut klamm = command(binary());
    klamm
        .args(words)
        .env("KLAMM_ADMIN", format!("127.0.0.1:{}", broker.admin_port()))
        .env("KLAMM_BOOTSTRAP", format!("127.0.0.1:{}", broker.port()));
    klamm
}

/// Runs `klamm` with these arguments. Returns its output, or its errors if it fails.
pub(crate) fn klamm(broker: &Broker, words: &[&str]) -> Result<String, String> {
    let output = command_for(broker, words)
        .output()
        .expect("it can be started");
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(text(&output.stderr)),
    }
}

pub(crate) fn ready(broker: &Broker) -> (u16, String) {
    let answer = ask(broker.admin_port(), "GET", "/health/ready", "").expect("it answers");
    (answer.status, answer.body)
}

/// Creates a cluster with ten archived records and kills it. Returns the ID of a producer that will
/// continue.
pub(crate) fn lose_cluster(dir: &TempDir, archive: &Path, url: &str) -> i64 {
    let broker = start(dir, url, &[]);
    let producer = archive_orders(&broker, archive);
    broker.kill();
    producer
}

/// Creates the topic `orders` with ten records and waits until they are archived. Returns the ID of
/// a producer.
pub(crate) fn archive_orders(broker: &Broker, archive: &Path) -> i64 {
    let mut client = broker.client();
    client.create_topic("orders", &ARCHIVED);
    let producer = client.producer_id();
    let values: Vec<_> = (0..10).map(|number| format!("{number}")).collect();
    let values: Vec<_> = values.iter().map(String::as_bytes).collect();
    assert_eq!(client.produce("orders", &batch(&values)), Ok(0));
    eventually("all records are archived and in the manifest", || {
        let status = klamm(broker, &["tier", "status", "--output", "json"]).ok()?;
        let status: Value = serde_json::from_str(&status).ok()?;
        let is_archived = status["partitions"][0]["log"]["end"] == 10;
        let topics = std::fs::read_to_string(archive.join("cluster/topics.json"));
        let is_written = topics.is_ok_and(|topics| {
            topics.contains("orders") && topics.contains("\"next_producer_id\":1000")
        });
        (is_archived && is_written).then_some(())
    });
    producer
}

/// Checks that client requests create nothing and get a retriable error.
fn assert_clients_wait(broker: &Broker) {
    assert_applications_retry(broker);
    let (code, why) = broker.client().try_create_topic("orders", 1, &[]);
    assert_eq!(code, NOT_CONTROLLER, "{why}");
    assert!(why.contains("klamm recover"), "{why}");
    let listed = klamm(broker, &["topic", "list"]).expect("it answers");
    assert!(!listed.contains("orders"), "{listed}");
}

fn assert_applications_retry(broker: &Broker) {
    let mut client = broker.client();
    let told = client.metadata("orders");
    assert_eq!(told.topics[0].error_code, LEADER_NOT_AVAILABLE);
    assert_eq!(told.brokers.len(), 1);
    let produced = client.produce("orders", &batch(&[b"lost"]));
    assert_eq!(produced, Err(NOT_LEADER_OR_FOLLOWER));
    assert_eq!(client.fetch("orders", 0, 0).error, NOT_LEADER_OR_FOLLOWER);
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(60_000);
    let told = client.call(1, &request);
    assert_eq!(told.error_code, COORDINATOR_LOAD_IN_PROGRESS);
    let request = FindCoordinatorRequest::default().with_key(text("billing"));
    assert_eq!(
        client.call(1, &request).error_code,
        COORDINATOR_NOT_AVAILABLE
    );
    let request = HeartbeatRequest::default().with_group_id(GroupId(text("billing")));
    assert_eq!(
        client.call(1, &request).error_code,
        COORDINATOR_NOT_AVAILABLE
    );
}

#[test]
fn clients_are_not_refused_for_good_while_their_acls_are_in_the_archive() {
    const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    lose_cluster(&TempDir::new(), archive.path(), &url);
    let dir = TempDir::new();
    let broker = start(&dir, &url, &[("authorizer.class.name", AUTHORIZER)]);
    assert_applications_retry(&broker);
    let (code, why) = broker.client().try_create_topic("orders", 1, &[]);
    assert_eq!(code, NOT_CONTROLLER, "{why}");
}

#[test]
fn a_topic_without_an_archive_does_not_pass_a_verification() {
    let dir = TempDir::new();
    let archive = TempDir::new();
    let broker = start(&dir, &format!("dir:{}", archive.path().display()), &[]);
    archive_orders(&broker, archive.path());
    let local = [("remote.storage.enable", "false")];
    broker.client().create_topic("local", &local);
    klamm(&broker, &["archive", "verify", "orders"]).expect("it is complete");
    let said = klamm(&broker, &["archive", "verify", "local"]).expect_err("nothing was checked");
    assert!(said.contains("local is not archived"), "{said}");
}

#[test]
fn clients_wait_until_the_lost_cluster_is_recovered() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let producer = lose_cluster(&TempDir::new(), archive.path(), &url);

    let dir = TempDir::new();
    let broker = start(&dir, &url, &[]);
    assert_clients_wait(&broker);
    let (status, why) = ready(&broker);
    assert!(status == 503 && why.contains("klamm recover"), "{why}");
    let port = broker.admin_port();
    let live = ask(port, "GET", "/health/live", "").expect("it answers");
    assert_eq!(live.status, 200);
    let found = ask(port, "GET", "/recovery", "").expect("it answers").body;
    let found: Value = serde_json::from_str(&found).expect("JSON");
    assert_eq!(found["state"], "none");
    assert_eq!(found["lost_cluster"]["topics"], 1);
    let typing_error = ask(port, "POST", "/recovery?topics=orders", "").expect("it answers");
    assert_eq!(typing_error.status, 400);
    broker.kill();

    let broker = start(&dir, &url, &[]);
    assert_clients_wait(&broker);
    klamm(&broker, &["recover", "--dry-run"]).expect("the dry run succeeds");
    assert_clients_wait(&broker);
    klamm(&broker, &["recover"]).expect("it is recovered");
    let mut client = broker.client();
    assert_eq!(client.values("orders", 0).len(), 10);
    assert_eq!(client.produce("orders", &batch(&[b"new"])), Ok(10));
    assert!(client.producer_id() > producer + 1000);
    eventually("it is ready", || (ready(&broker).0 == 200).then_some(()));
    broker.says("is ready: broker 1");
    broker.stop();
    let broker = start(&dir, &url, &[]);
    assert_eq!(broker.client().values("orders", 0).len(), 11);
    assert_eq!(ready(&broker).0, 200);
}

#[test]
fn damaged_notes_are_named_and_let_no_group_skip_work() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let lost = TempDir::new();
    let broker = start(&lost, &url, &[]);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    assert_eq!(client.produce("t", &batch(&[b"a", b"b"])), Ok(0));
    archive_orders(&broker, archive.path());
    // Without its records, the recovered topic would begin at the committed offset.
    eventually("the other topic is archived, too", || {
        let status = klamm(&broker, &["tier", "status", "--output", "json"]).ok()?;
        let status: Value = serde_json::from_str(&status).ok()?;
        (status["partitions"][1]["log"]["end"] == 2).then_some(())
    });
    let request = FindCoordinatorRequest::default().with_key(text("billing"));
    client.call(1, &request);
    commit(&mut client, "billing", 2);
    eventually("the offsets are saved", || {
        let groups = std::fs::read_to_string(archive.join("cluster/groups-1.json")).ok()?;
        groups.contains("billing").then_some(())
    });
    broker.kill();
    std::fs::write(archive.join("cluster/progress-1.json"), "").expect("it can be written");
    std::fs::write(archive.join("cluster/groups-2.json"), "{\"gro").expect("it can be written");

    let dir = TempDir::new();
    let broker = start(&dir, &url, &[]);
    let recovered = did(&mut command_for(&broker, &["recover"]));
    assert_eq!(recovered.code, 0, "{}", recovered.err);
    for name in ["progress-1.json is damaged", "groups-2.json is damaged"] {
        assert!(recovered.err.contains(name), "{}", recovered.err);
    }
    let mut client = broker.client();
    assert_eq!(client.values("orders", 0).len(), 10);
    // The commit is later than the newest archived records, so its results may be lost.
    assert_eq!(committed(&mut client, "billing"), 0);
}

#[test]
fn a_topic_that_was_created_again_does_not_get_the_offsets_of_its_predecessor() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let lost = TempDir::new();
    let broker = start(&lost, &url, &[]);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    assert_eq!(client.produce("t", &batch(&[b"a", b"b"])), Ok(0));
    client.call(
        1,
        &FindCoordinatorRequest::default().with_key(text("billing")),
    );
    commit(&mut client, "billing", 2);
    let groups_file = archive.join("cluster/groups-1.json");
    let groups = eventually("the offsets are saved", || {
        let groups = std::fs::read_to_string(&groups_file).ok()?;
        groups.contains("billing").then_some(groups)
    });
    klamm(&broker, &["topic", "delete", "t"]).expect("it exists");
    client.create_topic("t", &ARCHIVED);
    assert_eq!(client.produce("t", &batch(&[b"c", b"d", b"e"])), Ok(0));
    archive_orders(&broker, archive.path());
    broker.kill();
    // With the default interval, the groups are saved minutes later than the topics.
    std::fs::write(&groups_file, groups).expect("it can be written");

    let dir = TempDir::new();
    let broker = start(&dir, &url, &[]);
    klamm(&broker, &["recover", "--force"]).expect("it is recovered");
    let mut client = broker.client();
    client.call(
        1,
        &FindCoordinatorRequest::default().with_key(text("billing")),
    );
    assert_eq!(committed(&mut client, "billing"), -1);
}

#[test]
fn a_fresh_start_does_not_change_the_archive_of_the_lost_cluster() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let producer = lose_cluster(&TempDir::new(), archive.path(), &url);
    let files = ["klamm.json", "cluster/topics.json"];
    let before = files.map(|file| read(&archive.join(file)));

    let ordered = TempDir::new();
    let broker = start(&ordered, &url, &[]);
    assert_clients_wait(&broker);
    klamm(&broker, &["recover", "--start-fresh"]).expect("it begins");
    assert!(broker.client().producer_id() > producer + MANY_PRODUCERS);
    broker.client().create_topic("orders", &ARCHIVED);
    assert_eq!(broker.client().produce("orders", &batch(&[b"new"])), Ok(0));
    broker.says("cannot open the archive: the archive belongs to another cluster");
    let refused = klamm(&broker, &["recover"]).expect_err("it has topics");
    assert!(refused.contains("this one has topics"), "{refused}");
    broker.kill();
    let broker = start(&ordered, &url, &[]);
    assert_eq!(broker.client().values("orders", 0), ["new"]);
    broker.kill();

    let told_before = TempDir::new();
    let leave = [("klamm.archive.lost.cluster", "leave")];
    let broker = start(&told_before, &url, &leave);
    assert_eq!(ready(&broker).0, 200);
    assert_eq!(broker.client().metadata("orders").topics[0].error_code, 0);
    assert!(broker.client().producer_id() > producer + MANY_PRODUCERS);
    broker.kill();

    assert_eq!(files.map(|file| read(&archive.join(file))), before);
    let last = TempDir::new();
    let broker = start(&last, &url, &[]);
    klamm(&broker, &["recover"]).expect("the archive is complete");
    assert_eq!(broker.client().values("orders", 0).len(), 10);
}

#[test]
fn an_unreachable_s3_bucket_might_belong_to_a_lost_cluster() {
    let bucket = TempDir::new();
    let dir = TempDir::new();
    let mut server = S3Server::start(bucket.path(), &[]);
    server.kill();
    let settings = server.settings();
    let settings = settings.iter().map(|(name, value)| (*name, value.as_str()));
    let settings: Vec<_> = SOON.into_iter().chain(settings).collect();
    let process = Process::start(serve(&dir, &settings));
    let listening = process.says("listening: ");
    let port = listening.trim().rsplit_once(':').expect("a port").1;
    process.says("clients have to wait: this cluster is new");
    let broker = Broker::that_runs(process, port.parse().expect("a port"));
    assert_clients_wait(&broker);
    let (status, why) = ready(&broker);
    assert!(status == 503 && why.contains("the archive"), "{why}");

    server.restart();
    broker.says("is ready: broker 1");
    assert_eq!(broker.client().metadata("orders").topics[0].error_code, 0);
}

#[test]
fn the_archive_holds_the_users_for_whoever_has_the_secret() {
    const SECRET: (&str, &str) = ("klamm.cluster.secret", "0123456789abcdef0123456789abcdef");
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let alice = (
        "klamm.initial.users",
        "alice=SCRAM-SHA-512=[password=test-12345]",
    );
    let lost = TempDir::new();
    let broker = start(&lost, &url, &[SECRET, alice]);
    archive_orders(&broker, archive.path());
    broker.kill();
    let written = std::fs::read_to_string(archive.join("cluster/topics.json")).expect("it exists");
    assert!(!written.contains("alice"), "{written}");
    let users = |broker: &Broker| klamm(broker, &["user", "list"]).expect("it answers");

    let dir = TempDir::new();
    let broker = start(
        &dir,
        &url,
        &[(SECRET.0, "fedcba9876543210fedcba9876543210")],
    );
    let said = did(&mut command_for(&broker, &["recover", "--dry-run"])).err;
    assert!(said.contains("another klamm.cluster.secret"), "{said}");
    assert!(!users(&broker).contains("alice"));
    broker.kill();

    // Without first users, those of the archive can log in to order the recovery.
    let dir = TempDir::new();
    let broker = start(&dir, &url, &[SECRET, (alice.0, "deleted-file")]);
    assert!(users(&broker).contains("alice"));
    broker.kill();

    let dir = TempDir::new();
    let broker = start(
        &dir,
        &url,
        &[SECRET, (alice.0, "bob=SCRAM-SHA-512=[password=test-12345]")],
    );
    klamm(&broker, &["recover"]).expect("it is recovered");
    let all = users(&broker);
    assert!(all.contains("alice") && all.contains("bob"), "{all}");
}
