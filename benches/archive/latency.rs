//! Produce latency of a topic that is archived and written to a table, compared with a normal
//! topic.

use crate::MeasurementResult;
use crate::world::{World, acknowledged};

/// The topics are measured alternately, because the machine's speed changes.
const ROUNDS: usize = 2;

pub(crate) fn measure() -> MeasurementResult {
    let world = World::start(10)?;
    let create = |topic: &str, settings: &[&str]| {
        let mut words = vec!["topic", "create", topic, "--partitions", "6"];
        settings
            .iter()
            .for_each(|setting| words.extend(["-c", setting]));
        world.klamm(&words)
    };
    let archived = "remote.storage.enable=true";
    create("plain", &[])?;
    create("archived", &[archived])?;
    let table = ["klamm.table.enable=true", "klamm.table.value.format=raw"];
    create(
        "table",
        &[archived, table[0], table[1], "klamm.table.flush.ms=10000"],
    )?;
    println!(
        "  p50, p99, p99.9 of due to acknowledged in ms; 200 B, linger 5 ms, archived every 10 s"
    );
    for rate in ["20000", "73800"] {
        for _ in 0..ROUNDS {
            for topic in ["plain", "archived", "table"] {
                let load = [
                    "--rate",
                    rate,
                    "--size",
                    "200",
                    "--linger",
                    "5",
                    "--seconds",
                    "12",
                    "--warm-up",
                    "5",
                ];
                let result = world.bench(topic, &load)?;
                let [p50, p99, p999] =
                    ["p50", "p99", "p99.9"].map(|percent| acknowledged(&result, percent));
                println!("  {rate}/s {topic:8} {p50:6.2} {p99:6.2} {p999:6.2}");
            }
        }
    }
    Ok(())
}
