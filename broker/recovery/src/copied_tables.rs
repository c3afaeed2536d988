//! Lets Iceberg tables continue after a recovery from a copy of the archive, whose metadata has the original's URIs.

use futures_util::StreamExt;
use futures_util::stream;
use klamm_archive::table::iceberg::{ServedTable, possible_tables, register_if_copied};

use super::survey::CONCURRENT_LOOKUPS_MAX;
use super::{Recovery, await_open_archive};

/// Returns warnings for the report. No failure here undoes the recovery, because `klamm table register` does the same.
pub(super) async fn register(recovery: &Recovery) -> Vec<String> {
    let tables = possible_tables(&recovery.archiver);
    // A drill cannot write to the archive.
    if tables.is_empty() || recovery.shard.config().archive.is_drill() {
        return Vec::new();
    }
    if let Err(error) = await_open_archive(recovery).await {
        return vec![format!(
            "if the archive is a copy, run `klamm table register` for each topic with an Iceberg table: {error}"
        )];
    }
    let registrations = stream::iter(&tables).map(|table| register_one(recovery, table));
    registrations
        .buffered(CONCURRENT_LOOKUPS_MAX)
        .concat()
        .await
}

async fn register_one(recovery: &Recovery, table: &ServedTable) -> Vec<String> {
    let ServedTable { name, topic, .. } = table;
    match register_if_copied(&recovery.archiver, table).await {
        Ok(None) => Vec::new(),
        Ok(Some(registration)) => {
            let ignored = registration.ignored.iter().map(|uri| {
                format!(
                    "the table {name} ignores {uri}, because nothing shows that it was committed"
                )
            });
            let incompleteness = registration.version.incompleteness();
            ignored
                .chain(incompleteness.map(|error| format!("{name}: {error}")))
                .collect()
        }
        Err(error) => vec![format!(
            "if the archive is a copy, the table {name} waits for `klamm table register {topic}`: {error}"
        )],
    }
}
