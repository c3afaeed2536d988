//! Where brokers run, and so which of them can fail together.
//!
//! Brokers are on one machine if their addresses for other brokers have the same host. If all brokers share a
//! machine, as on a laptop, machines have no effect on placement.

use crate::image::BrokerImage;

/// The rack and the machine of a broker. Brokers without a rack share one, as do those without an
/// address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Site<'a> {
    /// `broker.rack`.
    pub rack: Option<&'a str>,
    /// The host of the address for other brokers.
    pub machine: Option<&'a str>,
}

/// How many other members of a group would fail together with one. Less is better, and the rack
/// counts first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CrowdingScore {
    /// The members in the same rack.
    pub rack: usize,
    /// The members on the same machine.
    pub machine: usize,
}

impl Site<'_> {
    /// The crowding of a member at this site, if the other members are at `others`.
    pub fn crowding(self, others: impl IntoIterator<Item = Self>) -> CrowdingScore {
        let mut crowding = CrowdingScore::default();
        for other in others {
            crowding.rack += usize::from(other.rack == self.rack);
            crowding.machine += usize::from(other.machine == self.machine);
        }
        crowding
    }
}

impl BrokerImage {
    /// Where the broker runs.
    pub fn site(&self) -> Site<'_> {
        Site {
            rack: self.rack.as_deref(),
            machine: self.peer.as_ref().map(|peer| peer.host.as_str()),
        }
    }
}
