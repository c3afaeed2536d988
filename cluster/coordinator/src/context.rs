//! The context for processing one event.

use std::sync::Arc;
use std::time::Duration;

use crate::append::{Appends, Purpose};
use crate::deadlines::{Deadlines, Timer, TimerKind};
use crate::member_id::MemberIds;
use crate::transactions::Producer;
use crate::writes::Writes;
use crate::{
    AppendId, Catalog, Config, CurrentTime, Effect, GroupId, LogRecord, MemberId, Notice, Reply,
    Token,
};

/// The current time, the settings, the shared state, and the list of effects.
#[derive(Debug)]
pub(crate) struct GroupContext<'a> {
    pub(crate) now: CurrentTime,
    pub(crate) config: &'a Config,
    pub(crate) member_ids: &'a mut MemberIds,
    pub(crate) deadlines: &'a mut Deadlines,
    pub(crate) appends: &'a mut Appends,
    pub(crate) writes: &'a mut Writes,
    pub(crate) catalog: &'a Arc<dyn Catalog>,
    /// The number of target assignments that were begun.
    pub(crate) jobs: &'a mut u64,
    pub(crate) effects: &'a mut Vec<Effect>,
}

impl GroupContext<'_> {
    /// Sends a reply.
    pub(crate) fn reply(&mut self, token: Token, reply: Reply) {
        self.effects.push(Effect::Reply { token, reply });
    }

    /// Tells the operator.
    pub(crate) fn notice(&mut self, notice: Notice) {
        self.effects.push(Effect::Notice(notice));
    }

    /// Requests an append.
    pub(crate) fn append(&mut self, records: Vec<LogRecord>, purpose: Purpose) -> AppendId {
        self.append_for(None, records, purpose)
    }

    /// Requests an append that belongs to the transaction of `producer`, if there is one.
    pub(crate) fn append_for(
        &mut self,
        producer: Option<Producer>,
        records: Vec<LogRecord>,
        purpose: Purpose,
    ) -> AppendId {
        assert!(!records.is_empty(), "an append has records");
        let append_id = self.appends.begin(purpose);
        self.effects.push(Effect::Append {
            append_id,
            producer,
            records,
        });
        append_id
    }

    /// Sends a reply once `append_id` is committed.
    pub(crate) fn hold(&mut self, append_id: AppendId, token: Token, reply: Reply) {
        self.appends.hold(append_id, token, reply);
    }

    /// Sets a timer of a group to expire after `timeout`.
    pub(crate) fn schedule(&mut self, group_id: &GroupId, kind: TimerKind, timeout: Duration) {
        let at = self.now.instant + timeout;
        self.deadlines.schedule(
            Timer {
                group_id: group_id.clone(),
                kind,
            },
            at,
        );
    }

    /// Cancels a timer of a group.
    pub(crate) fn cancel(&mut self, group_id: &GroupId, kind: TimerKind) {
        self.deadlines.cancel(&Timer {
            group_id: group_id.clone(),
            kind,
        });
    }

    /// Cancels a member's session timer.
    pub(crate) fn cancel_session(&mut self, group_id: &GroupId, member_id: &MemberId) {
        self.cancel(group_id, TimerKind::Session(member_id.clone()));
    }
}

/// Converts milliseconds from a request into a duration. Negative values become zero.
pub(crate) fn millis(millis: i32) -> Duration {
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}
