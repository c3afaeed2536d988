//! Three brokers run a mixed load for a long time, and their heaps stay small and flat.
//!
//! The load has large and tiny records, busy and quiet topics, a compacted topic, groups of both
//! protocols whose members come and go, and transactions. Clients and brokers use TLS, and the busy
//! topic is archived. `KLAMM_SOAK_SECONDS` sets the length.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::Cluster;
use super::encryption::SECRET;
use crate::binary::admin_port::scrape;
use crate::binary::security::tls::Authority;
use crate::support::{Draw, LIMIT, TempDir, eventually};

const DEFAULT_SECONDS: u64 = 600;
const HEAP_MIB_MAX: f64 = 64.0;
/// By how much the heap of the last quarter may exceed that of the third, on average. A single
/// broker's goes up and down by the allocator's pages of 4 MiB.
const GROWTH_MIB_MAX: f64 = 4.0;

const RECORDS_PER_SECOND: u32 = 1_000;
const LARGE_BYTES: usize = 100_000;
const TRANSACTION_INTERVAL: Duration = Duration::from_millis(200);
/// A group's only member is replaced after this time.
const MEMBER_LIFE: Duration = Duration::from_secs(30);

#[test]
fn the_heap_stays_small_and_flat_under_a_mixed_load() {
    let seconds = std::env::var("KLAMM_SOAK_SECONDS");
    let seconds = seconds.map_or(DEFAULT_SECONDS, |text| text.parse().expect("a number"));
    let shared = TempDir::new();
    let cluster = start_cluster(&shared);
    let current_heaps = || [0, 1, 2].map(|at| cluster.broker(at).heap_mib());
    let at_rest = current_heaps();
    let load = Load {
        client: client_config(&cluster, &shared),
        end: Instant::now() + Duration::from_secs(seconds),
        written: AtomicU64::new(0),
    };
    let mut heaps = [Vec::new(), Vec::new(), Vec::new()];
    std::thread::scope(|scope| {
        let writers = [
            scope.spawn(|| load.produce()),
            scope.spawn(|| load.transact()),
        ];
        let load = &load;
        let groups =
            ["classic", "consumer"].map(|protocol| scope.spawn(move || load.consume(protocol)));
        while !writers.iter().all(|writer| writer.is_finished()) {
            for (samples, heap) in heaps.iter_mut().zip(current_heaps()) {
                samples.push(heap);
            }
            std::thread::sleep(Duration::from_secs(1));
        }
        for group in groups {
            group.join().expect("the group runs").finish(load);
        }
    });

    let records = load.written.load(Ordering::Relaxed);
    println!("soak: {records} records in {seconds} s");
    assert!(records >= seconds * u64::from(RECORDS_PER_SECOND));
    check_heaps(&heaps);
    await_shrinking(at_rest, current_heaps);
    for at in 0..3 {
        cluster.broker(at).assert_no_errors();
    }
    for work in ["klamm_archived_objects_total", "klamm_compactions_total"] {
        let counts = (0..3).map(|at| scrape(cluster.admin_port(at))[work]);
        assert!(counts.sum::<f64>() > 0.0, "{work}");
    }
}

/// Checks each broker's samples, which are in MiB.
fn check_heaps(heaps: &[Vec<f64>]) {
    let mut growth = 0.0;
    for (at, samples) in heaps.iter().enumerate() {
        let length = samples.len() / 4;
        let quarters = [0, 1, 2, 3].map(|number| median(&samples[number * length..][..length]));
        let peak = samples.iter().copied().fold(0.0, f64::max);
        println!("soak: broker {at} has a peak of {peak:.1} MiB, and quarters of {quarters:.1?}");
        assert!(peak < HEAP_MIB_MAX);
        growth += (quarters[3] - quarters[2]) / heaps.len() as f64;
    }
    assert!(
        growth <= GROWTH_MIB_MAX,
        "the heaps grow by {growth:.1} MiB"
    );
}

/// Checks that within a minute, each heap is at most twice what it was before the load.
fn await_shrinking(at_rest: [f64; 3], current_heaps: impl Fn() -> [f64; 3]) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let heaps = current_heaps();
        let report = format!("heaps of {heaps:.1?} MiB after the load, {at_rest:.1?} before");
        let mut pairs = heaps.into_iter().zip(at_rest);
        if pairs.all(|(now, before)| now <= 2.0 * before) {
            return println!("soak: {report}");
        }
        assert!(Instant::now() < deadline, "{report}");
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn median(samples: &[f64]) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() / 2]
}

/// Starts the brokers and creates the topics. `shared` gets the certificates and the archive.
fn start_cluster(shared: &TempDir) -> Cluster {
    let authority = Authority::new();
    let keystore = shared.join("broker.pem");
    authority.sign("localhost").save(&keystore);
    let trusted = authority.certificate.pem();
    std::fs::write(shared.join("authority.pem"), trusted).expect("the directory is writable");
    let archive = format!("dir:{}", shared.join("archive").display());
    let settings = vec![
        SECRET,
        (
            "ssl.keystore.location",
            keystore.display().to_string().leak(),
        ),
        ("klamm.archive.url", archive.leak()),
        ("klamm.archive.interval.ms", "10000"),
        ("klamm.archive.delete.delay.ms", "10000"),
        ("log.retention.check.interval.ms", "5000"),
        ("log.initial.task.delay.ms", "0"),
        ("log.roll.ms", "20000"),
    ];
    let mut cluster = Cluster::of(3);
    cluster.settings = settings.leak();
    cluster.more_listeners = ",SSL://localhost:0";
    cluster.start_all();
    let archived = [
        ("remote.storage.enable", "true"),
        ("local.retention.ms", "60000"),
        ("retention.ms", "300000"),
    ];
    cluster.create_topic_with("busy", 3, &archived);
    cluster.create_topic("quiet", 12);
    cluster.create_topic_with("keyed", 3, &[("cleanup.policy", "compact")]);
    cluster.create_topic("transactions", 3);
    cluster
}

fn client_config(cluster: &Cluster, shared: &TempDir) -> ClientConfig {
    let addresses = [0, 1, 2].map(|at| format!("localhost:{}", cluster.broker(at).port_of("SSL")));
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", addresses.join(","))
        .set("broker.address.family", "v4")
        .set("security.protocol", "ssl")
        .set(
            "ssl.ca.location",
            shared.join("authority.pem").display().to_string(),
        )
        .set_log_level(RDKafkaLogLevel::Error);
    config
}

/// What the clients share.
struct Load {
    client: ClientConfig,
    end: Instant,
    /// Records that every group has to get.
    written: AtomicU64,
}

impl Load {
    /// Calls `step` with the numbers from 0, one for each `interval` until the end. Steps that are late
    /// follow each other without a pause.
    fn at_rate(&self, interval: Duration, mut step: impl FnMut(u32)) {
        let start = Instant::now();
        for number in 0.. {
            let due = start + interval * number;
            if due >= self.end {
                return;
            }
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            step(number);
        }
    }

    fn produce(&self) {
        let mut config = self.client.clone();
        config.set("enable.idempotence", "true");
        let producer: BaseProducer = config.create().expect("the settings are valid");
        let mut draw = Draw(1);
        let noise: Vec<_> = (0..LARGE_BYTES).map(|_| draw.below(256) as u8).collect();
        self.at_rate(Duration::from_secs(1) / RECORDS_PER_SECOND, |number| {
            let (topic, bytes) = match number % 100 {
                0 => ("busy", LARGE_BYTES),
                1 | 2 => ("quiet", 4),
                3..20 => ("keyed", 100),
                _ => ("busy", 200),
            };
            let key = draw.below(1_000).to_be_bytes();
            let record = BaseRecord::to(topic).key(&key).payload(&noise[..bytes]);
            let queued = producer.send(record).map_err(|(error, _)| error);
            queued.expect("the brokers keep up");
            producer.poll(Duration::ZERO);
            self.written.fetch_add(1, Ordering::Relaxed);
        });
        producer.flush(LIMIT).expect("all records are written");
    }

    /// Writes transactions of a few records, and aborts every fifth.
    fn transact(&self) {
        const PARTITIONS: u64 = 3;
        let mut config = self.client.clone();
        config.set("transactional.id", "soak");
        let producer: BaseProducer = config.create().expect("the settings are valid");
        producer.init_transactions(LIMIT).expect("it starts");
        self.at_rate(TRANSACTION_INTERVAL, |number| {
            // Unlike records, late transactions are left out: each waits for several fsyncs.
            if Instant::now() >= self.end {
                return;
            }
            producer.begin_transaction().expect("none is open");
            for partition in 0..PARTITIONS {
                let record = BaseRecord::<(), str>::to("transactions").payload("value");
                let queued = producer.send(record.partition(partition as i32));
                queued.map_err(|(error, _)| error).expect("it is queued");
            }
            producer.flush(LIMIT).expect("the records are written");
            if number % 5 == 0 {
                producer.abort_transaction(LIMIT).expect("it is aborted");
            } else {
                producer.commit_transaction(LIMIT).expect("it is committed");
                self.written.fetch_add(PARTITIONS, Ordering::Relaxed);
            }
        });
    }

    /// Reads all topics in a group with this protocol, with one member after the other.
    fn consume(&self, protocol: &str) -> Group {
        let mut group = Group {
            member: self.member(protocol),
            records: 0,
        };
        let mut joined = Instant::now();
        while Instant::now() < self.end {
            group.poll(Duration::from_millis(100));
            if joined.elapsed() > MEMBER_LIFE {
                // It fails if there is nothing new. At worst, the next member repeats records.
                group.member.commit_consumer_state(CommitMode::Sync).ok();
                drop(group.member);
                group.member = self.member(protocol);
                joined = Instant::now();
            }
        }
        group
    }

    fn member(&self, protocol: &str) -> BaseConsumer {
        let mut config = self.client.clone();
        config
            .set("group.id", protocol)
            .set("group.protocol", protocol)
            .set("auto.offset.reset", "earliest")
            .set("auto.commit.interval.ms", "500");
        let member: BaseConsumer = config.create().expect("the settings are valid");
        let topics = ["busy", "quiet", "keyed", "transactions"];
        member.subscribe(&topics).expect("the names are valid");
        member
    }
}

/// A group's current member, and the records that all its members have read.
struct Group {
    member: BaseConsumer,
    records: u64,
}

impl Group {
    /// Returns whether there was a record.
    fn poll(&mut self, timeout: Duration) -> bool {
        let has_record = matches!(self.member.poll(timeout), Some(Ok(_)));
        self.records += u64::from(has_record);
        has_record
    }

    /// Checks that the group has really read the load. Compaction may have been faster for a few
    /// records.
    fn finish(mut self, load: &Load) {
        let expected = load.written.load(Ordering::Relaxed) / 100 * 95;
        eventually("the group has read the records", || {
            while self.poll(Duration::ZERO) {}
            (self.records >= expected).then_some(())
        });
    }
}
