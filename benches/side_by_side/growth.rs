//! How CPU time grows: per message with one and with a thousand partitions, and with one and with
//! fifty consumer groups.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use klamm_cli::embedded::Schedule;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};

use crate::admin;
use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting};
use crate::latency::{Client, Load};
use crate::machine;
use crate::plan::Rate;
use crate::start;

const PARTITIONS: [i32; 2] = [1, 1_000];
/// Each message is sent in its own request, regardless of the number of partitions.
const PARTITIONS_LOAD: Rate = Rate {
    per_second: 2_000,
    linger_ms: 0.0,
};
const GROUPS: [usize; 2] = [1, 50];
const GROUPS_LOAD: Rate = Rate {
    per_second: 1_000,
    linger_ms: 5.0,
};
const WARM_UP: Duration = Duration::from_secs(8);
const MEASURED: Duration = Duration::from_secs(10);

/// Measures a fresh broker. Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    let broker = start::warm(contestant, setting)?;
    let mut figures = Vec::new();
    for partitions in PARTITIONS {
        let topic = format!("partitions-{partitions}");
        admin::create_topic(&broker, &topic, partitions, &[])?;
        let reader = Reader::start(&broker, setting, &topic)?;
        let cpu = cpu_per_message(&broker, &topic, PARTITIONS_LOAD)?;
        drop(reader);
        figures.push((
            format!("2,000/s over {partitions} partition(s), a Java consumer: broker CPU per message, µs"),
            cpu,
        ));
    }
    for groups in GROUPS {
        let topic = format!("groups-{groups}");
        admin::create_topic(&broker, &topic, 1, &[])?;
        let groups_running = Groups::start(&broker, &topic, groups)?;
        let cpu = cpu_per_message(&broker, &topic, GROUPS_LOAD)?;
        groups_running.stop()?;
        figures.push((
            format!("1,000/s to {groups} consumer group(s): broker CPU per message and group, µs"),
            cpu / groups as f64,
        ));
    }
    Ok(figures)
}

/// Produces at a fixed rate to all partitions in turn. Returns the broker's CPU time per message in
/// µs.
fn cpu_per_message(broker: &Cluster, topic: &str, rate: Rate) -> Result<f64, String> {
    let load = Load {
        linger_ms: rate.linger_ms,
        ..Load::single(Client::Librdkafka, rate.per_second, topic)
    };
    let schedule = Schedule {
        warm_up: WARM_UP.as_secs(),
        ..load.schedule(MEASURED)
    };
    let mut generator = load.generator(broker, schedule);
    generator.has_consumer = false;
    let (before, totals) = generator.run(None, |origin, _| {
        std::thread::sleep((origin + WARM_UP).saturating_duration_since(Instant::now()));
        machine::cpu_time(broker.pid())
    })?;
    let cpu = machine::cpu_time(broker.pid())? - before?;
    if totals.acknowledged < schedule.total() {
        return Err(format!("{topic}: not all messages were acknowledged"));
    }
    Ok(cpu.as_secs_f64() * 1e6 / (load.rate * MEASURED.as_secs()) as f64)
}

/// Kafka's own consumer, which uses fetch sessions; killed when dropped.
struct Reader(Child);

impl Reader {
    fn start(broker: &Cluster, setting: &Setting, topic: &str) -> Result<Self, String> {
        let mut command: Command = setting.tool("org.apache.kafka.tools.ConsumerPerformance");
        command
            .args(["--topic", topic, "--timeout", "60000", "--hide-header"])
            .args(["--messages", "1000000000"])
            .args(["--bootstrap-server", &broker.address()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let child = command.spawn();
        Ok(Self(child.map_err(|error| {
            format!("java cannot be started: {error}")
        })?))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        // Both calls fail only if the consumer has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Consumers that each form their own group and commit every five seconds.
struct Groups {
    stop: Arc<AtomicBool>,
    consumed: Vec<Arc<AtomicU64>>,
    threads: Vec<JoinHandle<()>>,
}

impl Groups {
    fn start(broker: &Cluster, topic: &str, count: usize) -> Result<Self, String> {
        let stop = Arc::new(AtomicBool::new(false));
        let mut threads = Vec::new();
        let mut consumed = Vec::new();
        for number in 0..count {
            let consumer = consumer(broker, topic, number)?;
            let stop = Arc::clone(&stop);
            let count = Arc::new(AtomicU64::new(0));
            consumed.push(Arc::clone(&count));
            threads.push(std::thread::spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    let message = consumer.poll(Duration::from_millis(100));
                    count.fetch_add(u64::from(matches!(message, Some(Ok(_)))), Ordering::Relaxed);
                }
            }));
        }
        Ok(Self {
            stop,
            consumed,
            threads,
        })
    }

    /// Stops all consumers. Returns an error if a group has received too few messages.
    fn stop(self) -> Result<(), String> {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads {
            thread.join().expect("it only counts");
        }
        let least = self
            .consumed
            .iter()
            .map(|count| count.load(Ordering::Relaxed))
            .min();
        let due = GROUPS_LOAD.per_second * MEASURED.as_secs();
        match least {
            Some(least) if least >= due => Ok(()),
            _ => Err(format!(
                "a group consumed {least:?} of at least {due} messages"
            )),
        }
    }
}

fn consumer(broker: &Cluster, topic: &str, number: usize) -> Result<BaseConsumer, String> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", broker.address())
        .set("group.id", format!("{topic}-{number}"))
        .set("auto.offset.reset", "earliest")
        .create()
        .map_err(|error| error.to_string())?;
    consumer
        .subscribe(&[topic])
        .map_err(|error| error.to_string())?;
    Ok(consumer)
}
