//! Measures the age of the newest row that a query engine finds while records are produced.

use std::process::{Command, Stdio};

use crate::MeasurementResult;
use crate::world::{World, run};
use klamm_test_support::root;
use klamm_test_support::s3_server::{ACCESS_KEY, SECRET_KEY};

/// A Python program that queries repeatedly, and prints the largest and the median age in seconds.
const WATCH: &str = "\
import duckdb, glob, os, statistics, sys, time
database = duckdb.connect(config={'allow_unsigned_extensions': 'true'})
packages = os.path.dirname(os.path.dirname(duckdb.__file__))
for name in ['httpfs', 'avro', 'iceberg']:
    extension, = glob.glob(f'{packages}/**/{name}.duckdb_extension', recursive=True)
    database.execute(f\"LOAD '{extension}'\")
for statement in sys.argv[1:]:
    database.execute(statement)
ages, end = [], time.time() + 30
while time.time() < end:
    newest, = database.execute('SELECT max(epoch_ms(kafka_timestamp)) FROM t').fetchone()
    ages.append(time.time() - newest / 1000)
    time.sleep(0.1)
print(f'{max(ages):.2f} s at most, {statistics.median(ages):.2f} in the middle, of {len(ages)} queries')
";

pub(crate) fn measure() -> MeasurementResult {
    let python = python()?;
    for (format, flush) in [("files", "1000"), ("files", "5000"), ("iceberg", "1000")] {
        let world = World::start(10)?;
        let flush_ms = format!("klamm.table.flush.ms={flush}");
        let table_format = format!("klamm.table.format={format}");
        let mut create = vec!["topic", "create", "t", "--partitions", "2"];
        for setting in [
            "remote.storage.enable=true",
            "klamm.table.enable=true",
            "klamm.table.value.format=raw",
            &flush_ms,
            &table_format,
        ] {
            create.extend(["-c", setting]);
        }
        world.klamm(&create)?;
        let load = [
            "bench",
            "--topic",
            "t",
            "--rate",
            "1000",
            "--size",
            "200",
            "--seconds",
            "60",
        ];
        let mut load = world
            .command(&load)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| error.to_string())?;
        world.eventually("there are rows", |world| {
            let partitions = world.partitions("t").ok()?;
            partitions
                .iter()
                .all(|partition| partition["table"]["end"].as_i64() > Some(0))
                .then_some(())
        })?;
        let secret = format!(
            "CREATE SECRET (TYPE s3, KEY_ID '{ACCESS_KEY}', SECRET '{SECRET_KEY}', ENDPOINT '{}', URL_STYLE 'path', USE_SSL false, REGION 'us-east-1')",
            world.store.address
        );
        let view = world.klamm(&["table", "ddl", "t", "--engine", "duckdb"])?;
        let seen = run(Command::new(&python).args(["-c", WATCH, &secret, &view]))?;
        let _ = load.kill().and_then(|()| load.wait());
        println!(
            "  {format}, flush.ms={flush}: the newest row is {}",
            seen.trim()
        );
    }
    Ok(())
}

/// Path of the Python with DuckDB that the checks of the archive use.
fn python() -> Result<String, String> {
    let path = run(Command::new("python3")
        .current_dir(root())
        .arg("tests/runner")
        .arg("tests/archive/requirements.txt"))?;
    Ok(path.trim_end().to_owned())
}
