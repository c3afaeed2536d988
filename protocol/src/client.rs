//! The client's side of the protocol, for the broker's own client: encodes requests and decodes responses.
//!
//! The other end is always a broker of the same cluster, so each request has one fixed version, and
//! responses are trusted.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as kafka;
pub use kafka_protocol::messages::{
    fetch_request, fetch_response, produce_request, produce_response,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

/// Why a request cannot be encoded, or a response decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CodecError(pub(crate) String);

/// A request that the broker's own client sends.
pub trait ClientRequest: Request {
    /// The version that is sent. Every release of Klamm serves it.
    const VERSION: i16;

    /// Appends the request with its header, but without a length.
    fn put(&self, client_id: &'static str, out: &mut BytesMut) -> Result<(), CodecError> {
        let header = kafka::RequestHeader::default()
            .with_request_api_key(Self::KEY)
            .with_request_api_version(Self::VERSION)
            .with_client_id(Some(StrBytes::from_static_str(client_id)));
        let encoded = header.encode(out, Self::header_version(Self::VERSION));
        let encoded = encoded.and_then(|()| self.encode(out, Self::VERSION));
        encoded.map_err(|error| CodecError(error.to_string()))
    }

    /// Decodes the response to this request from a frame without its length.
    fn response(mut frame: Bytes) -> Result<Self::Response, CodecError> {
        let header_version = Self::Response::header_version(Self::VERSION);
        let header = kafka::ResponseHeader::decode(&mut frame, header_version);
        let response = header.and_then(|_| Self::Response::decode(&mut frame, Self::VERSION));
        response.map_err(|error| CodecError(error.to_string()))
    }
}

macro_rules! versions {
    ($($request:ident $version:literal;)+) => {
        $(impl ClientRequest for kafka::$request {
            const VERSION: i16 = $version;
        })+

        #[test]
        fn the_versions_are_served() {
            for (key, version) in [$((kafka::$request::KEY, $version)),+] {
                let api = crate::ApiKey::from_code(key).expect("served").api();
                assert!((api.min..=api.max).contains(&version), "{api:?}");
            }
        }
    };
}

versions! {
    AlterUserScramCredentialsRequest 0;
    CreateAclsRequest 3;
    CreatePartitionsRequest 3;
    CreateTopicsRequest 7;
    DeleteAclsRequest 3;
    DeleteGroupsRequest 2;
    DeleteRecordsRequest 2;
    DeleteTopicsRequest 5;
    DescribeAclsRequest 3;
    DescribeConfigsRequest 4;
    DescribeGroupsRequest 5;
    DescribeLogDirsRequest 4;
    DescribeProducersRequest 0;
    DescribeTransactionsRequest 0;
    DescribeUserScramCredentialsRequest 0;
    FetchRequest 12;
    FindCoordinatorRequest 3;
    IncrementalAlterConfigsRequest 1;
    InitProducerIdRequest 4;
    ListGroupsRequest 4;
    ListOffsetsRequest 8;
    ListTransactionsRequest 0;
    MetadataRequest 12;
    OffsetCommitRequest 8;
    OffsetFetchRequest 8;
    ProduceRequest 9;
}
