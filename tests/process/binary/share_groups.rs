//! Share groups together with sessions, timers, dead letters, the command line and the archive.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use kafka_protocol::messages::{
    DescribeConfigsRequest, GroupId, ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use klamm_model::Timestamp;
use klamm_model::record_batch::BatchBuilder;
use serde_json::{Value, json};

use super::lost_cluster::{archive_orders, klamm, start};
use crate::broker::Broker;
use crate::client::{Client, frame};
use crate::requests::{batch, now, text};
use crate::support::{TempDir, eventually};
use crate::wire::ask::topic_name;

const GROUP: &str = "workers";
const ADMIN_PORT: (&str, &str) = ("klamm.admin.listener", "127.0.0.1:0");
const GROUP_RESOURCE: i8 = 32;
const ACCEPT: i8 = 1;
const REJECT: i8 = 3;
const INVALID_RECORD_STATE: i16 = 121;
const SHARE_SESSION_LIMIT_REACHED: i16 = 133;

/// First offset, last offset, and delivery count.
type AcquiredRange = (i64, i64, i16);

/// A member that reads the topic `orders`.
struct Member {
    client: Client,
    heartbeat: ShareGroupHeartbeatRequest,
    fetch: ShareFetchRequest,
}

impl Member {
    fn join(broker: &Broker, id: &str) -> Self {
        let mut client = broker.client();
        client.find_coordinator(GROUP);
        let heartbeat = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_member_id(text(id))
            .with_subscribed_topic_names(Some(vec![topic_name("orders")]));
        eventually("the member joins", || {
            (client.call(1, &heartbeat).error_code == 0).then_some(())
        });
        let topic = FetchTopic::default()
            .with_topic_id(client.describe("orders").topic_id)
            .with_partitions(vec![FetchPartition::default()]);
        let fetch = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(text(GROUP))))
            .with_member_id(Some(text(id)))
            .with_max_wait_ms(20_000)
            .with_topics(vec![topic]);
        Self {
            client,
            heartbeat,
            fetch,
        }
    }

    /// Waits for records.
    fn take(&mut self) -> Vec<AcquiredRange> {
        let response = self
            .client
            .call(1, &self.fetch.clone().with_max_records(100));
        self.fetch.share_session_epoch += 1;
        let acquired = response.responses[0].partitions[0].acquired_records.iter();
        acquired
            .map(|range| (range.first_offset, range.last_offset, range.delivery_count))
            .collect()
    }

    /// Returns the error code.
    fn acknowledge(&mut self, (first, last): (i64, i64), verdict: i8) -> i16 {
        let batch = AcknowledgementBatch::default()
            .with_first_offset(first)
            .with_last_offset(last)
            .with_acknowledge_types(vec![verdict]);
        let mut request = self.fetch.clone();
        request.topics[0].partitions[0].acknowledgement_batches = vec![batch];
        self.fetch.share_session_epoch += 1;
        self.client.call(1, &request).responses[0].partitions[0].acknowledge_error_code
    }

    fn leave(mut self) {
        assert_eq!(
            self.client
                .call(1, &self.heartbeat.with_member_epoch(-1))
                .error_code,
            0
        );
    }
}

fn set(broker: &Broker, key: &str, value: &str) {
    assert_eq!(
        broker
            .client()
            .alter(GROUP_RESOURCE, GROUP, key, Some(value)),
        0
    );
}

/// A broker with three records, at which the group begins.
fn with_records(dir: &TempDir, settings: &[(&str, &str)]) -> Broker {
    let broker = Broker::start(dir, &[settings, &[ADMIN_PORT]].concat());
    broker.client().create_topic("orders", &[]);
    assert_eq!(
        broker
            .client()
            .produce("orders", &batch(&[b"a", b"b", b"c"])),
        Ok(0)
    );
    set(&broker, "share.auto.offset.reset", "earliest");
    broker
}

fn described(broker: &Broker) -> Value {
    let output = klamm(broker, &["group", "describe", GROUP, "--output", "json"]);
    serde_json::from_str(&output.expect("the group exists")).expect("JSON")
}

#[test]
fn records_go_to_a_waiting_member_when_a_lock_expires_or_a_connection_ends() {
    let dir = TempDir::new();
    let broker = with_records(
        &dir,
        &[
            ("group.share.min.record.lock.duration.ms", "1000"),
            ("group.share.max.share.sessions", "2"),
        ],
    );
    set(&broker, "share.record.lock.duration.ms", "1000");
    let [mut slow, mut gone, mut last] =
        ["slow", "gone", "last"].map(|id| Member::join(&broker, id));
    assert_eq!(slow.take(), [(0, 2, 1)]);
    set(&broker, "share.record.lock.duration.ms", "60000");
    assert_eq!(gone.take(), [(0, 2, 2)]);
    assert_eq!(slow.acknowledge((0, 2), ACCEPT), INVALID_RECORD_STATE);
    let open = last.fetch.clone().with_max_wait_ms(0);
    assert_eq!(
        last.client.call(1, &open).error_code,
        SHARE_SESSION_LIMIT_REACHED
    );
    drop(gone);
    assert_eq!(slow.take(), [(0, 2, 3)]);
    assert_eq!(last.client.call(1, &open).error_code, 0);
}

#[test]
fn a_later_request_ends_the_wait_of_a_fetch_but_does_not_take_its_records() {
    let dir = TempDir::new();
    let broker = with_records(&dir, &[("klamm.fetch.max.wait.ms", "600000")]);
    let mut member = Member::join(&broker, "member");
    member.take();
    assert_eq!(member.client.produce("orders", &batch(&[b"d"])), Ok(3));
    let fetches = [(1, 100), (2, 100), (3, 0)].map(|(epoch, records)| {
        let fetch = member.fetch.clone().with_share_session_epoch(epoch);
        frame(
            1,
            epoch,
            &fetch.with_max_records(records).with_max_wait_ms(600_000),
        )
    });
    member
        .client
        .send_bytes(&fetches.concat())
        .expect("the connection is open");
    let sizes = fetches.map(|_| member.client.receive_frame().expect("no fetch waits").len());
    assert!(sizes[0] > sizes[1] && sizes[1] == sizes[2], "{sizes:?}");
}

#[test]
fn a_rejected_record_waits_for_its_dead_letter_topic_through_a_crash() {
    let dir = TempDir::new();
    let broker = with_records(&dir, &[]);
    set(&broker, "errors.deadletterqueue.topic.name", "dlq.orders");
    set(&broker, "errors.deadletterqueue.copy.record.enable", "true");
    let mut member = Member::join(&broker, "member");
    assert_eq!(member.take(), [(0, 2, 1)]);
    assert_eq!(
        [
            member.acknowledge((0, 0), ACCEPT),
            member.acknowledge((1, 1), REJECT)
        ],
        [0, 0]
    );
    broker.says("topic dlq.orders does not exist: create it with");
    assert_eq!(described(&broker)["lag"], 2);
    broker.kill();

    let broker = Broker::start(
        &dir,
        &[
            ("errors.deadletterqueue.auto.create.topics.enable", "true"),
            ADMIN_PORT,
        ],
    );
    assert_eq!(Member::join(&broker, "member").take(), [(2, 2, 1)]);
    eventually("the letter is written", || {
        (described(&broker)["lag"] == 1).then_some(())
    });
    assert_eq!(broker.client().values("dlq.orders", 0), ["b"]);
}

#[test]
fn dead_letters_wait_for_a_topic_that_would_lose_or_repeat_them() {
    let dir = TempDir::new();
    let broker = with_records(&dir, &[("errors.deadletterqueue.topic.name.prefix", "or")]);
    let enable = ("errors.deadletterqueue.group.enable", "true");
    let mut client = broker.client();
    client.create_topic("or-compact", &[enable, ("cleanup.policy", "compact")]);
    client.create_topic("or-plain", &[enable]);
    set(&broker, "errors.deadletterqueue.topic.name", "or-compact");
    set(&broker, "errors.deadletterqueue.copy.record.enable", "true");
    let mut member = Member::join(&broker, "member");
    member.take();
    assert_eq!(member.acknowledge((0, 2), REJECT), 0);
    broker.says("topic or-compact would lose them to compaction");
    set(&broker, "errors.deadletterqueue.topic.name", "orders");
    broker.says("topic orders would get letters about its own records");
    assert_eq!(described(&broker)["lag"], 3);
    set(&broker, "errors.deadletterqueue.topic.name", "or-plain");
    eventually("the letters are written", || {
        (described(&broker)["lag"] == 0).then_some(())
    });
    assert_eq!(client.values("or-plain", 0), ["a", "b", "c"]);
}

#[test]
fn the_lag_in_seconds_is_the_age_of_the_oldest_unfinished_record() {
    let dir = TempDir::new();
    let broker = with_records(&dir, &[]);
    let mut old = BatchBuilder::new();
    let mut client = broker.client();
    old.append(Timestamp(now().millis() - 3_600_000), None, None, &[]);
    assert_eq!(client.produce("orders", &old.build()), Ok(3));
    assert_eq!(client.produce("orders", &batch(&[b"d", b"e"])), Ok(4));
    let mut member = Member::join(&broker, "member");
    assert_eq!(member.take(), [(0, 5, 1)]);
    for finished in [(0, 2), (4, 5)] {
        assert_eq!(member.acknowledge(finished, ACCEPT), 0);
    }
    let group = described(&broker);
    let hours = group["lag_seconds"].as_i64().map(|seconds| seconds / 3_600);
    assert_eq!((&group["lag"], hours), (&json!(1), Some(1)));
}

#[test]
fn the_command_line_describes_resets_and_deletes_a_share_group() {
    let dir = TempDir::new();
    let broker = with_records(&dir, &[]);
    let mut member = Member::join(&broker, "member");
    member.take();
    assert_eq!(member.acknowledge((1, 2), ACCEPT), 0);
    let group = described(&broker);
    let shown = json!([
        group["type"],
        group["state"],
        group["lag"],
        group["members"][0]["partitions"]
    ]);
    assert_eq!(shown, json!(["share", "Stable", 1, ["orders-0"]]));
    let reset = [
        "group",
        "reset",
        GROUP,
        "--topic",
        "orders",
        "--to",
        "1",
        "--execute",
    ];
    assert!(klamm(&broker, &reset).is_err_and(|why| why.contains("stop its consumers")));

    // The session stays open, and with it the leader's copy of the old state.
    let leave = member.heartbeat.clone().with_member_epoch(-1);
    assert_eq!(member.client.call(1, &leave).error_code, 0);
    klamm(&broker, &reset).expect("the group is empty");
    let mut next = Member::join(&broker, "next");
    assert_eq!(
        eventually("records arrive", || next.take().pop()),
        (1, 2, 1)
    );
    next.leave();
    klamm(&broker, &["group", "delete", GROUP]).expect("the group is empty");
    assert!(klamm(&broker, &["group", "describe", GROUP]).is_err());
}

#[test]
fn a_recovered_share_group_keeps_its_settings_and_reads_the_archive() {
    let archive = TempDir::new();
    let lost = TempDir::new();
    let dir = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let broker = start(&lost, &url, &[]);
    set(&broker, "share.auto.offset.reset", "earliest");
    archive_orders(&broker, archive.path());
    let mut member = Member::join(&broker, "member");
    assert_eq!(member.take(), [(0, 9, 1)]);
    assert_eq!(
        [
            member.acknowledge((0, 3), ACCEPT),
            member.acknowledge((6, 7), ACCEPT)
        ],
        [0, 0]
    );
    eventually("the archive has the group", || {
        let files = std::fs::read_dir(archive.join("cluster")).ok()?.flatten();
        let mut texts = files.filter_map(|file| std::fs::read_to_string(file.path()).ok());
        texts
            .any(|text| text.contains(r#"["orders",0,4,"share","#))
            .then_some(())
    });
    broker.kill();

    let broker = start(&dir, &url, &[]);
    klamm(&broker, &["recover"]).expect("it recovers");
    assert_eq!(described(&broker)["type"], "share");
    let mut member = Member::join(&broker, "member");
    // The group goes back further if the archive was not known to be complete yet.
    let (first, last, _) = eventually("records arrive", || member.take().pop());
    assert!([0, 4].contains(&first) && last == 9, "{first} {last}");
    let resource = DescribeConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(text(GROUP));
    let resource = resource.with_configuration_keys(Some(vec![text("share.auto.offset.reset")]));
    let settings = member.client.call(
        4,
        &DescribeConfigsRequest::default().with_resources(vec![resource]),
    );
    assert_eq!(
        settings.results[0].configs[0].value.as_deref(),
        Some("earliest")
    );
}
