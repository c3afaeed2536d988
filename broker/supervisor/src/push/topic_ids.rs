//! Decides whether the positions in a definition belong to the topics that have their names now.
//!
//! A subscription stores a topic's identity, which is the same on a standby and after a `resync`. One from an earlier version
//! has the topic's id in this cluster instead. It keeps that id, because receivers recognize duplicates by it.

use klamm_metadata::{MetadataImage, TopicImage};
use klamm_push::Definition;

/// The topic's identity, and its id in this cluster.
pub(super) fn ids_of(image: &MetadataImage, topic: &TopicImage) -> [String; 2] {
    [image.identity_of(topic.id), topic.id].map(|id| id.to_string())
}

/// Forgets the positions that are for deleted topics. They do not apply to new topics with the same names.
pub(super) fn bind_to_topics(image: &MetadataImage, definition: &mut Definition) {
    if let Some(topic) = image.topic(&definition.options.topic) {
        let ids = ids_of(image, topic);
        let stored = definition.topic_identity.as_ref();
        if !ids.contains(stored.unwrap_or(&definition.topic_id)) {
            definition.topic_identity = None;
            let [identity, _] = ids;
            definition.topic_id = identity;
            definition.starts.clear();
        }
    }
    let dead_letters = definition.options.dead_letters.as_ref();
    let ids = dead_letters.and_then(|name| Some(ids_of(image, image.topic(name)?)));
    if !ids
        .iter()
        .flatten()
        .any(|id| *id == definition.redrive_topic_id)
    {
        definition.redrive_topic_id = ids.map(|[identity, _]| identity).unwrap_or_default();
        definition.redrive_ends.clear();
    }
}
