//! A leader's part of a `resync`: saves the records that the source lacks in `TOPIC.unmirrored`, before the topic
//! is deleted.

use klamm_control_plane::appending::append;
use klamm_control_plane::controller::requests::create_topic;
use klamm_data_plane::peer::Group;
use klamm_metadata::image::RELAY_LEVEL;
use klamm_metadata::topic_config::RELAY_SETTING;
use klamm_metadata::{NewTopic, RelayMode};
use klamm_mirror::comparison::OffsetHeader;
use klamm_mirror::following::is_same_batch;
use klamm_model::{Offset, PartitionIndex};
use klamm_protocol::OffsetSpec;

use super::Export;
use crate::leading::CopyError;
use crate::reading::{Isolation, Reader, Side};

impl Export<'_> {
    /// Saves the committed records from the first one on that the source does not have.
    pub(super) async fn save(&self) -> Result<(), CopyError> {
        let from = match self.led.exported() {
            Some(saved) => saved,
            None => self.common_end().await?,
        };
        self.note_progress(from);
        self.export_from(from, async |run| {
            for batch in self.reencode(run, OffsetHeader::Add).await? {
                let appended = append(
                    self.mirror.shard(),
                    self.unmirrored_partition().await?,
                    batch.to_bytes(),
                )
                .await;
                appended.map_err(|error| {
                    CopyError::local(format!("the records cannot be saved: {}", error.name()))
                })?;
            }
            Ok(())
        })
        .await
    }

    /// The end of the last batch that both sides have, before any on which they disagree.
    async fn common_end(&self) -> Result<Offset, CopyError> {
        let key = &self.led.key;
        let partition = &self.led.partition;
        if self.is_missing_at_source().await? {
            return Ok(partition.driver().earliest_offset());
        }
        let start = self.source.offset(key, OffsetSpec::LogStart).await?;
        let end = self.source.offset(key, OffsetSpec::HighWatermark).await?;
        if partition.driver().is_high_watermark_behind() {
            return Err(CopyError::local(
                "the new leader does not know its high watermark yet",
            ));
        }
        let earliest = partition.driver().earliest_offset();
        let own_end = partition.driver().high_watermark();
        let offsets = start.max(earliest)..end.min(own_end);
        let is_compacted = partition.config().cleanup_policy.compact;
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
        let mut common = earliest;
        while let Some(pair) = here
            .next_pair(&mut at_source)
            .await
            .map_err(CopyError::local)?
        {
            match pair {
                [Some(ours), Some(theirs)]
                    if is_same_batch(ours.header(), theirs.header(), is_compacted) =>
                {
                    common = ours.next_offset()
                }
                [None, _] | [_, None] if is_compacted => {}
                _ => break,
            }
        }
        Ok(common)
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
                replication_factor: i16::try_from(self.led.partition.holder_count()).unwrap_or(-1),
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
