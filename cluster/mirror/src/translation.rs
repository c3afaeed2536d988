//! Maps offsets here to those that `revert --translate` has given the same records at the source.

use klamm_model::Offset;

/// The most records between two anchors, and so about the most that are read to translate an offset.
const ANCHOR_DISTANCE: i64 = 10_000;

/// The first offset of a batch on both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// The offset in this cluster.
    pub here: Offset,
    /// The offset at the source.
    pub at_source: Offset,
}

/// A sparse index of the batches that were copied back. From each anchor to the next, the committed records have
/// consecutive offsets at the source.
#[derive(Clone, Debug, Default)]
pub struct Translation {
    anchors: Vec<Anchor>,
    /// The source's offset after the last batch.
    source_end: Offset,
}

impl Translation {
    /// Notes the next batch that the source has.
    pub fn add(&mut self, batch: Anchor, record_count: i32) {
        let continues = self.anchors.last().is_some_and(|last| {
            assert!(last.here < batch.here, "batches are copied in order");
            batch.at_source == self.source_end
                && batch.at_source.since(last.at_source) < ANCHOR_DISTANCE
        });
        if !continues {
            self.anchors.push(batch);
        }
        self.source_end = batch.at_source.plus(record_count.into());
    }

    /// The anchor from which to count the committed records before `offset`; `None` if none of them was copied.
    pub fn anchor_before(&self, offset: Offset) -> Option<Anchor> {
        let earlier = self.anchors.partition_point(|anchor| anchor.here <= offset);
        self.anchors[..earlier].last().copied()
    }
}

#[test]
fn a_batch_is_an_anchor_after_foreign_offsets_or_many_records() {
    let anchor = |here, at_source| Anchor {
        here: Offset::new(here),
        at_source: Offset::new(at_source),
    };
    let mut translation = Translation::default();
    translation.add(anchor(30, 10), 5);
    translation.add(anchor(36, 15), 5);
    translation.add(anchor(42, 21), 10_000);
    translation.add(anchor(10_042, 10_021), 1);
    let before = |offset| translation.anchor_before(Offset::new(offset));
    assert_eq!(before(29), None);
    assert_eq!(before(41), Some(anchor(30, 10)));
    assert_eq!(before(42), Some(anchor(42, 21)));
    assert_eq!(before(20_000), Some(anchor(10_042, 10_021)));
}
