//! The offsets that a replay reads, and the selected records in them.

use crate::client::{Client, Refusal, existing_partitions};
use crate::gaps::{Gaps, GapsAtStart};
use crate::lineage::Lineage;
use crate::selection::Selection;
use crate::source::{ReadOutcome, RecordOf, Source, Span};
use crate::topic_settings::TopicSettings;

/// The part of a topic that has all selected records. Records that arrive later are not part of it.
pub struct Window<'a, C> {
    pub(crate) topic: SourceTopic<'a, C>,
    pub(crate) selection: &'a Selection,
    pub(crate) settings: TopicSettings,
    /// Including those that are not selected.
    pub(crate) partition_count: usize,
    pub(crate) gaps: Gaps,
    pub(crate) doubtful: Gaps,
    /// One for each selected partition.
    pub spans: Vec<Span>,
}

impl<'a, C: Client> Window<'a, C> {
    /// # Errors
    /// The topic or a named partition does not exist, or the cluster does not answer.
    pub async fn find(
        client: &'a C,
        topic: &'a str,
        selection: &'a Selection,
    ) -> Result<Self, C::Error> {
        let existing = existing_partitions(client, topic).await?;
        let partitions = selection.partitions(topic, &existing)?;
        // Before the offsets, so that a later check of the id covers them.
        let id = client.topic_id(topic).await?;
        let settings = client.settings(topic).await?;
        let spans = selection
            .spans(client, topic, &settings, &partitions)
            .await?;
        let GapsAtStart { gaps, doubtful } =
            Gaps::at_start(client, topic, &settings, selection, &spans).await?;
        Ok(Self {
            topic: SourceTopic {
                client,
                name: topic,
                id,
            },
            selection,
            settings,
            partition_count: existing.len(),
            gaps,
            spans,
            doubtful,
        })
    }

    /// Names deleted records that were probably not selected.
    pub fn warning(&self) -> Option<String> {
        self.doubtful.describe_doubt(self.topic.name)
    }

    /// Begins to read the window.
    ///
    /// # Errors
    /// The client has no reader.
    pub fn scan(self) -> Result<Scan<'a, C>, C::Error> {
        let mut source = Source::open(self.topic.client, self.topic.name, self.spans)?;
        source.gaps = self.gaps;
        Ok(Scan {
            topic: self.topic,
            source,
            selection: self.selection,
            skips_copies: false,
        })
    }

    /// Like [`scan`](Self::scan), for a replay into the same topic, which must not copy its copies again.
    ///
    /// # Errors
    /// The client has no reader.
    pub fn scan_originals(self) -> Result<Scan<'a, C>, C::Error> {
        Ok(Scan {
            skips_copies: true,
            ..self.scan()?
        })
    }
}

/// The topic in which a window was found.
pub(crate) struct SourceTopic<'a, C> {
    pub(crate) client: &'a C,
    pub(crate) name: &'a str,
    pub(crate) id: Option<String>,
}

impl<C: Client> SourceTopic<'_, C> {
    /// Fails if the name now means another topic. A client would read on at the same offsets.
    pub(crate) async fn check_is_same(&self) -> Result<(), C::Error> {
        const WHY: &str = "it was deleted and created again during the replay, so records may be missing, \
                           or come from the new topic";
        let id = self.client.topic_id(self.name).await?;
        match self.id.as_ref().zip(id) {
            Some((earlier, id)) if *earlier != id => Err(Refusal::of_topic(self.name, WHY).into()),
            _ => Ok(()),
        }
    }
}

/// Reads the selected records of a [`Window`].
pub struct Scan<'a, C: Client> {
    topic: SourceTopic<'a, C>,
    source: Source<'a, C>,
    selection: &'a Selection,
    /// Whether to skip copies made by earlier replays.
    skips_copies: bool,
}

impl<C: Client> Scan<'_, C> {
    /// Waits briefly for the next record.
    ///
    /// # Errors
    /// The error is permanent. Unreachable brokers are waited for instead.
    pub async fn next(&mut self) -> Result<ReadOutcome<RecordOf<'_, C>>, C::Error> {
        let outcome = self.source.next().await?;
        match &outcome {
            ReadOutcome::Record(_, record) => {
                let is_copy = self.skips_copies && Lineage::of(record).is_some();
                if is_copy || !self.selection.matches(record) {
                    return Ok(ReadOutcome::Nothing);
                }
            }
            ReadOutcome::Nothing => {}
            ReadOutcome::End => self.topic.check_is_same().await?,
        }
        Ok(outcome)
    }

    /// The number of offsets that have been passed.
    pub fn passed(&self) -> u64 {
        self.source.passed()
    }

    /// The selected records that the source had deleted, or that it deleted before they were read.
    pub fn into_gaps(self) -> Gaps {
        self.source.gaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{SampleClient, SampleTopic};

    #[derive(Debug, PartialEq)]
    struct ScanResult {
        offsets: Vec<i64>,
        has_gaps: bool,
    }

    /// The offsets from 10 to 19, of which four have a record.
    fn topic() -> SampleTopic {
        SampleTopic {
            start: 10,
            offsets: vec![13, 14, 15, 16],
            end: 20,
            ..SampleTopic::default()
        }
    }

    /// Finds the window, lets `change` happen, and reads the window.
    fn scan(selection: &Selection, change: fn(&mut SampleTopic)) -> Result<ScanResult, Refusal> {
        let client = SampleClient::default();
        client.topic.replace(topic());
        pollster::block_on(async {
            let window = Window::find(&client, "orders", selection).await?;
            change(&mut client.topic.borrow_mut());
            let mut scan = window.scan()?;
            let mut offsets = Vec::new();
            loop {
                match scan.next().await? {
                    ReadOutcome::Record(_, record) => offsets.push(record.offset),
                    ReadOutcome::Nothing => {}
                    ReadOutcome::End => break,
                }
            }
            Ok(ScanResult {
                offsets,
                has_gaps: scan.into_gaps() != Gaps::default(),
            })
        })
    }

    #[test]
    fn a_topic_that_is_created_again_meanwhile_is_refused() {
        let selection = Selection::default();
        let scanned = scan(&selection, |_| {}).expect("nothing has changed");
        assert_eq!(scanned.offsets, [13, 14, 15, 16]);
        let refusal = scan(&selection, |topic| topic.id += 1).expect_err("it has other records");
        assert!(refusal.why.contains("created again"), "{refusal:?}");
    }

    #[test]
    fn a_window_before_the_oldest_record_has_gaps_although_that_record_is_not_at_the_start() {
        let has_gaps = |from, until| {
            let selection = Selection {
                from,
                until,
                ..Selection::default()
            };
            scan(&selection, |_| {}).expect("it is read").has_gaps
        };
        assert!(has_gaps(Some(5), None));
        assert!(has_gaps(None, Some(5)));
        assert!(!has_gaps(Some(14), None), "an older record remains");
        assert!(!has_gaps(None, Some(14)));
        assert!(!has_gaps(None, None));
    }

    #[test]
    fn an_end_within_the_window_is_believed_only_the_second_time() {
        let selection = Selection::default();
        let scanned = scan(&selection, |topic| topic.false_end = Some(15)).expect("it is read");
        assert_eq!(scanned.offsets, [13, 14, 15, 16]);
    }

    #[test]
    fn a_partition_that_loses_the_end_of_the_window_is_refused() {
        let truncate = |topic: &mut SampleTopic| {
            topic.offsets.truncate(2);
            topic.end = 15;
        };
        let refusal = scan(&Selection::default(), truncate).expect_err("records are missing");
        assert!(refusal.why.contains("truncated"), "{refusal:?}");
    }
}
