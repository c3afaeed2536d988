//! Compares the segment files of all replicas.

use std::collections::BTreeMap;
use std::path::Path;

use klamm_storage::disk::{Disk, OpenMode};
use klamm_storage::{LogConfig, MemDisk};

use super::node::partition;

/// The settings of a broker. They differ, so that each broker would roll its segments at other
/// offsets.
pub(super) fn config_of(at: usize, config: &LogConfig) -> LogConfig {
    LogConfig {
        segment_bytes: config.segment_bytes + 300 * at as u32,
        segment_ms: 10 + 3 * at as i64,
        ..config.clone()
    }
}

/// The contents of the `.log` files, by name.
pub(super) fn segments(disk: &MemDisk) -> BTreeMap<String, Vec<u8>> {
    let directory = Path::new("/data").join(partition().to_string());
    let all = disk
        .list(&directory)
        .expect("the partition has a directory");
    let logs = all.into_iter().filter(|entry| entry.name.ends_with(".log"));
    let read = logs.map(|entry| {
        let file = disk.open(&directory.join(&entry.name), OpenMode::Existing);
        let file = file.expect("it was listed");
        let mut bytes = vec![0; entry.length as usize];
        let length = file.read_at(&mut bytes, 0).expect("the disk works");
        assert_eq!(length, bytes.len(), "{} is read whole", entry.name);
        (entry.name, bytes)
    });
    read.collect()
}

/// Checks that all segments are identical, from the last start of any log on. An empty segment at
/// the end is ignored, because the next entry decides whether it stays.
///
/// The first segment of a log may begin where no other one does: a deposed leader may have begun it
/// with a batch that was truncated, and deleted everything before.
pub(super) fn check_equal(all: &[BTreeMap<String, Vec<u8>>]) {
    let latest = all.iter().max_by_key(|segments| segments.keys().next());
    let latest = latest.expect("there are logs");
    let is_everywhere = |name: &&String| all.iter().all(|segments| segments.contains_key(*name));
    let Some(first) = latest.keys().take(2).find(is_everywhere) else {
        assert!(latest.len() < 2, "no segment begins at the same offset");
        return;
    };
    let common = |segments: &BTreeMap<String, Vec<u8>>| -> Vec<(String, Vec<u8>)> {
        let common = segments.range(first.clone()..);
        common
            .filter(|(_, bytes)| !bytes.is_empty())
            .map(|(name, bytes)| (name.clone(), bytes.clone()))
            .collect()
    };
    let leading = common(&all[0]);
    for segments in all {
        let names: Vec<_> = segments.keys().collect();
        let leading_names: Vec<_> = all[0].keys().collect();
        assert!(
            common(segments) == leading,
            "segments differ at the end: {names:?} and {leading_names:?}"
        );
    }
}

#[test]
fn only_the_first_segment_of_a_log_may_begin_where_no_other_does() {
    let are_equal = |logs: [&[u32]; 2]| {
        let segments = logs.map(|starts| {
            let segments = starts.iter().map(|start| (start.to_string(), vec![1]));
            segments.collect()
        });
        std::panic::catch_unwind(|| check_equal(&segments)).is_ok()
    };
    assert!(are_equal([&[10, 41, 50], &[41, 50]]));
    assert!(are_equal([&[10, 41, 50], &[17, 41, 50]]));
    assert!(are_equal([&[10], &[17]]));
    assert!(!are_equal([&[10, 41, 50], &[17, 41, 51]]));
    assert!(!are_equal([&[10, 41, 50], &[17, 42, 50]]));
    assert!(!are_equal([&[10, 41, 50], &[10, 42, 50]]));
}
