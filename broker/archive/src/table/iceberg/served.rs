//! The Iceberg tables that the admin port serves as a catalogue. Any broker can read any of them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::opening::topic_config;
use klamm_lake::{Lake, Registration, Side, Version};
use klamm_metadata::TableSettings;
use klamm_model::{TopicId, TopicName};
use klamm_table::unique_table_name;

use crate::state::{Archiver, OpenArchive};
use crate::store::opening::confirm_location;
use crate::table::error::TableError;

/// A table in the brokers' own catalogue.
#[derive(Clone, Debug)]
pub struct ServedTable {
    /// Its name there.
    pub name: String,
    /// Its topic.
    pub topic: TopicName,
    topic_id: TopicId,
    /// Which of the topic's tables it is.
    pub side: Side,
}

/// The tables of all topics with `klamm.table.format=iceberg`. If several topics would give the same name,
/// such as `a.b` and `a_b`, none gets it: a query must never find the rows of another topic.
pub fn served_tables(archiver: &Archiver) -> Vec<ServedTable> {
    tables(archiver, |settings, side| {
        side != Side::Current || settings.has_current
    })
}

/// The same, with a current table for each of these topics. One that was turned off still exists, and an erasure needs to
/// find it in its catalogue.
pub fn possible_tables(archiver: &Archiver) -> Vec<ServedTable> {
    tables(archiver, |_, _| true)
}

fn tables(archiver: &Archiver, has_table: fn(&TableSettings, Side) -> bool) -> Vec<ServedTable> {
    let image = archiver.shard.image();
    let config = archiver.shard.config();
    let topics = image
        .topics()
        .map(|topic| (topic, topic_config(&config, &image, topic.name.as_str())));
    let topics: Vec<_> = topics
        .filter(|(_, config)| config.table.is_iceberg)
        .collect();
    let all = Side::ALL.into_iter().flat_map(|side| {
        let with_table = topics
            .iter()
            .filter(move |(_, config)| has_table(&config.table, side));
        with_table.map(move |(topic, _)| (side, topic))
    });
    let mut users = BTreeMap::<_, usize>::new();
    for (side, topic) in all.clone() {
        *users.entry(side.table_name(&topic.name)).or_default() += 1;
    }
    let served = all.map(|(side, topic)| {
        let usual = side.table_name(&topic.name);
        ServedTable {
            name: match users[&usual] {
                1 => usual,
                _ => unique_table_name(&usual, topic.id),
            },
            topic: topic.name.clone(),
            topic_id: topic.id,
            side,
        }
    });
    served.collect()
}

/// The current version of a table.
///
/// # Errors
/// The archive or the table's own catalogue fails.
pub fn load<'a>(
    archiver: &'a Rc<Archiver>,
    table: &'a ServedTable,
) -> LocalBoxFuture<'a, Result<Arc<Version>, TableError>> {
    Box::pin(async move {
        let (archive, lake) = open(archiver, table)?;
        let side = table.side;
        Ok(archive
            .run(async move { lake.table(side).current().await })
            .await?)
    })
}

/// Adds a table to the catalogue in its topic's settings, after it was dropped there or from another one. `None` for a
/// current table that has never existed.
///
/// # Errors
/// The archive or the catalogue fails.
pub fn register<'a>(
    archiver: &'a Rc<Archiver>,
    table: &'a ServedTable,
) -> LocalBoxFuture<'a, Result<Option<Registration>, TableError>> {
    Box::pin(async move {
        let (archive, lake) = open(archiver, table)?;
        let side = table.side;
        confirm_location(archiver, &archive).await?;
        let queried_lake = lake.clone();
        let noted_catalog = archive
            .run(async move { queried_lake.table(side).noted_catalog().await })
            .await?;
        if side == Side::Current && noted_catalog.is_none() {
            return Ok(None);
        }
        let settings = noted_catalog.map(|catalog| TableSettings {
            catalog,
            ..TableSettings::default()
        });
        // The brokers may no longer have the settings of a REST catalogue.
        let previous = settings.and_then(|settings| archiver.catalog(&settings).ok());
        let registering =
            archive.run(async move { lake.table(side).register_again(previous.as_ref()).await });
        Ok(Some(registering.await?))
    })
}

/// Like [`register`], but only if the table was copied from another archive.
///
/// # Errors
/// The archive or the catalogue fails.
pub fn register_if_copied<'a>(
    archiver: &'a Rc<Archiver>,
    table: &'a ServedTable,
) -> LocalBoxFuture<'a, Result<Option<Registration>, TableError>> {
    Box::pin(async move {
        let (archive, lake) = open(archiver, table)?;
        let side = table.side;
        match archive
            .run(async move { lake.table(side).is_copy().await })
            .await?
        {
            true => register(archiver, table).await,
            false => Ok(None),
        }
    })
}

fn open(
    archiver: &Rc<Archiver>,
    table: &ServedTable,
) -> Result<(Rc<OpenArchive>, Arc<Lake>), TableError> {
    archiver.open_when_needed();
    let archive = archiver.opened().ok_or(TableError::ArchiveUnavailable)?;
    let config = topic_config(
        &archiver.shard.config(),
        &archiver.shard.image(),
        table.topic.as_str(),
    );
    let lake = archiver.lake(&archive, &table.topic, table.topic_id, &config.table)?;
    Ok((archive, lake))
}
