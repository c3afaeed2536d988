//! Responses to requests that fail as a whole, such as those that a client may not send. They are
//! those of Kafka's `getErrorResponse`.
//!
//! Most messages have one error code for the whole response. Others repeat the error for everything
//! that the request names. Few versions have a place for the text.

use std::collections::BTreeSet;

use kafka_protocol::messages as kafka;
use kafka_protocol::protocol::StrBytes;

use crate::messages::WriteTxnMarkersRequest;
use crate::response::Response;

/// A request that can fail as a whole.
pub trait RefusableRequest {
    /// The response with this error code, and a text for people. Everything that the request names
    /// has the same error.
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response;
}

impl RefusableRequest for kafka::DescribeAclsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        let response = kafka::DescribeAclsResponse::default();
        response
            .with_error_code(code)
            .with_error_message(text)
            .into()
    }
}

impl RefusableRequest for kafka::CreateAclsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        let result = kafka::create_acls_response::AclCreationResult::default()
            .with_error_code(code)
            .with_error_message(text);
        let results = vec![result; self.creations.len()];
        kafka::CreateAclsResponse::default()
            .with_results(results)
            .into()
    }
}

impl RefusableRequest for kafka::DeleteAclsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        let result = kafka::delete_acls_response::DeleteAclsFilterResult::default()
            .with_error_code(code)
            .with_error_message(text);
        let results = vec![result; self.filters.len()];
        kafka::DeleteAclsResponse::default()
            .with_filter_results(results)
            .into()
    }
}

impl RefusableRequest for kafka::AlterReplicaLogDirsRequest {
    fn refuse(&self, code: i16, _text: Option<StrBytes>) -> Response {
        use kafka::alter_replica_log_dirs_response::{
            AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
        };
        let topics = self.dirs.iter().flat_map(|dir| &dir.topics);
        let results = topics.map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                AlterReplicaLogDirPartitionResult::default()
                    .with_partition_index(*partition)
                    .with_error_code(code)
            });
            AlterReplicaLogDirTopicResult::default()
                .with_topic_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        kafka::AlterReplicaLogDirsResponse::default()
            .with_results(results.collect())
            .into()
    }
}

impl RefusableRequest for WriteTxnMarkersRequest {
    fn refuse(&self, code: i16, _text: Option<StrBytes>) -> Response {
        use kafka::write_txn_markers_response::{
            WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
        };
        let markers = self.markers.iter().map(|marker| {
            let topics = marker.topics.iter().map(|(name, partitions)| {
                let partitions = partitions.iter().map(|partition| {
                    WritableTxnMarkerPartitionResult::default()
                        .with_partition_index(*partition)
                        .with_error_code(code)
                });
                WritableTxnMarkerTopicResult::default()
                    .with_name(name.clone().into())
                    .with_partitions(partitions.collect())
            });
            WritableTxnMarkerResult::default()
                .with_producer_id(marker.producer_id.into())
                .with_topics(topics.collect())
        });
        kafka::WriteTxnMarkersResponse::default()
            .with_markers(markers.collect())
            .into()
    }
}

impl RefusableRequest for kafka::DescribeLogDirsRequest {
    fn refuse(&self, code: i16, _text: Option<StrBytes>) -> Response {
        kafka::DescribeLogDirsResponse::default()
            .with_error_code(code)
            .into()
    }
}

impl RefusableRequest for kafka::ElectLeadersRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        use kafka::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
        let topics = self.topic_partitions.iter().flatten();
        let results = topics.map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                PartitionResult::default()
                    .with_partition_id(*partition)
                    .with_error_code(code)
                    .with_error_message(text.clone())
            });
            ReplicaElectionResult::default()
                .with_topic(topic.topic.clone())
                .with_partition_result(partitions.collect())
        });
        kafka::ElectLeadersResponse::default()
            .with_error_code(code)
            .with_replica_election_results(results.collect())
            .into()
    }
}

impl RefusableRequest for kafka::AlterPartitionReassignmentsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        use kafka::alter_partition_reassignments_response::{
            ReassignablePartitionResponse, ReassignableTopicResponse,
        };
        let topics = self.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                ReassignablePartitionResponse::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code)
                    .with_error_message(text.clone())
            });
            ReassignableTopicResponse::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        kafka::AlterPartitionReassignmentsResponse::default()
            .with_responses(topics.collect())
            .with_error_code(code)
            .with_error_message(text)
            .into()
    }
}

impl RefusableRequest for kafka::ListPartitionReassignmentsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        use kafka::list_partition_reassignments_response::{
            OngoingPartitionReassignment, OngoingTopicReassignment,
        };
        let topics = self.topics.iter().flatten().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|partition| {
                OngoingPartitionReassignment::default().with_partition_index(*partition)
            });
            OngoingTopicReassignment::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        kafka::ListPartitionReassignmentsResponse::default()
            .with_topics(topics.collect())
            .with_error_code(code)
            .with_error_message(text)
            .into()
    }
}

impl RefusableRequest for kafka::DescribeClientQuotasRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        kafka::DescribeClientQuotasResponse::default()
            .with_error_code(code)
            .with_error_message(text)
            .with_entries(None)
            .into()
    }
}

impl RefusableRequest for kafka::AlterClientQuotasRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        use kafka::alter_client_quotas_response::{EntityData, EntryData};
        let entries = self.entries.iter().map(|entry| {
            let entity = entry.entity.iter().map(|part| {
                EntityData::default()
                    .with_entity_type(part.entity_type.clone())
                    .with_entity_name(part.entity_name.clone())
            });
            EntryData::default()
                .with_error_code(code)
                .with_error_message(text.clone())
                .with_entity(entity.collect())
        });
        kafka::AlterClientQuotasResponse::default()
            .with_entries(entries.collect())
            .into()
    }
}

impl RefusableRequest for kafka::DescribeUserScramCredentialsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        use kafka::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
        // Kafka leaves out the names.
        let result = DescribeUserScramCredentialsResult::default()
            .with_error_code(code)
            .with_error_message(text.clone());
        let count = self.users.as_ref().map_or(0, Vec::len);
        kafka::DescribeUserScramCredentialsResponse::default()
            .with_error_code(code)
            .with_error_message(text)
            .with_results(vec![result; count])
            .into()
    }
}

impl RefusableRequest for kafka::AlterUserScramCredentialsRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        use kafka::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
        let deleted = self.deletions.iter().map(|deletion| &deletion.name);
        let set = self.upsertions.iter().map(|upsertion| &upsertion.name);
        let users: BTreeSet<_> = deleted.chain(set).collect();
        let results = users.into_iter().map(|user| {
            AlterUserScramCredentialsResult::default()
                .with_user(user.clone())
                .with_error_code(code)
                .with_error_message(text.clone())
        });
        kafka::AlterUserScramCredentialsResponse::default()
            .with_results(results.collect())
            .into()
    }
}

impl RefusableRequest for kafka::DescribeQuorumRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        kafka::DescribeQuorumResponse::default()
            .with_error_code(code)
            .with_error_message(text)
            .into()
    }
}

impl RefusableRequest for kafka::UpdateFeaturesRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        kafka::UpdateFeaturesResponse::default()
            .with_error_code(code)
            .with_error_message(text)
            .into()
    }
}

impl RefusableRequest for kafka::UnregisterBrokerRequest {
    fn refuse(&self, code: i16, text: Option<StrBytes>) -> Response {
        kafka::UnregisterBrokerResponse::default()
            .with_error_code(code)
            .with_error_message(text)
            .into()
    }
}

impl RefusableRequest for kafka::ListConfigResourcesRequest {
    fn refuse(&self, code: i16, _text: Option<StrBytes>) -> Response {
        kafka::ListConfigResourcesResponse::default()
            .with_error_code(code)
            .into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::{Request, sample_frame};
    use crate::{APIS, ErrorCode};

    /// Samples of each version. Some name nothing, so the response has no place for the error.
    const SEEDS: u64 = 8;

    fn refusable(request: &Request) -> Option<&dyn RefusableRequest> {
        macro_rules! any_of {
            ($($api:ident)+) => {
                match request {
                    $(Request::$api(request) => Some(request),)+
                    _ => None,
                }
            };
        }
        any_of! {
            DescribeAcls CreateAcls DeleteAcls AlterReplicaLogDirs DescribeLogDirs ElectLeaders
            AlterPartitionReassignments ListPartitionReassignments DescribeClientQuotas
            AlterClientQuotas DescribeUserScramCredentials AlterUserScramCredentials DescribeQuorum
            UpdateFeatures UnregisterBroker ListConfigResources
        }
    }

    #[test]
    fn every_version_of_a_refusal_has_the_error_and_no_other() {
        let code = ErrorCode::ClusterAuthorizationFailed.code();
        for api in APIS {
            for version in api.min..=api.max {
                let mut is_refusable = false;
                let mut codes = BTreeSet::new();
                for seed in 0..SEEDS {
                    let frame = sample_frame(api.key, version, seed);
                    let (header, request) = Request::decode(frame).expect("samples are valid");
                    let Some(request) = refusable(&request) else {
                        continue;
                    };
                    is_refusable = true;
                    let response = request.refuse(code, Some(StrBytes::from_static_str("no")));
                    response.for_each_error(&mut |found| codes.extend([found]));
                    response
                        .encode(&header)
                        .expect("every version can be encoded");
                }
                let expected = is_refusable.then_some(code);
                assert_eq!(
                    codes,
                    BTreeSet::from_iter(expected),
                    "{} v{version}",
                    api.key
                );
            }
        }
    }
}
