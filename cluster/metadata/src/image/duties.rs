//! The duty of each broker, and whether the cluster is being balanced.
//!
//! These are goals, not steps. "Drained" is stored nowhere: it means that no partition lists the
//! broker. So a drain survives any crash, and cancelling it is just another duty.

use klamm_model::{BrokerId, Timestamp};

use super::{DUTIES_LEVEL, MetadataImage, PartitionImage};

/// What a broker does for the cluster. Each duty includes the restrictions of those before it. The
/// numbers are written to records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// The broker does everything.
    #[default]
    Full = 0,
    /// It gets new replicas only if the other brokers are too few.
    NothingNew = 1,
    /// It leads only partitions that no other broker can lead.
    Follows = 2,
    /// Its replicas move to other brokers, and so does its vote on the metadata.
    Drains = 3,
    /// It is unregistered as soon as it is empty.
    Leaves = 4,
}

impl Duty {
    /// All duties, in the order of their numbers.
    pub const ALL: [Self; 5] = [
        Self::Full,
        Self::NothingNew,
        Self::Follows,
        Self::Drains,
        Self::Leaves,
    ];

    /// The name in requests and responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::NothingNew => "nothing_new",
            Self::Follows => "follows",
            Self::Drains => "drains",
            Self::Leaves => "leaves",
        }
    }

    /// Whether the broker is a first choice for new replicas.
    pub fn takes_replicas(self) -> bool {
        self == Self::Full
    }

    /// Whether the broker should lead partitions.
    pub fn leads(self) -> bool {
        self < Self::Follows
    }

    /// Whether the broker gives up its replicas and its vote.
    pub fn drains(self) -> bool {
        self >= Self::Drains
    }
}

/// A duty, as an operator has ordered it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyOrder {
    /// The duty.
    pub duty: Duty,
    /// When it was ordered.
    pub since: Timestamp,
    /// The operator's note.
    pub reason: String,
}

/// Which moves the controller starts by itself (`klamm.balance`). Drains, and the replicas of
/// removed brokers, move in every mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BalanceMode {
    /// The moves of `Repair`, and moves that even out the brokers' shares.
    On,
    /// Moves away from lost brokers, crowded racks and full disks.
    Repair,
    /// No moves.
    Off,
}

impl BalanceMode {
    /// All modes.
    pub const ALL: [Self; 3] = [Self::On, Self::Repair, Self::Off];

    /// The value of the setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Repair => "repair",
            Self::Off => "off",
        }
    }
}

impl MetadataImage {
    /// The duty of a broker.
    pub fn duty(&self, id: BrokerId) -> Duty {
        self.duty_order(id).map_or(Duty::Full, |order| order.duty)
    }

    /// The order behind a broker's duty; `None` if that is [`Duty::Full`].
    pub fn duty_order(&self, id: BrokerId) -> Option<&DutyOrder> {
        self.duties.get(&id)
    }

    /// The brokers with another duty than [`Duty::Full`], sorted by id.
    pub fn duties(&self) -> impl Iterator<Item = (BrokerId, Duty)> {
        self.duties.iter().map(|(id, order)| (*id, order.duty))
    }

    /// The number of brokers that may get new replicas: all that are not draining.
    pub fn open_broker_count(&self) -> usize {
        self.broker_count() - self.duties().filter(|(_, duty)| duty.drains()).count()
    }

    /// The broker that should lead a partition when all replicas are alive: the first one whose
    /// duty allows it, or else the first one.
    pub fn preferred_leader(&self, partition: &PartitionImage) -> Option<BrokerId> {
        let willing = partition.broker_ids().find(|id| self.duty(*id).leads());
        willing.or(partition.preferred_leader())
    }

    /// Whether the brokers' shares are being evened out.
    pub fn is_balancing(&self) -> bool {
        self.is_balancing
    }

    /// The mode without a setting. Replicas of a cluster that is older than the balancer may have
    /// been placed by hand, so an upgrade must not start to move them.
    pub fn default_balance_mode(&self) -> BalanceMode {
        match self.first_level >= Some(DUTIES_LEVEL) {
            true => BalanceMode::On,
            false => BalanceMode::Repair,
        }
    }
}
