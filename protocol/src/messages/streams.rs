//! The messages of streams groups, in versions 0 and 1.

use kafka_protocol::protocol::StrBytes;

use crate::wire::field::structs;

structs! {
    /// StreamsGroupHeartbeat.
    StreamsGroupHeartbeatRequest {
        group_id: StrBytes,
        member_id: StrBytes,
        member_epoch: i32,
        endpoint_information_epoch: i32,
        instance_id: Option<StrBytes>,
        rack_id: Option<StrBytes>,
        rebalance_timeout_ms: i32,
        topology: Option<Topology>,
        active_tasks: Option<Vec<TaskIds>>,
        standby_tasks: Option<Vec<TaskIds>>,
        warmup_tasks: Option<Vec<TaskIds>>,
        process_id: Option<StrBytes>,
        user_endpoint: Option<Endpoint>,
        client_tags: Option<Vec<KeyValue>>,
        task_offsets: Option<Vec<TaskOffset>>,
        task_end_offsets: Option<Vec<TaskOffset>>,
        shutdown_application: bool,
    }
    /// The topology of a member that joins.
    Topology {
        epoch: i32,
        subtopologies: Vec<Subtopology>,
    }
    /// A part of that topology.
    Subtopology {
        subtopology_id: StrBytes,
        source_topics: Vec<StrBytes>,
        source_topic_regex: Vec<StrBytes>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_sink_topics: Vec<StrBytes>,
        repartition_source_topics: Vec<TopicInfo>,
        copartition_groups: Vec<CopartitionGroup>,
    }
    /// Sources that are joined, as places in their lists.
    CopartitionGroup {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
    }
    /// A topic that the broker creates.
    TopicInfo {
        name: StrBytes,
        partitions: i32,
        replication_factor: i16,
        topic_configs: Vec<KeyValue>,
    }
    /// A setting or a tag.
    KeyValue {
        key: StrBytes,
        value: StrBytes,
    }
    /// The address of an instance.
    Endpoint {
        host: StrBytes,
        port: u16,
    }
    /// How much state a task has.
    TaskOffset {
        subtopology_id: StrBytes,
        partition: i32,
        offset: i64,
    }
    /// Tasks of one subtopology.
    TaskIds {
        subtopology_id: StrBytes,
        partitions: Vec<i32>,
    }

    /// The response to StreamsGroupHeartbeat.
    StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        member_id: StrBytes,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        acceptable_recovery_lag_legacy: i32 => ..1,
        task_offset_interval_ms: i32,
        acceptable_recovery_lag: i64 => 1..,
        status: Option<Vec<Status>>,
        active_tasks: Option<Vec<TaskIds>>,
        standby_tasks: Option<Vec<TaskIds>>,
        warmup_tasks: Option<Vec<TaskIds>>,
        topology_description_required: bool => 1..,
        endpoint_information_epoch: i32,
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>,
    }
    /// Something that the member has to know.
    Status {
        status_code: i8,
        status_detail: StrBytes,
    }
    /// The partitions whose state one member has.
    EndpointToPartitions {
        user_endpoint: Endpoint,
        active_partitions: Vec<TopicPartitions>,
        standby_partitions: Vec<TopicPartitions>,
    }
    /// Partitions of one topic.
    TopicPartitions {
        topic: StrBytes,
        partitions: Vec<i32>,
    }

    /// StreamsGroupDescribe.
    StreamsGroupDescribeRequest {
        group_ids: Vec<StrBytes>,
        include_authorized_operations: bool,
        include_topology_description: bool => 1..,
    }
    /// The response to StreamsGroupDescribe.
    StreamsGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedGroup>,
    }
    /// A group of that response.
    DescribedGroup {
        error_code: i16,
        error_message: Option<StrBytes>,
        group_id: StrBytes,
        group_state: StrBytes,
        group_epoch: i32,
        assignment_epoch: i32,
        topology: Option<DescribedTopology>,
        members: Vec<Member>,
        authorized_operations: i32,
        topology_description: Option<TopologyDescription> => 1..,
        topology_description_status: i8 => 1..,
        assignor_name: Option<StrBytes> => 1..,
    }
    /// The topology of a group.
    DescribedTopology {
        epoch: i32,
        subtopologies: Option<Vec<DescribedSubtopology>>,
    }
    /// A part of that topology.
    DescribedSubtopology {
        subtopology_id: StrBytes,
        source_topics: Vec<StrBytes>,
        repartition_sink_topics: Vec<StrBytes>,
        state_changelog_topics: Vec<TopicInfo>,
        repartition_source_topics: Vec<TopicInfo>,
    }
    /// The processors of a topology. Like Kafka without a plugin, Klamm never sends them.
    TopologyDescription {}
    /// A member of a group.
    Member {
        member_id: StrBytes,
        member_epoch: i32,
        instance_id: Option<StrBytes>,
        rack_id: Option<StrBytes>,
        client_id: StrBytes,
        client_host: StrBytes,
        topology_epoch: i32,
        process_id: StrBytes,
        user_endpoint: Option<Endpoint>,
        client_tags: Vec<KeyValue>,
        task_offsets: Vec<TaskOffset>,
        task_end_offsets: Vec<TaskOffset>,
        assignment: Assignment,
        target_assignment: Assignment,
        is_classic: bool,
    }
    /// Tasks by their roles.
    Assignment {
        active_tasks: Vec<TaskIds>,
        standby_tasks: Vec<TaskIds>,
        warmup_tasks: Vec<TaskIds>,
    }
}
