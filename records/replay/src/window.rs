//! The offsets that a replay reads, and the selected records in them.

use crate::client::{Client, existing_partitions};
use crate::gaps::Gaps;
use crate::lineage::Lineage;
use crate::selection::Selection;
use crate::source::{ReadOutcome, RecordOf, Source, Span};
use crate::topic_settings::TopicSettings;

/// The part of a topic that has all selected records. Records that arrive later are not part of it.
pub struct Window<'a, C> {
    pub(crate) client: &'a C,
    pub(crate) topic: &'a str,
    pub(crate) selection: &'a Selection,
    pub(crate) settings: TopicSettings,
    /// Including those that are not selected.
    pub(crate) partition_count: usize,
    pub(crate) gaps: Gaps,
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
        let settings = client.settings(topic).await?;
        let spans = selection
            .spans(client, topic, &settings, &partitions)
            .await?;
        let gaps = Gaps::at_start(client, topic, &settings, selection, &spans).await?;
        Ok(Self {
            client,
            topic,
            selection,
            settings,
            partition_count: existing.len(),
            gaps,
            spans,
        })
    }

    /// Begins to read the window.
    ///
    /// # Errors
    /// The client has no reader.
    pub fn scan(self) -> Result<Scan<'a, C>, C::Error> {
        let mut source = Source::open(self.client, self.topic, self.spans)?;
        source.gaps = self.gaps;
        Ok(Scan {
            source,
            selection: self.selection,
            skips_copies: false,
        })
    }

    /// Like [`scan`](Self::scan), for a replay to the topic `to`. Within one topic, copies are not copied again.
    ///
    /// # Errors
    /// The client has no reader.
    pub fn scan_for(self, to: &str) -> Result<Scan<'a, C>, C::Error> {
        Ok(Scan {
            skips_copies: to == self.topic,
            ..self.scan()?
        })
    }
}

/// Reads the selected records of a [`Window`].
pub struct Scan<'a, C: Client> {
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
        if let ReadOutcome::Record(_, record) = &outcome {
            let is_copy = self.skips_copies && Lineage::of(record).is_some();
            if is_copy || !self.selection.matches(record) {
                return Ok(ReadOutcome::Nothing);
            }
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
