//! Damages files on disk (logs, indexes, snapshots and the journal), and then opens and reads them.

use klamm_storage::Crash;

use crate::budget::{alone, rounds};
use crate::damage::{Draw, damage};
use crate::targets::Sample;

#[test]
fn damaged_files_are_opened_or_refused_without_hiding_the_damage() {
    // Its allocations must not be counted by other tests.
    let _alone = alone();
    let sample = Sample::new();
    let files = sample.files();
    assert!(
        files.len() > 12,
        "segments, indexes and the journal: {files:?}"
    );
    for round in 0..rounds(200_000) / 100 {
        let mut draw = Draw(round);
        let path = &files[round as usize % files.len()];
        let mut bytes = sample.bytes_of(path);
        damage(&mut bytes, 0, &mut draw);
        let crash = match draw.below(3) {
            0 => None,
            1 => Some(Crash::Kill),
            _ => Some(Crash::PowerLoss),
        };
        sample.open_with(path, &bytes, crash);
    }
}
