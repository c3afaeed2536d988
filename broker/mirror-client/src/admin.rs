//! The settings, ACLs, users and quotas of a source.

use std::collections::BTreeMap;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::topic_config::TIMESTAMP_DIFFERENCE_SETTING;
use klamm_mirror::acls::AclEntry;
use klamm_mirror::copying::{SourceQuota, SourceSettings};
use klamm_mirror::fence::BACKUP_SETTING;
use klamm_mirror::resync::{parse_promotion, promotion_setting};
use klamm_model::{Offset, TopicId};
use klamm_protocol::ErrorCode;
use klamm_protocol::config_codes::{
    BROKER_RESOURCE, GROUP_RESOURCE, SET_ON_GROUP, SET_ON_TOPIC, TOPIC_RESOURCE, operation_for,
};
use klamm_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use klamm_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use klamm_protocol::messages::describe_acls_request::DescribeAclsRequest;
use klamm_protocol::messages::describe_client_quotas_request::DescribeClientQuotasRequest;
use klamm_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use klamm_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use klamm_protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use klamm_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use klamm_protocol::messages::list_config_resources_request::ListConfigResourcesRequest;
use klamm_protocol::messages::text_of;

use crate::error::printable;
use crate::{Address, PartitionKey, Source, SourceError};

/// The settings of each topic or group, or why the source has refused them.
type SettingsByName = BTreeMap<String, Result<SourceSettings, SourceError>>;

/// The value in a filter of ACLs that matches everything.
const ANY: i8 = 1;

/// The first version of DescribeConfigs that lists the values which others override.
const SYNONYMS_FROM: i16 = 1;

/// The most topics in one request.
const TOPICS_AT_ONCE: usize = 500;

fn settings_of(result: &DescribeConfigsResult) -> Result<SourceSettings, SourceError> {
    SourceError::check(result.error_code, result.error_message.as_deref())?;
    let values = result.configs.iter().filter_map(|entry| {
        let value = entry.value.as_ref()?;
        // The backup list is written back to the source, so it must not be shortened. It is never displayed.
        let value = if entry.name.as_str() == BACKUP_SETTING {
            value.to_string()
        } else {
            printable(value)
        };
        Some((printable(&entry.name), value))
    });
    let own = result
        .configs
        .iter()
        .filter(|entry| [SET_ON_TOPIC, SET_ON_GROUP].contains(&entry.config_source));
    let inherited = result
        .configs
        .iter()
        .filter_map(|entry| Some((printable(&entry.name), inherited_value(entry)?)));
    Ok(SourceSettings {
        values: values.collect(),
        own: own.map(|entry| printable(&entry.name)).collect(),
        inherited: inherited.collect(),
    })
}

/// The value that an entry would have without the topic's own settings. Synonyms are in the order of their precedence.
fn inherited_value(entry: &DescribeConfigsResourceResult) -> Option<String> {
    let synonym = entry.synonyms.iter().find(|synonym| {
        // Klamm lists the topic's own difference among the synonyms of both bounds, with another source.
        synonym.source != SET_ON_TOPIC && synonym.name.as_str() != TIMESTAMP_DIFFERENCE_SETTING
    })?;
    Some(printable(synonym.value.as_ref()?))
}

/// The result of a request that describes one resource.
fn only_result(results: &[DescribeConfigsResult]) -> Result<&DescribeConfigsResult, SourceError> {
    results.first().ok_or_else(SourceError::incomplete)
}

fn describe(kind: i8, names: &[String]) -> DescribeConfigsRequest {
    let resource = |name: &String| {
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text_of(name))
            .with_configuration_keys(None)
    };
    DescribeConfigsRequest::default().with_resources(names.iter().map(resource).collect())
}

impl Source {
    /// The effective settings of each topic, according to `broker`, or to any broker if that is `None`.
    pub fn settings<'a>(
        &'a self,
        broker: Option<&'a Address>,
        topics: &'a [String],
    ) -> LocalBoxFuture<'a, Result<SettingsByName, SourceError>> {
        Box::pin(async move { self.settings_of_kind(TOPIC_RESOURCE, broker, topics).await })
    }

    /// The effective settings of each group. Kafka has them since 4.0.
    pub fn group_settings<'a>(
        &'a self,
        groups: &'a [String],
    ) -> LocalBoxFuture<'a, Result<SettingsByName, SourceError>> {
        Box::pin(async move { self.settings_of_kind(GROUP_RESOURCE, None, groups).await })
    }

    /// The complete values that a Klamm source has for a made-up topic. They may contain anything, and must not be displayed.
    pub fn raw_settings<'a>(
        &'a self,
        name: &'a str,
    ) -> LocalBoxFuture<'a, Result<BTreeMap<String, String>, SourceError>> {
        Box::pin(async move {
            let names = [name.to_owned()];
            let response = self.call_any(|_| describe(TOPIC_RESOURCE, &names)).await?;
            let result = only_result(&response.results)?;
            SourceError::check(result.error_code, result.error_message.as_deref())?;
            let mut values: BTreeMap<String, String> = BTreeMap::new();
            // A long value comes in pieces with the same name.
            for entry in &result.configs {
                let value = values.entry(printable(&entry.name)).or_default();
                value.push_str(entry.value.as_deref().unwrap_or_default());
            }
            Ok(values)
        })
    }

    /// The offsets at which a Klamm source was promoted, according to `broker`, or to any broker if that is `None`.
    ///
    /// `own` has the id of each partition's topic here. Partitions that the source had not copied from that topic are left
    /// out of the result.
    pub fn promotions<'a>(
        &'a self,
        broker: Option<&'a Address>,
        own: &'a BTreeMap<PartitionKey, TopicId>,
    ) -> LocalBoxFuture<'a, Result<BTreeMap<PartitionKey, Offset>, SourceError>> {
        Box::pin(async move {
            let mut names_by_topic = BTreeMap::<_, Vec<_>>::new();
            for (topic, index) in own.keys() {
                let names = names_by_topic.entry(topic.clone()).or_default();
                names.push(text_of(&promotion_setting(*index)));
            }
            let topics = Vec::from_iter(names_by_topic.keys().cloned());
            let mut by_topic = BTreeMap::new();
            for chunk in topics.chunks(TOPICS_AT_ONCE) {
                let mut request = describe(TOPIC_RESOURCE, chunk);
                for (resource, topic) in request.resources.iter_mut().zip(chunk) {
                    resource.configuration_keys = names_by_topic.remove(topic);
                }
                let response = match broker {
                    Some(address) => self.call(address, |_| request).await?,
                    None => self.call_any(|_| request.clone()).await?,
                };
                for result in &response.results {
                    by_topic.insert(result.resource_name.to_string(), settings_of(result)?);
                }
            }
            let offsets = own.iter().filter_map(|(key, id)| {
                let (topic, index) = key;
                let value = by_topic.get(topic)?.get(&promotion_setting(*index))?;
                Some((key.clone(), parse_promotion(value, *id)?))
            });
            Ok(offsets.collect())
        })
    }

    /// The groups that have settings of their own, also if they have never run. Kafka lists them since 4.1.
    pub fn configured_groups(&self) -> LocalBoxFuture<'_, Result<Vec<String>, SourceError>> {
        Box::pin(async move {
            let request =
                |_| ListConfigResourcesRequest::default().with_resource_types(vec![GROUP_RESOURCE]);
            let response = self.call_any(request).await?;
            SourceError::check(response.error_code, None)?;
            Ok(response
                .config_resources
                .iter()
                .map(|group| group.resource_name.to_string())
                .collect())
        })
    }

    async fn settings_of_kind(
        &self,
        kind: i8,
        broker: Option<&Address>,
        names: &[String],
    ) -> Result<SettingsByName, SourceError> {
        let mut by_name = BTreeMap::from_iter(
            names
                .iter()
                .map(|name| (name.clone(), Err(SourceError::incomplete()))),
        );
        for chunk in names.chunks(TOPICS_AT_ONCE) {
            let request =
                |version| describe(kind, chunk).with_include_synonyms(version >= SYNONYMS_FROM);
            let response = match broker {
                Some(address) => self.call(address, request).await?,
                None => self.call_any(request).await?,
            };
            for result in &response.results {
                by_name
                    .entry(result.resource_name.to_string())
                    .and_modify(|settings| *settings = settings_of(result));
            }
        }
        Ok(by_name)
    }

    /// The settings that were changed for all brokers while the cluster was running.
    pub fn shared_broker_settings(
        &self,
    ) -> LocalBoxFuture<'_, Result<SourceSettings, SourceError>> {
        Box::pin(async move {
            let all_brokers = [String::new()];
            let response = self
                .call_any(|_| describe(BROKER_RESOURCE, &all_brokers))
                .await?;
            settings_of(only_result(&response.results)?)
        })
    }

    /// The settings of the first broker that shows them; `None` if the mirror's user may not see them.
    pub fn any_broker_settings(
        &self,
    ) -> LocalBoxFuture<'_, Result<Option<SourceSettings>, SourceError>> {
        Box::pin(async move {
            let metadata = self.metadata(Some(&[])).await?;
            let mut failure = SourceError::incomplete();
            for (id, address) in &metadata.brokers {
                match self.broker_settings(*id, address).await {
                    Ok(settings) => return Ok(Some(settings)),
                    Err(SourceError::Refused(..)) => return Ok(None),
                    Err(error) => failure = error,
                }
            }
            Err(failure)
        })
    }

    pub(crate) async fn broker_settings(
        &self,
        id: i32,
        address: &Address,
    ) -> Result<SourceSettings, SourceError> {
        let response = self
            .call(address, |_| describe(BROKER_RESOURCE, &[id.to_string()]))
            .await?;
        settings_of(only_result(&response.results)?)
    }

    /// Gives each topic a value for one setting; `None` removes it. Topics that no longer exist are left out.
    pub fn configure<'a>(
        &'a self,
        setting: &'a str,
        values: &'a [(String, Option<String>)],
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            for chunk in values.chunks(TOPICS_AT_ONCE) {
                let resource = |(topic, value): &(String, Option<String>)| {
                    let change = AlterableConfig::default()
                        .with_name(text_of(setting))
                        .with_value(value.as_deref().map(text_of));
                    let change = change.with_config_operation(operation_for(value.as_ref()));
                    AlterConfigsResource::default()
                        .with_resource_type(TOPIC_RESOURCE)
                        .with_resource_name(text_of(topic))
                        .with_configs(vec![change])
                };
                let request = |_| {
                    IncrementalAlterConfigsRequest::default()
                        .with_resources(chunk.iter().map(resource).collect())
                };
                let results = self.call_any(request).await?.responses;
                let mut existing = results.iter().filter(|result| {
                    result.error_code != ErrorCode::UnknownTopicOrPartition.code()
                });
                existing.try_for_each(|result| {
                    SourceError::check(result.error_code, result.error_message.as_deref())
                })?;
            }
            Ok(())
        })
    }

    /// All ACLs, according to `broker`, or to any broker. Returns `None` if the source has no authorizer.
    pub fn acls<'a>(
        &'a self,
        broker: Option<&'a Address>,
    ) -> LocalBoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(async move {
            let request = |_| {
                let filter = DescribeAclsRequest::default()
                    .with_resource_type_filter(ANY)
                    .with_pattern_type_filter(ANY);
                filter
                    .with_operation(ANY)
                    .with_permission_type(ANY)
                    .with_resource_name_filter(None)
                    .with_principal_filter(None)
                    .with_host_filter(None)
            };
            let response = match broker {
                Some(address) => self.call(address, request).await,
                None => self.call_any(request).await,
            };
            let response = match response {
                Err(SourceError::Unsupported(_)) => return Ok(None),
                Ok(response) if response.error_code == ErrorCode::SecurityDisabled.code() => {
                    return Ok(None);
                }
                response => response?,
            };
            SourceError::check(response.error_code, response.error_message.as_deref())?;
            let acls = response.resources.iter().flat_map(|resource| {
                resource.acls.iter().map(|acl| AclEntry {
                    resource_type: resource.resource_type,
                    pattern_type: resource.pattern_type,
                    name: resource.resource_name.to_string(),
                    principal: acl.principal.to_string(),
                    host: acl.host.to_string(),
                    operation: acl.operation,
                    permission: acl.permission_type,
                })
            });
            Ok(Some(acls.collect()))
        })
    }

    /// Creates ACLs.
    pub fn add_acls<'a>(
        &'a self,
        acls: &'a [AclEntry],
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            if acls.is_empty() {
                return Ok(());
            }
            let creation = |acl: &AclEntry| {
                let resource = AclCreation::default()
                    .with_resource_type(acl.resource_type)
                    .with_resource_pattern_type(acl.pattern_type);
                let named = resource
                    .with_resource_name(text_of(&acl.name))
                    .with_principal(text_of(&acl.principal))
                    .with_host(text_of(&acl.host));
                named
                    .with_operation(acl.operation)
                    .with_permission_type(acl.permission)
            };
            let response = self
                .call_any(|_| {
                    CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect())
                })
                .await?;
            response.results.iter().try_for_each(|result| {
                SourceError::check(result.error_code, result.error_message.as_deref())
            })
        })
    }

    /// Deletes exactly these ACLs.
    pub fn remove_acls<'a>(
        &'a self,
        acls: &'a [AclEntry],
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            if acls.is_empty() {
                return Ok(());
            }
            let filter = |acl: &AclEntry| {
                let text = |text: &str| Some(text_of(text));
                let resource = DeleteAclsFilter::default()
                    .with_resource_type_filter(acl.resource_type)
                    .with_pattern_type_filter(acl.pattern_type);
                let named = resource
                    .with_resource_name_filter(text(&acl.name))
                    .with_principal_filter(text(&acl.principal))
                    .with_host_filter(text(&acl.host));
                named
                    .with_operation(acl.operation)
                    .with_permission_type(acl.permission)
            };
            let response = self
                .call_any(|_| {
                    DeleteAclsRequest::default().with_filters(acls.iter().map(filter).collect())
                })
                .await?;
            response.filter_results.iter().try_for_each(|result| {
                SourceError::check(result.error_code, result.error_message.as_deref())
            })
        })
    }

    /// The names of the users who log in with a password.
    pub fn users(&self) -> LocalBoxFuture<'_, Result<Vec<String>, SourceError>> {
        Box::pin(async move {
            let request = |_| DescribeUserScramCredentialsRequest::default().with_users(None);
            let response = self.call_any(request).await?;
            SourceError::check(response.error_code, response.error_message.as_deref())?;
            let names = response
                .results
                .iter()
                .map(|result| result.user.to_string());
            Ok(names.collect())
        })
    }

    /// All quotas.
    pub fn quotas(&self) -> LocalBoxFuture<'_, Result<Vec<SourceQuota>, SourceError>> {
        Box::pin(async move {
            let response = self
                .call_any(|_| DescribeClientQuotasRequest::default())
                .await?;
            SourceError::check(response.error_code, response.error_message.as_deref())?;
            let quotas = response.entries.iter().flatten().map(|entry| SourceQuota {
                entity: entry
                    .entity
                    .iter()
                    .map(|part| {
                        (
                            part.entity_type.to_string(),
                            part.entity_name.as_ref().map(ToString::to_string),
                        )
                    })
                    .collect(),
                limits: entry
                    .values
                    .iter()
                    .map(|limit| (printable(&limit.key), limit.value))
                    .collect(),
            });
            Ok(quotas.collect())
        })
    }
}
