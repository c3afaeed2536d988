//! A leader's part of a `resync`: saves the records that the source lacks in `TOPIC.unmirrored`, before the topic
//! is deleted.

use klamm_control_plane::appending::append;
use klamm_control_plane::controller::requests::create_topic;
use klamm_data_plane::peer::Group;
use klamm_metadata::image::RELAY_LEVEL;
use klamm_metadata::topic_config::RELAY_SETTING;
use klamm_metadata::{NewTopic, RelayMode};
use klamm_mirror::comparison::OffsetHeader;
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::shared_prefix::SharedPrefix;
use klamm_model::{PartitionIndex, RecordBatch};
use klamm_protocol::OffsetSpec;

use super::{Export, POLL_INTERVAL, RUN_BATCHES, committed_reader};
use crate::leading::CopyError;
use crate::reading::{Isolation, Reader, Side};

impl Export<'_> {
    /// Saves the committed records from the first one on that the source does not have.
    pub(super) async fn save(&self) -> Result<(), CopyError> {
        let from = match self.led.exported() {
            Some(saved) => saved,
            None => {
                let shared = self.shared_prefix().await?;
                self.save_undecided_transactions(&shared).await?;
                self.led.state.borrow_mut().shared_end = Some(shared.end);
                shared.end
            }
        };
        self.note_progress(from);
        self.export_from(from, async |run| self.append_to_unmirrored(run).await)
            .await
    }

    /// Saves the shared batches of the transactions that have been committed only here.
    async fn save_undecided_transactions(&self, shared: &SharedPrefix) -> Result<(), CopyError> {
        let Some(first) = shared.first_undecided() else {
            return Ok(());
        };
        // A transaction that is open here too may still be committed. Its coordinator ends it, or the leader aborts it
        // if this cluster has none.
        while self.led.partition.driver().last_stable_offset() < shared.end {
            if !self.is_current() {
                return Err(CopyError::local("the resync has ended"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut reader = committed_reader(self.mirror, self.led, first..shared.end);
        loop {
            let run = reader.next_run(RUN_BATCHES.get()).await;
            let mut run = run.map_err(CopyError::local)?;
            if run.is_empty() {
                return Ok(());
            }
            run.retain(|batch| shared.is_undecided(batch.header()));
            if !run.is_empty() {
                tracing::debug!(
                    "a resync saves a transaction that began before the first difference"
                );
                self.append_to_unmirrored(run).await?;
            }
        }
    }

    async fn append_to_unmirrored(&self, run: Vec<RecordBatch>) -> Result<(), CopyError> {
        for batch in self.reencode(run, OffsetHeader::Add).await? {
            let partition = self.unmirrored_partition().await?;
            let appended = append(self.mirror.shard(), partition, batch.to_bytes()).await;
            appended.map_err(|error| {
                CopyError::local(format!("the records cannot be saved: {}", error.name()))
            })?;
        }
        Ok(())
    }

    /// The batches that both sides have, before any on which they disagree.
    async fn shared_prefix(&self) -> Result<SharedPrefix, CopyError> {
        let key = &self.led.key;
        let partition = &self.led.partition;
        if self.is_missing_at_source().await? {
            let earliest = partition.driver().earliest_offset();
            return Ok(SharedPrefix::new(earliest, false));
        }
        // Batches that became visible only after the comparison would be saved, although the source may have them.
        let own_end = partition.driver().staged_offset();
        if partition.driver().high_watermark() < own_end {
            tracing::debug!("a resync waits until the last batches are replicated");
            return Err(CopyError::local("the last records are not replicated yet"));
        }
        let is_compacted = self.is_compacted_on_a_side().await?;
        let start = self.source.offset(key, OffsetSpec::LogStart).await?;
        let end = self.source.offset(key, OffsetSpec::HighWatermark).await?;
        let earliest = partition.driver().earliest_offset();
        let offsets = start.max(earliest)..end.min(own_end);
        let mut here = Reader::new(
            Side::Here(&self.mirror.context, partition),
            offsets.clone(),
            Isolation::ReadUncommitted,
        );
        let mut at_source = Reader::new(
            Side::Source(self.source, key),
            offsets,
            Isolation::ReadUncommitted,
        );
        // Records before the source's log start cannot be compared. They count as shared only if later ones agree.
        let mut shared = SharedPrefix::new(earliest, is_compacted);
        while let Some([ours, theirs]) = here
            .next_pair(&mut at_source)
            .await
            .map_err(CopyError::local)?
        {
            if shared.add(ours.as_ref(), theirs.as_ref()).is_break() {
                break;
            }
        }
        Ok(shared)
    }

    /// A topic that is being resynced no longer takes the source's settings, so the two policies may differ.
    async fn is_compacted_on_a_side(&self) -> Result<bool, CopyError> {
        if self.led.partition.config().cleanup_policy.compact {
            return Ok(true);
        }
        let names = [self.led.topic().to_owned()];
        let settings = self.source.existing_settings(&names).await?;
        let is_compacted = settings.values().any(SourceSettings::is_compacted);
        if is_compacted {
            tracing::debug!("a resync compares a topic that only the source compacts");
        }
        Ok(is_compacted)
    }

    /// Whether the source's topic has too few partitions to contain this one.
    async fn is_missing_at_source(&self) -> Result<bool, CopyError> {
        let name = self.led.topic();
        let metadata = self.source.metadata(Some(&[name.to_owned()])).await?;
        let Some(Ok(topic)) = metadata.topics.get(name) else {
            return Ok(false);
        };
        Ok(usize::try_from(self.led.index()).is_ok_and(|index| index >= topic.leaders.len()))
    }

    /// The partition's number of replicas, without the additional ones of a reassignment.
    fn replication_factor(&self) -> Option<i16> {
        let image = self.mirror.shard().image();
        let group = self.led.partition.group();
        let partition = image
            .topic_by_id(group.topic_id)?
            .partition(group.partition)?;
        i16::try_from(partition.target().count()).ok()
    }

    /// The partition that takes the saved records. Its topic is created on first use.
    async fn unmirrored_partition(&self) -> Result<Group, CopyError> {
        let shard = self.mirror.shard();
        let name = format!("{}.unmirrored", self.led.topic());
        if shard.image().topic(&name).is_none() {
            let mut settings = vec![
                ("retention.ms", "-1"),
                ("retention.bytes", "-1"),
                ("cleanup.policy", "delete"),
            ];
            // Batches are saved one after the other, and each would wait for the store. Below this level, the
            // controller may not know the setting.
            if shard.config().topic_defaults.relay == RelayMode::All
                && shard.image().level() >= RELAY_LEVEL
            {
                settings.push((RELAY_SETTING, RelayMode::None.name()));
            }
            let topic = NewTopic {
                num_partitions: i32::try_from(self.link.partitions.len()).unwrap_or(1),
                replication_factor: self.replication_factor().unwrap_or(-1),
                configs: settings
                    .into_iter()
                    .map(|(key, value)| (key.to_owned(), Some(value.to_owned())))
                    .collect(),
                ..NewTopic::with_defaults(&name)
            };
            create_topic(&self.mirror.context.controller, topic)
                .await
                .map_err(|refusal| {
                    CopyError::local(format!("{name} cannot be created: {refusal}"))
                })?;
        }
        let image = shard.image();
        let topic = image
            .topic(&name)
            .ok_or_else(|| CopyError::local(format!("{name} is not known here yet")))?;
        Ok(Group {
            topic_id: topic.id,
            partition: PartitionIndex(
                self.led.index() % i32::try_from(topic.partitions.len()).unwrap_or(1),
            ),
        })
    }
}
