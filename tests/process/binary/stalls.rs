//! The data plane leaves disks and old records to other threads, and reports when it stalls anyway.

use std::path::PathBuf;
use std::process::Child;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, TopicName};
use rustix::process::{Pid, Signal, kill_process};

use super::admin_port::{SOMEWHERE, port_of, scrape};
use super::strace;
use crate::broker::Broker;
use crate::requests::{batch, records, text};
use crate::support::{TempDir, eventually};

/// Records the calls of all threads of a broker that have a file descriptor or a path.
struct Trace {
    strace: Child,
    output: PathBuf,
    data_plane: u32,
}

/// A system call for a file of the topic's partitions.
#[derive(Debug)]
struct Call {
    is_on_data_plane: bool,
    name: String,
    line: String,
}

impl Trace {
    fn start(broker: &Broker, folder: &TempDir) -> Self {
        let output = folder.path().join("trace");
        let file = output.to_str().expect("it is text");
        let arguments = ["-o", file, "-y", "-s", "0", "-e", "trace=%file,%desc"];
        let data_plane = broker.process.id();
        Self {
            strace: strace::attach(data_plane, &arguments),
            output,
            data_plane,
        }
    }

    fn stop(mut self) -> Vec<Call> {
        kill_process(Pid::from_child(&self.strace), Signal::INT).expect("it runs");
        self.strace.wait().expect("it ends");
        let text = std::fs::read_to_string(&self.output).expect("it is written");
        let call = |line: &str| {
            let (thread, rest) = line.split_once(' ')?;
            let (name, _) = rest.trim_start().split_once('(')?;
            Some(Call {
                is_on_data_plane: thread.parse() == Ok(self.data_plane),
                name: name.to_owned(),
                line: line.to_owned(),
            })
        };
        let of_topic = text.lines().filter(|line| line.contains("/t-"));
        of_topic.filter_map(call).collect()
    }
}

fn assert_elsewhere(calls: &[Call], name: &str, file: &str) {
    let is_wanted = |call: &&Call| call.name == name && call.line.contains(file);
    let wanted: Vec<_> = calls.iter().filter(is_wanted).collect();
    assert!(!wanted.is_empty(), "nobody calls {name} for {file}");
    let on_data_plane = wanted.iter().find(|call| call.is_on_data_plane);
    assert!(on_data_plane.is_none(), "{on_data_plane:?}");
}

#[test]
fn with_a_consumer_that_keeps_up_the_data_plane_uses_its_disk_only_for_plain_appends() {
    let dir = TempDir::new();
    // Syncs begin after a number of bytes, so that the speed of the machine does not matter.
    let broker = Broker::start(&dir, &[("klamm.flush.bytes", "1000000")]);
    let mut client = broker.client();
    client.create_topic("t", &[("flush.ms", "3600000")]);
    let value = [b'v'; 8_000];
    let mut send_and_read = |offset| {
        assert_eq!(client.produce("t", &batch(&[&value])), Ok(offset));
        assert_eq!(client.fetch("t", 0, offset).records.len(), 1);
    };
    send_and_read(0);
    let trace = Trace::start(&broker, &dir);
    (1..500).for_each(send_and_read);
    let calls = trace.stop();

    let is_append = |call: &Call| call.name == "pwritev" && call.line.contains(".log>");
    let other = calls
        .iter()
        .find(|call| call.is_on_data_plane && !is_append(call));
    assert!(other.is_none(), "{other:?}");
    for name in ["fallocate", "sync_file_range", "fdatasync"] {
        assert_elsewhere(&calls, name, ".log>");
    }
    for file in [".index>", ".timeindex>", ".raftindex>"] {
        assert_elsewhere(&calls, "pwritev", file);
    }
}

#[test]
fn one_fetch_of_many_old_records_is_verified_and_sent_by_other_threads() {
    const PARTITIONS: i32 = 12;
    const BATCHES: u8 = 5;
    let dir = TempDir::new();
    let settings = [("num.network.threads", "1")];
    let broker = Broker::start(&dir, &settings);
    let mut client = broker.client();
    assert_eq!(client.try_create_topic("t", PARTITIONS, &[]).0, 0);
    let mut expected = Vec::new();
    for partition in 0..PARTITIONS {
        for number in 0..BATCHES {
            let value = vec![partition as u8 * BATCHES + number; 200_000];
            let produced = client.try_produce("t", partition, &batch(&[&value]));
            assert_eq!(produced.expect("it answers"), Ok(number.into()));
            expected.push(value);
        }
    }
    broker.stop();

    let broker = Broker::start(&dir, &settings);
    let trace = Trace::start(&broker, &dir);
    let from_start = |partition| {
        FetchPartition::default()
            .with_partition(partition)
            .with_partition_max_bytes(1 << 20)
    };
    let topic = FetchTopic::default()
        .with_topic(TopicName(text("t")))
        .with_partitions((0..PARTITIONS).map(from_start).collect());
    let request = FetchRequest::default()
        .with_max_bytes(50 << 20)
        .with_topics(vec![topic]);
    let mut response = broker.client().call(11, &request);
    let calls = trace.stop();

    let partitions = response.responses.remove(0).partitions.into_iter();
    let read = partitions.flat_map(|partition| records(partition.records.unwrap_or_default(), 0).0);
    assert!(read.map(|record| record.value).eq(expected));
    assert_elsewhere(&calls, "pread64", ".log>");
    // The last few bytes of a response are not worth a handover.
    let sent_elsewhere = calls
        .iter()
        .filter(|call| call.name == "sendfile" && !call.is_on_data_plane);
    assert!(sent_elsewhere.count() >= PARTITIONS as usize);
}

#[test]
fn a_stall_is_logged_and_counted_with_its_cause() {
    const DELAY_SECONDS: f64 = 0.3;
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[SOMEWHERE, ("klamm.log.writer", "inline")]);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let inject = format!("inject=pwritev:delay_enter={DELAY_SECONDS}s");
    let arguments = ["-o", "/dev/null", "-e", "trace=pwritev", "-e", &inject];
    let mut strace = strace::attach(broker.process.id(), &arguments);
    assert_eq!(client.produce("t", &batch(&[b"a"])), Ok(0));
    strace.kill().expect("it runs");
    strace.wait().expect("it ends");

    broker.says("the data plane has stalled");
    eventually("the stall is counted as sleep", || {
        let metrics = scrape(port_of(&broker.process));
        let asleep = metrics["klamm_data_plane_stall_seconds_total{state=\"asleep\"}"];
        let is_counted = metrics["klamm_data_plane_stalls_total"] >= 1.0;
        (is_counted && asleep > DELAY_SECONDS / 2.0).then_some(())
    });
}
