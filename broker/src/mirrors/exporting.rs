//! Copies a leader's own records out of its log: to the source for `revert`, or to another topic for `resync`.

mod reverting;
mod saving;

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::{FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::comparison::{OffsetHeader, reencode};
use klamm_model::{Offset, RecordBatch};
use klamm_source::Source;

pub(super) use self::reverting::translate;
use super::Mirror;
use super::leading::{CopyError, ExportProgress, LedPartition};
use super::reading::{Reader, Side};

/// How often to look for new records.
const PAUSE: Duration = Duration::from_millis(10);
/// The batches that are written in one round trip. The source has to take them within its time for one response.
const RUN_BATCHES: usize = 500;

pub(super) fn is_wanted(led: &LedPartition) -> bool {
    led.is_leading()
        && led.partition.link().is_some_and(|link| match link.phase {
            MirrorPhase::CopyingBack | MirrorPhase::Reverting => {
                link.fence_state == FenceState::Absent
            }
            phase => phase == MirrorPhase::Saving,
        })
}

/// Exports until the command has ended, or something fails.
pub(super) async fn run(mirror: Rc<Mirror>, source: Rc<Source>, led: Rc<LedPartition>) {
    let exported = match led.partition.link() {
        Some(link) if link.phase == MirrorPhase::Saving => {
            Export {
                mirror: &mirror,
                source: &source,
                led: &led,
                link: &link,
            }
            .save()
            .await
        }
        Some(link) => {
            Export {
                mirror: &mirror,
                source: &source,
                led: &led,
                link: &link,
            }
            .copy_back()
            .await
        }
        None => Ok(()),
    };
    led.release(&mirror, exported.err());
}

struct Export<'a> {
    mirror: &'a Mirror,
    source: &'a Source,
    led: &'a LedPartition,
    /// The link at the beginning.
    link: &'a MirrorLink,
}

fn committed<'a>(mirror: &'a Mirror, led: &'a LedPartition, offsets: Range<Offset>) -> Reader<'a> {
    Reader::new(Side::Here(&mirror.context, &led.partition), offsets, true)
}

impl Export<'_> {
    fn is_current(&self) -> bool {
        is_wanted(self.led)
            && self
                .led
                .partition
                .link()
                .is_some_and(|link| link.operation == self.link.operation)
    }

    /// Whether the records have to get the same offsets where they are copied to.
    fn keeps_offsets(&self) -> bool {
        self.link.phase != MirrorPhase::Saving && !self.link.translates
    }

    /// Records that all records before `end` are exported.
    fn set_exported(&self, end: Offset) {
        let operation = self.link.operation;
        self.led.state.borrow_mut().exported = Some(ExportProgress { operation, end });
    }

    fn note_progress(&self, end: Offset) {
        self.led.clear_problem(self.mirror);
        self.set_exported(end);
    }

    /// Passes the committed batches from `from` on to `export`, as long as the command lasts. The first comes
    /// alone, so that the source says why it refuses it.
    async fn follow(
        &self,
        mut from: Offset,
        mut export: impl AsyncFnMut(Vec<RecordBatch>) -> Result<(), CopyError>,
    ) -> Result<(), CopyError> {
        let mut count = 1;
        while self.is_current() {
            let end = self.led.partition.driver().last_stable_offset().max(from);
            let mut reader = committed(self.mirror, self.led, from..end);
            loop {
                let run = reader.next_run(count).await.map_err(CopyError::local)?;
                let Some(next) = run.last().map(RecordBatch::next_offset) else {
                    break;
                };
                if !self.is_current() {
                    return Ok(());
                }
                export(run).await?;
                self.note_progress(next);
                from = next;
                count = RUN_BATCHES;
            }
            // The log ends with markers or aborted records. The source would be shorter, and so have diverged.
            if from < end && self.keeps_offsets() {
                return Err(reverting::needs_translation(from));
            }
            self.note_progress(end);
            from = end;
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Encodes each batch again, without gaps, producer id or transaction.
    async fn reencode(
        &self,
        run: Vec<RecordBatch>,
        offset_header: OffsetHeader,
    ) -> Result<Vec<RecordBatch>, CopyError> {
        let work = move || {
            run.iter()
                .map(|batch| reencode(batch, offset_header))
                .collect::<Result<_, _>>()
        };
        self.mirror
            .shard()
            .background
            .run(work)
            .await
            .map_err(CopyError::Fatal)
    }
}
