//! Transactions: how long a commit takes, how many fit into a second, and how fast committed records
//! are read.
//!
//! librdkafka sends them, and plain requests over TCP ([`bare`]), which show only the broker.

mod bare;

use std::time::{Duration, Instant};

use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::cluster::{Brokers, Cluster};
use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::statistics::{Latencies, median};
use crate::{admin, machine, reading};

const WARM_UP: Duration = Duration::from_secs(4);
const MEASURED: Duration = Duration::from_secs(8);
const PATIENCE: Duration = Duration::from_secs(30);
/// The numbers of partitions to which a transaction writes one record each.
const SPANS: [i32; 2] = [1, 10];

/// Producers that commit at the same time.
const CROWD: usize = 100;

/// Records in the topic that is read, in transactions of this many records.
const RECORDS: usize = 1_000_000;
const RECORDS_AT_A_TIME: usize = 5_000;
const VALUE: [u8; 200] = [b'v'; 200];
/// How often the topic is read with each isolation level, alternately.
const READS: usize = 3;

type Figures = Vec<(String, f64)>;

/// Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Figures, String> {
    let mut broker = Cluster::single(contestant, setting)?;
    broker.run(0)?;
    create_topics(&broker)?;
    // Bare clients do not look for their coordinator, which is what makes Kafka create its topic.
    producer(&broker, "first").map_err(|error| error.to_string())?;
    let bare = bare_commits(&broker, contestant.warm_up());
    let mut figures = bare.map_err(|error| error.to_string())?;
    // The bare clients have warmed the broker up.
    figures.extend(commits(&broker, "one broker", WARM_UP)?);
    figures.extend(reading(&broker)?);
    drop(broker);
    let cluster = Cluster::start(contestant, setting)?;
    create_topics(&cluster)?;
    let warm_up = (contestant.warm_up() / SPANS.len() as u32).max(WARM_UP);
    figures.extend(commits(&cluster, "three brokers", warm_up)?);
    Ok(figures)
}

fn create_topics(brokers: &dyn Brokers) -> Result<(), String> {
    let create = |span| admin::create_topic(brokers, &format!("span-{span}"), span, &[]);
    SPANS.into_iter().try_for_each(create)
}

fn commits(brokers: &dyn Brokers, where_: &str, warm_up: Duration) -> Result<Figures, String> {
    let mut figures = Vec::new();
    for span in SPANS {
        let topic = format!("span-{span}");
        let producer = producer(brokers, &topic).map_err(|error| error.to_string())?;
        let measure = |duration| commit_repeatedly(&producer, &topic, span, duration);
        measure(warm_up).map_err(|error| error.to_string())?;
        let times = measure(MEASURED).map_err(|error| error.to_string())?;
        figures.extend(commit_figures(where_, span, times));
    }
    Ok(figures)
}

/// Commits with bare clients of one broker: one at a time, and many at the same time.
fn bare_commits(broker: &Cluster, warm_up: Duration) -> std::io::Result<Figures> {
    let (per_second, cpu) = crowd(broker, warm_up)?;
    let name = |what: &str| format!("{CROWD} bare clients, transactions of one record: {what}");
    let mut figures = vec![
        (name("per second"), per_second),
        (name("broker CPU for each, µs"), cpu.as_secs_f64() * 1e6),
    ];
    for span in SPANS {
        let partitions = (0..span).collect();
        let topic = format!("span-{span}");
        let address = broker.addresses();
        let mut producer =
            bare::Producer::start(&address, format!("bare-{span}"), &topic, partitions)?;
        transact_until(&mut producer, Instant::now() + WARM_UP)?;
        let times = transact_until(&mut producer, Instant::now() + MEASURED)?;
        figures.extend(commit_figures("bare client", span, times));
    }
    Ok(figures)
}

/// The figures of one producer, from the durations of its commits.
fn commit_figures(which: &str, span: i32, times: Vec<Duration>) -> Figures {
    let per_second = times.len() as f64 / MEASURED.as_secs_f64();
    let latencies = Latencies::new(times.into_iter().map(Some));
    let name = |what: &str| format!("{which}, transactions over {span} partitions: {what}");
    vec![
        (name("commit p50, ms"), latencies.percentile_ms(50.0)),
        (name("commit p99, ms"), latencies.percentile_ms(99.0)),
        (name("per second, one producer"), per_second),
    ]
}

fn transact_until(producer: &mut bare::Producer, end: Instant) -> std::io::Result<Vec<Duration>> {
    let mut times = Vec::new();
    while Instant::now() < end {
        times.push(producer.transact()?);
    }
    Ok(times)
}

/// Returns how many transactions many producers commit per second, and the broker's CPU time for
/// each.
fn crowd(broker: &Cluster, warm_up: Duration) -> std::io::Result<(f64, Duration)> {
    let address = broker.addresses();
    let span = SPANS[1];
    let topic = format!("span-{span}");
    let producers = (0..CROWD).map(|number| {
        let partition = number as i32 % span;
        bare::Producer::start(&address, format!("crowd-{number}"), &topic, vec![partition])
    });
    let mut producers = producers.collect::<std::io::Result<Vec<_>>>()?;
    let mut transact_for = |duration| {
        let end = Instant::now() + duration;
        std::thread::scope(|scope| {
            let all = producers.iter_mut();
            let running: Vec<_> = all
                .map(|producer| scope.spawn(move || transact_until(producer, end)))
                .collect();
            let counts = running.into_iter().map(|thread| {
                let times = thread.join().expect("producers do not panic");
                times.map(|times| times.len())
            });
            counts.sum::<std::io::Result<usize>>()
        })
    };
    transact_for(warm_up)?;
    let cpu_time = || machine::cpu_time(broker.pid()).map_err(std::io::Error::other);
    let before = cpu_time()?;
    let count = transact_for(MEASURED)?;
    let cpu = cpu_time()? - before;
    let each = cpu.div_f64(count as f64);
    Ok((count as f64 / MEASURED.as_secs_f64(), each))
}

fn producer(brokers: &dyn Brokers, id: &str) -> Result<BaseProducer, KafkaError> {
    let mut config = brokers.client();
    config.set("transactional.id", id).set("linger.ms", "0");
    let producer: BaseProducer = config.create()?;
    producer.init_transactions(PATIENCE)?;
    Ok(producer)
}

/// Returns the durations of the commits, after the records have been acknowledged.
fn commit_repeatedly(
    producer: &BaseProducer,
    topic: &str,
    span: i32,
    duration: Duration,
) -> Result<Vec<Duration>, KafkaError> {
    let end = Instant::now() + duration;
    let mut times = Vec::new();
    while Instant::now() < end {
        producer.begin_transaction()?;
        for partition in 0..span {
            let record = BaseRecord::<(), _>::to(topic).payload(&VALUE[..]);
            let sent = producer.send(record.partition(partition));
            sent.map_err(|(error, _)| error)?;
        }
        // `flush` would look for the acknowledgements only ten times per second.
        while producer.in_flight_count() > 0 {
            producer.poll(Duration::from_millis(1));
        }
        let begun = Instant::now();
        producer.commit_transaction(PATIENCE)?;
        times.push(begun.elapsed());
    }
    Ok(times)
}

fn reading(brokers: &dyn Brokers) -> Result<Figures, String> {
    const TOPIC: &str = "reading";
    admin::create_topic(brokers, TOPIC, PARTITIONS, &[])?;
    fill(brokers, TOPIC).map_err(|error| error.to_string())?;
    let levels = ["read_committed", "read_uncommitted"];
    let mut rates = [const { Vec::new() }; 2];
    for _ in 0..READS {
        for (level, rates) in levels.iter().zip(&mut rates) {
            let mut client = brokers.client();
            client.set("isolation.level", *level);
            let took = reading::read(client, TOPIC, RECORDS as u64)?;
            rates.push(RECORDS as f64 / took.as_secs_f64());
        }
    }
    let figure = |(level, rates): (&&str, &Vec<f64>)| {
        (format!("one consumer, {level}: records/s"), median(rates))
    };
    Ok(levels.iter().zip(&rates).map(figure).collect())
}

fn fill(brokers: &dyn Brokers, topic: &str) -> Result<(), KafkaError> {
    let producer = producer(brokers, topic)?;
    for _ in 0..RECORDS / RECORDS_AT_A_TIME {
        producer.begin_transaction()?;
        for number in 0..RECORDS_AT_A_TIME as i32 {
            let record = BaseRecord::<(), _>::to(topic).payload(&VALUE[..]);
            let sent = producer.send(record.partition(number % PARTITIONS));
            sent.map_err(|(error, _)| error)?;
        }
        producer.commit_transaction(PATIENCE)?;
    }
    Ok(())
}
