//! The table of all APIs that Klamm serves, with their versions.
//!
//! The answer to ApiVersions and the dispatch of requests both use it, so that everything
//! advertised is served. (Some APIs are advertised only while they are in use.) An API is listed once its
//! handler supports the whole range of versions. The ranges are those of Kafka 4.4 without unstable
//! versions.

/// An API and its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Api {
    /// The API.
    pub key: ApiKey,
    /// The lowest version that ApiVersions advertises.
    pub advertised_min: i16,
    /// The lowest version that is decoded. Only for Produce does it differ from the advertised one.
    pub accepted_min: i16,
    /// The highest version, both advertised and decoded.
    pub max: i16,
    /// The first flexible version, with compact types and tagged fields (KIP-482); `None` if there
    /// is none.
    pub flexible_from: Option<i16>,
}

macro_rules! apis {
    ($($code:literal $key:ident $min:literal..=$max:literal $flexible:expr;)+) => {
        /// An API that Klamm serves.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(#[doc = concat!("Kafka's `", stringify!($key), "`.")] $key = $code,)+
        }

        impl ApiKey {
            /// Kafka's name.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$key => stringify!($key),)+ }
            }

            /// The API with this number; `None` if Klamm does not serve it.
            pub const fn from_code(code: i16) -> Option<Self> {
                match code { $($code => Some(Self::$key),)+ _ => None }
            }

            /// The API's row in the table.
            pub const fn api(self) -> &'static Api {
                match self {
                    $(Self::$key => {
                        const ROW: Api = Api::row(ApiKey::$key, $min, $max, $flexible);
                        &ROW
                    })+
                }
            }
        }

        /// All rows, ordered by key.
        pub const APIS: &[Api] = &[$(*ApiKey::$key.api(),)+];
    };
}

apis! {
    0 Produce 0..=13 Some(9);
    1 Fetch 4..=18 Some(12);
    2 ListOffsets 1..=11 Some(6);
    3 Metadata 0..=13 Some(9);
    8 OffsetCommit 2..=10 Some(8);
    9 OffsetFetch 1..=10 Some(6);
    10 FindCoordinator 0..=6 Some(3);
    11 JoinGroup 0..=9 Some(6);
    12 Heartbeat 0..=4 Some(4);
    13 LeaveGroup 0..=5 Some(4);
    14 SyncGroup 0..=5 Some(4);
    15 DescribeGroups 0..=6 Some(5);
    16 ListGroups 0..=5 Some(3);
    17 SaslHandshake 0..=1 None;
    18 ApiVersions 0..=5 Some(3);
    19 CreateTopics 2..=7 Some(5);
    20 DeleteTopics 1..=6 Some(4);
    21 DeleteRecords 0..=2 Some(2);
    22 InitProducerId 0..=5 Some(2);
    23 OffsetForLeaderEpoch 2..=4 Some(4);
    24 AddPartitionsToTxn 0..=5 Some(3);
    25 AddOffsetsToTxn 0..=4 Some(3);
    26 EndTxn 0..=5 Some(3);
    27 WriteTxnMarkers 1..=2 Some(1);
    28 TxnOffsetCommit 0..=6 Some(3);
    29 DescribeAcls 1..=3 Some(2);
    30 CreateAcls 1..=3 Some(2);
    31 DeleteAcls 1..=3 Some(2);
    32 DescribeConfigs 1..=4 Some(4);
    33 AlterConfigs 0..=2 Some(2);
    34 AlterReplicaLogDirs 1..=2 Some(2);
    35 DescribeLogDirs 1..=5 Some(2);
    36 SaslAuthenticate 0..=2 Some(2);
    37 CreatePartitions 0..=3 Some(2);
    38 CreateDelegationToken 1..=3 Some(2);
    39 RenewDelegationToken 1..=2 Some(2);
    40 ExpireDelegationToken 1..=2 Some(2);
    41 DescribeDelegationToken 1..=3 Some(2);
    42 DeleteGroups 0..=3 Some(2);
    43 ElectLeaders 0..=2 Some(2);
    44 IncrementalAlterConfigs 0..=1 Some(1);
    45 AlterPartitionReassignments 0..=1 Some(0);
    46 ListPartitionReassignments 0..=0 Some(0);
    47 OffsetDelete 0..=0 None;
    48 DescribeClientQuotas 0..=1 Some(1);
    49 AlterClientQuotas 0..=1 Some(1);
    50 DescribeUserScramCredentials 0..=0 Some(0);
    51 AlterUserScramCredentials 0..=0 Some(0);
    55 DescribeQuorum 0..=2 Some(0);
    57 UpdateFeatures 0..=2 Some(0);
    60 DescribeCluster 0..=2 Some(0);
    61 DescribeProducers 0..=0 Some(0);
    64 UnregisterBroker 0..=0 Some(0);
    65 DescribeTransactions 0..=0 Some(0);
    66 ListTransactions 0..=2 Some(0);
    68 ConsumerGroupHeartbeat 0..=1 Some(0);
    69 ConsumerGroupDescribe 0..=1 Some(0);
    71 GetTelemetrySubscriptions 0..=0 Some(0);
    72 PushTelemetry 0..=0 Some(0);
    74 ListConfigResources 0..=1 Some(0);
    75 DescribeTopicPartitions 0..=0 Some(0);
    76 ShareGroupHeartbeat 1..=1 Some(0);
    77 ShareGroupDescribe 1..=1 Some(0);
    78 ShareFetch 1..=2 Some(0);
    79 ShareAcknowledge 1..=2 Some(0);
    88 StreamsGroupHeartbeat 0..=1 Some(0);
    89 StreamsGroupDescribe 0..=1 Some(0);
    90 DescribeShareGroupOffsets 0..=1 Some(0);
    91 AlterShareGroupOffsets 0..=0 Some(0);
    92 DeleteShareGroupOffsets 0..=0 Some(0);
}

/// The lowest Produce version that is served. Lower ones are advertised anyway, because librdkafka
/// uses the range to detect which message formats and codecs a broker supports (KAFKA-18659).
const PRODUCE_ACCEPTED_MIN: i16 = 3;

impl Api {
    const fn row(key: ApiKey, min: i16, max: i16, flexible_from: Option<i16>) -> Self {
        let accepted_min = match key {
            ApiKey::Produce => PRODUCE_ACCEPTED_MIN,
            _ => min,
        };
        Self {
            key,
            advertised_min: min,
            accepted_min,
            max,
            flexible_from,
        }
    }

    /// Whether a request of this version is decoded.
    pub const fn accepts(&self, version: i16) -> bool {
        self.accepted_min <= version && version <= self.max
    }

    /// Whether this version is flexible, with compact types and tagged fields.
    pub const fn is_flexible(&self, version: i16) -> bool {
        match self.flexible_from {
            Some(from) => version >= from,
            None => false,
        }
    }

    /// Whether the response header of this version ends with tagged fields. That of ApiVersions
    /// never does, because the client does not know yet which versions the broker supports.
    pub const fn has_flexible_response_header(&self, version: i16) -> bool {
        self.is_flexible(version) && !matches!(self.key, ApiKey::ApiVersions)
    }
}

impl ApiKey {
    /// The API's number in requests.
    pub const fn code(self) -> i16 {
        self as i16
    }
}

impl std::fmt::Display for ApiKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_sorted_and_found_by_their_number() {
        assert!(APIS.windows(2).all(|pair| pair[0].key < pair[1].key));
        for api in APIS {
            assert_eq!(ApiKey::from_code(api.key.code()), Some(api.key));
            assert_eq!(api.key.api(), api);
            assert!(api.advertised_min <= api.accepted_min && api.accepted_min <= api.max);
        }
        assert_eq!(ApiKey::from_code(4), None);
    }

    #[test]
    fn quirk_6_produce_is_advertised_from_version_0_and_served_from_3() {
        let produce = ApiKey::Produce.api();
        assert_eq!((produce.advertised_min, produce.accepted_min), (0, 3));
        assert!(!produce.accepts(2) && produce.accepts(3) && produce.accepts(13));
    }
}
