//! A directory that contains the files of plans, like an archive.

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{
    LeaderEpoch, Offset, PartitionIndex, RecordBatch, Timestamp, TopicId, TopicName,
};
use klamm_table::{
    Edition, RowRules, SchemaChanged, TableBuilder, TableConfig, TableDefinition, TableFile,
    TableFiles, TablePlan, TableSchema,
};
use klamm_tiering::ObjectName;

/// The time of all plans: 2026-12-18T23:30:00Z.
pub(crate) const AT: Timestamp = Timestamp(1_797_636_600_000);
pub(crate) const HOUR_MS: i64 = 60 * 60 * 1000;

/// The table `orders` in a temporary directory.
pub(crate) struct Archive {
    dir: tempfile::TempDir,
    config: TableConfig,
    /// The columns that the group has agreed on.
    schema: TableSchema,
}

impl Archive {
    pub(crate) fn new(config: TableConfig) -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            config,
            schema: TableSchema::default().with_rules(RowRules::Lenient(Edition::Level11)),
        }
    }

    /// Carries out a plan for these consecutive batches, and a second one if the first needs other
    /// columns.
    pub(crate) fn write(&mut self, batches: &[RecordBatch]) {
        let files = match self.build(batches) {
            Ok(files) => files,
            Err(SchemaChanged(schema)) => {
                self.schema = schema;
                self.build(batches).unwrap()
            }
        };
        files
            .rows
            .iter()
            .chain(&files.errors)
            .for_each(|file| self.put(file));
    }

    fn build(&self, batches: &[RecordBatch]) -> Result<TableFiles, SchemaChanged> {
        let base = batches[0].base_offset();
        let end = batches[batches.len() - 1].next_offset();
        let plan = TablePlan {
            topic: topic(),
            topic_id: TopicId::ZERO,
            partition: PartitionIndex(3),
            range: ObjectName::new(base, end, LeaderEpoch(4), 1).unwrap(),
            at: AT,
            schema: self.schema.clone(),
            aborted: Vec::new(),
        };
        let mut builder = TableBuilder::new(plan, self.config.clone());
        for batch in batches {
            assert!(builder.add(batch).is_ok(), "no value needs a registry");
        }
        builder.finish()
    }

    fn put(&self, file: &TableFile) {
        let path = self.dir.path().join(file.key.as_str());
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, &file.content).unwrap();
    }

    pub(crate) fn rows(&self) -> TableDefinition {
        let archive = self.dir.path().to_str().unwrap();
        TableDefinition::of_rows(
            &topic(),
            TopicId::ZERO,
            archive,
            AT,
            &self.config,
            &self.schema,
        )
    }

    pub(crate) fn errors(&self) -> TableDefinition {
        let archive = self.dir.path().to_str().unwrap();
        TableDefinition::of_errors(&topic(), TopicId::ZERO, archive, AT, &self.config)
    }
}

/// Builds the batch and sets its offset in the log.
pub(crate) fn stamped(builder: BatchBuilder, base: i64) -> RecordBatch {
    let mut batch = builder.build();
    batch.stamp(Offset::new(base), LeaderEpoch(4));
    batch
}

fn topic() -> TopicName {
    TopicName::new("orders").unwrap()
}
