//! Copies a leader's own records out of its log: to the source for `revert`, or to another topic for `resync`.

mod comparing;
mod cutting;
mod reverting;
mod saving;

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::{FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::comparison::{OffsetHeader, reencode};
use klamm_mirror_client::Source;
use klamm_model::{Limit, Offset, RecordBatch};

pub(super) use self::cutting::propose_cut;
pub(super) use self::reverting::translate;
use super::Mirror;
use super::leading::{CopyError, ExportProgress, LedPartition};
use super::reading::{Isolation, Reader, Side};

/// How often to look for new records.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The most batches in a *run*, which is written in one round trip. The source has to accept them within the
/// timeout of one response.
const RUN_BATCHES: Limit<usize> = Limit::new(500, 5);

/// Whether the partition should be exported. A revert has to wait until its fence is lifted, which would refuse the
/// records.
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
    let Some(link) = led.partition.link() else {
        return led.release(&mirror, None);
    };
    let export = Export {
        mirror: &mirror,
        source: &source,
        led: &led,
        link: &link,
    };
    let result = match link.phase {
        MirrorPhase::Saving => export.save().await,
        _ => export.copy_back().await,
    };
    match result {
        // A new leader may begin an export just before the revert ends. It then takes the forwarded records at the source
        // for those of another producer, which must not stop the mirror.
        Err(_) if !export.is_current() => {
            tracing::debug!(partition = %led.partition.id(), "an export has failed after the end of its command");
            led.release(&mirror, None);
        }
        result => led.release(&mirror, result.err()),
    }
}

/// One attempt to export a partition.
struct Export<'a> {
    mirror: &'a Mirror,
    source: &'a Source,
    led: &'a LedPartition,
    /// The topic's link when the attempt began.
    link: &'a MirrorLink,
}

fn committed_reader<'a>(
    mirror: &'a Mirror,
    led: &'a LedPartition,
    offsets: Range<Offset>,
) -> Reader<'a> {
    Reader::new(
        Side::Here(&mirror.context, &led.partition),
        offsets,
        Isolation::ReadCommitted,
    )
}

impl Export<'_> {
    /// Whether the command that this export belongs to is still running.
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

    /// Passes runs of committed batches to `export`, from `from` on, for as long as the command lasts.
    ///
    /// The first run has a single batch. The source answers only the last batch of a run, so this is how a retry
    /// learns why a batch is refused.
    async fn export_from(
        &self,
        mut from: Offset,
        mut export: impl AsyncFnMut(Vec<RecordBatch>) -> Result<(), CopyError>,
    ) -> Result<(), CopyError> {
        let mut count = 1;
        while self.is_current() {
            let end = self.led.partition.driver().last_stable_offset().max(from);
            let mut reader = committed_reader(self.mirror, self.led, from..end);
            loop {
                let run = reader.next_run(count).await?;
                let Some(next) = run.last().map(RecordBatch::next_offset) else {
                    break;
                };
                if !self.is_current() {
                    return Ok(());
                }
                export(run).await?;
                self.note_progress(next);
                from = next;
                count = RUN_BATCHES.get();
            }
            // The log ends with markers or aborted records, which are not exported. The source's log would stay
            // shorter, and the mirror would count as diverged.
            if from < end && self.keeps_offsets() {
                return Err(reverting::needs_translation(from));
            }
            self.note_progress(end);
            from = end;
            tokio::time::sleep(POLL_INTERVAL).await;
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
