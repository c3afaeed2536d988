//! A broker loses its disk with a thousand partitions.

use std::time::Instant;

use crate::MeasurementResult;
use crate::world::World;

const TOPICS: usize = 10;

pub(crate) fn measure() -> MeasurementResult {
    let mut world = World::start(1)?;
    let names: Vec<_> = (0..TOPICS).map(|number| format!("t{number}")).collect();
    for name in &names {
        world.klamm(&[
            "topic",
            "create",
            name,
            "--partitions",
            "100",
            "-c",
            "remote.storage.enable=true",
        ])?;
        world.bench(
            name,
            &[
                "--rate",
                "20000",
                "--size",
                "100",
                "--seconds",
                "2",
                "--warm-up",
                "0",
            ],
        )?;
    }
    for name in &names {
        world.eventually("all is archived", |world| {
            let partitions = world.partitions(name).ok()?;
            let is_archived =
                |partition: &serde_json::Value| partition["log"]["end"] == partition["log_end"];
            partitions.iter().all(is_archived).then_some(())
        })?;
    }
    // The broker writes the list of topics to the archive every second in this benchmark.
    std::thread::sleep(std::time::Duration::from_secs(3));
    world.lose_the_disk()?;
    let started = Instant::now();
    world.klamm(&["recover"])?;
    let took = started.elapsed();
    let read = world.klamm(&["consume", &names[TOPICS - 1], "--exit-at-end"])?;
    println!(
        "  {} partitions were back after {:.1} s; {} records of the last topic were read",
        TOPICS * 100,
        took.as_secs_f64(),
        read.lines().count()
    );
    Ok(())
}
