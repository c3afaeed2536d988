//! Reading old records from the archive, compared with downloading the same bytes directly from the
//! store.

use std::process::Command;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};

use crate::MeasurementResult;
use crate::world::{World, run};
use klamm_test_support::root;
use klamm_test_support::s3_server::{ACCESS_KEY, BUCKET, SECRET_KEY};

/// Number of records of one kilobyte.
const COUNT: i64 = 1_000_000;

pub(crate) fn measure() -> MeasurementResult {
    let world = World::start(5)?;
    let settings = [
        "remote.storage.enable=true",
        "local.retention.bytes=0",
        "segment.bytes=67108864",
    ];
    let mut create = vec!["topic", "create", "t", "--partitions", "1"];
    settings
        .iter()
        .for_each(|setting| create.extend(["-c", setting]));
    world.klamm(&create)?;
    let seconds = (COUNT / 50_000).to_string();
    let load = [
        "--rate",
        "50000",
        "--size",
        "1000",
        "--linger",
        "20",
        "--seconds",
        &seconds,
        "--warm-up",
        "0",
    ];
    world.bench("t", &load)?;
    world.eventually("the records have left the disk", |world| {
        let partitions = world.partitions("t").ok()?;
        (partitions.first()?["local_start"].as_i64()? > COUNT * 9 / 10).then_some(())
    })?;
    for round in 1..=3 {
        let (bytes, took) = consume(&world)?;
        let consumed = mebibytes(bytes, took);
        let (bytes, took) = download(&world)?;
        let downloaded = mebibytes(bytes, took);
        println!(
            "  round {round}: {consumed:.0} MiB/s to a consumer, {downloaded:.0} from the store itself: {:.2}",
            consumed / downloaded
        );
    }
    Ok(())
}

fn mebibytes(bytes: u64, took: Duration) -> f64 {
    bytes as f64 / took.as_secs_f64() / f64::from(1 << 20)
}

/// Consumes nine tenths of the topic, which are only in the archive.
fn consume(world: &World) -> Result<(u64, Duration), String> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", world.address());
    config
        .set("group.id", "bench")
        .set("enable.auto.commit", "false");
    let consumer: BaseConsumer = config.create().map_err(|error| error.to_string())?;
    let mut begin = TopicPartitionList::new();
    let added = begin.add_partition_offset("t", 0, Offset::Offset(0));
    added.map_err(|error| error.to_string())?;
    consumer.assign(&begin).map_err(|error| error.to_string())?;
    let started = Instant::now();
    let mut bytes = 0;
    let mut next = 0;
    while next < COUNT * 9 / 10 {
        if let Some(Ok(message)) = consumer.poll(Duration::from_secs(1)) {
            bytes += message.payload_len() as u64;
            next = message.offset() + 1;
        }
    }
    Ok((bytes, started.elapsed()))
}

/// Downloads all objects with records, one after another, like a program that does not use the
/// broker.
fn download(world: &World) -> Result<(u64, Duration), String> {
    let bucket = root().join("target/bench/archive/store").join(BUCKET);
    let found = run(Command::new("find")
        .arg(&bucket)
        .args(["-name", "*.log", "-size", "+1M"]))?;
    let mut command = Command::new("curl");
    command.args(["--silent", "--fail", "--aws-sigv4", "aws:amz:us-east-1:s3"]);
    command.args(["--user", &format!("{ACCESS_KEY}:{SECRET_KEY}")]);
    command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
    let mut bytes = 0;
    for path in found.lines() {
        let key = path.trim_start_matches(&*bucket.to_string_lossy());
        bytes += std::fs::metadata(path)
            .map_err(|error| error.to_string())?
            .len();
        command.args(["--output", "/dev/null"]);
        command.arg(format!("http://{}/{BUCKET}{key}", world.store.address));
    }
    let started = Instant::now();
    run(&mut command)?;
    Ok((bytes, started.elapsed()))
}
