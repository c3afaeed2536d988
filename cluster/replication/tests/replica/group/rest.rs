//! Periods without faults: lulls, and the end of a history, when the group must settle on one
//! leader and one log.

use klamm_replication::Replica;
use klamm_simulation::network::SUCCESSION_TICKS;

use super::node::Node;
use super::world::World;

/// More than the number of unacknowledged messages that a leader sends.
const MESSAGES_WITHOUT_FSYNC: usize = 300;

impl World<'_> {
    /// A period without proposals, in which the group may fall asleep. Later faults then hit a
    /// sleeping group.
    pub(super) fn live_through_a_lull(&mut self) {
        self.trace.note("a lull".to_owned());
        for _ in 0..60 + self.random.below(60) {
            self.tick();
            for packet in self.network.take_all() {
                if !self.random.one_in(60) {
                    self.arrive(packet);
                }
            }
            self.finish_work();
            let node = self.random.place(&self.nodes);
            match self.random.below(200) {
                0 if self.faults.kills => self.kill(node),
                1 => self.change_cuts(node),
                2 => self.propose(node),
                3..10 => self.start(node),
                _ => {}
            }
        }
    }

    /// Ends all faults. The group must settle on one leader and one log.
    pub(super) fn heal(&mut self) {
        self.trace.note("healed".to_owned());
        self.network.heal();
        self.is_credit_short = false;
        for node in 0..self.nodes.len() {
            self.learn(node);
            while self.nodes[node].replica.is_none() {
                self.start(node);
            }
        }
        match self.faults.unclean {
            true => self.restore_members(),
            false => self.rest(300),
        }
        if self.leader().is_none() {
            // This network also loses votes without a new connection. Their candidate then waits for up to 63 s.
            self.rest(1_400);
        }
        self.close_those_who_left();
        self.rest(100);
        if !self.faults.strict && self.random.one_in(8) {
            self.go_on_without_fsyncs();
            self.rest(100);
        }
        self.check_rest();
        self.outlive_the_leader();
    }

    /// Closes the replicas that have left the group, as their brokers do. Otherwise they would
    /// continue to ask the others about lost entries.
    fn close_those_who_left(&mut self) {
        let leader = self.leader().expect("one leads");
        let replica = self.nodes[leader].replica.as_ref().unwrap();
        let members: Vec<_> = replica.members().all().collect();
        for at in 0..self.nodes.len() {
            if !members.contains(&self.nodes[at].id) {
                self.end(at);
            }
        }
    }

    /// Runs this many ticks in which every message arrives and everything is written.
    pub(super) fn rest(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.tick();
            for _ in 0..12 {
                for packet in self.network.take_all() {
                    self.arrive(packet);
                }
                self.finish_work();
            }
        }
    }

    fn finish_work(&mut self) {
        for node in 0..self.nodes.len() {
            self.finish_writes(node);
            self.sync_journal(node);
            self.sync(node);
        }
    }

    fn finish_writes(&mut self, node: usize) {
        let has_work = |node: &Node| node.replica.is_some() && !node.work.is_empty();
        while has_work(&self.nodes[node]) {
            self.work(node);
        }
    }

    /// Checks that written entries become visible even if no fsync happens for long.
    fn go_on_without_fsyncs(&mut self) {
        self.trace.note("no fsyncs".to_owned());
        let leader = self.leader().expect("one leads");
        for _ in 0..MESSAGES_WITHOUT_FSYNC {
            self.propose(leader);
            loop {
                (0..self.nodes.len()).for_each(|node| self.finish_writes(node));
                let packets = self.network.take_all();
                if packets.is_empty() {
                    break;
                }
                packets.into_iter().for_each(|packet| self.arrive(packet));
            }
        }
        let replica = self.nodes[leader].replica.as_ref().unwrap();
        assert_eq!(
            replica.visible(),
            replica.last(),
            "written entries are not visible"
        );
    }

    /// Stops the leader of a sleeping group. The remaining replicas must notice.
    fn outlive_the_leader(&mut self) {
        let leader = self.leader().unwrap();
        let replica = self.nodes[leader].replica.as_ref().unwrap();
        if replica.members().voters.len() < 3 {
            return;
        }
        self.trace.note(format!("{}: gone", leader + 1));
        self.end(leader);
        let heir = self.await_heir();
        self.propose(heir);
        self.rest(40);
        let replica = self.nodes[heir].replica.as_ref().unwrap();
        assert_eq!(
            replica.commit(),
            replica.last(),
            "the group accepts records"
        );
    }

    /// Waits until another replica leads, and returns its place.
    fn await_heir(&mut self) -> usize {
        for _ in 0..SUCCESSION_TICKS {
            self.rest(1);
            if let Some(heir) = self.leader() {
                return heir;
            }
        }
        panic!("nobody else is elected");
    }

    fn check_rest(&self) {
        let leading = |node: &Node| node.replica.as_ref().is_some_and(Replica::is_leading);
        let leaders = self.nodes.iter().filter(|node| leading(node));
        let leaders: Vec<_> = leaders.collect();
        assert_eq!(leaders.len(), 1, "there is one leader at the end");
        let leader = leaders[0].replica.as_ref().unwrap();
        let last = leader.last();
        let members = leader.members();
        assert!(!members.is_joint(), "every joint configuration is left");
        for id in members.all() {
            let node = &self.nodes[self.seat_of(id)];
            assert_eq!(node.id, id, "the group refers to the current replica");
            let replica = node.replica.as_ref().unwrap();
            assert_eq!(replica.last(), last, "all logs are equal at the end");
            assert_eq!(replica.commit(), last, "everything is committed");
            assert_eq!(replica.visible(), last, "everything is visible");
            assert_eq!(replica.members(), members, "one configuration");
            assert!(!replica.is_recovering(), "no replica is barred forever");
            let is_alone = members.all().count() == 1;
            // A learner that was woken alone asks nobody for votes, so it stays awake until its leader's sleep ends.
            let may_be_awake = is_alone || members.learners.contains(&id);
            assert!(may_be_awake || replica.is_asleep(), "{} is awake", id.get());
            assert_eq!(node.disk.entries().len() as u64, last.index.0);
        }
    }
}
