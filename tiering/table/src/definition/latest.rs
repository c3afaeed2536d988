//! The view of each key's latest value, which is what a compacted topic stands for.

use super::{Engine, NoDefinition};

/// The statement that creates the view. `name` is the table's plain name, and `table` is the expression
/// with which a query refers to it. `columns` replaces `t.*`.
///
/// Within a partition the highest offset wins, as in compaction. If partitions were added, a key can be in
/// two, and then the one with the later record wins.
pub(super) fn view(
    engine: Engine,
    name: &str,
    table: &str,
    columns: Option<&str>,
) -> Result<String, NoDefinition> {
    let view = match engine {
        Engine::CloudFormation | Engine::Glue => return Err(NoDefinition::NoViews),
        Engine::Spark => format!("TEMPORARY VIEW `{name}_latest`"),
        Engine::Athena | Engine::DuckDb | Engine::Trino => format!("VIEW \"{name}_latest\""),
    };
    let columns = columns.unwrap_or("t.*");
    Ok(format!(
        "CREATE OR REPLACE {view} AS
SELECT {columns} FROM {table} t JOIN (
  SELECT kafka_partition, max(kafka_offset) AS last_offset,
    row_number() OVER (PARTITION BY kafka_key ORDER BY max(kafka_timestamp) DESC, kafka_partition) AS age
  FROM {table} WHERE kafka_key IS NOT NULL GROUP BY kafka_key, kafka_partition
) k ON k.age = 1 AND t.kafka_partition = k.kafka_partition AND t.kafka_offset = k.last_offset
WHERE NOT t.kafka_value_null;
"
    ))
}
