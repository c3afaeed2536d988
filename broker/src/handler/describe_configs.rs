//! DescribeConfigs (KIP-133): the settings of topics, brokers and groups, and the source of each
//! value.

use klamm_metadata::acl::Operation::DescribeConfigs;
use klamm_metadata::acl::Resource;
use klamm_metadata::{ConfigEntry, ConfigSource, ConfigSynonym, Describer, ResourceKind};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use klamm_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    DescribeConfigsSynonym,
};
use klamm_protocol::messages::text_of;
use klamm_push::OFFERS_RESOURCE;
use klamm_supervisor::push::sharing;

use super::{broker_loggers, permissions, refusal};
use crate::broker::Broker;
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: &DescribeConfigsRequest) {
    let image = call.broker.shard.image();
    let config = call.broker.shard.config();
    let describer = Describer {
        image: &image,
        broker: call.broker.shard.node_id,
        layers: config.layers(&image),
    };
    let results = request.resources.iter().map(|resource| {
        let kind = resource.resource_type;
        let name = &resource.resource_name;
        let is_topic = ResourceKind::from_wire(kind) == Some(ResourceKind::Topic);
        if is_topic && **name == *PORTS {
            return ports(&call.broker, resource);
        }
        if is_topic && **name == *OFFERS_RESOURCE {
            return offers(&call, resource);
        }
        if let Err(error) = permissions::check_settings(&call.rights, DescribeConfigs, kind, name) {
            return denied(resource, error);
        }
        match kind {
            broker_loggers::KIND => broker_loggers::describe(&call.broker, resource),
            _ => result(&describer, request, resource),
        }
    });
    let response = DescribeConfigsResponse::default().with_results(results.collect());
    call.reply(response);
}

/// A name that no topic can have. Its settings are the broker's admin and HTTP ports, so that the
/// command line finds them. Like the addresses in Metadata, they need no permission.
const PORTS: &str = "klamm:ports";

fn ports(broker: &Broker, resource: &DescribeConfigsResource) -> DescribeConfigsResult {
    let ports = broker.web_ports.borrow();
    // The first entry tells a broker without such ports from one that does not know the name.
    let id = [("broker", broker.shard.node_id.0.to_string())];
    read_only(resource, id.iter().chain(&*ports).cloned())
}

/// The longest text before version 4. A longer value is sent as several settings with the same name.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// The push subscriptions for a standby, each as a setting. A client sees those of the topics whose settings it may read.
fn offers(call: &Call, resource: &DescribeConfigsResource) -> DescribeConfigsResult {
    let offers = sharing::offers(&call.broker.shard).into_iter();
    let visible = offers.filter(|(_, offer)| {
        let topic = Resource::topic(&offer.topic);
        call.rights.allow(DescribeConfigs, topic)
    });
    let mut entries = Vec::new();
    for (name, offer) in visible {
        let json = serde_json::to_string(&offer).expect("it has only texts");
        let mut rest = json.as_str();
        while !rest.is_empty() {
            let piece;
            (piece, rest) = rest.split_at(rest.floor_char_boundary(TEXT_BYTES_MAX));
            entries.push((name.clone(), piece.to_owned()));
        }
    }
    read_only(resource, entries.into_iter())
}

fn read_only(
    resource: &DescribeConfigsResource,
    entries: impl Iterator<Item = (impl AsRef<str>, String)>,
) -> DescribeConfigsResult {
    let entries = entries.map(|(name, value)| {
        DescribeConfigsResourceResult::default()
            .with_name(text_of(name.as_ref()))
            .with_value(Some(value.into()))
            .with_read_only(true)
            .with_config_source(ConfigSource::StaticBroker as i8)
    });
    DescribeConfigsResult::default()
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name.clone())
        .with_configs(entries.collect())
}

fn denied(resource: &DescribeConfigsResource, error: ErrorCode) -> DescribeConfigsResult {
    DescribeConfigsResult::default()
        .with_error_code(error.code())
        .with_error_message(Some(text_of(error.message())))
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name.clone())
}

fn result(
    describer: &Describer<'_>,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> DescribeConfigsResult {
    let keys = resource.configuration_keys.iter().flatten();
    let keys: Vec<_> = keys.map(|key| key.to_string()).collect();
    let described = describer.describe(resource.resource_type, &resource.resource_name, &keys);
    let (code, text) = refusal::of_outcome(&described);
    let entries = described.unwrap_or_default();
    DescribeConfigsResult::default()
        .with_error_code(code)
        .with_error_message(text)
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name.clone())
        .with_configs(entries.iter().map(|entry| config(entry, request)).collect())
}

fn config(entry: &ConfigEntry, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let documentation = request
        .include_documentation
        .then(|| text_of(entry.row.sentence));
    let synonyms = if request.include_synonyms {
        entry.synonyms.as_slice()
    } else {
        &[]
    };
    DescribeConfigsResourceResult::default()
        .with_name(text_of(&entry.name))
        .with_value(entry.value.as_deref().map(text_of))
        .with_read_only(entry.read_only)
        .with_config_source(entry.source as i8)
        .with_is_sensitive(entry.row.sensitive)
        .with_config_type(entry.row.kind.wire_code())
        .with_documentation(documentation)
        .with_synonyms(synonyms.iter().map(synonym).collect())
}

fn synonym(synonym: &ConfigSynonym) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym::default()
        .with_name(text_of(&synonym.name))
        .with_value(synonym.value.as_deref().map(text_of))
        .with_source(synonym.source as i8)
}
