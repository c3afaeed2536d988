//! Reads everything that `klamm migrate check` judges. It changes nothing at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt};
use klamm_admin_api::mirror::{CheckRequest, Finding, SourceAccess, SurveyRequest};
use klamm_data_plane::clock::Clock;
use klamm_mirror::Definition;
use klamm_mirror::check::{self, Answer, Content, GroupSurvey, Login, Survey, TopicSurvey};
use klamm_model::Offset;
use klamm_protocol::config_codes::BROKER_RESOURCE;
use klamm_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use klamm_protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use klamm_protocol::messages::describe_producers_request::{
    DescribeProducersRequest, TopicRequest,
};
use klamm_protocol::messages::incremental_alter_configs_request::IncrementalAlterConfigsRequest;
use klamm_protocol::messages::list_transactions_request::ListTransactionsRequest;
use klamm_protocol::messages::text_of;
use klamm_protocol::{ErrorCode, OffsetSpec};
use tokio::time::Instant;

use crate::connection::CLIENT_ID;
use crate::error::printable;
use crate::metadata::{Operations, by_topic};
use crate::{Address, Environment, PartitionKey, Source, SourceError, SourceMetadata, TokenIssuer};

/// The requests that run at the same time.
const CONCURRENT_REQUESTS_MAX: usize = 8;
/// The time between the two readings of a rate, at least.
const RATE_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Kafka's `transaction.max.timeout.ms`. A transaction that is silent for longer has lost its coordinator.
const HANGING_MS: i64 = 15 * 60 * 1_000;

/// Runs a part of `klamm migrate check`. The outer error is about the request, the inner one says
/// why the cluster gives no answer.
pub fn check(request: CheckRequest, issuer: TokenIssuer) -> Result<Answer<Vec<Finding>>, String> {
    match request {
        CheckRequest::Survey(request) => check_cluster(*request, issuer),
        CheckRequest::Iam { policies, cluster } => {
            check::iam::findings(&policies, cluster.as_deref()).map(Ok)
        }
    }
}

/// Surveys a cluster, on a runtime of its own.
fn check_cluster(
    request: SurveyRequest,
    issuer: TokenIssuer,
) -> Result<Answer<Vec<Finding>>, String> {
    let source = Source::new(
        &request.source,
        &request.secrets,
        None,
        Environment {
            issuer,
            allows_aws_role: true,
        },
    )?;
    let selector = Definition {
        topics: request.topics,
        exclude: request.exclude,
        ..Definition::default()
    }
    .selector()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    Ok(runtime.map_err(|error| error.to_string())?.block_on(async {
        let mut metadata = to_answer(source.request_metadata(None, Operations::Include).await)?;
        let names = metadata.topics.keys();
        let unselected_topics = names
            .filter(|name| !selector.has_topic(name))
            .cloned()
            .collect();
        metadata.topics.retain(|name, _| selector.has_topic(name));
        let login = login_of(&request.source);
        let survey = source
            .survey(&metadata, unselected_topics, login, request.metrics)
            .await;
        Ok(check::findings(&survey))
    }))
}

fn login_of(access: &SourceAccess) -> Login {
    match (access.mechanism.as_deref(), &access.user) {
        (Some("AWS_MSK_IAM"), _) => Login::Iam,
        (Some("OAUTHBEARER"), _) => Login::Derived,
        (Some(_), Some(user)) if !access.is_delegation_token => Login::User(user.clone()),
        (None, _) if access.certificate.is_none() => Login::User("ANONYMOUS".to_owned()),
        _ => Login::Derived,
    }
}

/// The facts about a partition that its first batch shows.
#[derive(Clone, Default)]
struct PartitionSample {
    has_old_format: bool,
    contents: BTreeSet<Content>,
}

fn to_answer<T>(result: Result<T, SourceError>) -> Answer<T> {
    result.map_err(|error| error.to_string())
}

/// Groups the partitions' answers by topic. A topic gets the first error of its partitions, if there is one.
fn per_topic<T>(
    partitions: &[PartitionKey],
    answers: Vec<Result<T, SourceError>>,
) -> BTreeMap<String, Answer<Vec<T>>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for ((topic, _), answer) in partitions.iter().zip(answers) {
        topics
            .entry(topic.clone())
            .or_default()
            .push(to_answer(answer));
    }
    topics
        .into_iter()
        .map(|(topic, answers)| (topic, answers.into_iter().collect()))
        .collect()
}

impl Source {
    async fn survey(
        &self,
        metadata: &SourceMetadata,
        unselected_topics: Vec<String>,
        login: Login,
        metrics: Option<String>,
    ) -> Survey {
        let connections = join_all(
            metadata
                .brokers
                .values()
                .map(|address| self.connect(address)),
        )
        .await;
        let reached = metadata
            .brokers
            .iter()
            .zip(&connections)
            .find_map(|(broker, connection)| Some((broker, connection.as_ref().ok()?)));
        let broker_settings = match reached {
            Some(((id, address), _)) => to_answer(self.broker_settings(*id, address).await),
            None => Err("no broker is reached".to_owned()),
        };
        let hidden_settings = match reached {
            Some(((id, address), _)) => to_answer(self.hidden_settings(*id, address).await),
            None => Err("no broker is reached".to_owned()),
        };
        // A refused probe appears in the source's authorizer log, so it is sent only if needed.
        let is_probe_allowed = match &hidden_settings {
            Ok(names) if names.contains(check::OPEN_DEFAULT_SETTING) => {
                self.is_probe_allowed().await
            }
            _ => None,
        };
        let brokers = metadata.brokers.values().zip(&connections);
        Survey {
            login,
            client_id: CLIENT_ID,
            hidden_settings,
            is_probe_allowed,
            unselected_topics,
            brokers: brokers
                .map(|(address, opened)| {
                    (
                        address.to_string(),
                        opened.as_ref().map(drop).map_err(ToString::to_string),
                    )
                })
                .collect(),
            can_fence: reached.is_none_or(|(_, connection)| {
                connection
                    .version::<IncrementalAlterConfigsRequest>()
                    .is_ok()
            }),
            broker_settings,
            topics: self.survey_topics(metadata).await,
            groups: to_answer(self.survey_groups().await),
            transactional_ids: to_answer(self.transactional_ids(metadata).await),
            acls: to_answer(self.acls(None).await),
            users: to_answer(self.users().await.map(|users| users.len())),
            quotas: to_answer(self.quotas().await),
            metrics,
        }
    }

    /// The names of a broker's settings whose values it withholds.
    async fn hidden_settings(
        &self,
        id: i32,
        address: &Address,
    ) -> Result<BTreeSet<String>, SourceError> {
        let broker = DescribeConfigsResource::default()
            .with_resource_type(BROKER_RESOURCE)
            .with_resource_name(text_of(&id.to_string()))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![broker]);
        let response = self.call(address, |_| request).await?;
        let result = response
            .results
            .first()
            .ok_or_else(SourceError::incomplete)?;
        SourceError::check(result.error_code, result.error_message.as_deref())?;
        let hidden = result
            .configs
            .iter()
            .filter(|setting| setting.value.is_none());
        Ok(hidden.map(|setting| printable(&setting.name)).collect())
    }

    /// Whether the user is authorized for a topic that does not exist. Kafka authorizes a request before it looks
    /// for the topic. Unlike Metadata, DescribeConfigs cannot create one.
    async fn is_probe_allowed(&self) -> Option<bool> {
        let answers = self
            .settings(None, &[check::PROBE_TOPIC.to_owned()])
            .await
            .ok()?;
        match answers
            .get(check::PROBE_TOPIC)?
            .as_ref()
            .map_err(SourceError::code)
        {
            Ok(_) | Err(Some(ErrorCode::UnknownTopicOrPartition)) => Some(true),
            Err(Some(ErrorCode::TopicAuthorizationFailed)) => Some(false),
            Err(_) => None,
        }
    }

    async fn sample(
        &self,
        key: &PartitionKey,
        start: Offset,
        end: Offset,
    ) -> Result<PartitionSample, SourceError> {
        // `read` waits for records, which an empty partition would never return.
        if start >= end {
            return Ok(PartitionSample::default());
        }
        let found = self.read_batch(key, start).await?;
        Ok(PartitionSample {
            has_old_format: found.converted > 0,
            contents: found.batches.iter().flat_map(Content::recognize).collect(),
        })
    }

    /// Samples the first batch of each partition, and groups the results by topic.
    async fn sample_partitions(
        &self,
        keys: &[PartitionKey],
        ends: &[Result<Option<Offset>, SourceError>],
    ) -> BTreeMap<String, Answer<Vec<PartitionSample>>> {
        let starts = self.offsets(keys, OffsetSpec::LogStart).await;
        let bounds = starts.into_iter().zip(ends.iter().cloned());
        let reads = keys.iter().zip(bounds).map(async |(key, (start, end))| {
            self.sample(key, start?.unwrap_or_default(), end?.unwrap_or_default())
                .await
        });
        per_topic(
            keys,
            stream::iter(reads)
                .buffered(CONCURRENT_REQUESTS_MAX)
                .collect()
                .await,
        )
    }

    async fn survey_topics(&self, metadata: &SourceMetadata) -> Vec<TopicSurvey> {
        let topics: Vec<_> = metadata
            .topics
            .iter()
            .filter_map(|(name, topic)| Some((name, topic.as_ref().ok()?)))
            .collect();
        let keys = topics.iter().flat_map(|(name, topic)| {
            (0..)
                .zip(&topic.leaders)
                .map(|(index, _)| ((*name).clone(), index))
        });
        let keys = Vec::from_iter(keys);
        let started_at = Instant::now();
        let ends_before = self.offsets(&keys, OffsetSpec::HighWatermark).await;
        let samples = self.sample_partitions(&keys, &ends_before).await;
        let ends_before = per_topic(&keys, ends_before);
        let hanging = per_topic(&keys, self.have_hanging_transactions(&keys).await);
        let settings = self
            .settings(None, &Vec::from_iter(metadata.topics.keys().cloned()))
            .await;
        let sizes = to_answer(self.sizes(metadata).await);
        tokio::time::sleep_until(started_at + RATE_INTERVAL_MIN).await;
        let seconds = started_at.elapsed().as_secs_f64();
        let ends = per_topic(&keys, self.offsets(&keys, OffsetSpec::HighWatermark).await);
        let surveyed = topics.into_iter().map(|(name, topic)| TopicSurvey {
            name: name.clone(),
            replicas: topic.replicas,
            operations: topic.operations,
            settings: to_answer(
                settings
                    .as_ref()
                    .map_err(Clone::clone)
                    .and_then(|by_name| by_name[name].clone()),
            ),
            has_old_format: samples[name]
                .clone()
                .map(|partitions| partitions.iter().any(|sample| sample.has_old_format)),
            contents: samples[name]
                .iter()
                .flatten()
                .flat_map(|sample| &sample.contents)
                .copied()
                .collect(),
            bytes: sizes
                .as_ref()
                .map_err(Clone::clone)
                .map(|sizes| sizes.get(name).map_or(0, total_bytes)),
            rate: sum_of_offsets(&ends_before[name])
                .and_then(|before| Ok((sum_of_offsets(&ends[name])? - before) / seconds)),
            hanging: hanging[name].clone().map(|partitions| {
                (0..)
                    .zip(partitions)
                    .filter_map(|(index, hangs)| hangs.then_some(index))
                    .collect()
            }),
        });
        surveyed.collect()
    }

    /// The size of the largest replica of each partition.
    async fn sizes(
        &self,
        metadata: &SourceMetadata,
    ) -> Result<BTreeMap<String, BTreeMap<i32, u64>>, SourceError> {
        let mut sizes = BTreeMap::<_, BTreeMap<_, u64>>::new();
        for address in metadata.brokers.values() {
            let response = self
                .call(address, |_| {
                    DescribeLogDirsRequest::default().with_topics(None)
                })
                .await?;
            if response.results.is_empty() {
                return Err(SourceError::Refused(
                    ErrorCode::ClusterAuthorizationFailed,
                    None,
                ));
            }
            for topic in response
                .results
                .iter()
                .flat_map(|directory| &directory.topics)
            {
                for partition in &topic.partitions {
                    let size = sizes
                        .entry(topic.name.to_string())
                        .or_default()
                        .entry(partition.partition_index)
                        .or_default();
                    *size = u64::try_from(partition.partition_size)
                        .unwrap_or(0)
                        .max(*size);
                }
            }
        }
        Ok(sizes)
    }

    async fn have_hanging_transactions(
        &self,
        keys: &[PartitionKey],
    ) -> Vec<Result<bool, SourceError>> {
        let oldest = Clock::start().wall().millis() - HANGING_MS;
        let found = self.call_leaders(keys, async |address, routed| {
            let topics = by_topic(routed.iter().map(|partition| {
                let (topic, index) = &keys[partition.list_index];
                (topic.as_str(), *index)
            }));
            let topics = topics.into_iter().map(|(name, indexes)| {
                TopicRequest::default()
                    .with_name(name)
                    .with_partition_indexes(indexes)
            });
            let response = self
                .call(address, |_| {
                    DescribeProducersRequest::default().with_topics(topics.collect())
                })
                .await?;
            let partitions = response.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(move |partition| (topic, partition))
            });
            let results = partitions.map(|(topic, partition)| {
                let hangs = partition.active_producers.iter().any(|producer| {
                    producer.current_txn_start_offset >= 0 && producer.last_timestamp < oldest
                });
                (
                    (topic.name.to_string(), partition.partition_index),
                    SourceError::check(partition.error_code, None).map(|()| hangs),
                )
            });
            Ok(results.collect())
        });
        found.await
    }

    async fn survey_groups(&self) -> Result<Vec<GroupSurvey>, SourceError> {
        let surveys = self
            .groups()
            .await?
            .into_iter()
            .map(async |listed| GroupSurvey {
                side: match listed.kind.as_str() {
                    "share" => Ok(Default::default()),
                    _ => to_answer(self.group(&listed.id, Some(&listed)).await),
                },
                id: printable(&listed.id),
                kind: listed.kind,
                protocol: listed.protocol,
            });
        Ok(stream::iter(surveys)
            .buffered(CONCURRENT_REQUESTS_MAX)
            .collect()
            .await)
    }

    async fn transactional_ids(
        &self,
        metadata: &SourceMetadata,
    ) -> Result<Vec<String>, SourceError> {
        let mut ids = Vec::new();
        for address in metadata.brokers.values() {
            let response = self
                .call(address, |_| ListTransactionsRequest::default())
                .await?;
            SourceError::check(response.error_code, None)?;
            ids.extend(
                response
                    .transaction_states
                    .iter()
                    .map(|transaction| printable(&transaction.transactional_id)),
            );
        }
        Ok(ids)
    }
}

fn total_bytes(partition_sizes: &BTreeMap<i32, u64>) -> u64 {
    partition_sizes
        .values()
        .copied()
        .fold(0, u64::saturating_add)
}

fn sum_of_offsets(offsets: &Answer<Vec<Option<Offset>>>) -> Answer<f64> {
    let offsets = offsets.as_ref().map_err(Clone::clone)?;
    Ok(offsets
        .iter()
        .flatten()
        .map(|offset| offset.get() as f64)
        .sum())
}
