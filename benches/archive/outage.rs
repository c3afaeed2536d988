//! The store is unavailable for one minute under a load of 20 MB/s.

use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::MeasurementResult;
use crate::world::{World, acknowledged, parse};

const OUTAGE: Duration = Duration::from_secs(60);
const LOAD: [&str; 11] = [
    "--rate",
    "20000",
    "--size",
    "1000",
    "--linger",
    "5",
    "--warm-up",
    "5",
    "--output",
    "json",
    "--seconds",
];

pub(crate) fn measure() -> MeasurementResult {
    let mut world = World::start(5)?;
    world.klamm(&[
        "topic",
        "create",
        "t",
        "--partitions",
        "6",
        "-c",
        "remote.storage.enable=true",
    ])?;
    let before = world.bench("t", &[&LOAD[..8], &["--seconds", "15"]].concat())?;
    let words = [&["bench", "--topic", "t"], &LOAD[..], &["90"]].concat();
    let mut command = world.command(&words);
    let load = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    let load = load.map_err(|error| error.to_string())?;
    std::thread::sleep(Duration::from_secs(15));
    world.store.kill();
    std::thread::sleep(OUTAGE);
    let backlog = world.backlog("t")?;
    world.restart_store()?;
    let back = Instant::now();
    // The load continues, so a normal backlog remains: the records of one archive interval.
    let usual = 5 * 20_000_000 * 2;
    world.eventually("the backlog is gone", |world| {
        world
            .backlog("t")
            .is_ok_and(|left| left < usual)
            .then_some(())
    })?;
    let caught_up = back.elapsed();
    let output = load.wait_with_output().map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let during = parse(text.lines().next_back().unwrap_or_default())?;
    println!(
        "  {} s without the store: {} of {} messages failed; p99 {:.2} ms before, {:.2} with it",
        OUTAGE.as_secs(),
        during["messages"]["failed"],
        during["messages"]["sent"],
        acknowledged(&before, "p99"),
        acknowledged(&during, "p99"),
    );
    println!(
        "  {} MB waited, and were archived {:.1} s after it was back, under the same load",
        backlog / 1_000_000,
        caught_up.as_secs_f64()
    );
    Ok(())
}
