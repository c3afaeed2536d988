//! Passes events to the replica and performs the resulting effects, in order.

use klamm_model::raft::LogEntry;
use klamm_model::{Instant, LogIndex, Offset};
use klamm_replication::{Effect, Envelope, Event, Members, Position, Replica};
use klamm_storage::AppendError;

use super::steps::Step;
use super::{OfflineReason, Outcome, PartitionDriver};

impl PartitionDriver {
    /// Passes an event to the replica and performs the resulting effects.
    pub(super) fn step(&mut self, now: Instant, event: Event, outcomes: &mut Vec<Outcome>) {
        let mut effects = std::mem::take(&mut self.effects);
        if let Err(panic) = self.replica.handle(now, event, &mut effects) {
            self.go_offline(OfflineReason::Replica(panic), outcomes);
        }
        for effect in effects.drain(..) {
            if self.offline.is_some() {
                break;
            }
            self.perform(effect, outcomes);
        }
        self.effects = effects;
        if let Some(replica) = self.replica.get() {
            self.staging.log_reaches(replica.last().index);
        }
        if self.offline.is_none()
            && let Err(error) = self.steps.advance(now, &mut self.log, &mut self.writes)
        {
            self.go_offline(error.into(), outcomes);
        }
        self.report_sending(now, outcomes);
        if self.sending.recent.shares_through(self.log.last_index()) {
            self.release_entries();
        }
    }

    /// Frees the memory of written entries that no reader is about to get.
    pub(super) fn release_entries(&mut self) {
        // While a truncation waits, the log has other entries under the same indexes.
        if self.steps.are_done() {
            self.sending.release(self.log.last_index());
        }
    }

    /// Tells the replica about messages that were not sent as it intended.
    fn report_sending(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        for event in self.sending.take_reports() {
            self.step(now, event, outcomes);
        }
    }

    /// Performs one effect, except for disk writes, which are queued.
    fn perform(&mut self, effect: Effect, outcomes: &mut Vec<Outcome>) {
        match effect {
            Effect::Journal {
                ticket,
                hard_state,
                metas,
            } => {
                if let Some(hard_state) = hard_state {
                    self.steps.vote(ticket, hard_state);
                }
                if !metas.is_empty() {
                    let entries = metas.iter().cloned().map(LogEntry::Meta);
                    self.sending.remember(entries);
                    let metas = metas.into();
                    let step = Step::Journal { ticket, metas };
                    self.steps.push(step, &mut self.writes);
                }
            }
            Effect::Append(mut entries) => {
                // The leader decides where segments begin, also for entries of its epoch that are
                // still queued after it has lost leadership. For entries of earlier epochs, the
                // next leader decides.
                let first = entries.first().map(|entry| entry.term.leader_epoch());
                if self.is_leader() || first == Some(self.led) {
                    self.log.place(&mut entries, self.wall);
                }
                let sent = entries.iter().cloned().map(LogEntry::Records);
                self.sending.remember(sent);
                self.steps.push(Step::Append(entries), &mut self.writes);
            }
            Effect::Truncate {
                from,
                end,
                lost_visible,
            } => self.truncate(from, end, lost_visible, outcomes),
            Effect::Flush => {
                let last = self.replica.get().map(Replica::last);
                self.flush_wanted = last.map_or(self.flush_wanted, |last| last.index);
            }
            Effect::Send(envelope) => self.send(envelope),
            Effect::TakeCopy { from } => outcomes.push(Outcome::CopyWanted { from }),
            Effect::Members { index, members } => self.members_changed(index, members, outcomes),
            Effect::Recovered => outcomes.push(Outcome::Recovered),
            Effect::BecameLeader { term, start_offset } => {
                self.epoch = term.leader_epoch();
                self.epoch_start = start_offset;
                self.led = self.epoch;
                self.inherit_deletions();
                self.sending.recent.settle(&self.log);
                let epoch = self.epoch;
                self.replica_moved();
                // Batches of an earlier epoch may have been truncated without ever being written.
                if self.is_log_caught_up() {
                    self.staging.log_caught_up();
                }
                outcomes.push(Outcome::BecameLeader {
                    epoch,
                    start_offset,
                });
            }
            Effect::LostLeadership { term } => {
                self.epoch = term.leader_epoch();
                self.inherited_start = Offset::ZERO;
                self.inherited_archive_start = Offset::ZERO;
                outcomes.push(Outcome::LostLeadership);
                self.drop_staged(outcomes);
            }
            Effect::Archive(state) => {
                self.archive = Some(state);
                self.inherited_archive_start = Offset::ZERO;
                outcomes.push(Outcome::ArchiveMoved { state });
            }
            Effect::LogStart(offset) => {
                self.log.raise_start(offset);
                outcomes.push(Outcome::LogStartMoved);
            }
            Effect::ProposalDropped => self.drop_staged(outcomes),
            Effect::Visible(position) => self.visible_moved(position, outcomes),
            Effect::Commit(position) => {
                self.watermarks.commit = position;
                let Position { index, offset } = position;
                self.log.committed(offset);
                outcomes.push(Outcome::CommitMoved { offset, index });
            }
        }
    }

    /// Applies a change of members. The journal also records that the change is committed, but
    /// nothing waits for that record.
    fn members_changed(&mut self, index: LogIndex, members: Members, outcomes: &mut Vec<Outcome>) {
        self.steps.push(Step::Committed(index), &mut self.writes);
        self.sending.members_changed(self.id, &members);
        self.members = members.clone();
        outcomes.push(Outcome::MembersChanged { members });
    }

    fn truncate(
        &mut self,
        from: LogIndex,
        end: Offset,
        lost_visible: bool,
        outcomes: &mut Vec<Outcome>,
    ) {
        self.sending.truncate(from);
        // The replica knows only what was visible since its start.
        let were_visible = lost_visible || end < self.log.checkpointed_high_watermark();
        let step = Step::Truncate {
            from,
            end,
            keeps_records: were_visible,
        };
        self.steps.push(step, &mut self.writes);
        let last = LogIndex(from.0 - 1);
        self.flush_wanted = last.min(self.flush_wanted);
        self.watermarks.truncate(end);
        if lost_visible && let Some(replica) = self.replica.get() {
            self.watermarks.visible = replica.visible();
        }
        outcomes.push(Outcome::Truncated {
            end_offset: end,
            lost_visible: were_visible,
        });
    }

    fn send(&mut self, envelope: Envelope) {
        let committed = self.watermarks.commit.offset;
        self.sending
            .send(envelope, &mut self.log, &self.members, committed);
    }

    /// The replica may have appended a no-op, so the next batch gets the index after it.
    fn replica_moved(&mut self) {
        if let Some(replica) = self.replica.get() {
            self.staging.log_ends_at(replica.last());
        }
    }

    fn drop_staged(&mut self, outcomes: &mut Vec<Outcome>) {
        let from_offset = self.staging.drop_all(self.is_log_caught_up());
        outcomes.push(Outcome::StagedDropped { from_offset });
    }

    fn visible_moved(&mut self, position: Position, outcomes: &mut Vec<Outcome>) {
        let Position { index, offset } = position;
        let before = self.high_watermark();
        let stable_before = self.last_stable_offset();
        let mut bytes = self.watermarks.show(position);
        self.apply_inherited_start();
        if self.last_stable_offset().since(stable_before) > offset.since(before) {
            // A marker of a few bytes can make many records readable for those who read committed
            // ones only. 0 means that the size is not known.
            bytes = 0;
        }
        outcomes.push(Outcome::HighWatermarkMoved {
            offset,
            index,
            bytes,
        });
    }

    /// Handles changes of the log that are not caused by appends: its start may have moved, and it
    /// may have gone offline.
    pub(super) fn notice_log(&mut self, now: Instant, outcomes: &mut Vec<Outcome>) {
        let first = self.log.first_index();
        if self.offline.is_none() && first > self.first_index {
            self.first_index = first;
            self.step(now, Event::LogBegins { first }, outcomes);
        }
        if self.is_failing()
            && let Some(error) = self.log.offline()
        {
            let error = AppendError::from(error.clone());
            self.go_offline(error.into(), outcomes);
        }
    }

    /// Sends the replica's last messages before it stops, so that no other replica stays asleep
    /// relying on it.
    fn say_farewell(&mut self) {
        let farewell = self.replica.get().map(Replica::farewell);
        for effect in farewell.unwrap_or_default() {
            if let Effect::Send(envelope) = effect {
                self.send(envelope);
            }
        }
    }

    /// Takes the partition offline. The first reason is kept. Staged batches are dropped with the
    /// replica.
    pub(super) fn go_offline(&mut self, error: OfflineReason, outcomes: &mut Vec<Outcome>) {
        self.say_farewell();
        self.replica.stop();
        // A stopped replica gets no ticks, so its copies would never expire.
        self.sending.truncate(LogIndex::ZERO);
        if self.offline.is_none() {
            self.offline = Some(error.clone());
            outcomes.push(Outcome::Offline { error });
        }
    }
}
