//! Converts the description of an Amazon Data Firehose stream into the settings of a topic.
//!
//! The input is the output of `aws firehose describe-delivery-stream`; the output is a file for
//! `klamm topic create --config-file`. Options without a counterpart lead to a warning instead of
//! being dropped silently.

mod glue;
mod query;

use std::fmt;

use serde_json::Value;

use crate::prefix::{HIVE_NULL, InvalidPrefix, Prefix};
use query::PartitionKey;

/// The start of a field in a prefix.
const QUERY_START: &str = "!{partitionKeyFromQuery:";

/// The settings of a topic that replaces a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FirehoseImport {
    /// Names and values, in the order of output.
    pub settings: Vec<(&'static str, String)>,
    /// Differences from the stream, in sentences for people.
    pub warnings: Vec<String>,
}

/// The input does not describe a stream or a table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotFirehose {
    /// The text does not describe a stream, or the stream does not deliver to S3.
    #[error("this does not describe a Firehose stream that delivers to S3: {0}")]
    Stream(String),
    /// The text does not describe a table, or the table has no columns.
    #[error("this does not describe a Glue table: {0}")]
    Table(String),
}

impl FirehoseImport {
    /// Parses the JSON description of a stream. `table` describes the Glue table whose columns the
    /// stream's files have: the output of `aws glue get-table`.
    pub fn read(description: &str, table: Option<&str>) -> Result<Self, NotFirehose> {
        let description: Value = serde_json::from_str(description)
            .map_err(|error| NotFirehose::Stream(error.to_string()))?;
        let stream = description
            .get("DeliveryStreamDescription")
            .unwrap_or(&description);
        let destination = &stream["Destinations"][0];
        let kinds = [
            "ExtendedS3DestinationDescription",
            "S3DestinationDescription",
        ];
        let bucket = kinds.iter().find_map(|kind| destination.get(kind));
        let bucket = bucket.ok_or_else(|| {
            NotFirehose::Stream("the stream has no bucket as its destination".to_owned())
        })?;

        let mut import = Self::default();
        import.set("remote.storage.enable", "true");
        import.set("klamm.table.enable", "true");
        import.read_columns(bucket, table)?;
        import.read_buffering(&bucket["BufferingHints"]);
        import.read_prefix(bucket);
        import.read_error_prefix(bucket);
        import.warn_of_files(bucket);
        import.warn_of_processors(bucket);
        import.warn_of_place(bucket);
        Ok(import)
    }

    fn set(&mut self, name: &'static str, value: impl Into<String>) {
        self.settings.push((name, value.into()));
    }

    fn warn(&mut self, warning: impl Into<String>) {
        self.warnings.push(warning.into());
    }

    fn read_buffering(&mut self, hints: &Value) {
        if let Some(mebibytes) = hints["SizeInMBs"].as_u64().filter(|size| *size > 0) {
            let bytes = mebibytes.saturating_mul(1 << 20);
            self.set("klamm.table.flush.bytes", bytes.to_string());
        }
        if let Some(seconds) = hints["IntervalInSeconds"].as_u64() {
            // 0 means "immediately" in Firehose. A table is written at most once a second.
            let ms = seconds.max(1).saturating_mul(1000);
            self.set("klamm.table.flush.ms", ms.to_string());
        }
    }

    /// Sets the format of values. If the stream writes Parquet or ORC, the columns come from a Glue
    /// table.
    fn read_columns(&mut self, bucket: &Value, table: Option<&str>) -> Result<(), NotFirehose> {
        let conversion = &bucket["DataFormatConversionConfiguration"];
        let is_converted = conversion["Enabled"] == true;
        let is_compressed =
            processors(bucket).any(|processor| processor["Type"] == "Decompression");
        if is_compressed {
            let result = match table {
                Some(_) => "are errors",
                None => "stay compressed in the column value",
            };
            self.warn(format!(
                "values that producers have compressed {result}: send them uncompressed, and set compression.type in the producers"
            ));
        }
        let Some(table) = table else {
            self.set(
                "klamm.table.value.format",
                if is_compressed { "raw" } else { "json" },
            );
            if is_converted {
                self.warn_of_missing_table(&conversion["SchemaConfiguration"]);
            } else if is_compressed {
                self.warn("files are in Parquet; the stream wrote the values unchanged");
            } else {
                self.warn(
                    "files are in Parquet, and values that are not JSON are errors; the stream wrote any values unchanged. \
                     For plain text or binary values, set klamm.table.value.format=raw",
                );
            }
            return Ok(());
        };
        let reader = &conversion["InputFormatConfiguration"]["Deserializer"];
        let open_x = &reader["OpenXJsonSerDe"];
        let mut columns = glue::Columns::read(table, open_x).map_err(NotFirehose::Table)?;
        let formats = reader["HiveJsonSerDe"]["TimestampFormats"].as_array();
        if formats.is_some_and(|formats| formats.contains(&"millis".into())) {
            glue::read_numbers_as_millis(&mut columns.schema);
        }
        self.set("klamm.table.value.format", "json-schema");
        self.set("klamm.table.value.schema", columns.schema.to_string());
        if !columns.changed.is_empty() {
            let changed = columns.changed.join(", ");
            self.warn(format!(
                "these columns have another type or name: {changed}"
            ));
        }
        if let Some(formats) = formats {
            let formats: Vec<_> = formats.iter().filter_map(Value::as_str).collect();
            self.warn(format!(
                "times must be numbers or have the form 2026-12-18T05:30:00Z; the stream read {}",
                formats.join(", ")
            ));
        }
        Ok(())
    }

    fn warn_of_missing_table(&mut self, schema: &Value) {
        let name = |field: &str| schema[field].as_str().unwrap_or("NAME");
        let database = name("DatabaseName");
        let table = name("TableName");
        self.warn(format!(
            "values become one column of JSON text; the stream wrote the columns of the table {table}. To keep them, save \
             the output of `aws glue get-table --database-name {database} --name {table}` and pass the file with --glue-table"
        ));
    }

    fn read_prefix(&mut self, bucket: &Value) {
        let mut prefix = bucket["Prefix"].as_str().unwrap_or_default().to_owned();
        let is_dynamic = bucket["DynamicPartitioningConfiguration"]["Enabled"] == true;
        if !prefix.contains("!{timestamp:") && !is_dynamic {
            // The expression that Firehose appends to a prefix without a timestamp.
            prefix += "!{timestamp:yyyy/MM/dd/HH}/";
        }
        let keys = partition_keys(bucket);
        let mut parts = prefix.split(QUERY_START);
        let mut converted = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('}').unwrap_or((part, ""));
            let expression = keys.iter().find(|(key, _)| key == name);
            converted += &match expression {
                Some((_, expression)) => self.convert_key(name, expression),
                None => format!("{QUERY_START}{name}}}"),
            };
            converted += rest;
        }
        self.set_prefix("klamm.table.prefix", &converted, Prefix::of_rows, "tables/");
    }

    /// Returns the part of a prefix that stands for the key of a query.
    fn convert_key(&mut self, name: &str, expression: &str) -> String {
        match PartitionKey::parse(expression) {
            Some(PartitionKey::Field(path)) => format!("{QUERY_START}{path}}}"),
            Some(PartitionKey::Time { path, pattern }) => {
                self.warn(format!(
                    "the folder for {name} comes from the timestamp of the Kafka record instead of the field {path}: let producers set \
                     it to that time. Rows that are more than 7 days old are in the folder of the time at which they are written"
                ));
                format!("!{{timestamp:{pattern}}}")
            }
            None => {
                self.warn(format!(
                    "the expression {expression} is not supported: rows are in the folder {HIVE_NULL} unless producers add its \
                     result as the field {name}"
                ));
                format!("{QUERY_START}{name}}}")
            }
        }
    }

    fn read_error_prefix(&mut self, bucket: &Value) {
        let prefix = bucket["ErrorOutputPrefix"].as_str().unwrap_or_default();
        if !prefix.is_empty() {
            let name = "klamm.table.error.prefix";
            self.set_prefix(name, prefix, Prefix::of_errors, "errors/");
            self.warn("records that cannot be rows are written with their bytes to a separate table of errors");
        }
    }

    fn set_prefix(
        &mut self,
        name: &'static str,
        prefix: &str,
        parse: fn(&str) -> Result<Prefix, InvalidPrefix>,
        otherwise: &str,
    ) {
        let kept = prefix.trim_start_matches('/');
        if kept.len() < prefix.len() {
            self.warn(format!(
                "{name} has no leading slash, which would create a folder without a name"
            ));
        }
        match parse(kept) {
            Ok(_) => self.set(name, kept),
            Err(error) => self.warn(format!(
                "files are written under {otherwise}, because their prefix is not supported: {error}"
            )),
        }
    }

    fn warn_of_files(&mut self, bucket: &Value) {
        if let Some(zone) = bucket["CustomTimeZone"]
            .as_str()
            .filter(|zone| *zone != "UTC")
        {
            self.warn(format!(
                "times in prefixes are in UTC; the stream used {zone}"
            ));
        }
        if let Some(ending) = bucket["FileExtension"]
            .as_str()
            .filter(|ending| !["", ".parquet"].contains(ending))
        {
            self.warn(format!(
                "the names of files end with .parquet instead of {ending}"
            ));
        }
    }

    fn warn_of_processors(&mut self, bucket: &Value) {
        for processor in processors(bucket) {
            match processor["Type"].as_str() {
                Some("Lambda") => {
                    self.warn("records are not transformed: there is no Lambda function")
                }
                Some("RecordDeAggregation") => self.warn(
                    "values are not split: one with several JSON documents is an error, so send a record for each",
                ),
                Some("CloudWatchLogProcessing") => self.warn(
                    "log events are not extracted: each record of CloudWatch Logs is one row, with all its events",
                ),
                // `read_prefix` and `read_columns` handle these, and rows need no delimiter.
                Some("MetadataExtraction" | "Decompression" | "AppendDelimiterToRecord") | None => {}
                Some(other) => self.warn(format!("records are not processed by {other}")),
            }
        }
        if bucket["S3BackupMode"] == "Enabled" {
            self.warn("the archive of the topic contains the original records");
        }
    }

    fn warn_of_place(&mut self, bucket: &Value) {
        if let Some(arn) = bucket["BucketARN"].as_str() {
            let name = arn.rsplit(':').next().unwrap_or(arn);
            self.warn(format!(
                "the brokers' settings determine the bucket for all topics; it was {name}"
            ));
        }
        if bucket["EncryptionConfiguration"]
            .get("KMSEncryptionConfig")
            .is_some()
        {
            self.warn("the brokers' settings also determine the key that encrypts objects");
        }
    }
}

/// Prints warnings as comments, followed by the settings as `name=value`.
impl fmt::Display for FirehoseImport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for warning in &self.warnings {
            writeln!(f, "# {}", warning.replace('\n', " "))?;
        }
        for (name, value) in &self.settings {
            writeln!(f, "{name}={value}")?;
        }
        Ok(())
    }
}

fn processors(bucket: &Value) -> impl Iterator<Item = &Value> {
    let processing = &bucket["ProcessingConfiguration"];
    let is_on = processing["Enabled"] != false;
    let processors = processing["Processors"].as_array().filter(|_| is_on);
    processors.into_iter().flatten()
}

/// The names and expressions of a query such as `{id: .customer.id}`, which prefixes refer to.
fn partition_keys(bucket: &Value) -> Vec<(String, String)> {
    let parameters = processors(bucket).filter_map(|processor| processor["Parameters"].as_array());
    let is_query = |parameter: &&Value| parameter["ParameterName"] == "MetadataExtractionQuery";
    let queries = parameters.flatten().filter(is_query);
    let queries = queries.filter_map(|parameter| parameter["ParameterValue"].as_str());
    queries.flat_map(query::keys).collect()
}

#[cfg(test)]
mod tests;
