//! The topics that a Metadata request asks for, and which of them the client may see or create.

use std::collections::BTreeSet;

use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::lost_cluster;
use klamm_metadata::MetadataImage;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::TopicName;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use klamm_protocol::messages::metadata_response::MetadataResponseTopic;
use klamm_protocol::messages::{self, topic_id_of};

use crate::handler::call::Call;

/// The first version in which an empty list of topics means none, and null means all. Before, an
/// empty list means all.
const NULL_IS_ALL_FROM: i16 = 1;
/// The first version in which the client decides whether unknown topics may be created. Before,
/// they always may.
const CREATION_FLAG_FROM: i16 = 4;

/// The topics of a Metadata request, with the client's permissions for them.
pub(super) struct MetadataQuery {
    /// Without duplicates, as Kafka returns them; `None` stands for all topics.
    pub(super) topics: Option<Vec<AskedTopic>>,
    /// Topics to create before the response is sent, so that it can name a leader: some clients give
    /// up on a topic that has none.
    pub(super) missing: Vec<TopicName>,
}

/// One topic of a request.
pub(super) struct AskedTopic {
    pub(super) topic: MetadataRequestTopic,
    /// The response, if the topic must not be looked up any more.
    pub(super) refused: Option<MetadataResponseTopic>,
}

/// Whether a request creates unknown topics.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Creation {
    Never,
    /// If the client may create this topic.
    OfPermitted,
    OfAny,
}

impl MetadataQuery {
    /// Takes the topics out of a request, and checks the permissions for them.
    pub(super) fn new(call: &Call, request: &mut MetadataRequest) -> Self {
        let named = request.topics.take();
        let named = named.filter(|topics| call.version() >= NULL_IS_ALL_FROM || !topics.is_empty());
        let creation = Creation::of(call, request);
        let image = call.broker.shard.image();
        let mut missing = Vec::new();
        let topics = named.map(|topics| {
            let topics = once(topics).into_iter().map(|topic| {
                let checked = match name_of(&topic) {
                    Some(name) => check_name(call, &image, name, creation),
                    None => check_id(call, &image, topic.topic_id).map(|()| None),
                };
                let refused = checked.map(|name| missing.extend(name)).err();
                AskedTopic { topic, refused }
            });
            topics.collect()
        });
        Self { topics, missing }
    }
}

impl Creation {
    fn of(call: &Call, request: &MetadataRequest) -> Self {
        let is_wanted = call.version() < CREATION_FLAG_FROM || request.allow_auto_topic_creation;
        if !is_wanted || !call.broker.shard.config().topics.auto_create {
            return Self::Never;
        }
        match call.rights.shows(Operation::Create, Resource::CLUSTER) {
            true => Self::OfAny,
            false => Self::OfPermitted,
        }
    }
}

/// The name of a requested topic; `None` if it is requested by id. Beside an id, the Java client
/// sends an empty name.
pub(super) fn name_of(topic: &MetadataRequestTopic) -> Option<&messages::TopicName> {
    topic.name.as_ref().filter(|_| topic.topic_id.is_nil())
}

/// Removes duplicates.
fn once(mut topics: Vec<MetadataRequestTopic>) -> Vec<MetadataRequestTopic> {
    let mut seen = BTreeSet::new();
    topics.retain(|topic| seen.insert((name_of(topic).cloned(), topic.topic_id)));
    topics
}

/// Checks the permissions for a topic by name, and returns its name if it has to be created. The
/// response to a client that may not describe the topic does not depend on whether it exists.
fn check_name(
    call: &Call,
    image: &MetadataImage,
    name: &messages::TopicName,
    creation: Creation,
) -> Result<Option<TopicName>, MetadataResponseTopic> {
    let rights = &call.rights;
    let resource = Resource::topic(name);
    let refused = |error: ErrorCode| {
        MetadataResponseTopic::default()
            .with_error_code(error.code())
            .with_name(Some(name.clone()))
    };
    rights
        .check(Operation::Describe, resource)
        .map_err(refused)?;
    if creation == Creation::Never || image.topic(name).is_some() {
        return Ok(None);
    }
    let valid = TopicName::new(name).ok();
    if creation == Creation::OfPermitted {
        let is_internal = valid.as_ref().is_some_and(TopicName::is_internal);
        rights
            .check(Operation::Create, resource)
            .map_err(|error| refused(error).with_is_internal(is_internal))?;
    }
    Ok(valid)
}

/// Checks the permission for a topic by id. The response does not tell its name to a client that may
/// not describe it.
fn check_id(
    call: &Call,
    image: &MetadataImage,
    id: messages::Uuid,
) -> Result<(), MetadataResponseTopic> {
    let Some(topic) = image.topic_by_id(topic_id_of(id)) else {
        return Err(unknown_id(&call.broker.shard, id));
    };
    let resource = Resource::topic(topic.name.as_str());
    let permitted = call.rights.check(Operation::Describe, resource);
    permitted.map_err(|error| without_name(id, error))
}

/// The response for an id that no topic has.
pub(super) fn unknown_id(shard: &Shard, id: messages::Uuid) -> MetadataResponseTopic {
    match lost_cluster::is_awaited(shard) {
        true => without_name(id, ErrorCode::LeaderNotAvailable),
        false => without_name(id, ErrorCode::UnknownTopicId),
    }
}

fn without_name(id: messages::Uuid, error: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_name(None)
        .with_topic_id(id)
}
