//! The client's side of the protocol towards other clusters, from Kafka 2.1 on.
//!
//! Unlike in [`client`](crate::client), versions are negotiated, and a response is checked before it is
//! decoded. No version here has a tagged field with an array, which that check would skip.

mod shapes;

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages as kafka;
pub use kafka_protocol::messages::{api_versions_request, write_txn_markers_request};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use crate::ApiKey;
use crate::client::CodecError;
use crate::request::shape::walk_struct;
use crate::wire::{Fault, Reader};

/// How many times the budget of a request a response gets. A partition's metadata takes 20 bytes in the frame,
/// and 130 in memory.
const BUDGET_FACTOR: usize = 4;

/// A request that can be sent to another cluster.
pub trait ForeignRequest: Request + 'static {
    /// The API.
    const API: ApiKey;
    /// The versions that can be sent.
    const SENT: RangeInclusive<i16>;

    /// The frame of the request, with its length.
    fn frame(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &'static str,
    ) -> Result<Bytes, CodecError> {
        let header = kafka::RequestHeader::default()
            .with_request_api_key(Self::KEY)
            .with_request_api_version(version)
            .with_correlation_id(correlation_id)
            .with_client_id(Some(StrBytes::from_static_str(client_id)));
        let mut frame = BytesMut::new();
        frame.put_i32(0);
        let encoded = header.encode(&mut frame, Self::header_version(version));
        let encoded = encoded.and_then(|()| self.encode(&mut frame, version));
        encoded.map_err(|error| CodecError(error.to_string()))?;
        let length =
            i32::try_from(frame.len() - 4).map_err(|error| CodecError(error.to_string()))?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        Ok(frame.freeze())
    }

    /// Checks and decodes the response, from a frame without its length.
    fn checked_response(
        frame: Bytes,
        version: i16,
        correlation_id: i32,
    ) -> Result<Self::Response, CodecError> {
        let has_tags = Self::Response::header_version(version) > 0;
        let body = checked_body(frame, (Self::API, version), (correlation_id, has_tags));
        let mut body = body.map_err(|fault| CodecError(fault.to_string()))?;
        Self::Response::decode(&mut body, version).map_err(|error| CodecError(error.to_string()))
    }
}

/// An open, authenticated connection to one broker, for callers without an asynchronous runtime.
pub trait BlockingConnection {
    /// The versions in which the broker serves an API.
    fn versions(&self, api: ApiKey) -> Option<RangeInclusive<i16>>;

    /// Sends a frame with its length, and returns the response without its length. The error is the reason why
    /// there is no response; the connection is then closed.
    fn exchange(&mut self, frame: Bytes, timeout: Duration) -> Result<Bytes, String>;
}

fn checked_body(
    frame: Bytes,
    (api, version): (ApiKey, i16),
    (correlation_id, has_tags): (i32, bool),
) -> Result<Bytes, Fault> {
    let mut reader = Reader::new(frame).with_budget_times(BUDGET_FACTOR);
    if reader.int32()? != correlation_id {
        return Err(Fault::Value);
    }
    reader.set_flexible(has_tags);
    reader.skip_tags()?;
    let body = reader.clone().into_rest();
    reader.set_flexible(api.api().is_flexible(version));
    walk_struct(&mut reader, shapes::fields(api), version)?;
    // A wrong row of the table would let the decoder read counts that were not checked.
    match reader.into_rest().is_empty() {
        true => Ok(body),
        false => Err(Fault::Length),
    }
}

macro_rules! versions {
    ($($api:ident $request:ident $versions:expr;)+) => {
        $(impl ForeignRequest for kafka::$request {
            const API: ApiKey = ApiKey::$api;
            const SENT: RangeInclusive<i16> = $versions;
        })+

        /// Decodes a frame as the response to each request, in each version. For fuzzing.
        pub fn decode_as_every_response(frame: &Bytes) {
            $(for version in kafka::$request::SENT {
                kafka::$request::checked_response(frame.clone(), version, 0).ok();
            })+
        }

        #[test]
        fn klamm_serves_the_versions_and_their_empty_responses_fit_the_shapes() {
            $(for version in kafka::$request::SENT {
                type Response = <kafka::$request as Request>::Response;
                assert!(ApiKey::$api.api().accepts(version));
                let mut frame = BytesMut::new();
                kafka::ResponseHeader::default().encode(&mut frame, Response::header_version(version)).unwrap();
                Response::default().encode(&mut frame, version).unwrap();
                let decoded = kafka::$request::checked_response(frame.freeze(), version, 0);
                assert!(decoded.is_ok(), "{} {version}: {decoded:?}", ApiKey::$api);
            })+
        }
    };
}

versions! {
    AlterClientQuotas AlterClientQuotasRequest 0..=0;
    AlterShareGroupOffsets AlterShareGroupOffsetsRequest 0..=0;
    ApiVersions ApiVersionsRequest 0..=0;
    ConsumerGroupDescribe ConsumerGroupDescribeRequest 0..=0;
    CreateAcls CreateAclsRequest 1..=1;
    DeleteAcls DeleteAclsRequest 1..=1;
    DescribeAcls DescribeAclsRequest 1..=1;
    DescribeClientQuotas DescribeClientQuotasRequest 0..=0;
    DescribeConfigs DescribeConfigsRequest 1..=2;
    DescribeGroups DescribeGroupsRequest 0..=2;
    DescribeLogDirs DescribeLogDirsRequest 1..=1;
    DescribeProducers DescribeProducersRequest 0..=0;
    DescribeShareGroupOffsets DescribeShareGroupOffsetsRequest 0..=0;
    DescribeTransactions DescribeTransactionsRequest 0..=0;
    DescribeUserScramCredentials DescribeUserScramCredentialsRequest 0..=0;
    ElectLeaders ElectLeadersRequest 1..=1;
    Fetch FetchRequest 4..=11;
    FindCoordinator FindCoordinatorRequest 1..=2;
    IncrementalAlterConfigs IncrementalAlterConfigsRequest 0..=0;
    InitProducerId InitProducerIdRequest 0..=1;
    ListConfigResources ListConfigResourcesRequest 1..=1;
    ListGroups ListGroupsRequest 0..=5;
    ListOffsets ListOffsetsRequest 1..=5;
    ListTransactions ListTransactionsRequest 0..=0;
    Metadata MetadataRequest 4..=12;
    OffsetCommit OffsetCommitRequest 3..=7;
    OffsetFetch OffsetFetchRequest 3..=7;
    Produce ProduceRequest 3..=8;
    SaslAuthenticate SaslAuthenticateRequest 0..=1;
    SaslHandshake SaslHandshakeRequest 1..=1;
    WriteTxnMarkers WriteTxnMarkersRequest 1..=1;
}

#[test]
fn a_count_beyond_the_frame_allocates_nothing() {
    let frame = [0, 0, 0, i32::MAX].map(i32::to_be_bytes).concat();
    let decoded = kafka::MetadataRequest::checked_response(frame.into(), 4, 0);
    assert!(decoded.is_err());
}
