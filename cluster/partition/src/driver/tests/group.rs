//! Replicas that exchange messages.

use klamm_model::raft::{LogEntry, Placement};
use klamm_replication::frame::{self, Format};

use super::*;

/// Replicas of one group. The first one leads, alone or with the members that it is given.
pub(super) struct Group {
    pub(super) nodes: Vec<(Fixture, PartitionDriver)>,
    /// Format of their messages.
    pub(super) format: Format,
    /// Placements of the sent entries with records, since the last new batches or members.
    pub(super) said: Vec<Placement>,
    /// The replica whose messages an exchange loses, in both directions.
    pub(super) isolated: Option<ReplicaId>,
    /// Whether an exchange loses all entries, as followers with a full disk drop them.
    pub(super) loses_entries: bool,
}

pub(super) fn id(at: usize) -> ReplicaId {
    ReplicaId::new(at as u64 + 1).unwrap()
}

/// Segments of the given size.
pub(super) fn config(segment_bytes: u32) -> LogConfig {
    LogConfig {
        segment_bytes,
        ..LogConfig::default()
    }
}

impl Group {
    pub(super) fn new(configs: &[LogConfig]) -> Self {
        let fixture = Fixture::new();
        let leader = fixture.leader(configs[0].clone());
        let mut nodes = vec![(fixture, leader)];
        for (at, config) in configs.iter().enumerate().skip(1) {
            let fixture = Fixture::new();
            let driver = fixture.driver_as(id(at), 0, config.clone(), Members::default());
            nodes.push((fixture, driver));
        }
        for (_, driver) in &mut nodes[1..] {
            driver.start(NOW, &mut Vec::new());
        }
        Self {
            nodes,
            format: Format::Two,
            said: Vec::new(),
            isolated: None,
            loses_entries: false,
        }
    }

    /// A group of `count` initial voters, of which the first leads.
    pub(super) fn of_voters(count: usize) -> Self {
        Self::of_voters_on((0..count).map(|_| Fixture::new()).collect())
    }

    /// Like [`of_voters`](Self::of_voters), with one voter on each fixture.
    pub(super) fn of_voters_on(fixtures: Vec<Fixture>) -> Self {
        let members = Members::of_voters((0..fixtures.len()).map(id));
        let node = |(at, fixture): (usize, Fixture)| {
            let driver = fixture.driver_as(id(at), 0, LogConfig::default(), members.clone());
            (fixture, driver)
        };
        let mut group = Self {
            nodes: fixtures.into_iter().enumerate().map(node).collect(),
            format: Format::Two,
            said: Vec::new(),
            isolated: None,
            loses_entries: false,
        };
        for (_, driver) in &mut group.nodes {
            driver.start(NOW, &mut Vec::new());
        }
        group.elect(0, 0);
        group
    }

    /// Makes a replica the leader, after the loss of the leader `gone`.
    pub(super) fn elect(&mut self, at: usize, gone: usize) {
        for follower in 0..self.nodes.len() {
            let driver = self.driver(follower);
            driver.peer_unreachable(NOW, id(gone), Vec::new(), &mut Vec::new());
        }
        for ticks in 1..1_000 {
            if self.driver(at).is_leader() {
                return;
            }
            let now = NOW + Duration::from_millis(50) * ticks;
            self.driver(at).tick(now, &mut Vec::new());
            self.exchange();
        }
        panic!("{:?} is not elected", id(at));
    }

    pub(super) fn driver(&mut self, at: usize) -> &mut PartitionDriver {
        &mut self.nodes[at].1
    }

    /// Writes, syncs, sends and receives until there are no more messages.
    pub(super) fn exchange(&mut self) {
        loop {
            let mut messages = Vec::new();
            for (fixture, driver) in &mut self.nodes {
                turn(driver);
                flush(driver);
                while driver.awaits_journal() {
                    fixture.sync_journal(driver);
                    turn(driver);
                    flush(driver);
                }
                messages.extend(driver.take_outgoing());
            }
            // Messages to other replicas are lost.
            let nodes = self.nodes.len() as u64;
            messages.retain(|message| message.envelope.to.get() <= nodes);
            if let Some(isolated) = self.isolated {
                messages.retain(|message| {
                    message.envelope.from != isolated && message.envelope.to != isolated
                });
            }
            messages.retain(|message| !self.loses_entries || message.entries.is_empty());
            if messages.is_empty() {
                return;
            }
            self.deliver(messages);
        }
    }

    pub(super) fn deliver(&mut self, messages: Vec<OutgoingMessage>) {
        for OutgoingMessage { envelope, entries } in messages {
            let mut bytes = Vec::new();
            frame::encode(&envelope, &entries, self.format, &mut bytes);
            let (envelope, entries) = frame::decode(bytes.into()).unwrap();
            let records = entries.iter().filter_map(|entry| match entry {
                LogEntry::Records(entry) => Some(entry.placement),
                LogEntry::Meta(_) => None,
            });
            self.said.extend(records);
            let to = usize::try_from(envelope.to.get()).unwrap() - 1;
            self.driver(to)
                .received(NOW, envelope, entries, &mut Vec::new());
        }
    }

    /// Tells followers the high watermark and the committed offset.
    pub(super) fn announce(&mut self) {
        self.driver(0).announce(NOW, &mut Vec::new());
        self.exchange();
        let end = self.driver(0).log_end_offset();
        assert_eq!(self.driver(1).high_watermark(), end);
        assert_eq!(self.driver(1).committed_offset(), end);
    }

    pub(super) fn produce(&mut self, leader: usize, batches: usize) {
        self.said.clear();
        for _ in 0..batches {
            self.driver(leader)
                .stage(batch(1), AppendOrigin::Client)
                .unwrap();
            self.exchange();
        }
    }

    pub(super) fn change_members(&mut self, leader: usize, members: Members) {
        self.said.clear();
        let driver = self.driver(leader);
        driver.change_members(NOW, members, &mut Vec::new());
        self.exchange();
        // A new follower reports its log end when the leader next asks.
        let due = NOW + Duration::from_secs(1);
        self.driver(leader).tick(due, &mut Vec::new());
        self.exchange();
    }

    /// Names and lengths of the `.log` files.
    pub(super) fn segments(&self, at: usize) -> Vec<(String, u64)> {
        let listed = self.nodes[at].0.disk.list(Path::new("/data/topic-0"));
        let mut logs = listed.unwrap();
        logs.retain(|entry| entry.name.ends_with(".log"));
        logs.into_iter()
            .map(|entry| (entry.name, entry.length))
            .collect()
    }
}

pub(super) fn voters(all: &[usize]) -> Members {
    Members::of_voters(all.iter().map(|at| id(*at)))
}
