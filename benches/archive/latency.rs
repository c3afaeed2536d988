//! Produce latency of a topic that is archived and written to a table, compared with a normal
//! topic.

use crate::MeasurementResult;
use crate::world::{World, acknowledged};

/// The topics are measured alternately, because the machine's speed changes.
const ROUNDS: usize = 3;

const ARCHIVED: &str = "remote.storage.enable=true";
const TABLE: [&str; 3] = [
    ARCHIVED,
    "klamm.table.enable=true",
    "klamm.table.value.format=raw",
];

pub(crate) fn measure() -> MeasurementResult {
    let table = [&TABLE[..], &["klamm.table.flush.ms=10000"]].concat();
    let topics = [
        ("plain", &[][..]),
        ("archived", &[ARCHIVED]),
        ("table", &table),
    ];
    compare(&topics, &["20000", "73800"], "12")
}

/// Six files a second cause a merge of about 45 MB every 11 s.
pub(crate) fn measure_merging() -> MeasurementResult {
    let merging = [
        &TABLE[..],
        &["klamm.table.flush.ms=1000", "klamm.table.format=iceberg"],
    ]
    .concat();
    let unmerged = [&merging[..], &["klamm.table.merge.enable=false"]].concat();
    compare(
        &[("unmerged", &unmerged), ("merging", &merging)],
        &["20000"],
        "35",
    )
}

fn compare(topics: &[(&str, &[&str])], rates: &[&str], seconds: &str) -> MeasurementResult {
    let world = World::start(10)?;
    for (topic, settings) in topics {
        let mut words = vec!["topic", "create", topic, "--partitions", "6"];
        words.extend(settings.iter().flat_map(|setting| ["-c", setting]));
        world.klamm(&words)?;
    }
    println!(
        "  p50, p99, p99.9 of due to acknowledged in ms; 200 B, linger 5 ms, archived every 10 s"
    );
    for rate in rates {
        for _ in 0..ROUNDS {
            for (topic, _) in topics {
                let load =
                    format!("--rate {rate} --size 200 --linger 5 --seconds {seconds} --warm-up 5");
                let result = world.bench(topic, &load.split(' ').collect::<Vec<_>>())?;
                let [p50, p99, p999] =
                    ["p50", "p99", "p99.9"].map(|percent| acknowledged(&result, percent));
                println!("  {rate}/s {topic:8} {p50:6.2} {p99:6.2} {p999:6.2}");
            }
        }
    }
    Ok(())
}
