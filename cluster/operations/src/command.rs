//! The changes that operators ask for, and the controller's decisions about them.
//!
//! Commands are idempotent: one whose goal is already reached is accepted and changes nothing. A
//! rejected command changes nothing either, and its reasons say what to do instead.

mod brokers;
mod parse;
mod reassigning;

use std::collections::BTreeSet;

use klamm_metadata::controller::Reassignment;
use klamm_metadata::{DUTIES_LEVEL, Duty, KLAMM_VERSION_LEVEL, MetadataRecord};
use klamm_model::{BrokerId, TopicId};

use crate::cluster::{Broker, Cluster};
use crate::plan::{Scope, plan};
use crate::query::Query;
use crate::reason::{Code, Reason, Rejection};
use crate::snapshot::{PartitionKey, Snapshot};
use crate::words::{self, by_number};

/// A change that an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Gives a broker a duty.
    SetDuty {
        /// The broker.
        broker: BrokerId,
        /// Its new duty.
        duty: Duty,
        /// The operator's note.
        reason: String,
        /// Whether a drain may leave partitions in fewer racks.
        accepts_fewer_racks: bool,
    },
    /// Removes a broker for good.
    Remove {
        /// The broker.
        broker: BrokerId,
        /// Whether the broker is lost, and its replicas have to be rebuilt from the others.
        is_dead: bool,
        /// Whether partitions that have lost their majority continue with the replicas left.
        accepts_loss: bool,
    },
    /// Starts to even out the brokers' shares.
    StartBalancing,
    /// Stops balancing.
    StopBalancing,
    /// Raises `klamm.version` to the level of the controller.
    Finalize,
    /// Places a topic on other brokers, or changes its replication factor.
    Place {
        /// The name of the topic.
        topic: String,
        /// The brokers for its replicas; `None` for all.
        brokers: Option<Vec<BrokerId>>,
        /// The number of replicas; `None` keeps it.
        factor: Option<usize>,
    },
    /// Raises the replication factor of all partitions that have a certain one.
    Resize {
        /// The current number of replicas.
        from: usize,
        /// The new number.
        to: usize,
    },
    /// Gives partitions exactly these replicas.
    Assign(Vec<Reassignment>),
    /// Cancels the reassignments of a topic, or of all topics.
    Cancel(Option<String>),
}

/// The changes that the controller has to make for a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandDecision {
    /// The records to commit, either all or none.
    pub records: Vec<MetadataRecord>,
    /// A broker to unregister.
    pub removal: Option<Removal>,
    /// Topics that the operator has placed, so that the planner leaves them alone for a while.
    pub held: BTreeSet<TopicId>,
}

/// The removal of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal {
    /// The broker.
    pub broker: BrokerId,
    /// Whether partitions may lose their majority with it.
    pub accepts_loss: bool,
    /// The partitions that need an unclean election first.
    pub elections: Vec<PartitionKey>,
}

impl CommandDecision {
    fn of(records: impl IntoIterator<Item = MetadataRecord>) -> Self {
        Self {
            records: records.into_iter().collect(),
            ..Self::default()
        }
    }
}

impl Command {
    /// Decides which changes the command needs.
    ///
    /// # Errors
    /// The reasons why it cannot be carried out.
    pub fn decide(&self, snapshot: &Snapshot) -> Result<CommandDecision, Rejection> {
        let cluster = &Cluster::of(snapshot);
        match self {
            Self::SetDuty {
                broker,
                duty,
                reason,
                accepts_fewer_racks,
            } => brokers::set_duty(cluster, *broker, *duty, reason, *accepts_fewer_racks),
            Self::Remove {
                broker,
                is_dead,
                accepts_loss,
            } => brokers::remove(cluster, *broker, *is_dead, *accepts_loss),
            Self::StartBalancing => start_balancing(cluster),
            Self::StopBalancing => Ok(stop_balancing(cluster)),
            Self::Finalize => finalize(cluster),
            Self::Place {
                topic,
                brokers,
                factor,
            } => reassigning::place(cluster, topic, brokers.as_deref(), *factor),
            Self::Resize { from, to } => reassigning::resize(cluster, *from, *to),
            Self::Assign(requests) => reassigning::assign(cluster, requests),
            Self::Cancel(topic) => reassigning::cancel(cluster, topic.as_deref()),
        }
    }

    /// The question whose answer is the response, once the command is carried out.
    pub fn result(&self) -> Query {
        match self {
            Self::SetDuty { broker, .. } | Self::Remove { broker, .. } => Query::Broker(*broker),
            Self::StartBalancing | Self::StopBalancing => Query::Balance,
            Self::Finalize => Query::Version,
            Self::Place { .. } | Self::Resize { .. } | Self::Assign(_) | Self::Cancel(_) => {
                Query::Reassignments
            }
        }
    }
}

/// A registered broker; `None` if it has been removed.
pub(crate) fn find_broker<'a>(
    cluster: &'a Cluster<'a>,
    id: BrokerId,
) -> Result<Option<&'a Broker<'a>>, Rejection> {
    let found = cluster.brokers.get(&id);
    if found.is_none() && !cluster.snapshot.image.is_removed(id) {
        let known = words::brokers(&cluster.ids(|_| true));
        let text = format!("there is no broker {}: the cluster has {known}", id.0);
        return Err(Rejection::new(Code::UnknownBroker, text));
    }
    Ok(found)
}

/// Checks that all reachable brokers have reported. Without its report, a broker would look empty.
pub(crate) fn check_reports(cluster: &Cluster<'_>) -> Result<(), Rejection> {
    let (outdated, silent): (Vec<_>, Vec<_>) = cluster
        .unreported()
        .into_iter()
        .partition(|id| cluster.brokers[id].image.version < DUTIES_LEVEL);
    if !outdated.is_empty() {
        return Err(too_old(&outdated, "to report sizes").into());
    }
    if silent.is_empty() {
        return Ok(());
    }
    let text = format!(
        "{} {} not reported yet: try again in a few seconds",
        words::brokers(&silent),
        by_number(silent.len(), "has", "have"),
    );
    Err(Rejection::new(Code::NotReported, text))
}

fn too_old(brokers: &[BrokerId], purpose: &str) -> Reason {
    let text = format!(
        "{} {} a version of Klamm that is too old {purpose}: upgrade {them}, or remove {them}",
        words::brokers(brokers),
        by_number(brokers.len(), "runs", "run"),
        them = by_number(brokers.len(), "it", "them"),
    );
    Reason::new(Code::BrokerOutdated, text)
}

/// Checks that the metadata may contain duties and the order to balance.
fn check_level(cluster: &Cluster<'_>, feature: &'static str) -> Result<(), Rejection> {
    let checked = cluster.snapshot.image.require_level(DUTIES_LEVEL, feature);
    checked.map_err(|refusal| Rejection::new(Code::NotFinalized, refusal.to_string()))
}

fn start_balancing(cluster: &Cluster<'_>) -> Result<CommandDecision, Rejection> {
    if cluster.snapshot.image.is_balancing() {
        return Ok(CommandDecision::default());
    }
    check_reports(cluster)?;
    check_level(cluster, "Balancing")?;
    let absent = cluster.unavailable_receivers();
    if !absent.is_empty() {
        let text = format!(
            "balancing needs all brokers: wait for {}, or see `klamm cluster status`",
            words::brokers(&absent)
        );
        return Err(Rejection::new(Code::BrokerNotReady, text));
    }
    let is_even = plan(cluster, Scope::All, &BTreeSet::new()).moves.is_empty();
    if is_even && !cluster.has_reassignments() {
        return Ok(CommandDecision::default());
    }
    let record = MetadataRecord::Balancing { is_active: true };
    Ok(CommandDecision::of([record]))
}

fn stop_balancing(cluster: &Cluster<'_>) -> CommandDecision {
    let is_balancing = cluster.snapshot.image.is_balancing();
    CommandDecision::of(is_balancing.then_some(MetadataRecord::Balancing { is_active: false }))
}

/// Raises the level if every registered broker supports it. Unreachable brokers count too, because one
/// with an older version could not return afterwards.
fn finalize(cluster: &Cluster<'_>) -> Result<CommandDecision, Rejection> {
    match cluster.snapshot.image.raised_to(KLAMM_VERSION_LEVEL) {
        Ok(record) => Ok(CommandDecision::of(record)),
        Err(_) => {
            let old = cluster.ids(|broker| broker.image.version < KLAMM_VERSION_LEVEL);
            Err(too_old(&old, &format!("for level {KLAMM_VERSION_LEVEL}")).into())
        }
    }
}
