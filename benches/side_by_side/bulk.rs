//! Work that grows with bytes: how much of it the data plane does, and how it affects a small load.

use std::time::{Duration, Instant};

use crate::cluster::{Brokers, Cluster};
use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::latency::{self, Client, Load};
use crate::{admin, filling, machine, reading};

const TOPIC: &str = "bulk";
/// Large records keep the clients cheap.
const RECORD_BYTES: usize = 16 << 10;
const RECORDS: u64 = 1 << 16;
const MIB: f64 = ((RECORDS * RECORD_BYTES as u64) >> 20) as f64;
const READERS: usize = 3;
/// The small load, in messages per second.
const RATE: u64 = 1_000;
const MEASURED: Duration = Duration::from_secs(20);

type Figures = Vec<(String, f64)>;

/// Three brokers that encrypt everything replicate records to each other, and three clients read them.
pub(crate) fn replicate(contestant: Contestant, setting: &Setting) -> Result<Figures, String> {
    let cluster = Cluster::start_encrypted(contestant, setting)?;
    contestant.warm_up_with(|topic| {
        write_and_read(&cluster, topic)?;
        admin::delete_topic(&cluster, topic)
    })?;
    let pids = cluster.pids();
    let cpu_times = || {
        let of_data_planes = pids.iter().map(|pid| machine::main_thread_cpu_time(*pid));
        let of_data_planes = of_data_planes.sum::<Result<Duration, _>>()?;
        Ok::<_, String>([machine::cpu_time_of(&pids)?, of_data_planes])
    };
    let before = cpu_times()?;
    let took = write_and_read(&cluster, TOPIC)?;
    let after = cpu_times()?;
    let [all, data_planes] =
        [0, 1].map(|index| (after[index] - before[index]).as_secs_f64() * 1e3 / MIB);
    let name = |what: &str| format!("TLS, RF 3, {READERS} readers: {what}");
    let mut figures = vec![
        (name("MiB/s produced"), MIB / took.as_secs_f64()),
        (name("broker CPU per MiB produced, ms"), all),
    ];
    if contestant == Contestant::Klamm {
        figures.push((name("of it on data planes, %"), data_planes / all * 100.0));
    }
    Ok(figures)
}

fn write_and_read(brokers: &dyn Brokers, topic: &str) -> Result<Duration, String> {
    admin::create_topic(brokers, topic, PARTITIONS, &[])?;
    let begun = Instant::now();
    std::thread::scope(|scope| {
        let readers = [(); READERS].map(|()| {
            let client = brokers.client();
            scope.spawn(|| reading::read(client, topic, RECORDS))
        });
        filling::fill_large(brokers, topic, RECORDS, RECORD_BYTES)?;
        let read = readers.map(|reader| reader.join().expect("readers do not panic"));
        read.into_iter().try_for_each(|read| read.map(drop))
    })?;
    Ok(begun.elapsed())
}

/// One broker serves a small load: alone, and beside a reader that catches up. After a restart, the reader's
/// first round is measured again, because Klamm then has to verify each batch.
pub(crate) fn catch_up(contestant: Contestant, setting: &Setting) -> Result<Figures, String> {
    let mut broker = Cluster::single(contestant, setting)?;
    broker.run(0)?;
    admin::create_topic(&broker, TOPIC, PARTITIONS, &[])?;
    filling::fill_large(&broker, TOPIC, RECORDS, RECORD_BYTES)?;
    let load = Load::single(Client::Librdkafka, RATE, "small");
    latency::warm_up(contestant, &broker, &load.topic)?;
    reading::read(broker.client(), TOPIC, RECORDS)?;
    let alone = latency::run(&broker, &load, MEASURED)?;
    let mut figures = alone.percentiles(&format!("{RATE}/s alone"), &[50.0, 99.0]);
    figures.extend(beside_reader(
        &broker,
        &load,
        "a reader that catches up",
        MEASURED,
    )?);

    broker.restart(0)?;
    latency::warm_up(contestant, &broker, &load.topic)?;
    figures.extend(beside_reader(
        &broker,
        &load,
        "the first reader after a restart",
        Duration::ZERO,
    )?);
    Ok(figures)
}

/// Measures a load while another client reads the whole topic: once, and again until `time` has passed.
fn beside_reader(
    broker: &Cluster,
    load: &Load,
    reader: &str,
    time: Duration,
) -> Result<Figures, String> {
    let client = broker.client();
    let read_repeatedly = || {
        // A reader would be on another machine.
        machine::yield_to_others()?;
        let begun = Instant::now();
        let mut read_mib = 0.0;
        while read_mib == 0.0 || begun.elapsed() < time {
            reading::read(client.clone(), TOPIC, RECORDS)?;
            read_mib += MIB;
        }
        Ok((begun..Instant::now(), read_mib))
    };
    let work = || std::thread::scope(|scope| scope.spawn(read_repeatedly).join());
    let work = || work().expect("the reader does not panic");
    let from_disk_before = machine::disk_read_mib(broker.pid())?;
    let ((period, read_mib), timeline) = latency::run_beside(broker, load, 10 * MEASURED, work)?;
    let from_disk = machine::disk_read_mib(broker.pid())? - from_disk_before;
    let speed = read_mib / (period.end - period.start).as_secs_f64();
    let beside = timeline.during(period);
    let name = |what: &str| format!("{RATE}/s beside {reader}: {what}");
    Ok(vec![
        (name("p50, ms"), beside.percentile_ms(50.0)),
        (name("p99, ms"), beside.percentile_ms(99.0)),
        (name("the reader's MiB/s"), speed),
        (name("MiB read from the disk"), from_disk),
    ])
}
