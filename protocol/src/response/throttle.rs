//! Sets how long the client should wait before its next request (KIP-124, KIP-219).

use super::Response;

impl Response {
    /// Tells the client for how many milliseconds its connection is muted. Ignored if the API
    /// (SaslHandshake, SaslAuthenticate, DescribeQuorum, WriteTxnMarkers) or the version has no such
    /// field; the client then just gets its next answer late.
    pub fn set_throttle_time_ms(&mut self, millis: i32) {
        let field = match self {
            Self::Produce(message) => &mut message.throttle_time_ms,
            Self::Fetch(message) => &mut message.throttle_time_ms,
            Self::ListOffsets(message) => &mut message.throttle_time_ms,
            Self::Metadata(message) => &mut message.throttle_time_ms,
            Self::OffsetCommit(message) => &mut message.throttle_time_ms,
            Self::OffsetFetch(message) => &mut message.throttle_time_ms,
            Self::FindCoordinator(message) => &mut message.throttle_time_ms,
            Self::JoinGroup(message) => &mut message.throttle_time_ms,
            Self::Heartbeat(message) => &mut message.throttle_time_ms,
            Self::LeaveGroup(message) => &mut message.throttle_time_ms,
            Self::SyncGroup(message) => &mut message.throttle_time_ms,
            Self::DescribeGroups(message) => &mut message.throttle_time_ms,
            Self::ListGroups(message) => &mut message.throttle_time_ms,
            Self::ConsumerGroupHeartbeat(message) => &mut message.throttle_time_ms,
            Self::ConsumerGroupDescribe(message) => &mut message.throttle_time_ms,
            Self::ShareFetch(message) => &mut message.throttle_time_ms,
            Self::ShareAcknowledge(message) => &mut message.throttle_time_ms,
            Self::StreamsGroupHeartbeat(message) => &mut message.throttle_time_ms,
            Self::StreamsGroupDescribe(message) => &mut message.throttle_time_ms,
            Self::DescribeShareGroupOffsets(message) => &mut message.throttle_time_ms,
            Self::ShareGroupHeartbeat(message) => &mut message.throttle_time_ms,
            Self::ShareGroupDescribe(message) => &mut message.throttle_time_ms,
            Self::AlterShareGroupOffsets(message) => &mut message.throttle_time_ms,
            Self::DeleteShareGroupOffsets(message) => &mut message.throttle_time_ms,
            Self::DeleteGroups(message) => &mut message.throttle_time_ms,
            Self::ApiVersions(message) => &mut message.throttle_time_ms,
            Self::CreateTopics(message) => &mut message.throttle_time_ms,
            Self::DeleteTopics(message) => &mut message.throttle_time_ms,
            Self::DeleteRecords(message) => &mut message.throttle_time_ms,
            Self::InitProducerId(message) => &mut message.throttle_time_ms,
            Self::OffsetForLeaderEpoch(message) => &mut message.throttle_time_ms,
            Self::AddPartitionsToTxn(message) => &mut message.throttle_time_ms,
            Self::AddOffsetsToTxn(message) => &mut message.throttle_time_ms,
            Self::EndTxn(message) => &mut message.throttle_time_ms,
            Self::TxnOffsetCommit(message) => &mut message.throttle_time_ms,
            Self::DescribeAcls(message) => &mut message.throttle_time_ms,
            Self::CreateAcls(message) => &mut message.throttle_time_ms,
            Self::DeleteAcls(message) => &mut message.throttle_time_ms,
            Self::DescribeConfigs(message) => &mut message.throttle_time_ms,
            Self::AlterConfigs(message) => &mut message.throttle_time_ms,
            Self::AlterReplicaLogDirs(message) => &mut message.throttle_time_ms,
            Self::DescribeLogDirs(message) => &mut message.throttle_time_ms,
            Self::CreatePartitions(message) => &mut message.throttle_time_ms,
            Self::CreateDelegationToken(message) => &mut message.throttle_time_ms,
            Self::RenewDelegationToken(message) => &mut message.throttle_time_ms,
            Self::ExpireDelegationToken(message) => &mut message.throttle_time_ms,
            Self::DescribeDelegationToken(message) => &mut message.throttle_time_ms,
            Self::ElectLeaders(message) => &mut message.throttle_time_ms,
            Self::IncrementalAlterConfigs(message) => &mut message.throttle_time_ms,
            Self::AlterPartitionReassignments(message) => &mut message.throttle_time_ms,
            Self::ListPartitionReassignments(message) => &mut message.throttle_time_ms,
            Self::OffsetDelete(message) => &mut message.throttle_time_ms,
            Self::DescribeClientQuotas(message) => &mut message.throttle_time_ms,
            Self::AlterClientQuotas(message) => &mut message.throttle_time_ms,
            Self::DescribeUserScramCredentials(message) => &mut message.throttle_time_ms,
            Self::AlterUserScramCredentials(message) => &mut message.throttle_time_ms,
            Self::UpdateFeatures(message) => &mut message.throttle_time_ms,
            Self::DescribeCluster(message) => &mut message.throttle_time_ms,
            Self::DescribeProducers(message) => &mut message.throttle_time_ms,
            Self::UnregisterBroker(message) => &mut message.throttle_time_ms,
            Self::DescribeTransactions(message) => &mut message.throttle_time_ms,
            Self::ListTransactions(message) => &mut message.throttle_time_ms,
            Self::GetTelemetrySubscriptions(message) => &mut message.throttle_time_ms,
            Self::PushTelemetry(message) => &mut message.throttle_time_ms,
            Self::ListConfigResources(message) => &mut message.throttle_time_ms,
            Self::DescribeTopicPartitions(message) => &mut message.throttle_time_ms,
            Self::SaslHandshake(_)
            | Self::SaslAuthenticate(_)
            | Self::DescribeQuorum(_)
            | Self::WriteTxnMarkers(_) => return,
        };
        *field = millis;
    }
}
