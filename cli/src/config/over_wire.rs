//! The settings that librdkafka cannot reach: those of groups, cluster-wide defaults, and log levels.

use std::fmt;

use klamm_protocol::config_codes::{
    BROKER_RESOURCE, GROUP_RESOURCE, LOGGER_RESOURCE, TOPIC_RESOURCE, operation_for,
};
use klamm_protocol::foreign::ForeignRequest;
use klamm_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use klamm_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use klamm_protocol::messages::{StrBytes, text_of};

use super::{AnyResource, Resource, SettingRow};
use crate::error::CliError;
use crate::native::settings::Change;
use crate::wire::{WireClient, check, only};

/// The sources of a value, indexed by Kafka's number for them.
const SOURCES: [&str; 9] = [
    "unknown",
    "topic",
    "broker",
    "all brokers",
    "broker's start",
    "default",
    "logger",
    "client metrics",
    "group",
];

pub(super) enum WireResource {
    Group(String),
    AllBrokers,
    /// The log levels of the broker with this id.
    Logger(i32),
}

impl WireResource {
    pub(super) fn describe(
        &self,
        client: &mut WireClient<'_>,
    ) -> Result<Vec<SettingRow>, CliError> {
        let subject = format!("settings of {self}");
        let resource = DescribeConfigsResource::default()
            .with_resource_type(self.code())
            .with_resource_name(self.name())
            .with_configuration_keys(None);
        let response = self.call(
            client,
            &DescribeConfigsRequest::default().with_resources(vec![resource]),
        )?;
        let result = only(&subject, response.results)?;
        check(&subject, result.error_code, result.error_message.as_deref())?;
        let mut rows = Vec::new();
        for config in result.configs {
            let source = usize::try_from(config.config_source)
                .ok()
                .and_then(|code| SOURCES.get(code).copied());
            rows.push(SettingRow {
                name: config.name.to_string(),
                value: config.value.as_deref().map(str::to_owned),
                source: source.unwrap_or("unknown"),
                default: source == Some("default"),
                read_only: config.read_only,
                sensitive: config.is_sensitive,
            });
        }
        rows.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(rows)
    }

    pub(super) fn alter(
        &self,
        client: &mut WireClient<'_>,
        changes: &[Change],
    ) -> Result<(), CliError> {
        let subject = format!("settings of {self}");
        let request = alter_request(self.code(), self.name(), changes);
        let response = self.call(client, &request)?;
        let result = only(&subject, response.responses)?;
        check(&subject, result.error_code, result.error_message.as_deref())
    }

    fn call<R: ForeignRequest>(
        &self,
        client: &mut WireClient<'_>,
        request: &R,
    ) -> Result<R::Response, CliError> {
        match self {
            Self::Logger(broker) => client.call(*broker, request),
            Self::Group(_) | Self::AllBrokers => client.call_any(request),
        }
    }

    fn code(&self) -> i8 {
        match self {
            Self::Group(_) => GROUP_RESOURCE,
            Self::AllBrokers => BROKER_RESOURCE,
            Self::Logger(_) => LOGGER_RESOURCE,
        }
    }

    fn name(&self) -> StrBytes {
        match self {
            Self::Group(name) => text_of(name),
            Self::AllBrokers => text_of(""),
            Self::Logger(broker) => text_of(&broker.to_string()),
        }
    }
}

/// Why the changes should be refused, although brokers accept them.
///
/// Only Klamm's brokers say so. Invalid changes are left to the request that makes them.
pub(super) fn refusal(
    client: &mut WireClient<'_>,
    resource: &AnyResource,
    changes: &[Change],
) -> Result<Option<String>, CliError> {
    let request = match resource {
        AnyResource::Native(Resource::Topic(name)) => {
            alter_request(TOPIC_RESOURCE, text_of(name), changes)
        }
        AnyResource::Native(Resource::Broker(id)) => {
            alter_request(BROKER_RESOURCE, text_of(&id.to_string()), changes)
        }
        AnyResource::Wire(resource) => alter_request(resource.code(), resource.name(), changes),
    };
    let response = client.call_any(&request.with_validate_only(true))?;
    let result = only(&format!("settings of {resource}"), response.responses)?;
    let text = result.error_message.map(|text| text.to_string());
    Ok(text.filter(|text| result.error_code == 0 && !text.is_empty()))
}

fn alter_request(kind: i8, name: StrBytes, changes: &[Change]) -> IncrementalAlterConfigsRequest {
    let config = |key: &str, value: Option<StrBytes>| {
        AlterableConfig::default()
            .with_name(text_of(key))
            .with_config_operation(operation_for(value.as_ref()))
            .with_value(value)
    };
    let configs = changes.iter().map(|change| match change {
        Change::Set { key, value } => config(key, Some(text_of(value))),
        Change::Unset { key } => config(key, None),
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(name)
        .with_configs(configs.collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

impl fmt::Display for WireResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(name) => write!(f, "group {name}"),
            Self::AllBrokers => write!(f, "all brokers"),
            Self::Logger(broker) => write!(f, "logger {broker}"),
        }
    }
}
