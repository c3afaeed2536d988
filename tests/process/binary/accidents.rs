//! Every file, every accident: what can happen to the files of a stopped broker.
//!
//! The result has to be a repair, or a refusal that names the remedy. A single broker has no other copy of
//! its records, so it may lose those in the file, but not silently, and never returns wrong ones.
//! `cluster::accidents` does the same to one of three brokers.

use std::path::{Path, PathBuf};

use super::disagreement::copy;
use crate::broker::{Broker, read, serve};
use crate::client::Client;
use crate::process::Process;
use crate::requests::{CORRUPT_MESSAGE, OFFSET_OUT_OF_RANGE, idempotent_batch};
use crate::support::{TempDir, eventually, files};

/// Settings of a topic with a segment for every few records.
pub(super) const SMALL_SEGMENTS: &[(&str, &str)] = &[
    ("internal.segment.bytes", "2048"),
    ("index.interval.bytes", "512"),
];
/// The number of records in the older version of the files, and in the current one.
pub(super) const OLD_RECORDS: i32 = 12;
pub(super) const RECORDS: i32 = 24;

/// What happens to a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accident {
    Deleted,
    Emptied,
    Shortened,
    BitFlipped,
    Older,
}

/// An accident to a path within the log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Case {
    pub(super) path: PathBuf,
    pub(super) accident: Accident,
}

impl Case {
    pub(super) fn of(path: &str, accident: Accident) -> Self {
        let path = path.into();
        Self { path, accident }
    }

    /// All accidents that change something in `data`, whose older version is `old`. Of a partition's files
    /// with the same suffix, they happen to the first and the last.
    pub(super) fn all(data: &Path, old: &Path) -> Vec<Self> {
        use Accident::{BitFlipped, Deleted, Emptied, Older, Shortened};
        let mut cases = vec![Self::of("", Older)];
        for directory in ["", "t-0", "__cluster_metadata-0"] {
            if !directory.is_empty() {
                cases.extend([Deleted, Older].map(|accident| Self::of(directory, accident)));
            }
            let names = files(&data.join(directory), "");
            for (number, name) in names.iter().enumerate() {
                let is_alike = |other: &String| {
                    !directory.is_empty()
                        && Path::new(other).extension() == Path::new(name).extension()
                };
                let is_in_the_middle = names[..number].iter().any(is_alike)
                    && names[number + 1..].iter().any(is_alike);
                let path = Path::new(directory).join(name);
                if is_in_the_middle || data.join(&path).is_dir() {
                    continue;
                }
                let bytes = read(&data.join(&path));
                let mut accidents = vec![Deleted];
                if !bytes.is_empty() {
                    accidents.extend([Emptied, Shortened, BitFlipped]);
                }
                if std::fs::read(old.join(&path)).is_ok_and(|older| older != bytes) {
                    accidents.push(Older);
                }
                cases.extend(accidents.into_iter().map(|accident| Self {
                    path: path.clone(),
                    accident,
                }));
            }
        }
        cases
    }

    pub(super) fn happen(&self, data: &Path, old: &Path) {
        let path = data.join(&self.path);
        let done = match self.accident {
            Accident::Deleted if path.is_dir() => std::fs::remove_dir_all(&path),
            Accident::Deleted => std::fs::remove_file(&path),
            Accident::Emptied => std::fs::write(&path, ""),
            Accident::Shortened => {
                let bytes = read(&path);
                std::fs::write(&path, &bytes[..bytes.len() / 2])
            }
            Accident::BitFlipped => {
                let mut bytes = read(&path);
                let middle = bytes.len() / 2;
                bytes[middle] ^= 1;
                std::fs::write(&path, bytes)
            }
            Accident::Older => return copy(&old.join(&self.path), &path),
        };
        done.expect("the file exists");
    }
}

/// The value of the record at an offset.
pub(super) fn value(offset: i32) -> String {
    format!("{offset:0>300}")
}

/// Appends the record for this offset, whose producer has written all before it.
pub(super) fn append(client: &mut Client, producer: i64, offset: i32) -> Result<i64, i16> {
    client.produce(
        "t",
        &idempotent_batch(producer, offset, &[value(offset).as_bytes()]),
    )
}

/// Waits until a broker is ready, and returns `true`, or until it has refused to start for a good reason.
pub(super) fn starts(process: &Process, case: &Case) -> bool {
    let Err(said) = process.line_with("is ready") else {
        return true;
    };
    let remedies = [
        "`klamm cluster remove OLD_ID --dead`",
        "`klamm recover`",
        "set node.id=",
    ];
    assert!(
        remedies.iter().any(|remedy| said.contains(remedy)),
        "{case:?}: {said}"
    );
    assert!(!said.contains("panicked"), "{case:?}: {said}");
    false
}

#[test]
fn a_single_broker_repairs_reports_or_refuses() {
    let dir = TempDir::new();
    let old = dir.join("old");
    let current = dir.join("current");
    let broker = Broker::start(&dir, &[]);
    broker.client().create_topic("t", SMALL_SEGMENTS);
    let producer = broker.client().producer_id();
    let fill = |broker: Broker, offsets: std::ops::Range<i32>, backup: &Path| {
        let mut client = broker.client();
        for offset in offsets {
            assert_eq!(append(&mut client, producer, offset), Ok(offset.into()));
        }
        broker.stop();
        copy(&dir.data(), backup);
    };
    fill(broker, 0..OLD_RECORDS, &old);
    fill(Broker::start(&dir, &[]), OLD_RECORDS..RECORDS, &current);

    let mut cases = Case::all(&current, &old);
    // Only another broker or an archive can tell a backup of everything from the original.
    cases.retain(|case| *case != Case::of("", Accident::Older));
    assert!(cases.len() > 80, "{cases:?}");
    for case in cases {
        copy(&current, &dir.data());
        case.happen(&dir.data(), &old);
        let process = Process::start(serve(&dir, &[]));
        if starts(&process, &case) {
            check_records(Broker::that_is_ready(process), &case);
        }
    }
}

fn check_records(broker: Broker, case: &Case) {
    let mut client = broker.client();
    let mut missing = Vec::new();
    for offset in 0..RECORDS {
        let fetched = client.fetch("t", 0, offset.into());
        match fetched.records.first() {
            Some(record) => {
                assert_eq!(record.offset, i64::from(offset), "{case:?}");
                assert_eq!(record.value, value(offset).as_bytes(), "{case:?}");
            }
            None => missing.push(fetched.error),
        }
    }
    if !missing.is_empty() {
        let had_records = case.path == Path::new("t-0")
            || case
                .path
                .extension()
                .is_some_and(|suffix| suffix == "log" || suffix == "journal");
        let codes = [0, CORRUPT_MESSAGE, OFFSET_OUT_OF_RANGE];
        let lines = broker.process.lines();
        assert!(
            had_records && missing.iter().all(|code| codes.contains(code)),
            "{case:?}: {missing:?} {lines:#?}"
        );
        eventually(&format!("the loss is logged after {case:?}"), || {
            let is_about_loss = |line: &String| {
                line.contains("records are damaged") || line.contains("may be missing")
            };
            broker
                .process
                .lines()
                .iter()
                .any(is_about_loss)
                .then_some(())
        });
    }
    let said = broker.stop().join("\n");
    assert!(!said.contains("panicked"), "{case:?}: {said}");
}
