//! The members of a group: voters, learners, and, while voters are changing, the outgoing voters.

use std::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::ReplicaId;

/// A complete configuration of a group, as stored in a membership entry. Without voters it belongs
/// to a replica that does not know its group yet.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Members {
    /// The voters, in ascending order.
    pub voters: Vec<ReplicaId>,
    /// The previous voters, in ascending order; empty unless the configuration is joint. A joint
    /// configuration needs a majority of both sets to commit an entry or elect a leader.
    pub outgoing: Vec<ReplicaId>,
    /// Replicas that receive the log but do not vote, in ascending order. None of them is among
    /// `voters`. If one is among `outgoing`, it becomes a learner when the joint configuration
    /// ends.
    pub learners: Vec<ReplicaId>,
    /// Number of unclean elections of the group. Entries from before the last one may differ on
    /// replicas that were abandoned then.
    pub unclean_elections: u64,
}

/// Why bytes are not a valid configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembersError {
    /// The bytes are too few or too many.
    #[error("the members have the wrong length")]
    Length,
    /// This broker does not know the version.
    #[error("unknown version of members version={0}")]
    Version(u8),
    /// There is no voter, or a list has duplicates or is not sorted.
    #[error("invalid members")]
    Impossible,
}

impl Members {
    /// The first byte of a configuration before any unclean election. The three lists follow, each
    /// as its length (2 bytes) and its ids (8 bytes each), big-endian.
    const CLEAN: u8 = 1;
    /// The first byte of other configurations. The same fields follow, then the number of unclean
    /// elections (8 bytes).
    const UNCLEAN: u8 = 2;

    /// A configuration of these voters without other members.
    pub fn of_voters(voters: impl IntoIterator<Item = ReplicaId>) -> Self {
        Self {
            voters: sorted(voters),
            ..Self::default()
        }
    }

    /// Adds these learners. Panics if one of them is a voter.
    pub fn with_learners(self, learners: impl IntoIterator<Item = ReplicaId>) -> Self {
        let learners = sorted(learners);
        let votes = |learner: &ReplicaId| self.voters.contains(learner);
        assert!(!learners.iter().any(votes), "a learner does not vote");
        Self { learners, ..self }
    }

    /// Sets the number of unclean elections.
    pub fn after_unclean_elections(self, unclean_elections: u64) -> Self {
        Self {
            unclean_elections,
            ..self
        }
    }

    /// Whether decisions need a majority of two sets of voters.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// The sets of voters. A decision needs a majority of each: of one, of two if the configuration
    /// is joint, or of none if the voters are unknown.
    pub fn deciding(&self) -> impl Iterator<Item = &[ReplicaId]> {
        let sets = [&self.voters, &self.outgoing];
        sets.into_iter()
            .map(Vec::as_slice)
            .filter(|set| !set.is_empty())
    }

    /// Whether a majority of each set of voters meets a condition.
    pub fn have_majority(&self, meets: impl Fn(ReplicaId) -> bool) -> bool {
        self.deciding().all(|set| {
            let count = set.iter().filter(|voter| meets(**voter)).count();
            count > set.len() / 2
        })
    }

    /// Whether a replica is a voter in either set.
    pub fn is_voter(&self, id: ReplicaId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Whether a replica belongs to the group.
    pub fn contains(&self, id: ReplicaId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// All members, each once.
    pub fn all(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let learners = self.learners.iter().copied();
        self.all_voters()
            .chain(learners.filter(|learner| !self.outgoing.contains(learner)))
    }

    /// The voters of both sets, each once.
    pub fn all_voters(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let outgoing = self.outgoing.iter().copied();
        let voters = self.voters.iter().copied();
        voters.chain(outgoing.filter(|voter| !self.voters.contains(voter)))
    }

    /// Whether this replica alone decides what is committed.
    pub(crate) fn has_lone_voter(&self, id: ReplicaId) -> bool {
        self.voters == [id] && !self.is_joint()
    }

    /// Whether this replica is the only member of the group.
    pub(crate) fn is_alone(&self, id: ReplicaId) -> bool {
        self.has_lone_voter(id) && self.learners.is_empty()
    }

    /// The binary form, for a membership entry. Panics if there is no voter.
    pub fn encode(&self) -> Bytes {
        assert!(!self.voters.is_empty(), "a configuration has a voter");
        let mut bytes = BytesMut::new();
        bytes.put_u8(match self.unclean_elections {
            0 => Self::CLEAN,
            _ => Self::UNCLEAN,
        });
        for list in [&self.voters, &self.outgoing, &self.learners] {
            bytes.put_u16(u16::try_from(list.len()).expect("the number of replicas is small"));
            list.iter().for_each(|id| bytes.put_u64(id.get()));
        }
        if self.unclean_elections > 0 {
            bytes.put_u64(self.unclean_elections);
        }
        bytes.freeze()
    }

    /// Decodes the result of [`encode`](Self::encode). Checks everything, because the bytes may
    /// come from another broker.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, MembersError> {
        let version = bytes.try_get_u8().map_err(|_| MembersError::Length)?;
        if !matches!(version, Self::CLEAN | Self::UNCLEAN) {
            return Err(MembersError::Version(version));
        }
        let members = Self {
            voters: take_list(&mut bytes)?,
            outgoing: take_list(&mut bytes)?,
            learners: take_list(&mut bytes)?,
            unclean_elections: match version {
                Self::CLEAN => 0,
                _ => take_count(&mut bytes)?,
            },
        };
        if !bytes.is_empty() {
            return Err(MembersError::Length);
        }
        let votes = |learner: &ReplicaId| members.voters.contains(learner);
        match members.voters.is_empty() || members.learners.iter().any(votes) {
            true => Err(MembersError::Impossible),
            false => Ok(members),
        }
    }
}

fn sorted(ids: impl IntoIterator<Item = ReplicaId>) -> Vec<ReplicaId> {
    let mut ids: Vec<_> = ids.into_iter().collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

fn take_list(bytes: &mut &[u8]) -> Result<Vec<ReplicaId>, MembersError> {
    let count = bytes.try_get_u16().map_err(|_| MembersError::Length)?;
    let mut ids: Vec<ReplicaId> = Vec::new();
    for _ in 0..count {
        let id = bytes.try_get_u64().map_err(|_| MembersError::Length)?;
        let id = ReplicaId::new(id).ok_or(MembersError::Impossible)?;
        if ids.last().is_some_and(|last| *last >= id) {
            return Err(MembersError::Impossible);
        }
        ids.push(id);
    }
    Ok(ids)
}

/// Reads the number of unclean elections, which must be at least one.
fn take_count(bytes: &mut &[u8]) -> Result<u64, MembersError> {
    match bytes.try_get_u64() {
        Ok(0) => Err(MembersError::Impossible),
        Ok(count) => Ok(count),
        Err(_) => Err(MembersError::Length),
    }
}

impl fmt::Display for Members {
    /// For example, `1,2,4|1,2,3+5`: 1, 2 and 4 vote jointly with 1, 2 and 3, and 5 is a learner.
    /// `1!2`: 1 votes, after two unclean elections.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |ids: &[ReplicaId]| {
            let ids: Vec<_> = ids.iter().map(|id| id.get().to_string()).collect();
            ids.join(",")
        };
        f.write_str(&list(&self.voters))?;
        if self.is_joint() {
            write!(f, "|{}", list(&self.outgoing))?;
        }
        if !self.learners.is_empty() {
            write!(f, "+{}", list(&self.learners))?;
        }
        if self.unclean_elections > 0 {
            write!(f, "!{}", self.unclean_elections)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[u64]) -> Vec<ReplicaId> {
        let id = |id: &u64| ReplicaId::new(*id).expect("not 0");
        ids.iter().map(id).collect()
    }

    fn joint() -> Members {
        Members {
            outgoing: ids(&[1, 2, 3]),
            ..Members::of_voters(ids(&[4, 1])).with_learners(ids(&[5, 3]))
        }
    }

    #[test]
    fn a_member_of_several_sets_is_listed_once() {
        let members = joint();
        assert_eq!(members.to_string(), "1,4|1,2,3+3,5");
        assert_eq!(members.all().collect::<Vec<_>>(), ids(&[1, 4, 2, 3, 5]));
        assert_eq!(members.all_voters().count(), 4);
        let [one, three, five, six] = ids(&[1, 3, 5, 6])[..] else {
            unreachable!("four ids");
        };
        assert!(members.is_voter(one) && members.is_voter(three) && !members.is_voter(five));
        assert!(members.contains(five) && !members.contains(six));
        assert!(!members.has_lone_voter(one));
        let lone = Members::of_voters([one]);
        assert!(lone.is_alone(one) && !lone.is_alone(three));
        let taught = lone.with_learners([five]);
        assert!(taught.has_lone_voter(one) && !taught.is_alone(one));
    }

    #[test]
    fn encoded_members_are_decoded_and_other_bytes_refused() {
        let after = joint().after_unclean_elections(300);
        assert_eq!(after.to_string(), "1,4|1,2,3+3,5!300");
        for members in [joint(), Members::of_voters(ids(&[7])), after] {
            let bytes = members.encode();
            assert_eq!(Members::decode(&bytes), Ok(members));
            for cut in 0..bytes.len() {
                let decoded = Members::decode(&bytes[..cut]);
                assert_eq!(decoded, Err(MembersError::Length), "cut at {cut}");
            }
            let longer = [&bytes[..], &[0]].concat();
            assert_eq!(Members::decode(&longer), Err(MembersError::Length));
        }
        assert_eq!(Members::decode(&[9]), Err(MembersError::Version(9)));
        let mut none = Members::of_voters(ids(&[7]))
            .after_unclean_elections(1)
            .encode()
            .to_vec();
        *none.last_mut().unwrap() = 0;
        assert_eq!(Members::decode(&none), Err(MembersError::Impossible));
        // No memory is reserved for a count that exceeds the available bytes.
        let promised = [1, 0xff, 0xff];
        assert_eq!(Members::decode(&promised), Err(MembersError::Length));
    }

    #[test]
    fn impossible_members_are_refused() {
        let check = |voters: &[u64], learners: &[u64]| {
            let mut bytes = vec![1];
            for list in [voters, &[], learners] {
                bytes.extend((list.len() as u16).to_be_bytes());
                bytes.extend(list.iter().flat_map(|id| id.to_be_bytes()));
            }
            assert_eq!(Members::decode(&bytes), Err(MembersError::Impossible));
        };
        check(&[], &[1]);
        check(&[0], &[]);
        check(&[2, 1], &[]);
        check(&[1, 1], &[]);
        check(&[1, 2], &[2]);
    }
}
