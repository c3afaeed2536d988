//! Decides the next step of a partition's leader for the archive. Pure.

use klamm_model::Offset;
use klamm_model::archive::ArchiveState;
use klamm_tiering::PLACEHOLDER_OFFSETS_MAX;

/// State of the partition and its archive.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
    /// Whether `state` is the latest agreed state. A new leader does not know it at once, and
    /// deciding on an older state would remove records from the archive that exist nowhere else.
    pub is_settled: bool,
    /// The archive state that the group has agreed on; `None` if nothing was ever archived.
    pub state: Option<ArchiveState>,
    /// Where the archive begins according to its manifest, if that is later than the group knows.
    pub shortened_to: Option<Offset>,
    /// The first record in the log.
    pub log_start: Offset,
    /// Records below this offset are on the disks of a majority.
    pub committed: Offset,
    /// End of the first closed segment that is committed but not archived, or of several small ones.
    pub closed: Option<Offset>,
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// `remote.log.copy.disable`.
    pub copy_disabled: bool,
    /// Whether records have waited for the maximum time.
    pub is_due: bool,
}

/// The leader's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Remove everything below this offset from the archive.
    Shorten(Offset),
    /// Delete the archive, because it is switched off.
    Clear,
    /// Write the planned object.
    Write,
    /// Plan the next object, which ends at this offset.
    Plan(Offset),
    /// Nothing to do for now.
    Rest,
}

impl Situation {
    /// Returns only the first step, because later ones depend on its result.
    pub fn next(&self) -> Step {
        if !self.is_settled {
            return Step::Rest;
        }
        let end = self.state.map_or(self.log_start, |state| state.end());
        let is_empty = self.state.is_none_or(|state| state.is_empty());
        if !self.is_enabled {
            return match is_empty && end <= self.log_start {
                true => Step::Rest,
                false => Step::Clear,
            };
        }
        // Expired objects do not come back if an unclean election undoes the decision to remove them.
        let start = self.state.map_or(end, |state| state.start());
        if let Some(from) = self.shortened_to.filter(|from| !is_empty && *from > start) {
            return Step::Shorten(from);
        }
        let plan = self.state.and_then(|state| state.plan());
        // Records were deleted before they were archived. An object without records takes their
        // place, so that the archive keeps the earlier ones.
        if self.log_start > end {
            let placeholder_end = self.log_start.min(end.plus(PLACEHOLDER_OFFSETS_MAX));
            return match plan {
                _ if is_empty => Step::Shorten(self.log_start),
                Some(plan) if plan.end == placeholder_end => Step::Write,
                // A new leader may not know yet that they were committed.
                _ if placeholder_end > self.committed => Step::Rest,
                _ => Step::Plan(placeholder_end),
            };
        }
        if plan.is_some() {
            return Step::Write;
        }
        match self.closed {
            _ if self.copy_disabled => Step::Rest,
            Some(closed) => Step::Plan(closed),
            None if self.is_due && self.committed > end => Step::Plan(self.committed),
            None => Step::Rest,
        }
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::LeaderEpoch;
    use klamm_model::archive::ArchivePlan;

    use super::*;

    fn at(offset: i64) -> Offset {
        Offset::new(offset)
    }

    fn plan(end: i64) -> ArchivePlan {
        let epoch = LeaderEpoch(1);
        ArchivePlan {
            end: at(end),
            epoch,
        }
    }

    /// A partition with offsets 0 to 10 archived and 10 to 30 committed.
    fn usual() -> Situation {
        let state = ArchiveState::beginning_at(at(0));
        Situation {
            is_settled: true,
            state: Some(state.planned(plan(10)).object_written()),
            shortened_to: None,
            log_start: at(5),
            committed: at(30),
            closed: None,
            is_enabled: true,
            copy_disabled: false,
            is_due: false,
        }
    }

    #[test]
    fn closed_segments_are_archived_at_once_and_the_rest_when_it_is_due() {
        assert_eq!(usual().next(), Step::Rest);
        let closed = Situation {
            closed: Some(at(20)),
            ..usual()
        };
        assert_eq!(closed.next(), Step::Plan(at(20)));
        let due = Situation {
            is_due: true,
            ..usual()
        };
        assert_eq!(due.next(), Step::Plan(at(30)));
        let nothing_new = Situation {
            committed: at(10),
            ..due
        };
        assert_eq!(nothing_new.next(), Step::Rest);
    }

    #[test]
    fn a_plan_is_carried_out_before_anything_else_is_planned() {
        let state = usual().state.map(|state| state.planned(plan(20)));
        let planned = Situation {
            state,
            closed: Some(at(20)),
            copy_disabled: true,
            ..usual()
        };
        assert_eq!(planned.next(), Step::Write);
    }

    #[test]
    fn records_that_were_deleted_before_they_were_archived_get_a_placeholder() {
        let deleted = Situation {
            log_start: at(15),
            ..usual()
        };
        assert_eq!(deleted.next(), Step::Plan(at(15)));
        let planned = |end| Situation {
            state: usual().state.map(|state| state.planned(plan(end))),
            ..deleted
        };
        assert_eq!(planned(15).next(), Step::Write);
        assert_eq!(planned(20).next(), Step::Plan(at(15)), "half of it is gone");
        let unsure = Situation {
            committed: at(12),
            ..deleted
        };
        assert_eq!(unsure.next(), Step::Rest);
        let empty = Situation {
            state: Some(ArchiveState::beginning_at(at(10))),
            ..deleted
        };
        assert_eq!(empty.next(), Step::Shorten(at(15)));
    }

    #[test]
    fn the_archive_begins_where_its_manifest_does() {
        let removed = Situation {
            shortened_to: Some(at(4)),
            closed: Some(at(20)),
            ..usual()
        };
        assert_eq!(removed.next(), Step::Shorten(at(4)));
        let agreed = Situation {
            state: removed.state.map(|state| state.without(at(4))),
            ..removed
        };
        assert_eq!(agreed.next(), Step::Plan(at(20)));
    }

    #[test]
    fn a_leader_that_does_not_know_what_was_agreed_last_decides_nothing() {
        let deleted = Situation {
            log_start: at(11),
            ..usual()
        };
        assert_eq!(deleted.next(), Step::Plan(at(11)));
        let behind = Situation {
            is_settled: false,
            ..deleted
        };
        assert_eq!(behind.next(), Step::Rest);
    }

    #[test]
    fn an_archive_that_is_switched_off_is_emptied() {
        let off = Situation {
            is_enabled: false,
            closed: Some(at(20)),
            ..usual()
        };
        assert_eq!(off.next(), Step::Clear);
        let expired = Situation {
            state: off.state.map(|state| state.without(at(10))),
            ..off
        };
        assert_eq!(expired.next(), Step::Clear, "the log has earlier records");
        let emptied = Situation {
            state: off.state.map(|state| state.cleared(off.log_start)),
            ..off
        };
        assert_eq!(emptied.next(), Step::Rest);
        let never = Situation { state: None, ..off };
        assert_eq!(never.next(), Step::Rest);
    }

    #[test]
    fn an_archive_begins_where_the_log_does() {
        let new = Situation {
            state: None,
            is_due: true,
            ..usual()
        };
        assert_eq!(new.next(), Step::Plan(at(30)));
    }

    #[test]
    fn nothing_more_is_planned_if_the_topic_says_so() {
        let closed = Situation {
            copy_disabled: true,
            closed: Some(at(20)),
            is_due: true,
            ..usual()
        };
        assert_eq!(closed.next(), Step::Rest);
    }
}
