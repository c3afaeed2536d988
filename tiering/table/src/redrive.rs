//! The redrive: converts error rows again, because a schema may have been registered or the topic's
//! settings changed.
//!
//! New rows go to separate files beside those of the plan, and the error file keeps the remaining
//! errors. No record is lost or repeated if the caller follows this order:
//!
//! 1. Write the files with the new rows.
//! 2. Replace the error file with the remaining errors.
//!
//! After an interruption, start again with the current contents of both.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use klamm_decoding::{RegisteredSchema, Value};
use klamm_model::Offset;

use crate::audit::Audit;
use crate::builder::SchemaChanged;
use crate::config::{KeyFormat, TableConfig};
use crate::error_row::{self, ErrorRow};
use crate::fault;
use crate::file::{FileWriter, TableFile, properties};
use crate::files::Files;
use crate::format::Payload;
use crate::partitioning::{day_column, record_day};
use crate::plan::TablePlan;
use crate::plan_note::PlanNote;
use crate::row::{RowConverter, SchemaWanted};
use crate::{layout, lineage};

/// The result for one error file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redriven {
    /// Files with new rows of the table. Write them first.
    pub files: Vec<TableFile>,
    /// Number of rows in these files.
    pub rows: u64,
    /// The remaining errors, which then replace the error file.
    pub rest: Bytes,
    /// Number of remaining errors.
    pub errors: u64,
}

/// The reason why errors were not converted. `E` is the reason why a schema is unavailable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotRedriven<E> {
    /// The file was not written by this crate or contains no errors.
    #[error("this is not an error file")]
    NoErrors,
    /// The rows need other columns than the plan has. The group must agree on them before another
    /// attempt.
    #[error(transparent)]
    Changed(SchemaChanged),
    /// The registry did not answer.
    #[error(transparent)]
    Schema(E),
}

/// The offsets of all rows in a file. `None` if the file cannot be read.
pub fn offsets_of(content: &Bytes) -> Option<Vec<Offset>> {
    error_row::offsets(content)
}

/// Tries to convert the errors of a file again, except those that an earlier attempt turned into
/// rows.
///
/// - `plan` is the plan of the file, with the current columns, and with the hour of the file's
///   folder as its time.
/// - `attempt` must be higher than all earlier attempts for this plan.
/// - `done` contains the offsets of rows from earlier attempts.
/// - `schema` asks the registry. It returns `None` if the registry does not know the id.
///
/// # Errors
///
/// See [`NotRedriven`]. Nothing has changed in this case.
pub fn redrive<E>(
    content: &Bytes,
    (plan, attempt): (&TablePlan, u32),
    config: &TableConfig,
    done: &BTreeSet<Offset>,
    mut schema: impl FnMut(SchemaWanted) -> Result<Option<Arc<RegisteredSchema>>, E>,
) -> Result<Redriven, NotRedriven<E>> {
    let mut errors = error_row::error_rows(content).ok_or(NotRedriven::NoErrors)?;
    // A merged file is not in order, and belongs to no plan.
    errors.sort_by_key(|error| error.record.offset);
    let note = PlanNote::of_file(content).unwrap_or(PlanNote {
        range: plan.range,
        audit: Audit::default(),
        files: 1,
    });
    let mut converter = RowConverter::new(config, plan.schema.clone());
    let columns = [&lineage::columns(config.key), converter.columns()].concat();
    let place = layout::of_redriven_rows(plan, config, attempt);
    let mut rows = Files::new(columns, config.partitioning.as_ref(), place, plan, config);
    let mut rest = new_error_file(plan, config);
    let mut count = 0;
    let mut held_bytes = 0;
    for error in errors
        .into_iter()
        .filter(|error| !done.contains(&error.record.offset))
    {
        while let Some(wanted) = converter.wanted(&error.record).filter(|_| !error.is_batch) {
            let known = schema(wanted).map_err(NotRedriven::Schema)?;
            converter.learn(wanted, known.as_deref());
        }
        let decoded = match error.is_batch {
            true => Err(error.fault.clone()),
            false => converter
                .convert(&error.record)
                .map_err(|fault| fault::values(&fault, error.record.value.clone(), 1)),
        };
        match decoded {
            // `NotRedriven::Changed` is returned below, so the files are never written.
            Ok(_) if converter.payload.changed().is_some() => {}
            Ok(values) => {
                count += 1;
                // The size of the error file limits the memory for all values except compressed ones.
                if let inflated @ 1.. = converter.payload.take_inflated_bytes() {
                    held_bytes += inflated
                        + values.iter().map(Value::count).sum::<usize>() * size_of::<Value>();
                }
                let row = [lineage(plan, &converter.payload, &error), values].concat();
                rows.append(&error.record, row);
                if held_bytes >= config.row_group_bytes {
                    rows.end_row_groups();
                    held_bytes = 0;
                }
            }
            Err(fault) => {
                let mut row = [lineage(plan, &converter.payload, &error), fault].concat();
                if config.partitioning.is_some() {
                    row.push(record_day(&row).map_or(Value::Null, Value::Int));
                }
                rest.append(error.record.offset, row);
            }
        }
    }
    if let Some(schema) = converter.payload.changed() {
        return Err(NotRedriven::Changed(SchemaChanged(schema.clone())));
    }
    let audit = Audit {
        rows: count,
        ..Audit::default()
    };
    let files = rows.count() as u64;
    let range = plan.range;
    Ok(Redriven {
        files: rows.finish(&PlanNote {
            range,
            audit,
            files,
        }),
        rows: count,
        errors: rest.rows,
        rest: rest.finish(&note),
    })
}

/// A new error file without rows.
fn new_error_file(plan: &TablePlan, config: &TableConfig) -> FileWriter {
    let mut columns = [lineage::columns(KeyFormat::Binary), fault::columns()].concat();
    columns.extend(config.partitioning.is_some().then(day_column));
    let properties = properties(config);
    FileWriter::new(columns.into(), properties, plan.range.base())
}

fn lineage(plan: &TablePlan, payload: &Payload, error: &ErrorRow) -> Vec<Value> {
    let known = payload.schema_id(&error.record);
    let schema_id = known.or(error.schema_id);
    lineage::values(plan.partition, error.origin, &error.record, schema_id).into()
}

#[cfg(test)]
mod tests;
