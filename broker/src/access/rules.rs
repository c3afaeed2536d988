//! The permission that each request needs as a whole, as in Kafka's `KafkaApis` and
//! `ControllerApis`.
//!
//! [`need_of`] has a line for each API, so an API without a rule does not compile. A test sends all
//! of them as a user without permissions.

use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::messages::text_of;
use klamm_protocol::{ErrorCode, RefusableRequest, Request, Response};

use super::Rights;

/// What a client needs for a request.
enum Need<'a> {
    /// No permission.
    Nothing,
    /// Permissions for what the request names, which its handler checks.
    OfItems,
    /// This operation on the cluster.
    OnCluster(Operation, &'a dyn RefusableRequest),
}

fn need_of(request: &Request) -> Need<'_> {
    use Need::{Nothing, OfItems, OnCluster};
    use Operation::{Alter, AlterConfigs, Describe, DescribeConfigs};
    match request {
        Request::ApiVersions(_)
        | Request::SaslHandshake(_)
        | Request::SaslAuthenticate(_)
        | Request::DescribeCluster(_)
        | Request::GetTelemetrySubscriptions(_)
        | Request::PushTelemetry(_) => Nothing,
        // Records.
        Request::Produce(_)
        | Request::Fetch(_)
        | Request::ListOffsets(_)
        | Request::OffsetForLeaderEpoch(_)
        | Request::DeleteRecords(_)
        | Request::InitProducerId(_)
        | Request::DescribeProducers(_) => OfItems,
        // Transactions.
        Request::AddPartitionsToTxn(_)
        | Request::AddOffsetsToTxn(_)
        | Request::EndTxn(_)
        | Request::WriteTxnMarkers(_)
        | Request::TxnOffsetCommit(_)
        | Request::DescribeTransactions(_)
        | Request::ListTransactions(_) => OfItems,
        // Groups.
        Request::FindCoordinator(_)
        | Request::JoinGroup(_)
        | Request::SyncGroup(_)
        | Request::Heartbeat(_)
        | Request::LeaveGroup(_)
        | Request::ConsumerGroupHeartbeat(_)
        | Request::ConsumerGroupDescribe(_)
        | Request::ShareGroupHeartbeat(_)
        | Request::ShareGroupDescribe(_)
        | Request::ShareFetch(_)
        | Request::ShareAcknowledge(_)
        | Request::StreamsGroupHeartbeat(_)
        | Request::StreamsGroupDescribe(_)
        | Request::DescribeShareGroupOffsets(_)
        | Request::AlterShareGroupOffsets(_)
        | Request::DeleteShareGroupOffsets(_)
        | Request::OffsetCommit(_)
        | Request::OffsetFetch(_)
        | Request::OffsetDelete(_)
        | Request::DescribeGroups(_)
        | Request::ListGroups(_)
        | Request::DeleteGroups(_) => OfItems,
        // Delegation tokens.
        Request::CreateDelegationToken(_)
        | Request::RenewDelegationToken(_)
        | Request::ExpireDelegationToken(_)
        | Request::DescribeDelegationToken(_) => OfItems,
        // Topics and settings.
        Request::Metadata(_)
        | Request::DescribeTopicPartitions(_)
        | Request::CreateTopics(_)
        | Request::DeleteTopics(_)
        | Request::CreatePartitions(_)
        | Request::DescribeConfigs(_)
        | Request::AlterConfigs(_)
        | Request::IncrementalAlterConfigs(_) => OfItems,
        // The cluster.
        Request::DescribeAcls(request) => OnCluster(Describe, request),
        Request::DescribeLogDirs(request) => OnCluster(Describe, request),
        Request::DescribeQuorum(request) => OnCluster(Describe, request),
        Request::DescribeUserScramCredentials(request) => OnCluster(Describe, request),
        Request::ListPartitionReassignments(request) => OnCluster(Describe, request),
        Request::AlterPartitionReassignments(request) => OnCluster(Alter, request),
        Request::AlterReplicaLogDirs(request) => OnCluster(Alter, request),
        Request::AlterUserScramCredentials(request) => OnCluster(Alter, request),
        Request::CreateAcls(request) => OnCluster(Alter, request),
        Request::DeleteAcls(request) => OnCluster(Alter, request),
        Request::ElectLeaders(request) => OnCluster(Alter, request),
        Request::UnregisterBroker(request) => OnCluster(Alter, request),
        Request::UpdateFeatures(request) => OnCluster(Alter, request),
        Request::DescribeClientQuotas(request) => OnCluster(DescribeConfigs, request),
        Request::ListConfigResources(request) => OnCluster(DescribeConfigs, request),
        Request::AlterClientQuotas(request) => OnCluster(AlterConfigs, request),
    }
}

impl Rights {
    /// The response to a request that the client may not send at all; `None` if a handler has to
    /// respond.
    pub(crate) fn refusal_of(&self, request: &Request) -> Option<Response> {
        let Need::OnCluster(operation, refusable) = need_of(request) else {
            return None;
        };
        if self.allow(operation, Resource::CLUSTER) {
            return None;
        }
        let principal = self.principal();
        let api = request.api_key();
        let text = format!("{principal} needs {operation:?} on the cluster for {api}");
        let error = ErrorCode::ClusterAuthorizationFailed;
        Some(refusable.refuse(error.code(), Some(text_of(&text))))
    }

    /// Whether the client may perform an operation on the whole cluster, and so needs no permission
    /// for single topics. Nothing is reported, because it may have those. In report mode this is no
    /// more than the ACLs say.
    pub(crate) fn holds_on_cluster(&self, operation: Operation) -> bool {
        self.restrictions.as_ref().is_none_or(|restrictions| {
            let principal = self.principal();
            let address = self.address();
            let authorizer = restrictions.authorizer();
            let verdict = authorizer.decide(principal, address, operation, Resource::CLUSTER);
            verdict.is_allowed
        })
    }
}
