//! The table of all APIs that Klamm serves, with their versions.
//!
//! The answer to ApiVersions and the dispatch of requests both use it, so that everything
//! advertised is served. (Some APIs are advertised only while they are in use.) An API is listed once its
//! handler supports the whole range of versions. The ranges are those of Kafka 4.4 without unstable
//! versions, and the older ones that Kafka 3.9 serves. Only version 0 of OffsetCommit and OffsetFetch is missing, which
//! keeps offsets in ZooKeeper.

/// An API and its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Api {
    /// The API.
    pub key: ApiKey,
    /// The lowest version.
    pub min: i16,
    /// The lowest of these versions that Kafka 4 has kept (KIP-896). The `kafka-protocol` crate knows no older ones.
    pub kafka_4_min: i16,
    /// The highest version.
    pub max: i16,
    /// The first flexible version, with compact types and tagged fields (KIP-482); `None` if there
    /// is none.
    pub flexible_from: Option<i16>,
}

macro_rules! apis {
    ($($code:literal $key:ident $min:literal..=$max:literal $flexible:expr $(, Kafka4 $kept:literal)?;)+) => {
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
                        const ROW: Api = Api {
                            key: ApiKey::$key,
                            min: $min,
                            kafka_4_min: [$($kept,)? $min][0],
                            max: $max,
                            flexible_from: $flexible,
                        };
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
    0 Produce 0..=13 Some(9), Kafka4 3;
    1 Fetch 0..=18 Some(12), Kafka4 4;
    2 ListOffsets 0..=11 Some(6), Kafka4 1;
    3 Metadata 0..=13 Some(9);
    8 OffsetCommit 1..=10 Some(8), Kafka4 2;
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
    19 CreateTopics 0..=7 Some(5), Kafka4 2;
    20 DeleteTopics 0..=6 Some(4), Kafka4 1;
    21 DeleteRecords 0..=2 Some(2);
    22 InitProducerId 0..=5 Some(2);
    23 OffsetForLeaderEpoch 0..=4 Some(4), Kafka4 2;
    24 AddPartitionsToTxn 0..=5 Some(3);
    25 AddOffsetsToTxn 0..=4 Some(3);
    26 EndTxn 0..=5 Some(3);
    27 WriteTxnMarkers 0..=2 Some(1), Kafka4 1;
    28 TxnOffsetCommit 0..=6 Some(3);
    29 DescribeAcls 0..=3 Some(2), Kafka4 1;
    30 CreateAcls 0..=3 Some(2), Kafka4 1;
    31 DeleteAcls 0..=3 Some(2), Kafka4 1;
    32 DescribeConfigs 0..=4 Some(4), Kafka4 1;
    33 AlterConfigs 0..=2 Some(2);
    34 AlterReplicaLogDirs 0..=2 Some(2), Kafka4 1;
    35 DescribeLogDirs 0..=5 Some(2), Kafka4 1;
    36 SaslAuthenticate 0..=2 Some(2);
    37 CreatePartitions 0..=3 Some(2);
    38 CreateDelegationToken 0..=3 Some(2), Kafka4 1;
    39 RenewDelegationToken 0..=2 Some(2), Kafka4 1;
    40 ExpireDelegationToken 0..=2 Some(2), Kafka4 1;
    41 DescribeDelegationToken 0..=3 Some(2), Kafka4 1;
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

impl Api {
    /// Whether a request of this version is decoded.
    pub const fn accepts(&self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }

    /// Whether only Kafka 3 and earlier have this version.
    pub const fn is_removed_in_kafka_4(&self, version: i16) -> bool {
        version < self.kafka_4_min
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
            assert!(api.min <= api.kafka_4_min && api.kafka_4_min <= api.max);
        }
        assert_eq!(ApiKey::from_code(4), None);
    }
}
