//! Saves mirrors without their secrets, and restores them paused: the source may have moved on, or be the
//! only cluster that should take writes now.

use std::rc::Rc;
use std::sync::Arc;

use klamm_control_plane::controller;
use klamm_metadata::controller::Decision;
use klamm_metadata::{
    Controller as Decider, LinkNote, LinkedPartition, MetadataImage, MetadataRecord, MirrorLink,
    MirrorPhase,
};
use klamm_model::{Offset, Term, Timestamp, TopicId};
use klamm_protocol::ErrorCode;
use serde_json::{Map, Value, json};

use super::Recovery;
use super::survey::SurveyedTopic;

pub(super) fn to_json(image: &MetadataImage) -> Value {
    let mirrors = image.mirrors().filter_map(|(name, stored)| {
        // Plain JSON instead of a `Definition`, so that a definition that this version cannot use is saved,
        // too.
        let mut definition: Map<String, Value> = serde_json::from_str(stored).ok()?;
        let sealed = definition.insert("sealed".to_owned(), Value::Null);
        if sealed.is_some_and(|sealed| !sealed.is_null()) {
            definition.insert("lacks_secrets".to_owned(), true.into());
        }
        Some((name.to_owned(), definition.into()))
    });
    mirrors.collect::<Map<_, _>>().into()
}

pub(super) async fn restore(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    for (name, definition) in saved.as_object().into_iter().flatten() {
        let mut definition = definition.clone();
        if let Some(fields) = definition.as_object_mut() {
            fields.insert("is_paused".to_owned(), true.into());
        }
        let restored = controller::change(&recovery.controller, |decider| {
            let old = decider.image.mirror(name).cloned();
            Decision::of_either(decider.replace_mirror(
                name,
                old.as_deref(),
                Some(definition.to_string()),
            ))
        });
        if let Err(refusal) = restored.await? {
            tracing::warn!(mirror = name, %refusal, "a mirror could not be restored");
        }
    }
    Ok(())
}

/// Serializes a topic's link for the topic list; `None` if the topic is no longer a mirror.
pub(super) fn link_to_json(link: &MirrorLink) -> Option<Value> {
    link.phase.is_mirror().then(|| {
        let partitions: Vec<_> = link
            .partitions
            .iter()
            .map(|partition| json!([partition.start.get(), partition.term.get()]))
            .collect();
        json!({
            "name": link.mirror,
            "source_id": link.source_id.to_string(),
            "origin": link.origin,
            "stopped": reason_to_stop(link),
            "complete_at": link.complete_at.millis(),
            "partitions": partitions,
        })
    })
}

/// Why a restored topic must not follow its source.
fn reason_to_stop(link: &MirrorLink) -> Option<String> {
    match link.phase {
        MirrorPhase::Stopped => Some(link.note.to_string()),
        // The archive may still have records that the source lacks.
        MirrorPhase::Cutting => Some("a resync was interrupted: run it again".to_owned()),
        _ => None,
    }
}

pub(super) fn parse_link(saved: &Value) -> Option<MirrorLink> {
    let origin = saved["origin"].as_str()?.to_owned();
    let complete_at = Timestamp(saved["complete_at"].as_i64()?);
    let mut link = MirrorLink::new(
        saved["name"].as_str()?,
        TopicId::parse(saved["source_id"].as_str()?)?,
        origin,
        complete_at,
    );
    if let Some(note) = saved["stopped"].as_str() {
        link.phase = MirrorPhase::Stopped;
        link.note = LinkNote::from_stored(note);
    }
    let partitions = saved["partitions"].as_array()?.iter();
    let partitions = partitions.map(|partition| {
        Some(LinkedPartition {
            start: Offset::checked(partition[0].as_i64()?)?,
            term: Term::new(partition[1].as_u64()?),
            end: None,
        })
    });
    link.partitions = partitions.collect::<Option<_>>()?;
    Some(link)
}

/// The record that makes a restored topic a mirror again, if its mirror exists.
pub(super) fn link_record(
    decider: &Decider<'_>,
    topic: &SurveyedTopic,
    now: Timestamp,
) -> Option<MetadataRecord> {
    let mut link = topic
        .link
        .clone()
        .filter(|link| decider.image.mirror(&link.mirror).is_some())?;
    if !topic.is_archived {
        // The topic is restored without records, so its initial copy starts again.
        link.complete_at = now;
    }
    Some(MetadataRecord::link(topic.id, Some(&Arc::new(link))))
}
