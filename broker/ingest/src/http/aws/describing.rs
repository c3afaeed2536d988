//! Describes a topic as a stream. Agents ask for that before they write.
//!
//! Fields that AWS's API references require, and that mean nothing here, have the values of a new stream.

use klamm_metadata::TopicImage;
use serde::Deserialize;
use serde_json::{Value, json};

use super::shards::{hash_keys, shard_id};
use super::{Exception, invalid, stream_in_arn};

const ACCOUNT: &str = "000000000000";
/// The most shards in a response to `DescribeStream`.
const DESCRIBED_MAX: usize = 100;
/// The most shards in a response to `ListShards`.
const LISTED_MAX: usize = 1_000;

/// The operations, without the word "Describe" or "List".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    DeliveryStream,
    Stream,
    StreamSummary,
    Shards,
}

/// The request fields of all operations that describe a stream.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Question {
    #[serde(alias = "DeliveryStreamName")]
    stream_name: Option<String>,
    #[serde(rename = "StreamARN")]
    stream_arn: Option<String>,
    /// `STREAM/SHARD`, with the last shard of the previous response.
    next_token: Option<String>,
    exclusive_start_shard_id: Option<String>,
    shard_filter: Option<ShardFilter>,
    #[serde(alias = "MaxResults")]
    limit: Option<usize>,
}

/// No shard is ever closed, so only the type `AFTER_SHARD_ID` leaves any out.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ShardFilter {
    shard_id: Option<String>,
}

struct Page {
    shards: Vec<Value>,
    /// The id of the last shard, if more follow.
    continues_after: Option<String>,
}

impl Question {
    pub(super) fn stream(&self) -> Result<&str, Exception> {
        let from_token = self.token().map(|(stream, _)| stream);
        let from_arn = self.stream_arn.as_deref().and_then(stream_in_arn);
        from_token
            .or(self.stream_name.as_deref())
            .or(from_arn)
            .ok_or_else(|| invalid("the name of the stream is missing"))
    }

    fn token(&self) -> Option<(&str, &str)> {
        self.next_token.as_ref()?.split_once('/')
    }

    pub(super) fn answer(&self, subject: Subject, topic: &TopicImage, region: &str) -> Value {
        let name = topic.name.as_str();
        let mut stream = json!({
            "StreamName": name,
            "StreamARN": format!("arn:aws:kinesis:{region}:{ACCOUNT}:stream/{name}"),
            "StreamStatus": "ACTIVE",
            "StreamModeDetails": { "StreamMode": "PROVISIONED" },
            "RetentionPeriodHours": 24,
            "StreamCreationTimestamp": 0,
            "EnhancedMonitoring": [{ "ShardLevelMetrics": [] }],
            "EncryptionType": "NONE",
        });
        match subject {
            Subject::DeliveryStream => {
                json!({ "DeliveryStreamDescription": delivery_stream(name, region) })
            }
            Subject::StreamSummary => {
                stream["OpenShardCount"] = topic.partitions.len().into();
                json!({ "StreamDescriptionSummary": stream })
            }
            Subject::Stream => {
                let page = self.page(topic.partitions.len(), DESCRIBED_MAX);
                stream["HasMoreShards"] = page.continues_after.is_some().into();
                stream["Shards"] = page.shards.into();
                json!({ "StreamDescription": stream })
            }
            Subject::Shards => {
                let page = self.page(topic.partitions.len(), LISTED_MAX);
                let mut list = json!({ "Shards": page.shards });
                if let Some(shard) = page.continues_after {
                    list["NextToken"] = format!("{name}/{shard}").into();
                }
                list
            }
        }
    }

    fn page(&self, partitions: usize, shards_max: usize) -> Page {
        let from_filter = self
            .shard_filter
            .as_ref()
            .and_then(|filter| filter.shard_id.as_deref());
        let after = self
            .token()
            .map(|(_, shard)| shard)
            .or(self.exclusive_start_shard_id.as_deref())
            .or(from_filter);
        let mut later =
            (0..partitions as i32).skip_while(|partition| Some(&*shard_id(*partition)) <= after);
        let count = self.limit.unwrap_or(shards_max).clamp(1, shards_max);
        Page {
            shards: later
                .by_ref()
                .take(count)
                .map(|partition| shard(partition, partitions))
                .collect(),
            continues_after: later.next().map(|next| shard_id(next - 1)),
        }
    }
}

fn shard(partition: i32, partitions: usize) -> Value {
    let keys = hash_keys(partition, partitions);
    json!({
        "ShardId": shard_id(partition),
        "HashKeyRange": { "StartingHashKey": keys.start().to_string(), "EndingHashKey": keys.end().to_string() },
        "SequenceNumberRange": { "StartingSequenceNumber": "0" },
    })
}

fn delivery_stream(name: &str, region: &str) -> Value {
    json!({
        "DeliveryStreamName": name,
        "DeliveryStreamARN": format!("arn:aws:firehose:{region}:{ACCOUNT}:deliverystream/{name}"),
        "DeliveryStreamStatus": "ACTIVE",
        "DeliveryStreamType": "DirectPut",
        "VersionId": "1",
        "Destinations": [],
        "HasMoreDestinations": false,
    })
}
