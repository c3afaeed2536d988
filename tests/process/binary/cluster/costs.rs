//! Measures what one message costs the brokers, in counts that hardly depend on the machine.
//!
//! The producer sends the next record when the consumer has received the last one, so nothing is
//! batched: a message cannot cost more than this. The limits are for the release build, and leave
//! room for the variation between measurements. A change that exceeds a limit is either a regression,
//! or has a good reason and raises the limit.
//!
//! `cargo ci costs` runs these tests on the release build, and prints the counts.

use std::fmt;
use std::process::{Child, Command};

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, TopicName};
use rustix::process::{Pid, Signal, kill_process};

use super::Cluster;
use crate::binary::strace;
use crate::broker::Broker;
use crate::client::Client;
use crate::needs;
use crate::requests::{batch, text};

/// Number of records in a measurement. The same number is sent before it, so that all buffers have
/// grown.
const RECORDS: u32 = 1_000;
/// Number of records with callgrind, which makes brokers about fifty times slower.
const RECORDS_OF_CALLGRIND: u32 = 300;
/// Number of measurements that may exceed the limits. Requests that arrive together cost one wake-up
/// instead of two, so the counts of the same broker differ between measurements.
const MEASUREMENTS_MAX: u32 = 3;
/// Callgrind and strace make writes so slow that the broker may hand them to another thread, which costs a third more
/// instructions and six more system calls. The other counts are measured with the default, and would show that.
const INLINE_WRITES: &[(&str, &str)] = &[("klamm.log.writer", "inline")];
const VALUE: [u8; 200] = [b'x'; 200];

/// Counts per message, summed over all brokers.
#[derive(Clone, Copy)]
struct Cost {
    /// Instructions in user mode.
    instructions: f64,
    system_calls: f64,
    context_switches: f64,
    /// Minor page faults.
    page_faults: f64,
    /// TCP segments between brokers, including those that only acknowledge others.
    segments: f64,
}

#[test]
fn the_cost_of_a_message_with_one_broker_has_not_grown() {
    let most = Cost {
        instructions: 52_000.0,
        system_calls: 8.0,
        context_switches: 5.0,
        page_faults: 0.1,
        segments: 0.0,
    };
    check(1, most);
}

#[test]
fn the_cost_of_a_message_with_three_brokers_has_not_grown() {
    let most = Cost {
        instructions: 150_000.0,
        system_calls: 26.0,
        context_switches: 15.0,
        page_faults: 1.0,
        segments: 4.5,
    };
    check(3, most);
}

fn check(brokers: usize, most: Cost) {
    needs::program("valgrind");
    needs::program("ss");
    for _ in 0..MEASUREMENTS_MAX {
        let cost = Cost {
            instructions: instructions(brokers),
            system_calls: system_calls(brokers),
            ..kernel_counts(brokers)
        };
        eprintln!("brokers={brokers}: {cost}");
        if cost.is_within(most) {
            return;
        }
    }
    panic!("a message costs more than {most} in each of {MEASUREMENTS_MAX} measurements");
}

impl Cost {
    fn is_within(self, most: Self) -> bool {
        self.instructions <= most.instructions
            && self.system_calls <= most.system_calls
            && self.context_switches <= most.context_switches
            && self.page_faults <= most.page_faults
            && self.segments <= most.segments
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            instructions,
            system_calls,
            context_switches,
            page_faults,
            segments,
        } = self;
        write!(
            f,
            "{instructions:.0} instructions, {system_calls:.2} system calls, \
             {context_switches:.2} context switches, {page_faults:.3} page faults, \
             {segments:.2} segments between brokers"
        )
    }
}

/// Counts instructions with callgrind, which always counts the whole life of a process. The
/// difference between a long and a short run is the cost of the additional messages.
fn instructions(brokers: usize) -> f64 {
    let total = |records| {
        let mut cluster = Cluster::of(brokers);
        cluster.wrap = under_callgrind;
        cluster.settings = INLINE_WRITES;
        let leader = start(&mut cluster);
        Load::new(cluster.broker(leader)).run(records);
        let brokers = cluster.slots.iter_mut().map(|slot| slot.broker.take());
        let counts = brokers.map(|broker| {
            let lines = broker.expect("it runs").stop();
            let count = lines
                .iter()
                .find_map(|line| line.split("Collected : ").nth(1));
            let count = count.and_then(|count| count.trim().parse::<u64>().ok());
            count.unwrap_or_else(|| panic!("no count from callgrind: {lines:#?}"))
        });
        counts.sum::<u64>() as f64
    };
    let records = RECORDS_OF_CALLGRIND;
    (total(2 * records) - total(records)) / f64::from(records)
}

fn under_callgrind(command: Command) -> Command {
    let mut callgrind = Command::new("valgrind");
    // `setpriv` executes the broker, and callgrind follows it only with this option.
    callgrind.args(["--tool=callgrind", "--trace-children=yes"]);
    callgrind.arg("--callgrind-out-file=/dev/null");
    callgrind
        .arg(command.get_program())
        .args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => callgrind.env(name, value),
            None => callgrind.env_remove(name),
        };
    }
    if let Some(folder) = command.get_current_dir() {
        callgrind.current_dir(folder);
    }
    callgrind
}

/// Counts system calls with strace. That makes threads wait more often, so it needs a run of its own.
fn system_calls(brokers: usize) -> f64 {
    let mut cluster = Cluster::of(brokers);
    cluster.settings = INLINE_WRITES;
    let leader = start(&mut cluster);
    let mut load = Load::new(cluster.broker(leader));
    load.run(RECORDS);
    let ids = cluster.running().map(|at| cluster.broker(at).process.id());
    let tracers = Vec::from_iter(ids.map(Tracer::start));
    load.run(RECORDS);
    let count: u64 = tracers.into_iter().map(Tracer::stop).sum();
    count as f64 / f64::from(RECORDS)
}

/// Measures all counts except the instructions and the system calls.
fn kernel_counts(brokers: usize) -> Cost {
    let mut cluster = Cluster::of(brokers);
    let leader = start(&mut cluster);
    let mut load = Load::new(cluster.broker(leader));
    load.run(RECORDS);
    let ids: Vec<_> = cluster
        .running()
        .map(|at| cluster.broker(at).process.id())
        .collect();
    let switches_before = switches(&ids);
    let faults_before = faults(&ids);
    let segments_before = segments(&cluster);
    load.run(RECORDS);
    let context_switches = switches(&ids) - switches_before;
    let page_faults = faults(&ids) - faults_before;
    let segments = segments(&cluster) - segments_before;
    let per_record = |count: u64| count as f64 / f64::from(RECORDS);
    Cost {
        instructions: 0.0,
        system_calls: 0.0,
        context_switches: per_record(context_switches),
        page_faults: per_record(page_faults),
        segments: per_record(segments),
    }
}

/// Starts all brokers and creates the topic with a replica on each. Returns the index of its
/// leader.
fn start(cluster: &mut Cluster) -> usize {
    let count = cluster.slots.len();
    if count == 1 {
        cluster.start_one_with(0, &[("default.replication.factor", "1")]);
        cluster.client(0).create_topic("t", &[]);
    } else {
        cluster.start_all();
        cluster.create_topic("t", 1);
    }
    cluster.leader("t", 0)
}

/// A producer, and a consumer whose fetch request waits for each record.
struct Load {
    producer: Client,
    consumer: Client,
    next: i64,
}

impl Load {
    fn new(leader: &Broker) -> Self {
        Self {
            producer: leader.client(),
            consumer: leader.client(),
            next: 0,
        }
    }

    fn run(&mut self, records: u32) {
        const FETCH_VERSION: i16 = 11;
        for _ in 0..records {
            let wanted = FetchPartition::default()
                .with_fetch_offset(self.next)
                .with_partition_max_bytes(1 << 20);
            let topic = FetchTopic::default()
                .with_topic(TopicName(text("t")))
                .with_partitions(vec![wanted]);
            let fetch = FetchRequest::default()
                .with_max_wait_ms(30_000)
                .with_min_bytes(1)
                .with_max_bytes(1 << 20)
                .with_topics(vec![topic]);
            self.consumer
                .send(FETCH_VERSION, &fetch)
                .expect("it is sent");
            assert_eq!(self.producer.produce("t", &batch(&[&VALUE])), Ok(self.next));
            let answer = self.consumer.receive::<FetchRequest>(FETCH_VERSION);
            let answer = answer.expect("the record arrives");
            let records = answer.responses[0].partitions[0].records.as_ref();
            assert!(records.is_some_and(|records| records.len() > VALUE.len()));
            self.next += 1;
        }
    }
}

/// The number of context switches of these processes, both voluntary and involuntary: when clients
/// share a processor with the broker, the client may preempt the broker before it waits.
fn switches(ids: &[u32]) -> u64 {
    let tasks = ids.iter().flat_map(|id| {
        let tasks = std::fs::read_dir(format!("/proc/{id}/task")).expect("it runs");
        tasks.map(|task| task.expect("it can be read").path())
    });
    // Threads may have ended in the meantime.
    let statuses = tasks.filter_map(|task| std::fs::read_to_string(task.join("status")).ok());
    let counts = statuses.map(|status| {
        let lines = status
            .lines()
            .filter_map(|line| line.split_once("_ctxt_switches:"));
        let counts = lines.map(|(_, count)| count.trim().parse::<u64>().expect("a number"));
        counts.sum::<u64>()
    });
    counts.sum()
}

/// The number of minor page faults of these processes.
fn faults(ids: &[u32]) -> u64 {
    let counts = ids.iter().map(|id| {
        let text = std::fs::read_to_string(format!("/proc/{id}/stat")).expect("it runs");
        // The program's name is in parentheses and may contain spaces.
        let (_, fields) = text.rsplit_once(") ").expect("a name comes first");
        let count = fields.split(' ').nth(7).expect("the tenth field of all");
        count.parse::<u64>().expect("a number")
    });
    counts.sum()
}

/// The number of TCP segments that brokers have sent on their open connections to each other.
fn segments(cluster: &Cluster) -> u64 {
    let ends = cluster.slots.iter().map(|slot| {
        let address = slot.peer_address();
        format!("src {address} or dst {address}")
    });
    let filter = ends.collect::<Vec<_>>().join(" or ");
    let output = Command::new("ss")
        .args(["--tcp", "--info", &filter])
        .output();
    let output = output.expect("ss is installed");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    let words = text.split_whitespace();
    let counts = words.filter_map(|word| word.strip_prefix("segs_out:"));
    counts
        .map(|count| count.parse::<u64>().expect("a number"))
        .sum()
}

/// Counts the system calls of a process with strace.
struct Tracer(Child);

impl Tracer {
    fn start(id: u32) -> Self {
        // A broker counts its sleeps with `getrusage` only after a slow write, and tracing makes writes slow.
        Self(strace::attach(id, &["-c", "-e", "trace=!getrusage"]))
    }

    fn stop(self) -> u64 {
        kill_process(Pid::from_child(&self.0), Signal::INT).expect("it runs");
        let output = self.0.wait_with_output().expect("it ends");
        let text = String::from_utf8_lossy(&output.stderr);
        // Example: `100.00    0.123456           4     12345        12 total`. The number of errors
        // may be missing.
        let total = text.lines().find(|line| line.ends_with(" total"));
        let calls = total.and_then(|line| line.split_whitespace().nth(3));
        let calls = calls.and_then(|calls| calls.parse().ok());
        calls.unwrap_or_else(|| panic!("strace has no total:\n{text}"))
    }
}
