//! A model of a Kafka cluster with one broker and one topic, as the source of a mirror.
//!
//! It removes duplicates and accepts any first sequence number, as Kafka does. It can compact and truncate its
//! logs, and [answers fetches](fetching) in all the ways that Kafka does.

mod fetching;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use klamm_data_plane::channel::{Listener, Stream};
use klamm_model::{LeaderEpoch, Offset, RecordBatch};
use klamm_protocol::ErrorCode;
use klamm_protocol::config_codes::SET_ON_TOPIC;

use super::super::clients::connection::Connection;
use super::super::network::{CLIENT_PORT, OUTSIDE};
use super::super::regions::Region;
use super::super::world::World;

pub(super) const TOPIC: &str = "copied";
/// The epoch of its leaders.
pub(super) const EPOCH: i32 = 40;
const SIZE_LIMIT: &str = "max.message.bytes";
const DEFAULT_SIZE_LIMIT: &str = "1048588";
/// The size of a transaction marker in Kafka's log.
const MARKER_BYTES: usize = 78;

#[derive(Default)]
pub(super) struct Source {
    pub(super) logs: [RefCell<Vec<RecordBatch>>; 2],
    pub(super) is_compacted: Cell<bool>,
    /// The settings of the topic itself.
    own_settings: RefCell<BTreeMap<String, String>>,
    sessions: fetching::Sessions,
}

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

impl Source {
    pub(super) fn end(&self, index: i32) -> Offset {
        self.logs[index as usize]
            .borrow()
            .last()
            .map_or(Offset::ZERO, RecordBatch::next_offset)
    }

    fn size_limit(&self) -> usize {
        let own = self.own_settings.borrow();
        own.get(SIZE_LIMIT)
            .map_or(DEFAULT_SIZE_LIMIT, String::as_str)
            .parse()
            .expect("the limit is a number")
    }

    /// Gives the topic a size limit of its own.
    pub(super) fn limit_size(&self, bytes: usize) {
        self.own_settings
            .borrow_mut()
            .insert(SIZE_LIMIT.to_owned(), bytes.to_string());
    }

    pub(super) fn own_settings(&self) -> BTreeMap<String, String> {
        self.own_settings.borrow().clone()
    }

    pub(super) fn append(&self, index: i32, mut batch: RecordBatch) -> Result<Offset, ErrorCode> {
        if batch.header().size_bytes() > self.size_limit() {
            return Err(ErrorCode::MessageTooLarge);
        }
        let end = self.end(index);
        let header = *batch.header();
        let mut log = self.logs[index as usize].borrow_mut();
        let mut own = log
            .iter()
            .rev()
            .map(RecordBatch::header)
            .filter(|stored_header| stored_header.producer_id() == header.producer_id())
            .take(5)
            .peekable();
        let expected = own.peek().map(|last| last.last_sequence() + 1);
        if let Some(original) = own.find(|stored_header| {
            (stored_header.base_sequence(), stored_header.last_sequence())
                == (header.base_sequence(), header.last_sequence())
        }) {
            return Ok(original.base_offset());
        }
        if expected.is_some_and(|expected| expected != header.base_sequence()) {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        batch.stamp(end, LeaderEpoch(EPOCH));
        log.push(batch);
        Ok(end)
    }

    /// Accepts connections, until [`World::disconnect`] ends them.
    pub(super) fn listen(self: &Rc<Self>, world: &Rc<World>) {
        let Listener::Simulated(backlog) = world.network.listen(OUTSIDE, CLIENT_PORT) else {
            unreachable!("it is simulated")
        };
        let source = self.clone();
        let own = world.clone();
        world.spawn(async move {
            let mut backlog = backlog.into_inner();
            while let Some((Stream::Simulated(socket), _)) = backlog.recv().await {
                let source = source.clone();
                let world = own.clone();
                let mut connection = Connection::over(Some(socket));
                own.spawn(async move {
                    while let Some(request) = connection.read_frame().await {
                        match source.answer(&world, request).await {
                            Some(response) if response.is_empty() => {}
                            Some(response) => connection.write_frame(&response),
                            None => break,
                        }
                    }
                });
            }
        });
    }

    /// Empty if there is no response; `None` closes the connection.
    async fn answer(&self, world: &World, frame: Bytes) -> Option<BytesMut> {
        async fn with<R: Request>(
            mut frame: Bytes,
            respond: impl AsyncFnOnce(R) -> R::Response,
        ) -> BytesMut {
            let version = i16::from_be_bytes([frame[2], frame[3]]);
            let header = RequestHeader::decode(&mut frame, R::header_version(version))
                .expect("the request is sound");
            let response =
                respond(R::decode(&mut frame, version).expect("the request is sound")).await;
            let mut out = BytesMut::new();
            let header = ResponseHeader::default().with_correlation_id(header.correlation_id);
            header
                .encode(&mut out, R::Response::header_version(version))
                .expect("the request is sound");
            response
                .encode(&mut out, version)
                .expect("the request is sound");
            out
        }
        let mut is_refused = None;
        let response = match ApiKey::try_from(i16::from_be_bytes([frame[0], frame[1]]))
            .expect("the request is sound")
        {
            ApiKey::ApiVersions => with(frame, async |_: ApiVersionsRequest| versions()).await,
            ApiKey::Metadata => with(frame, async |_: MetadataRequest| metadata()).await,
            ApiKey::ListGroups => {
                with(frame, async |_: ListGroupsRequest| {
                    ListGroupsResponse::default()
                })
                .await
            }
            ApiKey::DescribeConfigs => {
                with(frame, async |_: DescribeConfigsRequest| self.settings()).await
            }
            ApiKey::IncrementalAlterConfigs => {
                with(frame, async |request| self.configure(world, &request)).await
            }
            ApiKey::ListOffsets => with(frame, async |request| self.offsets(&request)).await,
            ApiKey::Produce => {
                with(frame, async |request: ProduceRequest| {
                    let acks = request.acks;
                    let response = self.produce(request);
                    is_refused = (acks == 0)
                        .then_some(response.responses[0].partition_responses[0].error_code != 0);
                    response
                })
                .await
            }
            ApiKey::Fetch => with(frame, async |request| self.fetch(world, &request).await).await,
            other => panic!("{other:?} is not served"),
        };
        is_refused.map_or(Some(response), |is_refused| {
            (!is_refused).then(BytesMut::new)
        })
    }

    fn settings(&self) -> DescribeConfigsResponse {
        let policy = if self.is_compacted.get() {
            "compact"
        } else {
            "delete"
        };
        let defaults = [
            (SIZE_LIMIT, DEFAULT_SIZE_LIMIT),
            ("cleanup.policy", policy),
            ("follower.replication.throttled.replicas", ""),
        ];
        let settings = defaults.map(|(name, default)| {
            let entry = DescribeConfigsResourceResult::default().with_name(name.into());
            match self.own_settings.borrow().get(name) {
                Some(own) => entry
                    .with_value(Some(own.clone().into()))
                    .with_config_source(SET_ON_TOPIC),
                None => entry.with_value(Some(default.into())),
            }
        });
        DescribeConfigsResponse::default().with_results(vec![
            DescribeConfigsResult::default()
                .with_resource_name(TOPIC.into())
                .with_configs(settings.into()),
        ])
    }

    fn configure(
        &self,
        world: &World,
        request: &IncrementalAlterConfigsRequest,
    ) -> IncrementalAlterConfigsResponse {
        let change = &request.resources[0].configs[0];
        match &change.value {
            Some(value) => self
                .own_settings
                .borrow_mut()
                .insert(change.name.to_string(), value.to_string()),
            None => self.own_settings.borrow_mut().remove(change.name.as_str()),
        };
        world.note(format!("source: {:?}", self.own_settings()));
        assert!(
            self.size_limit() >= MARKER_BYTES,
            "Kafka would drop markers, and its transactions would hang"
        );
        IncrementalAlterConfigsResponse::default()
            .with_responses(vec![AlterConfigsResourceResponse::default()])
    }

    fn offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let found = request.topics[0].partitions.iter().map(|partition| {
            let offset = if partition.timestamp == -1 {
                self.end(partition.partition_index).get()
            } else {
                0
            };
            ListOffsetsPartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_offset(offset)
        });
        ListOffsetsResponse::default().with_topics(vec![
            ListOffsetsTopicResponse::default()
                .with_name(topic())
                .with_partitions(found.collect()),
        ])
    }

    fn produce(&self, mut request: ProduceRequest) -> ProduceResponse {
        let results = request
            .topic_data
            .remove(0)
            .partition_data
            .into_iter()
            .map(|partition| {
                let response = PartitionProduceResponse::default().with_index(partition.index);
                match self.append(
                    partition.index,
                    RecordBatch::parse(&mut partition.records.expect("the request is sound"))
                        .expect("the request is sound"),
                ) {
                    Ok(offset) => response.with_base_offset(offset.get()),
                    Err(error) => response.with_error_code(error.code()),
                }
            });
        ProduceResponse::default().with_responses(vec![
            TopicProduceResponse::default()
                .with_name(topic())
                .with_partition_responses(results.collect()),
        ])
    }
}

fn versions() -> ApiVersionsResponse {
    use ApiKey::{
        DescribeConfigs, Fetch, IncrementalAlterConfigs, ListGroups, ListOffsets, Metadata, Produce,
    };
    let served = [
        (Metadata, 8),
        (ListGroups, 2),
        (DescribeConfigs, 2),
        (IncrementalAlterConfigs, 0),
        (ListOffsets, 4),
        (Produce, 7),
        (Fetch, 11),
    ];
    ApiVersionsResponse::default().with_api_keys(
        served
            .map(|(api, newest)| {
                ApiVersion::default()
                    .with_api_key(api as i16)
                    .with_max_version(newest)
            })
            .into(),
    )
}

fn metadata() -> MetadataResponse {
    let broker = MetadataResponseBroker::default()
        .with_host(Region::West.address_of(OUTSIDE).to_string().into())
        .with_port(CLIENT_PORT.into());
    let partitions = [0, 1].map(|index| {
        MetadataResponsePartition::default()
            .with_partition_index(index)
            .with_leader_epoch(EPOCH)
            .with_replica_nodes(vec![0.into(); 3])
    });
    let topic = MetadataResponseTopic::default()
        .with_name(Some(topic()))
        .with_partitions(partitions.into());
    MetadataResponse::default()
        .with_cluster_id(Some("source".into()))
        .with_brokers(vec![broker])
        .with_topics(vec![topic])
}
