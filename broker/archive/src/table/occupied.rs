//! Checks that a new table's prefix is free. The files of a deleted topic stay where they are, and
//! their rows would appear in the new table.

use std::ops::ControlFlow;
use std::rc::Rc;

use klamm_model::TopicId;
use klamm_table::{FileOwner, OwnPlaces, TableConfig};
use klamm_tiering::{ObjectKey, StoreError, list_pages};

use super::error::TableError;
use super::settings::table_config;
use crate::state::{ArchivedPartition, OpenArchive};

/// Checks the prefix before a partition's first files are written. They have to wait while another
/// topic's files are there.
///
/// A topic that already has files there continues to write, because prefixes may be shared by
/// topics that are older than this check.
pub(super) async fn check(
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let topic = partition.config();
    let settings = &topic.table;
    let place = [settings.prefix.clone(), settings.error_prefix.clone()];
    let checked = &partition.local().checked_prefixes;
    let is_new = match &*checked.borrow() {
        Some(checked) => *checked != place,
        None => {
            let state = partition.driver().archive();
            state.is_none_or(|state| state.table_plan_number() == 0)
        }
    };
    if is_new {
        let config = table_config(settings)?;
        check_files(archive, partition.topic_id(), &config).await?;
    }
    checked.replace(Some(place));
    Ok(())
}

/// Like [`check`], for any topic with a table.
pub(super) async fn check_files(
    archive: &OpenArchive,
    topic_id: TopicId,
    config: &TableConfig,
) -> Result<(), TableError> {
    let places = OwnPlaces::of(topic_id, config);
    let store = archive.store.clone();
    let found = archive.run(async move {
        let mut other_topics_file = None;
        let mut has_own_file = false;
        for root in places.roots() {
            let listing = list_pages(&*store, root, None, |page| {
                for file in page {
                    match places.owner(&file.key) {
                        Some(FileOwner::Own) => {
                            has_own_file = true;
                            return ControlFlow::Break(());
                        }
                        Some(FileOwner::Other) => other_topics_file = Some(file.key),
                        None => {}
                    }
                }
                ControlFlow::Continue(())
            });
            listing.await?;
            if has_own_file {
                return Ok(None);
            }
        }
        Ok::<Option<ObjectKey>, StoreError>(other_topics_file)
    });
    match found.await? {
        Some(key) => Err(TableError::OfAnotherTopic(key)),
        None => Ok(()),
    }
}
