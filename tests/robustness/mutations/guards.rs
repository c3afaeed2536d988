//! The guards in the sources, each with the code that remains when it is left out.
//!
//! A guard's name says what it protects. The table does not contain:
//! - guards that only keep the product responsive or cheap (pre-vote, back-off): nothing is lost
//!   without them;
//! - guards that are redundant, and that exist because a reader expects them. A leader changes no
//!   members before it has committed an entry of its term, although a change that may be committed
//!   counts as in progress and joint majorities overlap. A follower checks that it has all entries
//!   before it sleeps, although its leader has checked. Settling skips the partitions of mirrors,
//!   although they refuse its markers.

use crate::simulation::Simulation;

/// A check in the product that prevents a loss.
pub(crate) struct Guard {
    /// Its name on the command line.
    pub(crate) name: &'static str,
    /// The fault that it prevents.
    pub(crate) loses: &'static str,
    /// Path of the source file, relative to the root of the workspace.
    pub(crate) file: &'static str,
    /// The guard's source code, which occurs exactly once in the file.
    pub(crate) guard: &'static str,
    /// The code that replaces it.
    pub(crate) without: &'static str,
    /// The simulation, or the tests of a specific case, that must fail without the guard.
    pub(crate) noticed_by: Simulation,
}

impl Guard {
    /// Returns the file's text without the guard. Panics unless the guard occurs exactly once.
    pub(crate) fn left_out_of(&self, text: &str) -> String {
        let found = text.matches(self.guard).count();
        assert_eq!(
            found, 1,
            "{} occurs exactly once in {}",
            self.name, self.file
        );
        text.replacen(self.guard, self.without, 1)
    }
}

/// All guards, grouped by the crate or module that contains them.
pub(crate) const GUARDS: &[Guard] = &[
    Guard {
        name: "vote-bar",
        loses: "a replica votes although it may have lost entries that it acknowledged",
        file: "cluster/replication/src/replica/recovering.rs",
        guard: "recovery.is_guarantor(envelope.from) || self.chosen() == Some(envelope.from)",
        without: "true",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "vote-bar-candidate",
        loses: "a replica becomes a candidate although it may have lost entries that it acknowledged",
        file: "cluster/replication/src/replica/recovering.rs",
        guard: "self.recovery.is_none() || self.chosen() == Some(self.id)",
        without: "true",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "vote-bar-longest-log",
        loses: "after a common power loss, the first voter wins instead of the one with the longest log",
        file: "cluster/replication/src/recovery.rs",
        guard: "best.max(Some((last.term, last.index, voter)))",
        without: "Some(best.unwrap_or((last.term, last.index, voter)))",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "vote-bar-target",
        loses: "a recovering replica may vote before it has caught up",
        file: "cluster/replication/src/recovery.rs",
        guard: "target_term == term && agreed >= through",
        without: "target_term == term && agreed <= agreed.max(through)",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "vote-waits-for-journal",
        loses: "a vote is sent before it is durable, so a restarted replica can vote twice in a term",
        file: "cluster/replication/src/outbox.rs",
        guard: "\n                    || !persistence.has_journaled(oldest.journal);\n",
        without: ";\n",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "entries-wait-to-be-given",
        loses: "a message is sent without the batches it refers to, because these still wait for the journal",
        file: "cluster/replication/src/outbox.rs",
        guard: "                    || oldest.released_through > released\n",
        without: "",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "candidate-syncs-tail",
        loses: "a candidate wins with entries that it can still lose",
        file: "cluster/replication/src/outbox.rs",
        guard: "(&mut self.vote_requests, last, persistence.vote())",
        without: "(&mut self.vote_requests, LogIndex::ZERO.min(last), persistence.vote())",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "accepted-waits-for-fsync",
        loses: "a written entry counts as durable before its fsync",
        file: "cluster/replication/src/outbox.rs",
        guard: "own.release(written, persistence.durable(), effects)",
        without: "own.release(written, written.max(persistence.durable()), effects)",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "written-waits-for-write",
        loses: "an entry is acknowledged before it can be read back",
        file: "cluster/replication/src/outbox.rs",
        guard: "let written = written.min(self.through);",
        without: "let written = written.max(self.through);",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "meta-before-data",
        loses: "a batch reaches the disk before the no-op entry of its term",
        file: "cluster/replication/src/write_queue.rs",
        guard: "        if self.in_journal.is_some() {\n            return;\n        }\n        let batches",
        without: "        let batches",
        noticed_by: Simulation::Scripts,
    },
    Guard {
        name: "commit-clamped-at-start",
        loses: "a stored commit index beyond the end of the log stops the replica (P1)",
        file: "cluster/replication/src/consensus.rs",
        guard: "setup.hard_state.commit.0.clamp(before_first, last)",
        without: "setup.hard_state.commit.0.max(before_first)",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "written-frees-window",
        loses: "a leader stops sending when its window is full of entries that wait for an fsync (P3)",
        file: "cluster/replication/src/consensus.rs",
        guard: "        progress.ins.free_to(through.0);\n",
        without: "",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "restarted-peer-is-probed",
        loses: "the leader assumes that a restarted follower still has the entries it lost (P4)",
        file: "cluster/replication/src/consensus.rs",
        guard: "            progress.become_probe();\n            progress.matched = 0;\n            progress.next_idx = next;\n",
        without: "            let _ = (progress, next);\n",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "restarted-peer-wrote-nothing",
        loses: "entries that a follower lost in a power failure count towards the majority",
        file: "cluster/replication/src/replica/peers.rs",
        guard: "            peer.written = LogIndex::ZERO;\n",
        without: "",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "majority",
        loses: "a leader acknowledges entries that no other replica has",
        file: "cluster/replication/src/replica/leading.rs",
        guard: "self.peers.by_majority(members, self.written.reached())",
        without: "self.peers.by_majority(members, self.written.reached()).max(self.written.reached())",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "majority-of-own-term",
        loses: "an entry of an older term becomes visible, and a later leader replaces it (Raft 5.4.2)",
        file: "cluster/replication/src/replica/leading.rs",
        guard: "match self.consensus.term_at(by_majority) == Some(self.consensus.term()) {",
        without: "match by_majority > LogIndex::ZERO {",
        noticed_by: Simulation::Scripts,
    },
    Guard {
        name: "majority-of-both-sets",
        loses: "in a joint configuration, the new voters decide alone",
        file: "cluster/replication/src/replica/peers.rs",
        guard: "true => by_voters.min(self.by_majority_of(&members.outgoing, own)),",
        without: "true => by_voters,",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "follower-shows-what-agrees",
        loses: "a follower shows entries that the leader does not have",
        file: "cluster/replication/src/replica/following.rs",
        guard: "visible.min(self.outbox.agreed(term))",
        without: "visible",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "shows-what-is-written",
        loses: "a replica shows entries that it cannot read back",
        file: "cluster/replication/src/replica.rs",
        guard: "let here = watermark.min(self.written.reached());",
        without: "let here = watermark.min(self.last().index);",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "reports-name-the-entry",
        loses: "the fsync of a truncated entry counts for the entry that replaced it",
        file: "cluster/replication/src/replica.rs",
        guard: "    fn note_synced(&mut self, through: EntryId) {\n        if self.consensus.has(through) {",
        without: "    fn note_synced(&mut self, through: EntryId) {\n        if through.index <= self.last().index {",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "cut-forgets-durable",
        loses: "an entry counts as durable because the truncated entry before it was",
        file: "cluster/replication/src/replica/following.rs",
        guard: "        self.persistence.truncate(end.index);\n",
        without: "",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "one-change-of-members",
        loses: "members change again before the last change is committed",
        file: "cluster/replication/src/replica/changing.rs",
        guard: "            && !self.configurations.is_changing()\n",
        without: "",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "unclean-longer-logs",
        loses: "a replica keeps entries that the survivor of an unclean election never had",
        file: "cluster/replication/src/unclean.rs",
        guard: "rank(log.last_entry()) <= rank(self.last)",
        without: "true",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "unclean-missed-elections",
        loses: "a replica that missed an unclean election keeps the entries discarded by it",
        file: "cluster/replication/src/unclean.rs",
        guard: "elections_in_log + 1 == self.number",
        without: "true",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "unclean-in-force-at-once",
        loses: "the survivor of an unclean election waits for the replicas that were given up",
        file: "cluster/replication/src/configurations.rs",
        guard: "next.unclean_elections > self.in_force.unclean_elections",
        without: "false && next.unclean_elections > self.in_force.unclean_elections",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "members-by-way-of-joint",
        loses: "two majorities without a common member decide independently",
        file: "cluster/replication/src/replica/changing.rs",
        guard: "            wanted.outgoing = self.members().voters.clone();\n",
        without: "",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "members-in-force-when-committed",
        loses: "new members decide although only a minority knows about them",
        file: "cluster/replication/src/configurations.rs",
        guard: "        next.is_some_and(|(index, _)| *index <= committed)\n",
        without: "        next.is_some_and(|(index, _)| committed >= LogIndex::ZERO || *index <= committed)\n",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "members-fall-back-by-one",
        loses: "after a restart, voters that were already replaced decide again",
        file: "cluster/replication/src/configurations.rs",
        guard: "        while configurations.uncommitted.len() > 1\n            || configurations",
        without: "        while configurations",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "sleep-by-all",
        loses: "a leader goes to sleep while a follower still waits for it",
        file: "cluster/replication/src/replica/sleeping.rs",
        guard: "self.sleep.is_offering() && self.all_accepted_the_offer()",
        without: "self.sleep.is_offering()",
        noticed_by: Simulation::Replicas,
    },
    Guard {
        name: "truncation-in-journal",
        loses: "a deposed leader's entry without records comes back after a restart (TruncateFrom)",
        file: "storage/src/log/removal.rs",
        guard: "        let journaled = journal.truncate_from(self.place.group, index, offset);\n        self.check_journaled(journaled)?;\n",
        without: "",
        noticed_by: Simulation::Brokers,
    },
    Guard {
        name: "fsync-of-segments",
        loses: "records count as durable without an fsync",
        file: "storage/src/log/sync.rs",
        guard: "            file.sync_data()?;\n",
        without: "            let _ = file;\n",
        noticed_by: Simulation::Brokers,
    },
    Guard {
        name: "fsync-of-directory",
        loses: "a segment's directory entry is lost, and all its records with it",
        file: "storage/src/log/sync.rs",
        guard: "            Some((disk, path)) => disk.sync_dir(path),\n",
        without: "            Some(_) => Ok(()),\n",
        noticed_by: Simulation::OneBroker,
    },
    Guard {
        name: "fsync-that-failed",
        loses: "records count as durable although their fsync failed",
        file: "storage/src/log/sync.rs",
        guard: "            result: self.sync(),\n",
        without: "            result: self.sync().or(Ok(())),\n",
        noticed_by: Simulation::OneBroker,
    },
    Guard {
        name: "truncation-is-synced",
        loses: "after a power loss, the log has both the truncated entry and its replacement",
        file: "storage/src/log/removal.rs",
        guard: "        self.check_journaled(journal.sync())?;\n        self.raft",
        without: "        self.raft",
        noticed_by: Simulation::Cuts,
    },
    Guard {
        name: "cut-is-unsynced",
        loses: "records that replace truncated ones count as synced",
        file: "storage/src/log/removal.rs",
        guard: "self.durable.truncate(SyncedEnd {",
        without: "drop(SyncedEnd {",
        noticed_by: Simulation::Brokers,
    },
    Guard {
        name: "cut-reloads-producers",
        loses: "the batch of a truncated entry counts as present, so the producer's retry is dropped as a duplicate",
        file: "storage/src/log/removal.rs",
        guard: "        self.reload_producers()?;\n",
        without: "",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "recovery-checks-batches",
        loses: "recovery accepts a torn batch as complete",
        file: "storage/src/log/recover.rs",
        guard: "            if written.batch(position, &header)?.is_none() {\n                return Ok(None);\n            }\n",
        without: "",
        noticed_by: Simulation::OneBroker,
    },
    Guard {
        name: "recovery-checks-epochs",
        loses: "recovery accepts a batch of a deposed leader as part of the log",
        file: "storage/src/log/recover.rs",
        guard: "        if !has_expected_epoch(&self.epochs, self.log_start, &header) {\n            return Ok(None);\n        }\n        // Batches",
        without: "        // Batches",
        noticed_by: Simulation::Cuts,
    },
    Guard {
        name: "markers-are-staged",
        loses: "a batch that arrives while a marker is being written follows it, and hides all later records",
        file: "storage/src/producer_state/staged.rs",
        guard: "entry.end_transaction(header, marker);",
        without: "let _ = marker;",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "markers-of-replaced-coordinators",
        loses: "a replaced coordinator ends a transaction that its successor has begun",
        file: "storage/src/producer_state/check.rs",
        guard: "if marker.coordinator_epoch < known.coordinator_epoch() {",
        without: "if marker.coordinator_epoch < -1 {",
        noticed_by: Simulation::Markers,
    },
    Guard {
        name: "markers-have-the-next-epoch",
        loses: "a late marker ends the producer's next transaction",
        file: "storage/src/producer_state/check.rs",
        guard: "epoch > known.epoch() || is_retry",
        without: "epoch >= known.epoch() || is_retry",
        noticed_by: Simulation::Markers,
    },
    Guard {
        name: "markers-can-be-repeated",
        loses: "a new coordinator repeats a marker forever, because the partition has it already",
        file: "storage/src/producer_state/check.rs",
        guard: "epoch > known.epoch() || is_retry || ",
        without: "epoch > known.epoch() || ",
        noticed_by: Simulation::Markers,
    },
    Guard {
        name: "markers-end-one-transaction",
        loses: "the next marker ends a transaction that has lost its own, perhaps with another result",
        file: "storage/src/producer_state/check.rs",
        guard: "known.transaction_start().is_some() && !follows_open",
        without: "known.transaction_start().is_some() && !follows_open && epoch < known.epoch()",
        noticed_by: Simulation::Markers,
    },
    Guard {
        name: "stable-when-marker-is-visible",
        loses: "committed readers pass a marker that the next leader may not have",
        file: "storage/src/producer_state.rs",
        guard: "open.into_iter().chain(undecided).min()",
        without: "open.into_iter().chain(undecided.filter(|_| false)).min()",
        noticed_by: Simulation::Markers,
    },
    Guard {
        name: "first-batch-is-enlisted",
        loses: "a partition has an open transaction that its coordinator does not know",
        file: "cluster/partition/src/driver/staging.rs",
        guard: ") => Err(StageError::NotEnlisted),",
        without: ") => Ok(None),",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "batches-wait-behind-the-first",
        loses: "a batch is checked while the one before it waits for the coordinator, and is out of order",
        file: "broker/src/handler/produce/admit.rs",
        guard: "transaction.clone();\n        let hold = self.connection.hold();",
        without: "transaction.clone();\n        let hold = drop(self.connection.hold());",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "offsets-wait-for-a-majority",
        loses: "committed offsets and assignments are confirmed although only the leader has them",
        file: "broker/control-plane/src/coordinator/groups.rs",
        guard: "when: AckWhen::Visible,",
        without: "when: AckWhen::Written,",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "metadata-wait-for-their-commit",
        loses: "brokers act on metadata that the next controller discards",
        file: "broker/data-plane/src/shard/metadata_log.rs",
        guard: "let current = self.metadata.driver().high_watermark();",
        without: "let current = self.metadata.driver().log_end_offset();",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "enlist-waits-for-markers",
        loses: "records of the next transaction are accepted before the marker of the last one",
        file: "cluster/coordinator/src/transactions/enlist.rs",
        guard: "transaction.result().is_some()",
        without: "false",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "enlist-checks-epoch",
        loses: "a replaced producer writes to the transaction of its successor",
        file: "cluster/coordinator/src/transactions/enlist.rs",
        guard: "        transaction.check(enlist.producer)?;\n",
        without: "",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "end-checks-epoch",
        loses: "a replaced producer ends the transaction of its successor",
        file: "cluster/coordinator/src/transactions/end.rs",
        guard: "    transaction.check(end.producer)?;\n",
        without: "",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "end-waits-for-record",
        loses: "a producer is told that its transaction is committed, and then it is aborted",
        file: "cluster/coordinator/src/transactions/end.rs",
        guard: "Some((append_id, reply)) => Answer::After(append_id, reply),",
        without: "Some((_, reply)) => Answer::Now(reply),",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "end-waits-for-fsync",
        loses: "a power failure aborts a transaction that some partitions have marked as committed",
        file: "cluster/coordinator/src/transactions/end.rs",
        guard: "self.decide(context, id, Some(ending), Durability::Synced)",
        without: "self.decide(context, id, Some(ending), Durability::Visible)",
        noticed_by: Simulation::Coordinator,
    },
    Guard {
        name: "init-waits-for-record",
        loses: "a producer gets an epoch that is lost, so another one gets it, too",
        file: "cluster/coordinator/src/transactions/init.rs",
        guard: "        Answer::After(append_id, reply)\n",
        without: "        Answer::Now(reply)\n",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "init-waits-for-fsync",
        loses: "after a power failure, two producers have the same epoch",
        file: "cluster/coordinator/src/transactions/init.rs",
        guard: "self.decide(context, id, Some(next), Durability::Synced)",
        without: "self.decide(context, id, Some(next), Durability::Visible)",
        noticed_by: Simulation::Coordinator,
    },
    Guard {
        name: "older-enlist-waits-for-fsync",
        loses: "after a power failure, unfinished transactions of the older protocol are committed",
        file: "cluster/coordinator/src/transactions/enlist.rs",
        guard: "TransactionVersion::V1 => Durability::Synced",
        without: "TransactionVersion::V1 => Durability::Visible",
        noticed_by: Simulation::Coordinator,
    },
    Guard {
        name: "all-partitions-marked",
        loses: "a transaction counts as complete although some partitions have no marker",
        file: "cluster/coordinator/src/transactions/markers.rs",
        guard: "if unmarked.is_empty() {",
        without: "if unmarked.len() < usize::MAX {",
        noticed_by: Simulation::Coordinator,
    },
    Guard {
        name: "markers-after-failover",
        loses: "a transaction that was ending when its coordinator failed never ends",
        file: "cluster/coordinator/src/transactions/expiry.rs",
        guard: "is_stuck.then_some(AT_ONCE)",
        without: "is_stuck.then_some(AT_ONCE).filter(|_| false)",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "held-offsets-are-dropped",
        loses: "an aborted transaction puts its offsets into effect",
        file: "cluster/coordinator/src/offsets/slot.rs",
        guard: "commits && committed_at",
        without: "committed_at",
        noticed_by: Simulation::Whole,
    },
    Guard {
        name: "held-offsets-by-position",
        loses: "a transaction that began earlier replaces an offset that was committed later",
        file: "cluster/coordinator/src/offsets/slot.rs",
        guard: "committed_at.is_none_or(|committed_at| committed_at < held.logged_at)",
        without: "committed_at.is_none_or(|_| true)",
        noticed_by: Simulation::Coordinator,
    },
    Guard {
        name: "held-offsets-do-not-expire",
        loses: "the offsets of an open transaction expire before it is committed",
        file: "cluster/coordinator/src/coordinator/clean_up.rs",
        guard: "if slot.will_be_held() {",
        without: "if false && slot.will_be_held() {",
        noticed_by: Simulation::Coordinator,
    },
    Guard {
        name: "draining-broker-learns",
        loses: "a draining broker gets no metadata, so it serves partitions that have left it",
        file: "broker/control-plane/src/controller/duties.rs",
        guard: "let learners = registered.iter()",
        without: "let learners = registered.iter().filter(|broker| !broker.is_draining)",
        noticed_by: Simulation::Operated,
    },
    Guard {
        name: "moves-in-progress-count",
        loses: "the planner moves more replicas to correct what is being corrected already",
        file: "cluster/operations/src/plan/layout.rs",
        guard: ".map(Partition::target)",
        without: ".map(Partition::original)",
        noticed_by: Simulation::Operated,
    },
    Guard {
        name: "removal-keeps-majorities",
        loses: "a broker is removed although a partition has no majority without it",
        file: "cluster/metadata/src/controller/brokers.rs",
        guard: "if !needed.is_empty() {",
        without: "if false && !needed.is_empty() {",
        noticed_by: Simulation::Operated,
    },
    Guard {
        name: "mirror-producer-ids",
        loses: "a producer has the id of one at the source, and its batches are taken for retries",
        file: "cluster/metadata/src/controller/mirrors.rs",
        guard: "self.image.next_producer_id() < OWN_PRODUCER_IDS_FROM",
        without: "false",
        noticed_by: Simulation::Mirrors,
    },
    Guard {
        name: "mirror-first-term",
        loses: "clients that have seen the source's epochs ignore the mirror's leaders",
        file: "cluster/mirror/src/following.rs",
        guard: "const EPOCHS_SKIPPED: i32 = 1 << 20;",
        without: "const EPOCHS_SKIPPED: i32 = 0;",
        noticed_by: Simulation::Mirrors,
    },
    Guard {
        name: "mirror-synced-seal",
        loses: "a power loss after a promotion takes the last records of the source",
        file: "cluster/mirror/src/promotion.rs",
        guard: "report.committed >= report.end",
        without: "true",
        noticed_by: Simulation::MirrorRules,
    },
    Guard {
        name: "mirror-divergence",
        loses: "a mirror continues behind records that its source has replaced",
        file: "cluster/mirror/src/following.rs",
        guard: "!is_removed && !is_same_batch(&last, &header, self.is_compacted)",
        without: "false",
        noticed_by: Simulation::MirrorRules,
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_guard_occurs_exactly_once_in_its_file() {
        for guard in GUARDS {
            let path = crate::tree::workspace().join(guard.file);
            let text = std::fs::read_to_string(path).expect(guard.name);
            assert_ne!(guard.left_out_of(&text), text, "{}", guard.name);
        }
    }

    #[test]
    fn guard_names_are_unique() {
        let mut names: Vec<_> = GUARDS.iter().map(|guard| guard.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), GUARDS.len());
    }
}
