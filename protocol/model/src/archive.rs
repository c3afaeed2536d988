//! The state of a partition's archive, on which its replicas agree.

use std::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::{LeaderEpoch, Offset, Timestamp};

/// Describes what the archive contains and what is about to be written. The state is complete, so
/// only the latest committed one matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveState {
    /// First offset that can be read from the archive: at most `end`.
    start: Offset,
    /// The archive contains everything from `start` up to this offset.
    end: Offset,
    /// Number of objects planned so far.
    plans: u64,
    plan: Option<ArchivePlan>,
    /// `None` if no record was ever written to a table.
    table: Option<TableState>,
}

/// How many of the records are also rows of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TableState {
    /// Everything before this offset is in the table, or will never be.
    end: Offset,
    /// Number of files, or groups of files, planned so far.
    plans: u64,
    plan: Option<TablePart>,
}

/// The next files of a table. They will contain the records from the end of the table up to `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TablePart {
    /// The offset after the last record.
    pub end: Offset,
    /// The epoch of the leader that planned the files.
    pub epoch: LeaderEpoch,
    /// When they were planned. The content of the files depends only on the plan, not on when they
    /// are written.
    pub at: Timestamp,
    /// The version of the columns for typed values; 0 if values are not typed, or before there are
    /// any columns.
    pub schema: u32,
}

/// The next object of the archive. It will contain the records from the end of the archive up to
/// `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchivePlan {
    /// The offset after the object's last record.
    pub end: Offset,
    /// The epoch of the leader that planned the object.
    pub epoch: LeaderEpoch,
}

/// Why bytes are not a valid archive state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedArchiveState {
    /// The bytes are too few or too many.
    #[error("the archive state has the wrong length")]
    Length,
    /// This broker does not know the version.
    #[error("unknown version of an archive state version={0}")]
    Version(u8),
    /// Ranges that do not follow each other, or negative numbers.
    #[error("invalid archive state")]
    Impossible,
}

impl ArchiveState {
    /// Binary form: version, `start`, `end`, `plans`, and the plan's `end` and `epoch`, or -1
    /// twice.
    const WITHOUT_TABLE: u8 = 1;
    const WITHOUT_TABLE_BYTES: usize = 1 + (8 + 8 + 8 + 8 + 4);
    /// The same fields, followed by those of the table: `end`, `plans`, the plan's `end`, `epoch`
    /// and `at`, or -1 three times, and `schema`.
    const WITH_TABLE: u8 = 2;
    const WITH_TABLE_BYTES: usize = Self::WITHOUT_TABLE_BYTES + (8 + 8 + 8 + 4 + 8 + 4);

    /// The state of a log that begins at `offset` and has nothing archived.
    pub const fn beginning_at(offset: Offset) -> Self {
        Self {
            start: offset,
            end: offset,
            plans: 0,
            plan: None,
            table: None,
        }
    }

    /// The state of a partition that was recovered from its archive, which contains these records.
    /// `plans` objects were planned before.
    pub const fn recovered(start: Offset, end: Offset, plans: u64) -> Self {
        Self {
            start,
            end,
            plans,
            plan: None,
            table: None,
        }
    }

    /// Adds the state of a table that already contains the records before `end`. `plans` files were
    /// planned before.
    #[must_use]
    pub fn with_rows(self, end: Offset, plans: u64) -> Self {
        let table = TableState {
            end,
            plans,
            plan: None,
        };
        Self {
            table: Some(table),
            ..self
        }
    }

    /// First offset that can be read from the archive; [`end`](Self::end) if it is empty.
    pub const fn start(&self) -> Offset {
        self.start
    }

    /// The offset after the last archived record.
    pub const fn end(&self) -> Offset {
        self.end
    }

    /// The next object to write. It begins at [`end`](Self::end).
    pub const fn plan(&self) -> Option<ArchivePlan> {
        self.plan
    }

    /// The number of the current plan, or of the last one if there is none.
    pub const fn plan_number(&self) -> u64 {
        self.plans
    }

    /// Whether the archive contains no record.
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Whether the archive contains a record.
    pub fn contains(&self, offset: Offset) -> bool {
        (self.start..self.end).contains(&offset)
    }

    /// The offset after the last record that is in the table, or never will be. The table begins
    /// where the archive does.
    pub fn table_end(&self) -> Offset {
        self.table.map_or(self.start, |table| table.end)
    }

    /// The next files to write for the table. They begin at [`table_end`](Self::table_end).
    pub fn table_plan(&self) -> Option<TablePart> {
        self.table.and_then(|table| table.plan)
    }

    /// The number of the current plan for the table, or of the last one if there is none.
    pub fn table_plan_number(&self) -> u64 {
        self.table.map_or(0, |table| table.plans)
    }

    /// Adds a plan for the table. Replaces the current plan, if any; the caller ensures that it has
    /// not produced a file, or must not. Panics if the new plan contains no record.
    #[must_use]
    pub fn table_planned(self, plan: TablePart) -> Self {
        assert!(plan.end > self.table_end(), "a file contains a record");
        let table = TableState {
            end: self.table_end(),
            plans: self.table_plan_number() + 1,
            plan: Some(plan),
        };
        Self {
            table: Some(table),
            ..self
        }
    }

    /// Completes the plan for the table. Panics if there is none.
    #[must_use]
    pub fn table_written(self) -> Self {
        let plan = self.table_plan().expect("there is a plan");
        let written = |table| TableState {
            end: plan.end,
            plan: None,
            ..table
        };
        Self {
            table: self.table.map(written),
            ..self
        }
    }

    /// Adds a plan for the next object. Replaces the current plan, if any: the number distinguishes
    /// their objects. Panics if the new plan contains no record.
    #[must_use]
    pub fn planned(self, plan: ArchivePlan) -> Self {
        assert!(plan.end > self.end, "an object contains a record");
        Self {
            plans: self.plans + 1,
            plan: Some(plan),
            ..self
        }
    }

    /// Leaves a plan number unused, or gives the current plan another one.
    #[must_use]
    pub fn renumbered(self) -> Self {
        Self {
            plans: self.plans + 1,
            ..self
        }
    }

    /// Completes the current plan. Panics if there is none.
    #[must_use]
    pub fn object_written(self) -> Self {
        let plan = self.plan.expect("there is a plan");
        Self {
            end: plan.end,
            plan: None,
            ..self
        }
    }

    /// Removes the records before an offset. Drops the current plan if its first records are
    /// removed.
    #[must_use]
    pub fn without(self, before: Offset) -> Self {
        let end = self.end.max(before);
        Self {
            start: self.start.max(before),
            end,
            plan: self.plan.filter(|_| end == self.end),
            table: self.table.map(|table| table.without(before)),
            ..self
        }
    }

    /// Removes all records, so that the archive can begin again with a log that starts at `offset`. The table
    /// keeps its rows.
    #[must_use]
    pub fn cleared(self, offset: Offset) -> Self {
        Self {
            plans: self.plans,
            table: self.table.map(|table| table.without(offset)),
            ..Self::beginning_at(offset)
        }
    }

    /// Removes the records from an offset on, and the current plan.
    #[must_use]
    pub fn ending_at(self, end: Offset) -> Self {
        Self {
            end: end.clamp(self.start, self.end),
            plan: None,
            ..self
        }
    }

    /// The binary form, for a Raft entry.
    pub fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(Self::WITH_TABLE_BYTES);
        bytes.put_u8(match self.table {
            None => Self::WITHOUT_TABLE,
            Some(_) => Self::WITH_TABLE,
        });
        bytes.put_i64(self.start.get());
        bytes.put_i64(self.end.get());
        bytes.put_u64(self.plans);
        bytes.put_i64(self.plan.map_or(-1, |plan| plan.end.get()));
        bytes.put_i32(self.plan.map_or(-1, |plan| plan.epoch.0));
        if let Some(table) = &self.table {
            table.encode(&mut bytes);
        }
        bytes.freeze()
    }

    /// Decodes the result of [`encode`](Self::encode). Checks everything, because the bytes may
    /// come from another broker.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, MalformedArchiveState> {
        let size = match bytes.first() {
            None => return Err(MalformedArchiveState::Length),
            Some(&Self::WITHOUT_TABLE) => Self::WITHOUT_TABLE_BYTES,
            Some(&Self::WITH_TABLE) => Self::WITH_TABLE_BYTES,
            Some(version) => return Err(MalformedArchiveState::Version(*version)),
        };
        if bytes.len() != size {
            return Err(MalformedArchiveState::Length);
        }
        bytes.advance(1);
        Self::take(bytes).ok_or(MalformedArchiveState::Impossible)
    }

    fn take(mut bytes: &[u8]) -> Option<Self> {
        let start = Offset::checked(bytes.get_i64())?;
        let end = Offset::checked(bytes.get_i64())?;
        let plans = bytes.get_u64();
        let plan = match (bytes.get_i64(), bytes.get_i32()) {
            (-1, -1) => None,
            (end, epoch @ 0..) => Some(ArchivePlan {
                end: Offset::checked(end)?,
                epoch: LeaderEpoch(epoch),
            }),
            _ => return None,
        };
        let is_sound = start <= end && plan.is_none_or(|plan| plan.end > end && plans > 0);
        if !is_sound {
            return None;
        }
        let table = match bytes.has_remaining() {
            true => Some(TableState::take(&mut bytes)?),
            false => None,
        };
        Some(Self {
            start,
            end,
            plans,
            plan,
            table,
        })
    }
}

impl TableState {
    /// Like [`ArchiveState::without`], but keeps the plan while any of its records exists. Its
    /// files may already be written, and the next plan must not begin in the middle of them.
    fn without(self, before: Offset) -> Self {
        match self.plan {
            Some(plan) if before < plan.end => self,
            _ => Self {
                end: self.end.max(before),
                plan: None,
                ..self
            },
        }
    }

    fn encode(&self, bytes: &mut BytesMut) {
        bytes.put_i64(self.end.get());
        bytes.put_u64(self.plans);
        bytes.put_i64(self.plan.map_or(-1, |plan| plan.end.get()));
        bytes.put_i32(self.plan.map_or(-1, |plan| plan.epoch.0));
        bytes.put_i64(self.plan.map_or(-1, |plan| plan.at.millis()));
        bytes.put_u32(self.plan.map_or(0, |plan| plan.schema));
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        let end = Offset::checked(bytes.get_i64())?;
        let plans = bytes.get_u64();
        let plan = (bytes.get_i64(), bytes.get_i32(), bytes.get_i64());
        let schema = bytes.get_u32();
        let plan = match plan {
            (-1, -1, -1) => None,
            (end, epoch @ 0.., at @ 0..) => Some(TablePart {
                end: Offset::checked(end)?,
                epoch: LeaderEpoch(epoch),
                at: Timestamp(at),
                schema,
            }),
            _ => return None,
        };
        let is_sound = plan.is_none_or(|plan| plan.end > end && plans > 0);
        is_sound.then_some(Self { end, plans, plan })
    }
}

impl fmt::Display for ArchiveState {
    /// `10..20`, or `10..20 3:30/7`: the third plan, of epoch 7, ends at 30.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.start, self.end)?;
        match self.plan {
            Some(plan) => write!(f, " {}:{}/{}", self.plans, plan.end, plan.epoch.0),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64) -> Offset {
        Offset::new(offset)
    }

    fn plan(end: i64) -> ArchivePlan {
        ArchivePlan {
            end: at(end),
            epoch: LeaderEpoch(7),
        }
    }

    #[test]
    fn an_archive_grows_by_plans_and_loses_its_beginning() {
        let empty = ArchiveState::beginning_at(at(10));
        assert!(empty.is_empty() && !empty.contains(at(10)));
        let planned = empty.planned(plan(20));
        assert_eq!((planned.plan(), planned.end()), (Some(plan(20)), at(10)));
        let grown = planned.object_written();
        assert_eq!((grown.start(), grown.end()), (at(10), at(20)));
        assert!(grown.plan().is_none() && grown.contains(at(19)) && !grown.contains(at(20)));
        let shorter = grown.planned(plan(30)).without(at(15));
        assert_eq!(shorter.start(), at(15));
        assert_eq!(shorter.plan(), Some(plan(30)), "all its records exist");
        assert_eq!(shorter.plan_number(), 2);
    }

    #[test]
    fn a_plan_whose_first_records_are_deleted_is_dropped() {
        let planned = ArchiveState::beginning_at(at(0)).planned(plan(20));
        let without = planned.without(at(5));
        assert_eq!((without.start(), without.end()), (at(5), at(5)));
        assert_eq!(without.plan(), None);
        assert_eq!(without.plan_number(), 1, "numbers are not reused");
        assert_eq!(without.without(at(3)), without);
    }

    #[test]
    fn a_table_grows_by_its_own_plans_and_skips_deleted_records() {
        let part = TablePart {
            end: at(15),
            epoch: LeaderEpoch(7),
            at: Timestamp(1),
            schema: 3,
        };
        let planned = ArchiveState::beginning_at(at(10)).table_planned(part);
        assert_eq!(planned.table_written().table_end(), at(15));
        assert_eq!(planned.without(at(10)).table_plan(), Some(part));
        let without = planned.without(at(12));
        assert_eq!(without.start(), at(12));
        assert_eq!(without.table_plan(), Some(part), "its files may exist");
        assert_eq!(without.table_end(), at(10), "where they begin");
        assert_eq!(ArchiveState::decode(&without.encode()), Ok(without));
        assert_eq!(without.table_written().table_end(), at(15));
        let without = planned.without(at(15));
        assert_eq!((without.table_end(), without.table_plan()), (at(15), None));
        assert_eq!(without.table_plan_number(), 1, "numbers are not reused");
    }

    #[test]
    fn encoded_states_are_decoded_and_other_bytes_refused() {
        let empty = ArchiveState::beginning_at(at(3));
        let planned = empty.planned(plan(1 << 40));
        let part = TablePart {
            end: at(9),
            epoch: LeaderEpoch(7),
            at: Timestamp(1),
            schema: 3,
        };
        let table = planned.table_planned(part);
        for state in [
            empty,
            planned,
            planned.object_written(),
            table,
            table.table_written(),
        ] {
            let bytes = state.encode();
            assert_eq!(ArchiveState::decode(&bytes), Ok(state));
            for cut in 0..bytes.len() {
                let decoded = ArchiveState::decode(&bytes[..cut]);
                assert_eq!(decoded, Err(MalformedArchiveState::Length));
            }
            let longer = [&bytes[..], &[0]].concat();
            let decoded = ArchiveState::decode(&longer);
            assert_eq!(decoded, Err(MalformedArchiveState::Length));
        }
        let newer = ArchiveState::decode(&[3, 0]);
        assert_eq!(newer, Err(MalformedArchiveState::Version(3)));
        assert_eq!(
            planned.encode()[0],
            1,
            "brokers without table support can decode it"
        );
    }

    #[test]
    fn invalid_states_are_refused() {
        let refuse = |start: i64, end: i64, plans: u64, plan: (i64, i32)| {
            let mut bytes = vec![1];
            bytes.put_i64(start);
            bytes.put_i64(end);
            bytes.put_u64(plans);
            bytes.put_i64(plan.0);
            bytes.put_i32(plan.1);
            let decoded = ArchiveState::decode(&bytes);
            assert_eq!(decoded, Err(MalformedArchiveState::Impossible));
        };
        refuse(-1, 0, 0, (-1, -1));
        refuse(2, 1, 0, (-1, -1));
        refuse(0, 5, 1, (5, 0));
        refuse(0, 5, 1, (6, -1));
        refuse(0, 5, 0, (6, 0));
        refuse(0, 5, 1, (-1, 0));
    }
}
