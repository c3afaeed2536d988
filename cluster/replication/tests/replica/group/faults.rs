//! The faults that can happen to the nodes of a history and to their network.

use klamm_replication::{Event, Members, ReplicaId};
use klamm_simulation::Random;
use klamm_simulation::members::{are_too_lossy, draw_change};

use super::node::Node;
use super::oracle::Oracle;
use super::world::World;

/// The faults that can happen.
#[derive(Clone, Copy, Debug)]
pub(super) struct Faults {
    /// Processes are killed. Their written data is kept.
    pub(super) kills: bool,
    /// Machines lose power. Only a minority can lack unsynced data at any time; with `strict`, any
    /// number.
    pub(super) power: bool,
    /// All machines lose power at the same moment.
    pub(super) together: bool,
    /// Entries are acknowledged only after a majority has fsynced them.
    pub(super) strict: bool,
    /// Replicas join and leave the group.
    pub(super) changes: bool,
    /// A replica is told to continue alone, whether or not others exist.
    pub(super) unclean: bool,
    /// The safety measure that is left out.
    pub(super) sabotage: Option<Sabotage>,
}

/// A mistake of a faulty driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sabotage {
    /// After a power loss, the replica is told that no entry can be missing.
    NoVoteBar,
    /// Reports fsyncs of the log that did not happen.
    SyncIsALie,
    /// Reports fsyncs of the journal that did not happen.
    JournalSyncIsALie,
    /// Reports entries as written that are not.
    WriteIsALie,
    /// After a restart, the replica does not get the membership entries of its log.
    MembersAreForgotten,
    /// The replica is not told when a connection ends.
    LostLinksGoUnnoticed,
    /// The replica keeps a log that an unclean election has discarded.
    GivenUpLogsGoOn,
}

/// Number of events in a history.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) elections: u64,
    pub(super) truncations: u64,
    pub(super) recoveries: u64,
    /// Configurations that came into force, each counted once.
    pub(super) configurations: u64,
    /// How often a replica fell asleep.
    pub(super) sleeps: u64,
    /// Logs that were discarded after unclean elections.
    pub(super) given_up: u64,
    /// Archive states that replicas reported as agreed.
    pub(super) archives: u64,
    /// Log start offsets that replicas reported as agreed.
    pub(super) deletions: u64,
}

/// Number of faults that [`World::disturb`] can choose from. Some are more likely than others.
pub(super) const KINDS: u64 = 6;

/// Stops leaders at the worst moments. Random faults rarely produce Raft's difficult cases.
#[derive(Debug)]
pub(super) struct TargetedFaults {
    is_enabled: bool,
    /// A leader that will be stopped after this many steps.
    leader: Option<(usize, u64)>,
    /// A new leader that has not shown any entry yet.
    fresh: Option<usize>,
}

impl Counts {
    pub(super) fn add(&mut self, other: &Self) {
        self.elections += other.elections;
        self.truncations += other.truncations;
        self.recoveries += other.recoveries;
        self.configurations += other.configurations;
        self.sleeps += other.sleeps;
        self.given_up += other.given_up;
        self.archives += other.archives;
        self.deletions += other.deletions;
    }
}

impl Faults {
    pub(super) const NONE: Self = Self {
        kills: false,
        power: false,
        together: false,
        strict: false,
        changes: false,
        unclean: false,
        sabotage: None,
    };
}

impl TargetedFaults {
    pub(super) fn draw(random: &mut Random) -> Self {
        Self {
            is_enabled: random.one_in(3),
            leader: None,
            fresh: None,
        }
    }
}

impl World<'_> {
    pub(super) fn disturb(&mut self, node: usize) {
        match self.random.below(KINDS) {
            0 => self.transfer(node),
            1 => self.miss_leader(node),
            2 | 3 => self.change_cuts(node),
            4 if self.faults.kills => self.kill(node),
            _ => self.lose_power(node),
        }
    }

    /// Asks the leader to transfer its leadership, or to resign.
    fn transfer(&mut self, to: usize) {
        if let Some(leader) = self.leader() {
            self.tally.count("leaderships handed over");
            self.trace
                .note(format!("{}: transfers to {}", leader + 1, to + 1));
            let to = self.id_as_known_by(to, leader);
            let event = match self.random.one_in(4) {
                true => Event::Resign,
                false => Event::TransferLeadership(to),
            };
            self.handle(leader, event);
        }
    }

    pub(super) fn change_cuts(&mut self, node: usize) {
        self.tally.count("cuts");
        let leader = self.leader();
        self.network.change_cuts(&mut self.random, node, leader);
        self.trace.note(self.network.to_string());
    }

    pub(super) fn kill(&mut self, node: usize) {
        if self.nodes[node].replica.is_none() {
            return;
        }
        self.end(node);
        self.tally.count("kills");
        self.trace.note(format!("{}: killed", node + 1));
        for other in 0..self.nodes.len() {
            if self.random.one_in(3) {
                self.miss(other, node);
            }
        }
    }

    /// Tells a node that another one is down. The newcomers usually differ from node to node.
    pub(super) fn miss(&mut self, at: usize, gone: usize) {
        let leader = self.id_as_known_by(gone, at);
        let newcomer = self.random.below(4 * self.nodes.len() as u64) as usize;
        let newcomer = self.nodes.get(newcomer).map(|node| node.id);
        let newcomers = newcomer.into_iter().collect();
        self.trace
            .note(format!("{}: misses {}", at + 1, leader.get()));
        self.handle(at, Event::LeaderUnreachable { leader, newcomers });
    }

    /// Tells a node that the leader is down, which need not be true.
    fn miss_leader(&mut self, at: usize) {
        if let Some(leader) = self.leader() {
            self.tally.count("leaders taken for gone");
            self.miss(at, leader);
        }
    }

    // ---- Stopping leaders at bad moments ----

    /// Stops a new leader before another replica has its first entry, or soon after.
    pub(super) fn target_new_leader(&mut self, at: usize) {
        self.targeted.fresh = Some(at);
        if self.targeted.is_enabled && self.random.one_in(2) {
            self.targeted.leader = Some((at, self.random.below(30)));
        }
    }

    /// Stops a leader when a bare majority has the entry that it just acknowledged. The first entry
    /// that a leader shows is the most interesting: that others began it is where leaders of
    /// several terms differ.
    pub(super) fn target_leader_that_acknowledges(&mut self, at: usize) {
        if self.leader() != Some(at) {
            return;
        }
        let is_first = self.targeted.fresh.take_if(|fresh| *fresh == at).is_some();
        let one_in = if is_first { 3 } else { 20 };
        if self.targeted.is_enabled && self.random.one_in(one_in) {
            self.targeted.leader = Some((at, 0));
        }
    }

    /// Kills or isolates the targeted leader. A follower may lose its unsynced data at the same
    /// time, and a stopped replica may return.
    pub(super) fn stop_targeted_leader(&mut self) {
        let Some((leader, steps)) = self.targeted.leader else {
            return;
        };
        self.targeted.leader = steps.checked_sub(1).map(|steps| (leader, steps));
        if self.targeted.leader.is_some() {
            // The leader has an entry of its own by then.
            return self.propose(leader);
        }
        match self.faults.kills && self.random.one_in(2) {
            true => self.kill(leader),
            false => {
                self.network.isolate(leader);
                self.tally.count("cuts");
                self.trace.note(self.network.to_string());
            }
        }
        let follower = self.random.place(&self.nodes);
        if follower != leader && self.random.one_in(2) {
            self.lose_power(follower);
        }
        let other = self.random.place(&self.nodes);
        if other != leader && other != follower {
            self.start(other);
        }
    }

    // ---- Members ----

    /// Asks the leader to change the members.
    pub(super) fn change_members(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.faults.changes) else {
            return;
        };
        let seats = 0..self.nodes.len();
        let ids: Vec<ReplicaId> = seats
            .map(|seat| self.id_as_known_by(seat, leader))
            .collect();
        let replica = self.nodes[leader].replica.as_ref().unwrap();
        let members = replica.members().clone();
        let wanted = draw_change(&mut self.random, &ids, &members);
        if wanted.voters.is_empty() || !self.faults.strict && self.is_too_lossy(&wanted, None) {
            return;
        }
        self.trace.note(format!("{}: wants {wanted}", leader + 1));
        self.handle(leader, Event::ChangeMembers(wanted));
    }

    /// Whether more than a minority of the voters lack unsynced data, if `more` loses it too.
    fn is_too_lossy(&self, members: &Members, more: Option<usize>) -> bool {
        are_too_lossy(members, |id| {
            let at = self.seat_of(id);
            self.nodes[at].recovering || more == Some(at)
        })
    }

    // ---- Power ----

    fn lose_power(&mut self, node: usize) {
        if !self.faults.power {
            return;
        }
        if self.faults.together {
            if self.random.one_in(4) {
                (0..self.nodes.len()).for_each(|node| self.lose_power_of(node));
                self.oracles
                    .iter_mut()
                    .for_each(Oracle::lost_power_as_a_whole);
            }
            return;
        }
        let mut configurations = self.nodes.iter().flat_map(Node::configurations);
        if self.faults.strict
            || !configurations.any(|configuration| self.is_too_lossy(&configuration, Some(node)))
        {
            self.lose_power_of(node);
        }
    }

    fn lose_power_of(&mut self, at: usize) {
        self.end(at);
        self.tally.count("power losses");
        let node = &mut self.nodes[at];
        node.disk.lose_power(&mut self.random);
        let barred = self.faults.sabotage != Some(Sabotage::NoVoteBar);
        node.recovering = barred && !self.faults.strict;
        self.trace.note(format!("{}: lost power", at + 1));
    }
}
