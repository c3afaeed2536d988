//! A leader's part of a `resync`: saves the records that the source lacks in `TOPIC.unmirrored`, before the log
//! is cut.

use klamm_control_plane::appending::append;
use klamm_control_plane::controller::requests::create_topic;
use klamm_data_plane::peer::Group;
use klamm_metadata::image::RELAY_LEVEL;
use klamm_metadata::topic_config::RELAY_SETTING;
use klamm_metadata::{NewTopic, RelayMode};
use klamm_mirror::comparison::OffsetHeader;
use klamm_mirror::shared_prefix::SharedPrefix;
use klamm_model::{PartitionIndex, RecordBatch};

use super::comparing::Comparison;
use super::{Export, POLL_INTERVAL, RUN_BATCHES, committed_reader};
use crate::leading::CopyError;

impl Export<'_> {
    /// Saves the committed records from the first one on that the source does not have.
    pub(super) async fn save(&self) -> Result<(), CopyError> {
        let from = match self.led.exported() {
            Some(saved) => saved,
            None => {
                let Comparison { shared, kept_end } = self.compare().await?;
                self.save_undecided_transactions(&shared).await?;
                let mut state = self.led.state.borrow_mut();
                state.shared_end = Some(shared.end);
                state.kept_end = kept_end;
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
            let mut run = run?;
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
