//! A second cluster in another region, and the link between the two.
//!
//! Each cluster is a [`World`] of its own, with its own places, oracles and faults. Both share the time and the trace.

use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::simulation::SimulatedSocket;
use tokio::time::{Instant, sleep};

use super::network::{Endpoint, RETRANSMISSION};
use super::world::World;
use crate::heap::uncounted;

/// The time that a message needs between the regions, in addition to the usual one.
pub(super) const DISTANCE: Duration = Duration::from_millis(30);

/// The location of a cluster. A simulation with a single cluster has only the west.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Region {
    #[default]
    West,
    East,
}

impl Region {
    pub(super) const BOTH: [Self; 2] = [Self::West, Self::East];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::West => "west",
            Self::East => "east",
        }
    }

    /// Panics if no region has this name.
    pub(super) fn named(name: &str) -> Self {
        let found = Self::BOTH.into_iter().find(|region| region.name() == name);
        found.unwrap_or_else(|| panic!("there is no such region: {name}"))
    }

    pub(super) fn other(self) -> Self {
        match self {
            Self::West => Self::East,
            Self::East => Self::West,
        }
    }

    /// The address of a machine, from the ranges for documentation. No real socket ever gets it.
    pub(super) fn address_of(self, place: usize) -> Ipv4Addr {
        let host = place as u8 + 1;
        match self {
            Self::West => Ipv4Addr::new(192, 0, 2, host),
            Self::East => Ipv4Addr::new(198, 51, 100, host),
        }
    }
}

impl World {
    /// The cluster in a region. Panics if there is none.
    pub(super) fn in_region(self: &Rc<Self>, region: Region) -> Rc<Self> {
        if region == self.rules.region {
            return self.clone();
        }
        let other = self.other_region.borrow().clone();
        other.expect("the simulation has two clusters")
    }

    /// Connects a broker to one in the other region. Never completes while either of them is cut off.
    pub(super) async fn connect_to_other_region(
        self: Rc<Self>,
        from: usize,
        to: usize,
        port: u16,
    ) -> io::Result<Rc<dyn SimulatedSocket>> {
        let other = self.in_region(self.rules.region.other());
        sleep(2 * DISTANCE).await;
        while self.is_cut_from_other_region(from) || other.is_cut_from_other_region(to) {
            sleep(RETRANSMISSION).await;
        }
        let origin = Endpoint {
            region: self.rules.region,
            machine: Some(from),
        };
        Ok(uncounted(|| other.open_from(origin, to, port))?)
    }

    pub(super) fn is_cut_from_other_region(&self, place: usize) -> bool {
        self.hosts[place].cut_from_other_region_until.get() > Instant::now()
    }
}
