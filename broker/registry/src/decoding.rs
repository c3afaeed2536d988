//! Finds the schemas with which tables and searches decode records.

use std::time::Duration;

use klamm_languages::{Format, SchemaKind};
use klamm_registry::{Guid, Id, Registry, Subject, VersionEntry};
use klamm_schema::{Reference, RegisteredSchema, SchemaId};

use crate::error::Unavailable;
use crate::follower::Follower;

/// The schema of an id in a record of this subject. `limit` is the time for catching up with the leader.
pub(crate) async fn schema(
    follower: &Follower,
    subject: &str,
    id: SchemaId,
    limit: Duration,
) -> Result<Option<RegisteredSchema>, Unavailable> {
    let subject = Subject::new(subject);
    follower.await_copy().await?;
    // A table keeps its rows for good, so only the newest state may say that an id is unknown, or in which context it is.
    let known = follower
        .peek(|state| find(&state.registry, &subject, id))
        .flatten();
    if known.is_none_or(|entry| entry.key.subject != subject) {
        follower.catch_up(limit).await?;
    }
    let reading = follower.read(move |state| {
        let entry = find(&state.registry, &subject, id)?;
        Some(with_references(&state.registry, &entry))
    });
    Ok(reading.await)
}

fn find(registry: &Registry, subject: &Subject, id: SchemaId) -> Option<VersionEntry> {
    match id {
        SchemaId::Number(id) => registry
            .by_id(Id(id), &registry.resolve_alias(subject))
            .ok(),
        SchemaId::Guid(guid) => registry
            .by_guid(Guid(guid))
            .min_by_key(|entry| entry.key.subject != *subject),
        SchemaId::Glue(_) => None,
    }
}

fn with_references(registry: &Registry, entry: &VersionEntry) -> RegisteredSchema {
    let references = match registry.references_of(entry) {
        Ok(referenced) => Vec::from_iter(referenced.into_iter().map(|referenced| Reference {
            schema: Some(text(registry, &referenced.entry)),
            name: referenced.name,
        })),
        // Another registry has deleted one. The decoder reports that for each record.
        Err(_) => Vec::from_iter(
            entry
                .definition
                .references
                .iter()
                .map(|reference| Reference {
                    name: reference.name.clone(),
                    schema: None,
                }),
        ),
    };
    RegisteredSchema {
        schema: text(registry, entry),
        references,
    }
}

/// Protobuf becomes a descriptor, as from an external registry, so that a table keeps its columns when it changes registries.
fn text(registry: &Registry, entry: &VersionEntry) -> String {
    let is_protobuf = entry.definition.kind == SchemaKind::Protobuf;
    let descriptor = is_protobuf.then(|| registry.print(entry, Format::Serialized).ok());
    descriptor
        .flatten()
        .unwrap_or_else(|| entry.definition.text.clone())
}
