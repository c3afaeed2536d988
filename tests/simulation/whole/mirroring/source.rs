//! A model of a Kafka cluster with one broker and one topic, as the source of a mirror.
//!
//! It removes duplicates and accepts any first sequence number, as Kafka does. It throttles, cuts responses
//! short, and can compact and truncate its logs.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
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
use tokio::time::sleep;

use super::super::clients::connection::Connection;
use super::super::network::{CLIENT_PORT, OUTSIDE};
use super::super::rules::address_of;
use super::super::world::World;

pub(super) const TOPIC: &str = "copied";
/// The epoch of its leaders.
pub(super) const EPOCH: i32 = 40;

#[derive(Default)]
pub(super) struct Source {
    pub(super) logs: [RefCell<Vec<RecordBatch>>; 2],
    pub(super) is_compacted: Cell<bool>,
    is_fenced: Cell<bool>,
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

    pub(super) fn append(&self, index: i32, mut batch: RecordBatch) -> Result<Offset, ErrorCode> {
        if self.is_fenced.get() {
            return Err(ErrorCode::MessageTooLarge);
        }
        let (end, header) = (self.end(index), *batch.header());
        let mut log = self.logs[index as usize].borrow_mut();
        let mut own = log
            .iter()
            .rev()
            .map(RecordBatch::header)
            .filter(|one| one.producer_id() == header.producer_id())
            .take(5)
            .peekable();
        let expected = own.peek().map(|last| last.last_sequence() + 1);
        if let Some(original) = own.find(|one| {
            (one.base_sequence(), one.last_sequence())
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
        let (source, own) = (self.clone(), world.clone());
        world.spawn(async move {
            let mut backlog = backlog.into_inner();
            while let Some((Stream::Simulated(socket), _)) = backlog.recv().await {
                let (source, world, mut connection) =
                    (source.clone(), own.clone(), Connection::over(Some(socket)));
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
            let (response, mut out) = (
                respond(R::decode(&mut frame, version).expect("the request is sound")).await,
                BytesMut::new(),
            );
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
                    let (acks, response) = (request.acks, self.produce(request));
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
        let settings = [
            (
                "max.message.bytes",
                if self.is_fenced.get() { "0" } else { "1048588" },
            ),
            ("cleanup.policy", policy),
        ];
        let settings = settings.map(|(name, value)| {
            DescribeConfigsResourceResult::default()
                .with_name(name.into())
                .with_value(Some(value.into()))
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
        self.is_fenced
            .set(request.resources[0].configs[0].value.as_deref() == Some("0"));
        world.note(format!("source: fenced {}", self.is_fenced.get()));
        IncrementalAlterConfigsResponse::default()
            .with_responses(vec![AlterConfigsResourceResponse::default()])
    }

    fn offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let found = request.topics[0].partitions.iter().map(|one| {
            let offset = if one.timestamp == -1 {
                self.end(one.partition_index).get()
            } else {
                0
            };
            ListOffsetsPartitionResponse::default()
                .with_partition_index(one.partition_index)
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
            .map(|one| {
                let response = PartitionProduceResponse::default().with_index(one.index);
                match self.append(
                    one.index,
                    RecordBatch::parse(&mut one.records.expect("the request is sound"))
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

    async fn fetch(&self, world: &World, request: &FetchRequest) -> FetchResponse {
        let wanted = &request.topics[0].partitions;
        if wanted
            .iter()
            .all(|one| one.fetch_offset == self.end(one.partition).get())
        {
            sleep(world.millis(0, request.max_wait_ms as u64 / 4)).await;
        }
        let partitions = wanted.iter().map(|one| {
            let (log, end) = (
                self.logs[one.partition as usize].borrow(),
                self.end(one.partition).get(),
            );
            let batches = log
                .iter()
                .filter(|batch| batch.next_offset().get() > one.fetch_offset)
                .take(1 + world.below(20) as usize);
            let mut records: Vec<u8> = batches.clone().flat_map(RecordBatch::to_bytes).collect();
            records.truncate(
                records.len()
                    - if batches.count() > 1 && world.one_in(4) {
                        7
                    } else {
                        0
                    },
            );
            let error = if one.fetch_offset > end {
                ErrorCode::OffsetOutOfRange
            } else {
                ErrorCode::None
            };
            let partition = PartitionData::default()
                .with_partition_index(one.partition)
                .with_error_code(error.code());
            partition
                .with_high_watermark(end)
                .with_log_start_offset(0)
                .with_records(Some(records.into()))
        });
        let response = FetchResponse::default().with_responses(vec![
            FetchableTopicResponse::default()
                .with_topic(topic())
                .with_partitions(partitions.collect()),
        ]);
        response.with_throttle_time_ms(if world.one_in(30) { 300 } else { 0 })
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
        .with_host(address_of(OUTSIDE).to_string().into())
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
