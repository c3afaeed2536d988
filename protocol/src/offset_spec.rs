//! The offsets that a ListOffsets request can look up.

/// An offset of a partition that its leader knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The first offset that can be read.
    LogStart,
    /// The first offset on the leader's disk. Earlier records are only in the archive.
    LocalLogStart,
    /// The first record with at least this timestamp. There is no such offset if all records are older.
    Time(i64),
    /// The end for `read_committed` consumers.
    LastStable,
    /// The end for other consumers.
    HighWatermark,
    /// The end of the leader's log, with the records that only it has. Klamm answers with its high watermark.
    LogEnd,
}

impl OffsetSpec {
    /// The request's `timestamp`, in which negative values have special meanings.
    pub fn timestamp(self) -> i64 {
        match self {
            Self::Time(millis) => millis.max(0),
            Self::LastStable | Self::HighWatermark | Self::LogEnd => -1,
            Self::LogStart => -2,
            Self::LocalLogStart => -4,
        }
    }

    /// The request's `replica_id`. Kafka tells the log end only to its "debugging consumer".
    pub fn replica_id(self) -> i32 {
        const CONSUMER: i32 = -1;
        const DEBUGGING_CONSUMER: i32 = -2;
        if self == Self::LogEnd {
            DEBUGGING_CONSUMER
        } else {
            CONSUMER
        }
    }
}
