//! Counts the records of clients by whether they cross zones.

use super::count::Count;

/// Where the other end of a connection is, relative to this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Locality {
    /// In this broker's rack.
    Same,
    /// In another rack.
    Other,
    /// One of the two racks is not known.
    Unknown,
}

impl Locality {
    /// All localities, in declaration order.
    pub const ALL: [Self; 3] = [Self::Same, Self::Other, Self::Unknown];

    /// Compares two racks.
    pub fn between(own: Option<&str>, other: Option<&str>) -> Self {
        match own.zip(other) {
            Some((own, other)) if own == other => Self::Same,
            Some(_) => Self::Other,
            None => Self::Unknown,
        }
    }

    /// Value of the metrics' label `locality`. Scrapers often add a label `zone` themselves.
    pub fn label(self) -> &'static str {
        match self {
            Self::Same => "same",
            Self::Other => "other",
            Self::Unknown => "unknown",
        }
    }
}

/// The ways in which records travel between a broker and its clients. Each has other remedies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// From a producer.
    Produce,
    /// To a consumer.
    Fetch,
    /// To a member of a share group, which always reads from the leader.
    ShareFetch,
    /// From or to a broker that acts for a device or for the console.
    Forwarded,
}

impl Transfer {
    /// All ways, in declaration order.
    pub const ALL: [Self; 4] = [
        Self::Produce,
        Self::Fetch,
        Self::ShareFetch,
        Self::Forwarded,
    ];

    /// Value of the metrics' label `traffic`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Fetch => "fetch",
            Self::ShareFetch => "share_fetch",
            Self::Forwarded => "forwarded",
        }
    }
}

/// Selects one counter of [`ClientBytes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrafficClass {
    /// How the records travel.
    pub transfer: Transfer,
    /// Where the client is.
    pub locality: Locality,
}

/// Values by [`Transfer`], and then by [`Locality`].
pub type ByClass<T> = [[T; Locality::ALL.len()]; Transfer::ALL.len()];

/// Bytes of record batches from and to clients.
#[derive(Debug, Default)]
pub struct ClientBytes(ByClass<Count>);

impl ClientBytes {
    /// The counter of one class.
    #[inline]
    pub fn of(&self, class: TrafficClass) -> &Count {
        &self.0[class.transfer as usize][class.locality as usize]
    }

    /// The values of all counters.
    pub fn read(&self) -> ByClass<u64> {
        self.0
            .each_ref()
            .map(|counts| counts.each_ref().map(Count::get))
    }
}
