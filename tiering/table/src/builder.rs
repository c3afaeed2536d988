//! Turns the batches of a plan into finished files.

use bytes::Bytes;
use klamm_decoding::{RegisteredSchema, Value};
use klamm_model::record_batch::{Record, RecordError};
use klamm_model::{Offset, RecordBatch};

use crate::audit::Audit;
use crate::config::{KeyFormat, TableConfig};
use crate::counts::LastError;
use crate::fault::{self, Fault};
use crate::file::TableFile;
use crate::files::Files;
use crate::lineage::Origin;
use crate::partitioning::PartitionScheme;
use crate::plan::TablePlan;
use crate::plan_note::PlanNote;
use crate::row::{RestFields, RowConverter, SchemaWanted};
use crate::schema::TableSchema;
use crate::{layout, lineage};

/// Builds the files of one plan.
///
/// Records are held in memory until they amount to [`TableConfig::row_group_bytes`] and are then
/// encoded. Finished files stay in memory.
pub struct TableBuilder {
    plan: TablePlan,
    config: TableConfig,
    rows: Files,
    errors: Files,
    converter: RowConverter,
    audit: Audit,
    last_fault: Option<(Offset, Fault)>,
    /// All offsets below this one are counted in `audit`.
    next: Offset,
    /// The approximate memory used by records that are not encoded yet.
    held_bytes: usize,
}

/// The result of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableFiles {
    /// Files of the table; empty if no record became a row.
    pub rows: Vec<TableFile>,
    /// Files of records that could not become rows.
    pub errors: Vec<TableFile>,
    /// Counts that account for every offset.
    pub audit: Audit,
    /// Number of fields in rows whose values did not match their schema and were replaced by null.
    pub mismatches: u64,
    /// The fields whose values went to `_rest`.
    pub rest_fields: RestFields,
    /// The last record in `errors`.
    pub last_error: Option<LastError>,
}

/// The records need other columns than the plan has, so this plan made no files. The replicas must
/// agree on these columns first and then carry out a plan that has them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the table needs other columns version={}", .0.version())]
pub struct SchemaChanged(pub TableSchema);

impl TableBuilder {
    /// Starts the files of `plan`.
    pub fn new(plan: TablePlan, config: TableConfig) -> Self {
        let converter = RowConverter::new(&config, plan.schema.clone());
        let rows = Files::new(
            [&lineage::columns(config.key), converter.columns()].concat(),
            config.partitioning.as_ref(),
            layout::of_rows(&plan, &config),
            &plan,
            &config,
        );
        // Error rows lack the columns that the partition settings name, so they are partitioned by day only.
        let by_day = config
            .partitioning
            .as_ref()
            .map(|_| PartitionScheme::default());
        let errors = Files::new(
            [lineage::columns(KeyFormat::Binary), fault::columns()].concat(),
            by_day.as_ref(),
            layout::of_errors(&plan, &config),
            &plan,
            &config,
        );
        Self {
            rows,
            errors,
            converter,
            audit: Audit::default(),
            last_fault: None,
            next: plan.range.base(),
            held_bytes: 0,
            plan,
            config,
        }
    }

    /// Adds the next batch of the range.
    ///
    /// A record that cannot become a row becomes an error row, and so does a batch that cannot be
    /// read. The first batch may start before the range if records were deleted; its records below
    /// the range are skipped. With typed values, a batch may need a schema that the builder does
    /// not know.
    ///
    /// # Panics
    ///
    /// The batch has records outside the range, or comes before one that was already added.
    pub fn add(&mut self, batch: &RecordBatch) -> Result<(), SchemaWanted> {
        let mut first = batch.base_offset();
        let end = batch.next_offset();
        // Records may have been dropped since the plan was made. One empty batch stands for all of them,
        // and may end after the range. `finish` counts the rest of the range as a gap.
        if batch.header().record_count() == 0 && end > self.plan.range.end() {
            return Ok(());
        }
        if self.next == self.plan.range.base() && end > self.next {
            first = first.max(self.next);
        }
        assert!(
            self.next <= first && end <= self.plan.range.end(),
            "batches of the range come in order next={} batch={first} end={end}",
            self.next
        );
        self.skip_to(first);
        let offsets = distance(first, end);
        if batch.header().is_control() {
            self.audit.control += offsets;
        } else if self.plan.is_aborted(batch) {
            self.audit.aborted += offsets;
        } else {
            match self.read(batch) {
                Ok(records) => {
                    // Check all schemas before adding any record, so that the caller can add the batch again.
                    self.check_schemas(&records)?;
                    self.add_records(batch, records);
                }
                Err(error) => self.add_unreadable(batch, &error.into(), offsets),
            }
        }
        self.next = end;
        self.end_full_row_groups();
        Ok(())
    }

    fn end_full_row_groups(&mut self) {
        if self.held_bytes >= self.config.row_group_bytes {
            self.rows.end_row_groups();
            self.errors.end_row_groups();
            self.held_bytes = 0;
        }
    }

    /// Takes the registry's answer for a schema that [`add`](Self::add) asked for. `None` means
    /// that the registry has no schema with this id; its records become errors.
    pub fn learn(&mut self, wanted: SchemaWanted, schema: Option<&RegisteredSchema>) {
        self.converter.learn(wanted, schema);
    }

    fn check_schemas(&self, records: &[Record]) -> Result<(), SchemaWanted> {
        let mut records = records.iter();
        let wanted = records.find_map(|record| self.converter.wanted(record));
        wanted.map_or(Ok(()), Err)
    }

    /// Counts the offsets up to `offset` as gaps.
    fn skip_to(&mut self, offset: Offset) {
        self.audit.gaps += distance(self.next, offset);
        self.next = offset;
    }

    /// Decodes all records of the batch, or returns an error if any of them is invalid.
    fn read(&self, batch: &RecordBatch) -> Result<Vec<Record>, RecordError> {
        let records = batch.records(self.config.inflated_batch_bytes_max)?;
        let records: Vec<Record> = records.collect::<Result<_, _>>()?;
        let mut next = batch.base_offset();
        for (index, record) in (0..).zip(&records) {
            if !(next..batch.next_offset()).contains(&record.offset) {
                return Err(RecordError::Malformed { index });
            }
            next = record.offset.plus(1);
        }
        Ok(records)
    }

    fn add_records(&mut self, batch: &RecordBatch, records: Vec<Record>) {
        let first = self.next;
        for record in records {
            if record.offset < first {
                // The record was deleted, but the rest of its batch was not.
                continue;
            }
            self.skip_to(record.offset);
            self.next = record.offset.plus(1);
            self.held_bytes += held_bytes(&record);
            match self.converter.convert(&record) {
                Ok(payload) => self.add_row(batch, &record, payload),
                Err(fault) => self.add_error(batch, record, &fault, 1),
            }
            // Compressed values can be a thousand times larger than their batch, so the check at its end is too late.
            if let inflated @ 1.. = self.converter.payload.take_inflated_bytes() {
                self.held_bytes += inflated;
                self.end_full_row_groups();
            }
        }
        self.skip_to(batch.next_offset());
    }

    fn add_row(&mut self, batch: &RecordBatch, record: &Record, payload: Vec<Value>) {
        self.audit.rows += 1;
        if self.converter.payload.changed().is_some() {
            // The plan ends with `SchemaChanged`, so its files are never written.
            return;
        }
        self.held_bytes += payload.iter().map(Value::count).sum::<usize>() * size_of::<Value>();
        let row = self.row(batch, record, payload);
        self.rows.append(record, row);
    }

    /// The lineage columns of the record, followed by `rest`.
    fn row(&self, batch: &RecordBatch, record: &Record, rest: Vec<Value>) -> Vec<Value> {
        let schema_id = self.converter.payload.schema_id(record);
        let origin = Origin::of(batch.header());
        let lineage = lineage::values(self.plan.partition, origin, record, schema_id);
        // One more for `dt`.
        let mut row = Vec::with_capacity(lineage.len() + rest.len() + 1);
        row.extend(lineage);
        row.extend(rest);
        row
    }

    fn add_error(&mut self, batch: &RecordBatch, record: Record, fault: &Fault, offsets: u64) {
        self.last_fault = Some((record.offset, fault.clone()));
        let fault = fault::values(fault, record.value.clone(), offsets);
        let row = self.row(batch, &record, fault);
        self.errors.append(&record, row);
        self.audit.errors += offsets;
    }

    /// Adds the whole batch as one error, with its bytes as they are in the log.
    fn add_unreadable(&mut self, batch: &RecordBatch, fault: &Fault, offsets: u64) {
        let record = Record {
            offset: self.next,
            timestamp: batch.header().max_timestamp(),
            key: None,
            value: Some(batch.to_bytes()),
            headers: Vec::new(),
        };
        self.held_bytes += held_bytes(&record);
        self.add_error(batch, record, fault, offsets);
    }

    /// Returns the finished files. Offsets after the last batch are counted as gaps.
    ///
    /// # Errors
    ///
    /// The schemas of the records need other columns than those of the plan.
    pub fn finish(mut self) -> Result<TableFiles, SchemaChanged> {
        if let Some(schema) = self.converter.payload.changed() {
            return Err(SchemaChanged(schema.clone()));
        }
        self.skip_to(self.plan.range.end());
        let mismatches = self.converter.payload.mismatches();
        let Self {
            plan,
            audit,
            mut rows,
            mut errors,
            last_fault,
            converter,
            ..
        } = self;
        let planned = distance(plan.range.base(), plan.range.end());
        assert_eq!(audit.offsets(), planned, "every offset is counted: {audit}");
        let note = PlanNote {
            range: plan.range,
            audit,
            files: (rows.count() + errors.count()) as u64,
        };
        Ok(TableFiles {
            rows: rows.finish(&note),
            errors: errors.finish(&note),
            audit,
            mismatches,
            rest_fields: converter.rest_fields,
            last_error: last_fault.map(|(offset, fault)| fault.as_last_error(offset, plan.at)),
        })
    }
}

fn distance(from: Offset, to: Offset) -> u64 {
    u64::try_from(to.since(from)).expect("offsets increase")
}

/// The approximate memory that a record uses until it is encoded: its bytes and its entries in the
/// columns.
fn held_bytes(record: &Record) -> usize {
    const ROW_OVERHEAD_BYTES: usize = 200;
    const HEADER_OVERHEAD_BYTES: usize = 100;
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter();
    let headers =
        headers.map(|header| HEADER_OVERHEAD_BYTES + header.key.len() + length(&header.value));
    ROW_OVERHEAD_BYTES + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

#[cfg(test)]
mod tests;
