//! Finds the leader of a partition, again and again when it changes.

use std::net::SocketAddr;
use std::time::Duration;

use crate::client::Client;
use crate::cluster::clients::own::{ANSWER_LIMIT, Task};
use crate::topology::{leader, metadata};

/// The pause after an attempt that failed immediately.
const PAUSE: Duration = Duration::from_millis(5);

/// A connection to the partition's leader.
pub(super) struct Route<'a> {
    task: &'a Task,
    leader: Option<Client>,
    /// The leader epoch of this leader.
    epoch: i32,
    /// The index of the next broker to ask. Asking them in turn avoids repeating a request to a
    /// broker with outdated metadata.
    next: usize,
}

impl<'a> Route<'a> {
    pub(super) fn new(task: &'a Task) -> Self {
        Self {
            task,
            leader: None,
            epoch: -1,
            next: 0,
        }
    }

    /// Returns the leader and its epoch. `None` if no reachable broker knows it.
    pub(super) fn leader(&mut self) -> Option<(&mut Client, i32)> {
        if self.leader.is_none() {
            if let Some((address, epoch)) = self.find() {
                self.leader = connect(address);
                self.epoch = epoch;
            }
            if self.leader.is_none() {
                std::thread::sleep(PAUSE);
            }
        }
        let epoch = self.epoch;
        Some((self.leader.as_mut()?, epoch))
    }

    /// Drops the connection, after the broker did not respond or reported that it does not lead.
    pub(super) fn lost(&mut self) {
        self.leader = None;
        // The other brokers need a moment to learn about the new leader.
        std::thread::sleep(PAUSE);
    }

    /// Connects to any broker that listens.
    pub(super) fn anyone(&mut self) -> Option<Client> {
        let brokers = &self.task.bootstrap;
        let at = self.next % brokers.len();
        self.next += 1;
        connect(brokers[at])
    }

    fn find(&mut self) -> Option<(SocketAddr, i32)> {
        let mut client = self.anyone()?;
        let partition = &self.task.partition;
        let metadata = metadata(&mut client, &partition.topic)?;
        leader(&metadata, partition.index)
    }
}

fn connect(address: SocketAddr) -> Option<Client> {
    Client::try_connect_to(address, ANSWER_LIMIT).ok()
}
