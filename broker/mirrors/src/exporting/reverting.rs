//! A leader's part of a revert: writes the records since the promotion to the source, as an ordinary producer.
//!
//! A producer cannot choose offsets. The records keep theirs only if they have no gaps or transactions, and if
//! nobody else writes to the source. With `--translate`, they get new offsets.
//!
//! No progress is stored: each attempt finds out which records the source has.

use std::ops::Range;
use std::time::Duration;

use klamm_metadata::Fence;
use klamm_mirror::comparison::{OffsetHeader, have_same_records, records_of};
use klamm_mirror::following::is_same_batch;
use klamm_mirror::translation::{Anchor, Translation};
use klamm_model::record_batch::TimestampType;
use klamm_model::{LeaderEpoch, Offset, RecordBatch};
use klamm_protocol::{ErrorCode, OffsetSpec};

use super::{Export, committed_reader};
use crate::Mirror;
use crate::leading::{CopyError, LedPartition};
use crate::reading::{Isolation, Reader, Side};

/// How long a request of an earlier attempt, or of the previous leader, may still arrive at the source.
const SETTLING_TIME: Duration = Duration::from_secs(1);
/// How often the source's end may move before the cause counts as another producer.
const SETTLING_ATTEMPTS: u32 = 5;
/// How often a refusal that looks like the fence is retried.
const FENCE_RETRIES_MAX: u32 = 5;
/// More producer ids than a cluster ever assigns. It counts them from a random number of 51 bits.
const OWN_PRODUCERS_MAX: i64 = 1 << 32;

impl Export<'_> {
    pub(super) async fn copy_back(&self) -> Result<(), CopyError> {
        let promotion_offset = promoted_at(self.led).ok_or_else(|| {
            CopyError::Fatal("the partition was added after the promotion".to_owned())
        })?;

        // 1. Wait until the source's log stops growing. A batch of an earlier attempt may still be on its way, and
        //    would be written twice.
        let mut source_end = self.settled_end().await?;
        if self.led.partition.driver().is_high_watermark_behind() {
            return Err(CopyError::local("the end of the mirror is not known yet"));
        }
        if source_end < promotion_offset {
            return Err(CopyError::Fatal(format!(
                "the source ends at offset {source_end}, before the promotion at {promotion_offset}: use `unfence` \
                and `resync`"
            )));
        }

        // 2. Find the first record that the source lacks. Everything that it has got since the promotion must be
        //    from an earlier attempt.
        let from = match self.link.translates {
            true => {
                self.first_untranslated(promotion_offset..source_end)
                    .await?
            }
            false => self.first_missing(promotion_offset..source_end).await?,
        };
        self.set_exported(from);

        // 3. Write the rest. Each response has to show the expected offset, which reveals any other producer.
        self.export_from(from, async |run| {
            source_end = self.produce(run, source_end).await?;
            Ok(())
        })
        .await
    }

    /// The end of the source's log, once requests that were on their way have arrived.
    async fn settled_end(&self) -> Result<Offset, CopyError> {
        let key = &self.led.key;
        for _ in 0..SETTLING_ATTEMPTS {
            let before = self.source.offset(key, OffsetSpec::LogEnd).await?;
            tokio::time::sleep(SETTLING_TIME).await;
            if self.source.offset(key, OffsetSpec::HighWatermark).await? == before {
                return Ok(before);
            }
        }
        // Another producer keeps writing. Waiting for it would leave both sides writable without limit.
        Err(CopyError::ForeignWrites)
    }

    /// The offset of the first record that the source lacks. `added` are its offsets since the promotion.
    async fn first_missing(&self, added: Range<Offset>) -> Result<Offset, CopyError> {
        let key = &self.led.key;
        let own_start = self.led.partition.driver().earliest_offset();
        let own_end = self.led.partition.driver().last_stable_offset();
        let last = if added.is_empty() {
            added.end
        } else {
            Offset::new(added.end.get() - 1)
        };
        if own_start > last {
            return Err(CopyError::Fatal(format!(
                "the records before offset {own_start} are deleted here, and a producer cannot write a gap: \
                use --translate"
            )));
        }
        if added.is_empty() {
            return Ok(added.end);
        }
        let theirs = Reader::new(
            Side::Source(self.source, key),
            last..added.end,
            Isolation::ReadUncommitted,
        )
        .next()
        .await;
        let theirs = theirs?;
        let ours = committed_reader(self.mirror, self.led, last..own_end)
            .next()
            .await?;
        // The mirror makes the same comparison when it follows again. Equal records are not enough: a translated
        // batch would stop it as diverged.
        if ours
            .zip(theirs)
            .is_some_and(|(ours, theirs)| is_same_batch(ours.header(), theirs.header(), false))
        {
            return Ok(added.end);
        }
        // The revert fails either way. This call finds out whether another producer is the cause.
        self.first_untranslated(added.clone()).await?;
        Err(CopyError::Fatal(format!(
            "the source has markers or translated records from offset {} on: use --translate",
            added.start
        )))
    }

    /// Like [`first_missing`](Self::first_missing), if the source has the records at other offsets. Finds them
    /// by their contents. At worst, a record that compaction has removed there is written again.
    async fn first_untranslated(&self, added: Range<Offset>) -> Result<Offset, CopyError> {
        let key = &self.led.key;
        let partition = &self.led.partition;
        // Kafka Streams deletes the records of its repartition topics as soon as it has read them.
        let mut from = added.start.max(partition.driver().earliest_offset());
        let source_start = self.source.offset(key, OffsetSpec::LogStart).await?;
        let may_lack_records =
            from.max(source_start) > added.start || partition.config().cleanup_policy.compact;
        if self.source.offset(key, OffsetSpec::LastStable).await? < added.end {
            return Err(CopyError::ForeignWrites);
        }
        let own_end = partition.driver().last_stable_offset();
        let mut here = committed_reader(self.mirror, self.led, from..own_end);
        let mut at_source = Reader::new(
            Side::Source(self.source, key),
            added.start.max(source_start)..added.end,
            Isolation::ReadCommitted,
        );
        let mut translation = Translation::default();
        let mut next = here.next().await?;
        while let Some(theirs) = at_source.next().await? {
            match next.take_if(|ours| have_same_records(ours, &theirs)) {
                Some(ours) => {
                    translation.add(
                        Anchor {
                            here: ours.base_offset(),
                            at_source: theirs.base_offset(),
                        },
                        ours.header().record_count(),
                    );
                    from = ours.next_offset();
                    next = here.next().await?;
                }
                // An earlier attempt may have written this batch, before one side removed records.
                None if may_lack_records && self.is_from_earlier_attempt(&theirs) => {}
                None => return Err(CopyError::ForeignWrites),
            }
        }
        self.led.state.borrow_mut().translation = translation;
        Ok(from)
    }

    /// Whether a batch at the source can only be from an earlier attempt. Mistaking another producer's batch for
    /// one would overwrite newer values there, and move groups past unread records.
    fn is_from_earlier_attempt(&self, batch: &RecordBatch) -> bool {
        let was_always_fenced = self.link.fence != Fence::None && !self.link.is_forced;
        let producer = batch.header().producer_id().0;
        let next_producer = self.mirror.shard().image().next_producer_id().0;
        let is_own_producer =
            (next_producer - OWN_PRODUCERS_MAX..next_producer).contains(&producer);
        is_own_producer || producer < 0 && was_always_fenced
    }

    /// Writes batches to the source, whose log ends at `start`. Returns its new end.
    async fn produce(&self, run: Vec<RecordBatch>, start: Offset) -> Result<Offset, CopyError> {
        let last = self.assign_source_offsets(&run, start)?;
        let run = if self.link.translates {
            self.reencode(run, OffsetHeader::Omit).await?
        } else {
            run
        };
        let batches = Vec::from_iter(run.into_iter().map(|mut batch| {
            batch.stamp(Offset::ZERO, LeaderEpoch::UNKNOWN);
            if batch.header().timestamp_type() == TimestampType::LogAppendTime {
                batch.stamp_create_time();
            }
            batch.to_bytes()
        }));
        let (newest, earlier) = batches.split_last().expect("a run has a batch");
        match self
            .source
            .produce_pipelined(&self.led.key, earlier, newest)
            .await
        {
            Ok(appended) if appended.base_offset == Some(last.start) => Ok(last.end),
            Ok(_) => Err(CopyError::ForeignWrites),
            Err(error)
                if error.code().is_none_or(|code| code.is_retriable())
                    || self.may_be_fence(error.code()) =>
            {
                Err(error.into())
            }
            Err(error) => Err(CopyError::Fatal(error.to_string())),
        }
    }

    /// Works out the offsets that a run gets at the source, and returns those of its last batch. With
    /// `--translate`, they are added to the translation. Otherwise they have to equal the offsets here.
    fn assign_source_offsets(
        &self,
        run: &[RecordBatch],
        start: Offset,
    ) -> Result<Range<Offset>, CopyError> {
        let mut last = start..start;
        for batch in run {
            let header = batch.header();
            last = last.end..last.end.plus(header.record_count().into());
            if self.link.translates {
                // If the write fails, the next attempt builds the translation again.
                let anchor = Anchor {
                    here: batch.base_offset(),
                    at_source: last.start,
                };
                self.led
                    .state
                    .borrow_mut()
                    .translation
                    .add(anchor, header.record_count());
            } else if header.is_transactional()
                || (batch.base_offset()..batch.next_offset()) != last
            {
                return Err(needs_translation(last.start));
            }
        }
        Ok(last)
    }

    /// Whether a refusal may come from the lifted fence, which the source's leader can still apply for a moment.
    fn may_be_fence(&self, code: Option<ErrorCode>) -> bool {
        matches!(
            code,
            Some(ErrorCode::MessageTooLarge | ErrorCode::TopicAuthorizationFailed)
        ) && self.led.state.borrow().failures < FENCE_RETRIES_MAX
    }
}

pub(super) fn needs_translation(from: Offset) -> CopyError {
    CopyError::Fatal(format!(
        "the offsets from {from} on have transactions or gaps, which a producer cannot write: use --translate"
    ))
}

fn promoted_at(led: &LedPartition) -> Option<Offset> {
    led.partition
        .link()?
        .partition(led.partition.id().partition)?
        .end
}

/// The offsets that the records at these offsets have at the source, after `revert --translate`.
pub(crate) async fn translate(
    mirror: &Mirror,
    led: &LedPartition,
    offsets: &[i64],
) -> Result<Vec<i64>, String> {
    let promotion_offset = promoted_at(led).ok_or("the partition is not promoted")?;
    let end = led.partition.driver().last_stable_offset();
    // A leader that was elected a moment ago has no translation yet.
    if led.exported().is_none_or(|exported| exported < end) {
        return Err("the partition is not copied to its end".to_owned());
    }
    let translation = led.state.borrow().translation.clone();
    let mut translated = Vec::new();
    for offset in offsets {
        let offset = Offset::checked(*offset).unwrap_or_default().min(end);
        translated.push(match translation.anchor_before(offset) {
            Some(anchor) => {
                anchor.at_source.get() + count_committed(mirror, led, anchor.here..offset).await?
            }
            None => offset.min(promotion_offset).get(),
        });
    }
    Ok(translated)
}

/// The number of committed records in `offsets`, which begin with a batch.
async fn count_committed(
    mirror: &Mirror,
    led: &LedPartition,
    offsets: Range<Offset>,
) -> Result<i64, String> {
    // The log can start within that batch. It is read, and was copied, as a whole.
    let start = offsets.start.max(led.partition.driver().earliest_offset());
    let end = if offsets.is_empty() {
        start
    } else {
        offsets.end.max(start.plus(1))
    };
    let mut reader = committed_reader(mirror, led, start..end);
    let mut count = 0;
    while let Some(batch) = reader.next().await.map_err(|error| error.to_string())? {
        count += match batch.next_offset() <= offsets.end {
            true => i64::from(batch.header().record_count()),
            false => records_of(&batch)?
                .iter()
                .map(|record| i64::from(record.offset < offsets.end))
                .sum(),
        };
    }
    Ok(count)
}
