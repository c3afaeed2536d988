//! Settings for all brokers of a simulation, including an optional sabotage.

use std::net::Ipv4Addr;
use std::time::Duration;

use klamm_model::BrokerId;
use klamm_settings::{BrokerConfig, Sources};
use klamm_simulation::Random;
use klamm_simulation::history::event::Partition;

use super::network::{CLIENT_PORT, PEER_PORT};
use super::regions::Region;
use super::{mounts, relay_store};

/// The topic with the records of all producers.
pub(super) const DATA: &str = "data";
/// Its number of partitions: as many as a transaction needs to be torn.
pub(super) const PARTITIONS: i32 = 2;
/// Limit for `klamm.balance.delay.ms`.
pub(super) const BALANCE_AFTER_MS: u64 = 3_000;

/// A promise that is broken on purpose, to show that the simulation notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sabotage {
    /// Producers send `acks=1`, and trust the answer as if it were `acks=all`.
    AckByLeaderAlone,
    /// A new leader does not know the state of earlier producers.
    ProducersAreForgotten,
    /// After a power loss, replicas are told that no entry can be missing, so they vote at once.
    NoVoteBar,
    /// Segments are not synced.
    SegmentSyncIsALie,
    /// The journal is not synced.
    JournalSyncIsALie,
}

/// What stays the same during a simulation.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) region: Region,
    /// The number of machines, including spare ones.
    pub(super) brokers: usize,
    pub(super) founders: usize,
    /// Whether records are acknowledged only after a majority has fsynced them.
    pub(super) strict: bool,
    pub(super) sabotage: Option<Sabotage>,
    /// Whether an operator changes the brokers, and the planner moves replicas.
    pub(super) is_operated: bool,
    /// Whether the brokers are in three racks.
    has_racks: bool,
    /// Whether topics may have one replica. Any lost write may then be a lost record.
    pub(super) has_single_replicas: bool,
    /// Whether replicas of compacted topics may differ.
    pub(super) compacts: bool,
    /// Whether a majority loses power, so that visible records may be missing at the end.
    pub(super) loses_majority: bool,
    /// Whether [`DATA`] is archived.
    pub(super) is_archived: bool,
    /// Whether the brokers have a store for the relay.
    pub(super) has_relay: bool,
    settings: Vec<(String, String)>,
}

/// The settings of every simulation.
const FIXED: &[(&str, &str)] = &[
    ("log.dirs", "/data"),
    ("auto.create.topics.enable", "false"),
    // The default depends on the machine that runs the simulation.
    ("num.network.threads", "1"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("log.segment.bytes", "1048576"),
    ("offsets.topic.segment.bytes", "1048576"),
    ("transaction.state.log.segment.bytes", "1048576"),
    ("log.index.interval.bytes", "256"),
    ("group.min.session.timeout.ms", "1000"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.session.timeout.ms", "3000"),
    ("group.consumer.heartbeat.interval.ms", "500"),
    ("group.share.session.timeout.ms", "3000"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.share.record.lock.duration.ms", "2000"),
    // Wall clocks are wrong by hours.
    ("log.message.timestamp.after.max.ms", "86400000"),
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("super.users", "User:ANONYMOUS"),
    ("klamm.peer.security", "open"),
    // A snapshot after a few dozen changes.
    ("klamm.metadata.snapshot.bytes", "1024"),
];

impl Rules {
    pub(super) fn draw(sabotage: Option<Sabotage>, random: &mut Random) -> Self {
        let brokers = 3 + random.below(3) as usize;
        let strict = random.one_in(4);
        let mut rules = Self::plain(brokers);
        rules.strict = strict;
        rules.sabotage = sabotage;
        rules.draw_logs(random);
        rules.set("klamm.balance", "off");
        // The observer compares the bytes of all replicas.
        rules.set("log.cleaner.enable", false);
        if strict {
            rules.set("log.flush.interval.messages", 1);
        }
        rules
    }

    pub(super) fn draw_logs(&mut self, random: &mut Random) {
        self.set_all([
            // A full index ends a segment, here after 2 to 10 KB.
            (
                "log.index.size.max.bytes",
                (96 + random.below(384)).to_string(),
            ),
            (
                "log.flush.interval.ms",
                (20 + random.below(500)).to_string(),
            ),
            (
                "klamm.log.writer",
                ["inline", "offload"][random.below(2) as usize].to_owned(),
            ),
        ]);
    }

    /// Only the settings that every simulation has.
    pub(super) fn plain(brokers: usize) -> Self {
        Self {
            region: Region::West,
            brokers,
            founders: brokers,
            strict: false,
            sabotage: None,
            has_single_replicas: false,
            compacts: false,
            is_operated: false,
            has_racks: false,
            loses_majority: false,
            is_archived: false,
            has_relay: false,
            settings: Vec::new(),
        }
    }

    /// The planner's times are seconds instead of minutes, so that ordinary faults exceed them, too.
    pub(super) fn draw_planner(&mut self, random: &mut Random) {
        let mode = ["on", "repair", "off"][random.weighted(&[4, 1, 1])];
        let mut millis = |least: u64, more| (least + random.below(more)).to_string();
        self.set_all([
            ("klamm.balance", mode.to_owned()),
            ("klamm.balance.delay.ms", millis(0, BALANCE_AFTER_MS)),
            ("klamm.broker.dead.ms", millis(1_000, 5_000)),
            ("klamm.metadata.voter.replacement.ms", millis(1_000, 5_000)),
            ("klamm.leader.restore.delay.ms", "0".to_owned()),
        ]);
    }

    /// Adds spare machines and a planner.
    pub(super) fn operated(mut self, spares: usize, random: &mut Random) -> Self {
        self.draw_planner(random);
        Self {
            brokers: self.founders + spares,
            is_operated: true,
            has_racks: random.one_in(3),
            ..self
        }
    }

    /// Adds an archive. All records have the timestamp of the beginning, so they leave the disks once
    /// `local_retention` has passed.
    pub(super) fn archived(mut self, local_retention: Duration) -> Self {
        let settings = [
            ("klamm.archive.interval.ms", "500"),
            ("klamm.archive.cache.bytes", "0"),
            ("log.initial.task.delay.ms", "0"),
            ("log.retention.check.interval.ms", "300"),
            ("log.segment.delete.delay.ms", "0"),
        ];
        self.set_all(settings);
        self.set("log.local.retention.ms", local_retention.as_millis());
        Self {
            is_archived: true,
            ..self
        }
    }

    /// Adds racks, and a store for the relay.
    pub(super) fn add_relay(&mut self) {
        self.set("klamm.relay.url", format!("s3://{}", relay_store::BUCKET));
        self.has_racks = true;
        self.has_relay = true;
    }

    pub(super) fn relayed(mut self, random: &mut Random) -> Self {
        self.add_relay();
        self.draw_relay(random);
        self
    }

    /// The relay's limits are so low that a few small records reach them.
    pub(super) fn draw_relay(&mut self, random: &mut Random) {
        self.set("klamm.relay.window.ms", 10 + random.below(240));
        self.set(
            "klamm.relay.timeout.ms",
            relay_store::TIMEOUT_MIN_MS + random.below(600),
        );
        self.set(
            "klamm.relay.min.bytes",
            if random.one_in(3) { 400 } else { 0 },
        );
        self.set(
            "klamm.relay.buffer.bytes",
            if random.one_in(4) { 4 << 10 } else { 1 << 20 },
        );
        // Unlike a topic's own setting, the default also tests that internal topics are left out.
        self.set(
            "klamm.relay",
            if random.one_in(2) { "all" } else { "spare" },
        );
    }

    /// Adds or replaces a setting of all brokers.
    pub(super) fn set(&mut self, name: &str, value: impl ToString) {
        self.settings.retain(|(other, _)| *other != name);
        self.settings.push((name.to_owned(), value.to_string()));
    }

    fn set_all(&mut self, settings: impl IntoIterator<Item = (&'static str, impl ToString)>) {
        for (name, value) in settings {
            self.set(name, value);
        }
    }

    /// The settings that not every simulation has.
    pub(super) fn settings(&self) -> &[(String, String)] {
        &self.settings
    }

    pub(super) fn rack(&self, place: usize) -> Option<&'static str> {
        self.has_racks.then_some(["a", "b", "c"][place % 3])
    }

    /// The settings of one broker.
    pub(super) fn config(&self, place: usize, is_drill: bool) -> BrokerConfig {
        let address = self.region.address_of(place);
        let seeds = (0..self.brokers).map(|seed| self.region.address_of(seed));
        let seeds = seeds.map(|seed| format!("{seed}:{PEER_PORT}"));
        let mut settings = vec![
            ("node.id", broker_id(place).0.to_string()),
            ("listeners", format!("PLAINTEXT://{address}:{CLIENT_PORT}")),
            ("klamm.peer.listener", format!("{address}:{PEER_PORT}")),
            ("klamm.seed.brokers", seeds.collect::<Vec<_>>().join(",")),
            ("klamm.cluster.size", self.founders.to_string()),
        ];
        settings.extend(
            self.rack(place)
                .map(|rack| ("broker.rack", rack.to_owned())),
        );
        settings.extend(
            self.is_archived
                .then(|| ("klamm.archive.url", mounts::url(place))),
        );
        settings.extend(is_drill.then(|| ("klamm.archive.lost.cluster", "drill".to_owned())));
        settings.extend(
            FIXED
                .iter()
                .map(|(name, value)| (*name, (*value).to_owned())),
        );
        let own = settings
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value));
        let sources = Sources {
            set: own.chain(self.settings.iter().cloned()).collect(),
            ..Sources::default()
        };
        BrokerConfig::load(&sources).unwrap_or_else(|error| panic!("{error}"))
    }
}

/// The partitions of [`DATA`].
pub(super) fn data() -> Vec<Partition> {
    (0..PARTITIONS)
        .map(|index| Partition::new(DATA, index))
        .collect()
}

/// The id of a broker. Places start at 0, ids at 1.
pub(super) fn broker_id(place: usize) -> BrokerId {
    BrokerId(i32::try_from(place).expect("few brokers") + 1)
}

pub(super) fn place_of(broker: BrokerId) -> usize {
    usize::try_from(broker.0 - 1).expect("ids begin with 1")
}

pub(super) fn place_at(host: &str) -> usize {
    let address: Ipv4Addr = host.parse().expect("brokers are known by their addresses");
    usize::from(address.octets()[3]) - 1
}
