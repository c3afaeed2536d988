//! Damage to the files of one broker. The other replicas are intact, so no client may notice it, and it has to be repaired.

use std::path::{Path, PathBuf};
use std::time::Duration;

use klamm_storage::disk::OpenMode;
use klamm_storage::{Crash, Disk, MemDisk};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::super::observer::batches;
use super::Swarm;
use super::ending::PATIENCE;
use super::plan::Step;

/// Only an operator can repair the metadata log, by deleting it.
const METADATA_DIRECTORY: &str = "__cluster_metadata";
/// Time for a check of all logs, and for the repairs that follow from it.
const CHECK_TIME: Duration = Duration::from_secs(5);

impl Swarm {
    /// Damages one of the files whose names end in a certain way, while the machine is off.
    pub(super) async fn damage(&self, step: &Step) {
        let world = &self.world;
        let place = step.place("broker");
        let host = &world.hosts[place];
        if !world.may_be_damaged(place) {
            return;
        }
        world.count(step.action.name);
        host.is_damaged.set(true);
        // Bytes that change in the page cache would be a fault of the memory.
        world.end(place, Crash::PowerLoss);
        let mut files = host.disk.files();
        files.retain(|path| is_candidate(&host.disk, path, step.text("file")));
        if files.is_empty() {
            return;
        }
        let path: &PathBuf = &files[world.below(files.len() as u64) as usize];
        let position = world.below(length_of(&host.disk, path));
        let how = step.text("how");
        world.note(format!(
            "{}: {} is {how} at {position}",
            place + 1,
            path.display()
        ));
        match how {
            "flipped" => assert!(host.disk.damage(path, position, 1 << world.below(8))),
            "shortened" => shorten(&host.disk, path, position),
            _ => delete(&host.disk, path),
        }
    }

    /// Has a damaged broker check its logs, as it does by itself from time to time, and waits until all are intact.
    pub(super) async fn await_repairs(&self) {
        let world = &self.world;
        let Some(place) = world.hosts.iter().position(|host| host.is_damaged.get()) else {
            return;
        };
        let deadline = Instant::now() + PATIENCE;
        loop {
            world
                .ask_admin(place, "POST /cluster/log-check", Value::Null)
                .await;
            sleep(CHECK_TIME).await;
            let Some(partition) = self.find_damaged_log() else {
                return world.hosts[place].is_damaged.set(false);
            };
            assert!(
                Instant::now() < deadline,
                "damage is not repaired: {partition}"
            );
        }
    }

    fn find_damaged_log(&self) -> Option<String> {
        self.world.replicas().find_map(|(place, replica)| {
            let mut driver = replica.driver_mut();
            let start = driver.log_start_offset();
            let end = driver.high_watermark().min(driver.log_end_offset());
            let is_intact =
                driver.log().damages().is_empty() && batches(driver.log_mut(), start, end).is_ok();
            (!is_intact).then(|| format!("{} at {}", replica.id(), place + 1))
        })
    }
}

fn is_candidate(disk: &MemDisk, path: &Path, ending: &str) -> bool {
    let text = path.to_string_lossy();
    text.ends_with(ending) && !text.contains(METADATA_DIRECTORY) && length_of(disk, path) > 0
}

fn length_of(disk: &MemDisk, path: &Path) -> u64 {
    let length = disk
        .open(path, OpenMode::Existing)
        .and_then(|file| file.length());
    length.unwrap_or(0)
}

/// A fault of the disk that is planned for these operations prevents the damage.
fn shorten(disk: &MemDisk, path: &Path, length: u64) {
    if let Ok(file) = disk.open(path, OpenMode::Existing) {
        file.truncate(length).and_then(|()| file.sync_data()).ok();
    }
}

fn delete(disk: &MemDisk, path: &Path) {
    let directory = path.parent().expect("a directory");
    disk.remove_file(path)
        .and_then(|()| disk.sync_dir(directory))
        .ok();
}
