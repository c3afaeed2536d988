//! Appends the [outdated records](crate::writes) of a group, and sends the replies that wait for them.

use super::GroupCoordinator;
use crate::append::Purpose;
use crate::group::{Group, with_modern};
use crate::record::group_record;
use crate::record::modern::{Part, part_record};
use crate::writes::Key;
use crate::{AppendError, AppendId, CurrentTime, Effect, GroupId, LogRecord, Reply, Token};

/// The records of a large group are divided into appends of this size: half of the smallest segment.
const APPEND_BYTES_MAX: usize = 512 << 10;
/// More than a record takes in a batch besides its key and value.
const RECORD_OVERHEAD_BYTES: usize = 16;

impl GroupCoordinator {
    /// Writes a group's outdated records, and replies once all of its changes are committed.
    pub(super) fn write_and_reply(
        &mut self,
        now: CurrentTime,
        group_id: &str,
        token: Token,
        reply: Reply,
        effects: &mut Vec<Effect>,
    ) {
        self.write(now, group_id, effects);
        if let Some(reply) = self.shared.writes.hold(group_id, token, reply) {
            effects.push(Effect::Reply { token, reply });
        }
    }

    /// Writes a group's outdated records.
    pub(super) fn write(&mut self, now: CurrentTime, group_id: &str, effects: &mut Vec<Effect>) {
        let Some((group_id, keys)) = self.shared.writes.take_outdated(group_id) else {
            return;
        };
        let group = self.groups.get(&group_id);
        let records = keys.into_iter().map(|key| {
            let record = record_of(&group_id, group, &key);
            (key, record)
        });
        let mut context = self.shared.context(now, effects);
        for batch in batches(in_order(records.collect())) {
            let (keys, records) = batch.into_iter().unzip();
            let purpose = Purpose::Changes {
                group_id: group_id.clone(),
                keys,
            };
            let append_id = context.append(records, purpose);
            context.writes.began(&group_id, append_id);
        }
    }

    pub(super) fn changes_appended(
        &mut self,
        group_id: &GroupId,
        keys: Vec<Key>,
        append_id: AppendId,
        result: Result<(), AppendError>,
        effects: &mut Vec<Effect>,
    ) {
        let Err(error) = result else {
            let replies = self
                .shared
                .writes
                .succeeded(group_id, append_id)
                .into_iter();
            return effects.extend(replies.map(|(token, reply)| Effect::Reply { token, reply }));
        };
        for (token, reply) in self.shared.writes.failed(group_id, keys) {
            if let (Some(group), Some(member_id)) =
                (self.groups.get_mut(group_id), reply.member_id())
            {
                with_modern!(group, modern => modern.reply_lost(member_id), _ => {});
            }
            let reply = reply.refused(error.group_error());
            effects.push(Effect::Reply { token, reply });
        }
    }
}

/// The record that a key should have now.
fn record_of(group_id: &GroupId, group: Option<&Group>, key: &Key) -> LogRecord {
    match (key, group) {
        (Key::Classic, Some(Group::Classic(group))) => group.converted_record(),
        (Key::Classic, _) => group_record(group_id.as_str(), None),
        (Key::Part(group_type, part), _) => {
            let group = group.filter(|group| group.group_type() == *group_type);
            let value = group.and_then(|group| group.value_of(part));
            part_record(*group_type, group_id.as_str(), part, value.as_ref())
        }
    }
}

/// Sorts records so that the log is valid if it ends after any of them.
///
/// - The loader prefers a classic group with members. So its record is written before a consumer
///   group is deleted, and deleted after one is written.
/// - The epoch of a group comes before its other changes, so that a new target is due.
/// - Parts are deleted in the reverse order of their creation, as Kafka expects.
fn in_order(mut records: Vec<(Key, LogRecord)>) -> Vec<(Key, LogRecord)> {
    let is_deleted_part = |(key, record): &mut (Key, LogRecord)| {
        matches!(key, Key::Part(..)) && record.value.is_none()
    };
    let deleted: Vec<_> = records.extract_if(.., is_deleted_part).collect();
    records.extend(deleted.into_iter().rev());
    records.sort_by_key(|(key, record)| match (key, &record.value) {
        (Key::Classic, Some(_)) => 0,
        (Key::Part(_, Part::Epoch), Some(_)) => 1,
        (Key::Part(..), None) => 2,
        (Key::Part(..), Some(_)) => 3,
        (Key::Classic, None) => 4,
    });
    records
}

fn batches(records: Vec<(Key, LogRecord)>) -> Vec<Vec<(Key, LogRecord)>> {
    let mut batches = Vec::new();
    let mut room = 0;
    for (key, record) in records {
        let value_bytes = record.value.as_ref().map_or(0, |value| value.len());
        let bytes = record.key.len() + value_bytes + RECORD_OVERHEAD_BYTES;
        if bytes > room {
            batches.push(Vec::new());
            room = APPEND_BYTES_MAX;
        }
        room = room.saturating_sub(bytes);
        let batch: &mut Vec<_> = batches.last_mut().expect("the first record begins one");
        batch.push((key, record));
    }
    batches
}
