//! Compares the segments of replicas on the disks of their brokers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::support::files;

/// Reads all `.log` files of a partition's directory. Returns their content by name.
pub(crate) fn segments(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let names = files(directory, ".log").into_iter();
    // A segment may be deleted or compacted while this runs.
    let read =
        names.filter_map(|name| Some((name.clone(), std::fs::read(directory.join(name)).ok()?)));
    read.collect()
}

/// Returns the common segments of all replicas, or `None` if these differ in name or content.
/// Segments before the highest log start are ignored, because at least one replica has deleted
/// them.
pub(crate) fn common_segments(
    directories: impl IntoIterator<Item = PathBuf>,
) -> Option<BTreeMap<String, Vec<u8>>> {
    let directories = directories.into_iter();
    let mut all: Vec<_> = directories.map(|directory| segments(&directory)).collect();
    let firsts = all.iter().map(|segments| segments.keys().next().cloned());
    let first = firsts.max()??;
    for segments in &mut all {
        *segments = segments.split_off(&first);
    }
    let one = all.pop()?;
    all.iter().all(|other| *other == one).then_some(one)
}
