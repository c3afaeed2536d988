//! A cluster that starts with the disks of the latest release, and so with an upgrade that is not finalized.
//!
//! `tests/archive/bed/swarm_start.py` has written them with that release's binary.

use std::io::{IoSlice, Read};
use std::path::Path;
use std::time::Duration;

use flate2::read::GzDecoder;
use klamm_data_plane::peer::Group;
use klamm_metadata::KLAMM_VERSION_LEVEL;
use klamm_model::{PartitionIndex, Timestamp};
use klamm_storage::disk::OpenMode;
use klamm_storage::{Disk, MemDisk};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::super::world::World;
use super::ending::PATIENCE;

/// A folder for each broker, named by its id.
const DISKS: &[u8] = include_bytes!("../../released.tar.gz");
/// The time between the last write to the disks and the start of the simulation.
const DOWNTIME_MS: i64 = 10_000;

/// A partition as the release has left it.
struct ReleasedLog {
    topic: &'static str,
    start: i64,
    end: i64,
}

const LOGS: [ReleasedLog; 2] = [
    ReleasedLog {
        topic: "a",
        start: 40,
        end: 112,
    },
    ReleasedLog {
        topic: "b",
        start: 0,
        end: 100,
    },
];

impl World {
    /// Fills the first log directories of the first brokers, and sets the clocks to the time of these files.
    pub(super) fn install_released_disks(&self) {
        let mut archive = tar::Archive::new(GzDecoder::new(DISKS));
        let mut latest_seconds = 0;
        for entry in archive.entries().expect("an archive") {
            let mut entry = entry.expect("an entry");
            latest_seconds = latest_seconds.max(entry.header().mtime().expect("a time"));
            if !entry.header().entry_type().is_file() {
                continue;
            }
            let path = entry.path().expect("a path").display().to_string();
            let (id, file) = path.split_once('/').expect("a broker's folder");
            let place = id.parse::<usize>().expect("a broker's id") - 1;
            let log_dir = self.rules.config(place, false).identity.log_dirs[0].clone();
            let mut content = Vec::new();
            entry.read_to_end(&mut content).expect("a whole file");
            write_durably(&self.hosts[place].disk, &log_dir.join(file), &content);
        }
        let written = Timestamp(latest_seconds as i64 * 1_000);
        self.epoch.set(written.plus_millis(DOWNTIME_MS));
    }

    /// Checks that the brokers show the release's records, which the model guards from then on.
    pub(super) fn check_released_logs(&self) {
        let image = self.operator.image();
        assert!(!self.is_finalized(), "an upgrade finalizes itself");
        for ReleasedLog { topic, start, end } in LOGS {
            let group = Group {
                topic_id: image.topic(topic).expect("a released topic").id,
                partition: PartitionIndex(0),
            };
            let model = self.model.borrow();
            assert_eq!(model.end_of(group), end, "released records are missing");
            let first = model.committed(group, 0..end).next();
            assert_eq!(
                first.map(|(offset, _)| offset),
                Some(start),
                "a released log has another start"
            );
        }
    }

    pub(super) fn is_finalized_at(&self, place: usize) -> bool {
        let broker = self.hosts[place].broker();
        broker.is_some_and(|broker| broker.shard().image().level() == KLAMM_VERSION_LEVEL)
    }

    fn is_finalized(&self) -> bool {
        self.operator.image().level() == KLAMM_VERSION_LEVEL
    }

    /// Finalizes the upgrade, unless the plan has done so.
    pub(super) async fn finalize(&self) {
        let deadline = Instant::now() + PATIENCE;
        while !self.is_finalized() {
            assert!(Instant::now() < deadline, "an upgrade cannot be finalized");
            self.ask_admin(self.any_broker(), "POST /cluster/version", Value::Null)
                .await;
            sleep(Duration::from_secs(1)).await;
        }
    }
}

fn write_durably(disk: &MemDisk, path: &Path, content: &[u8]) {
    let directory = path.parent().expect("a directory");
    disk.create_dir_all(directory).expect("the disk works");
    let file = disk.open(path, OpenMode::Create).expect("the disk works");
    file.write_at(&mut [IoSlice::new(content)], 0)
        .expect("the disk works");
    file.sync_data().expect("the disk works");
    for directory in directory.ancestors() {
        disk.sync_dir(directory).expect("the disk works");
    }
}
