//! Reads ranges of offsets from partitions.

use std::collections::BTreeMap;

use crate::client::{Client, Position, Reader, ReaderEvent, Record as _, Refusal};
use crate::gaps::Gaps;

/// A range of offsets of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The number of the partition.
    pub partition: i32,
    /// The first offset.
    pub from: i64,
    /// The offset after the last one.
    pub to: i64,
}

/// The offset of a position in each span's partition.
pub(crate) async fn offsets<C: Client>(
    client: &C,
    topic: &str,
    spans: &[Span],
    position: Position,
) -> Result<Vec<i64>, C::Error> {
    let partitions = Vec::from_iter(spans.iter().map(|span| span.partition));
    client.offsets(topic, &partitions, position).await
}

/// The records that a client reads.
pub(crate) type RecordOf<'a, C> = <<C as Client>::Reader as Reader>::Record<'a>;

/// See the [module](self).
pub(crate) struct Source<'a, C: Client> {
    client: &'a C,
    topic: String,
    reader: C::Reader,
    spans: Vec<Span>,
    /// The partitions that are not read to the end yet.
    unfinished: BTreeMap<i32, Cursor>,
    /// The partitions in which the reader has reported an end within the span, which is not confirmed yet.
    ended_early: BTreeMap<i32, Cursor>,
    /// The records that were deleted before they could be read.
    pub(crate) gaps: Gaps,
    /// Whether the reader has stopped reading a partition, because it lacks the next offset.
    is_out_of_range: bool,
}

/// The read position in one partition.
struct Cursor {
    span_index: usize,
    next_offset: i64,
    /// The value of `next_offset` at which the reader has last reported the end.
    reported_end: Option<i64>,
}

/// The result of reading.
pub enum ReadOutcome<R> {
    /// The next record of a partition.
    Record(Origin, R),
    /// No record yet.
    Nothing,
    /// All partitions are read to the end.
    End,
}

/// What is known about the partition of a record.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    /// Its index in the spans.
    pub span_index: usize,
    /// Its entry in the gaps that are known so far.
    pub(crate) gap: Option<i64>,
}

impl<'a, C: Client> Source<'a, C> {
    pub(crate) fn open(client: &'a C, topic: &str, spans: Vec<Span>) -> Result<Self, C::Error> {
        let spans_left = spans
            .iter()
            .enumerate()
            .filter(|(_, span)| span.from < span.to);
        let unfinished: BTreeMap<_, _> = spans_left
            .map(|(span_index, span)| {
                let cursor = Cursor {
                    span_index,
                    next_offset: span.from,
                    reported_end: None,
                };
                (span.partition, cursor)
            })
            .collect();
        let mut source = Self {
            client,
            topic: topic.to_owned(),
            reader: client.reader(topic)?,
            spans,
            unfinished,
            ended_early: BTreeMap::new(),
            gaps: Gaps::default(),
            is_out_of_range: false,
        };
        source.assign()?;
        Ok(source)
    }

    /// Lets the reader read from the cursors on.
    fn assign(&mut self) -> Result<(), C::Error> {
        let cursors = self.unfinished.iter();
        let offsets = cursors.map(|(partition, cursor)| (*partition, cursor.next_offset));
        self.reader.assign(&offsets.collect())
    }

    /// Continues after an offset was out of range. The error does not say in which partition.
    async fn skip_deleted(&mut self) -> Result<(), C::Error> {
        let log_starts =
            offsets(self.client, &self.topic, &self.spans, Position::Beginning).await?;
        let log_ends = offsets(self.client, &self.topic, &self.spans, Position::End).await?;
        for (partition, cursor) in &mut self.unfinished {
            let log_start = log_starts[cursor.span_index];
            if cursor.next_offset < log_start {
                self.gaps.note(*partition, log_start);
                cursor.next_offset = log_start;
            }
            // Waiting for the offset would end with other records, or never.
            if cursor.next_offset > log_ends[cursor.span_index] {
                return Err(truncation(&self.topic, *partition, cursor.next_offset).into());
            }
        }
        let spans = &self.spans;
        self.unfinished
            .retain(|_, cursor| cursor.next_offset < spans[cursor.span_index].to);
        self.assign()
    }

    /// Reads the partitions that have ended early once more.
    ///
    /// The last offsets of a span may have no records, so only the reader's report shows its end. But a new leader of Apache
    /// Kafka also reports the end at an old high watermark. It answers a request for offsets only after it has caught up.
    async fn confirm_ends(&mut self) -> Result<(), C::Error> {
        let cursors = self.ended_early.values();
        let spans = Vec::from_iter(cursors.map(|cursor| self.spans[cursor.span_index]));
        let log_ends = offsets(self.client, &self.topic, &spans, Position::End).await?;
        for (span, log_end) in spans.iter().zip(log_ends) {
            if log_end < span.to {
                return Err(truncation(&self.topic, span.partition, span.to - 1).into());
            }
        }
        self.unfinished.append(&mut self.ended_early);
        self.assign()
    }

    /// The number of offsets that have been passed.
    pub(crate) fn passed(&self) -> u64 {
        let passed = self.spans.iter().map(|span| {
            let position = self
                .unfinished
                .get(&span.partition)
                .or_else(|| self.ended_early.get(&span.partition))
                .map_or(span.to, |cursor| cursor.next_offset);
            u64::try_from(position - span.from).unwrap_or(0)
        });
        passed.sum()
    }

    pub(crate) async fn next(&mut self) -> Result<ReadOutcome<RecordOf<'_, C>>, C::Error> {
        if self.unfinished.is_empty() {
            if self.ended_early.is_empty() {
                return Ok(ReadOutcome::End);
            }
            self.confirm_ends().await?;
        }
        if std::mem::take(&mut self.is_out_of_range) {
            self.skip_deleted().await?;
            return Ok(ReadOutcome::Nothing);
        }
        let record = match self.reader.poll().await? {
            ReaderEvent::Record(record) => record,
            ReaderEvent::EndOf(partition) => {
                if let Some(mut cursor) = self.unfinished.remove(&partition)
                    && cursor.reported_end != Some(cursor.next_offset)
                {
                    cursor.reported_end = Some(cursor.next_offset);
                    self.ended_early.insert(partition, cursor);
                }
                return Ok(ReadOutcome::Nothing);
            }
            ReaderEvent::OutOfRange => {
                self.is_out_of_range = true;
                return Ok(ReadOutcome::Nothing);
            }
            ReaderEvent::Nothing => return Ok(ReadOutcome::Nothing),
        };
        let Some(cursor) = self.unfinished.get_mut(&record.partition()) else {
            return Ok(ReadOutcome::Nothing);
        };
        // After a new assignment, the reader may still return records of the old one.
        if record.offset() < cursor.next_offset {
            return Ok(ReadOutcome::Nothing);
        }
        let origin = Origin {
            span_index: cursor.span_index,
            gap: self.gaps.0.get(&record.partition()).copied(),
        };
        let to = self.spans[origin.span_index].to;
        cursor.next_offset = record.offset() + 1;
        if cursor.next_offset >= to {
            self.unfinished.remove(&record.partition());
        }
        match record.offset() < to {
            true => Ok(ReadOutcome::Record(origin, record)),
            false => Ok(ReadOutcome::Nothing),
        }
    }
}

fn truncation(topic: &str, partition: i32, offset: i64) -> Refusal {
    Refusal {
        what: format!("{topic}-{partition}"),
        why: format!("it no longer has offset {offset}: it was truncated or created again"),
    }
}
