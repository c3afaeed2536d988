//! Plans for the members of a group: the initial members, changes, and how many of them may lose
//! unsynced data.

use klamm_replication::{Members, ReplicaId};

use crate::random::Random;

/// All nodes, and the initial members of the group, which are the first of the nodes. If members
/// change, there are further nodes that can join.
pub fn draw_group(random: &mut Random, changes: bool) -> (Vec<ReplicaId>, Members) {
    let (nodes, members) = match changes {
        true => (5 + random.below(2), 1 + random.below(5)),
        false if random.one_in(4) => (5, 5),
        false => (3, 3),
    };
    let id = |id| ReplicaId::new(id).expect("not 0");
    (
        (1..=nodes).map(id).collect(),
        Members::of_voters((1..=members).map(id)),
    )
}

/// The next members of the group: one learner more, a learner that becomes a voter, one member
/// less, or completely different ones. Sometimes there is no voter, which the group must refuse.
pub fn draw_change(random: &mut Random, nodes: &[ReplicaId], now: &Members) -> Members {
    let any = nodes[random.place(nodes)];
    let without =
        |list: &[ReplicaId]| -> Vec<_> { list.iter().copied().filter(|id| *id != any).collect() };
    let mut voters = without(&now.voters);
    let mut learners = without(&now.learners);
    match random.below(6) {
        0 => {}
        1 => learners.push(any),
        2 | 3 => voters.push(any),
        4 => voters = vec![any],
        _ => {
            voters = nodes.to_vec();
            voters.retain(|_| random.one_in(2));
        }
    }
    voters.truncate(5);
    learners.retain(|id| !voters.contains(id));
    Members::of_voters(voters).with_learners(learners)
}

/// Whether more than a minority of the voters lack unsynced data.
pub fn are_too_lossy(members: &Members, is_lossy: impl Fn(ReplicaId) -> bool) -> bool {
    members.deciding().any(|voters| {
        let lossy = voters.iter().filter(|id| is_lossy(**id)).count();
        lossy > (voters.len() - 1) / 2
    })
}

/// The position of a node in a list ordered by replica id, which starts at 1.
pub fn place(id: ReplicaId) -> usize {
    id.get() as usize - 1
}
