//! Topics are restored from the archive while the log directory contains copies of their logs that
//! somebody has put there.

use std::path::{Path, PathBuf};

use crate::binary::directories::copy_all;
use crate::binary::lost_cluster::{archive_orders, klamm, lose_cluster, start};
use crate::broker::Broker;
use crate::requests::batch;
use crate::support::{TempDir, files};

/// Number of records in each copy of a log.
const COUNT: usize = 10;

/// The directories of `orders` that were set aside.
fn set_aside(dir: &TempDir) -> Vec<PathBuf> {
    let strays = files(&dir.data(), "-stray");
    let strays = strays.iter().filter(|name| name.starts_with("orders-0."));
    strays.map(|name| dir.data().join(name)).collect()
}

/// Checks that a directory still contains the records.
fn assert_has_records(directory: &Path) {
    let logs = files(directory, ".log");
    let sizes = logs.iter().map(|log| {
        let file = std::fs::metadata(directory.join(log));
        file.expect("the file exists").len()
    });
    assert!(sizes.sum::<u64>() > 0, "{} is empty", directory.display());
}

#[test]
fn a_recovery_keeps_a_log_that_was_salvaged_from_the_lost_cluster() {
    let archive = TempDir::new();
    let lost = TempDir::new();
    let dir = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    lose_cluster(&lost, archive.path(), &url);
    start(&dir, &url, &[]).kill();
    copy_all(&lost.data().join("orders-0"), &dir.data().join("orders-0"));

    let broker = start(&dir, &url, &[]);
    klamm(&broker, &["recover"]).expect("it is recovered");
    assert_eq!(broker.client().values("orders", 0).len(), COUNT);
    broker.stop();
    let broker = start(&dir, &url, &[]);
    assert_eq!(broker.client().values("orders", 0).len(), COUNT);
    let [salvaged] = &set_aside(&dir)[..] else {
        panic!("{:?}", files(&dir.data(), ""));
    };
    assert_has_records(salvaged);
}

/// Starts a broker with ten archived records in `orders`.
fn with_archived_records(dir: &TempDir, archive: &TempDir) -> (Broker, String) {
    let url = format!("dir:{}", archive.path().display());
    let broker = start(dir, &url, &[]);
    archive_orders(&broker, archive.path());
    (broker, url)
}

#[test]
fn a_deleted_topic_can_be_restored_while_its_backup_is_in_place() {
    let archive = TempDir::new();
    let dir = TempDir::new();
    let (broker, url) = with_archived_records(&dir, &archive);
    let log = dir.data().join("orders-0");
    let backup = dir.join("backup");
    copy_all(&log, &backup);
    klamm(&broker, &["topic", "delete", "orders"]).expect("it is deleted");
    copy_all(&backup, &log);
    klamm(&broker, &["undelete", "orders"]).expect("it is restored");
    assert_eq!(broker.client().values("orders", 0).len(), COUNT);

    // The same after a restart, at which the broker finds the backup of an earlier topic.
    klamm(&broker, &["topic", "delete", "orders"]).expect("it is deleted");
    broker.client().create_topic("orders", &[]);
    broker
        .client()
        .produce("orders", &batch(&[b"another"]))
        .expect("it takes records");
    copy_all(&log, &dir.join("another"));
    klamm(&broker, &["topic", "delete", "orders"]).expect("it is deleted");
    broker.stop();
    copy_all(&dir.join("another"), &log);
    let broker = start(&dir, &url, &[]);
    klamm(&broker, &["undelete", "orders"]).expect("it is restored");
    assert_eq!(broker.client().values("orders", 0).len(), COUNT);
    broker.stop();
    start(&dir, &url, &[]).stop();
    let backups = set_aside(&dir);
    assert_eq!(backups.len(), 2, "{backups:?}");
    backups.iter().for_each(|backup| assert_has_records(backup));
}

#[test]
fn a_failed_restoration_deletes_no_copies_with_other_names() {
    let archive = TempDir::new();
    let dir = TempDir::new();
    let (broker, url) = with_archived_records(&dir, &archive);
    broker.stop();
    let log = dir.data().join("orders-0");
    let copy = dir.data().join("orders_old-0");
    copy_all(&log, &copy);
    let broker = start(&dir, &url, &[]);
    klamm(&broker, &["topic", "delete", "orders"]).expect("it is deleted");
    // A file in the place of the partition's directory.
    std::fs::write(&log, "").expect("it can be written");
    klamm(&broker, &["undelete", "orders"]).expect_err("no log can be created");
    assert_has_records(&copy);
    std::fs::remove_file(&log).expect("it can be removed");
    klamm(&broker, &["undelete", "orders"]).expect("it is restored");
    assert_eq!(broker.client().values("orders", 0).len(), COUNT);
}
