//! Decides whether a log directory has enough room for this broker to lead the partitions in it.
//!
//! A leader without room refuses records that other replicas could store. So it hands leadership
//! over before the disk is full, and only becomes leader again when there is clearly enough room;
//! otherwise leaderships would move back and forth.

use std::time::Duration;

use klamm_model::Instant;
use klamm_storage::Space;

/// The room of one log directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    /// Partitions can be led here.
    #[default]
    Enough,
    /// Appends succeed, but replicas with more room are better leaders.
    Scarce,
    /// Appends fail, or are about to.
    None,
}

/// Above this share of used disk space, leaderships are handed over.
const STEP_DOWN_PERCENT: f64 = 95.0;
/// Below this share, leaderships are taken back.
const LEAD_AGAIN_PERCENT: f64 = 90.0;

/// How long to avoid leadership after the disk refused an append without being full. The measured
/// space does not show quotas, or a lack of inodes or file descriptors.
const REFUSAL_TIME: Duration = Duration::from_secs(60);

/// Tracks the room of one log directory from one measurement to the next.
#[derive(Clone, Debug, Default)]
pub struct RoomGauge {
    room: Room,
    /// Share of used disk space at the last measurement.
    used_percent: f64,
    /// Until this time, the room counts as scarce.
    scarce_until: Instant,
}

impl RoomGauge {
    /// Evaluates a measurement. `space` is `None` if the disk does not report it. `was_refused`
    /// tells whether an append has failed for lack of room since the last measurement.
    pub fn measured(&mut self, now: Instant, space: Option<Space>, was_refused: bool) -> Room {
        let used_percent = space.map_or(0.0, |space| space.used_percent());
        let used_before = std::mem::replace(&mut self.used_percent, used_percent);
        // If the disk was full a moment ago, this explains the failed append, and the measured
        // space can be trusted again.
        if was_refused && used_percent.max(used_before) < LEAD_AGAIN_PERCENT {
            self.scarce_until = now + REFUSAL_TIME;
        }
        let stays_scarce = self.room != Room::Enough
            && (used_percent >= LEAD_AGAIN_PERCENT || now < self.scarce_until);
        self.room = if was_refused || space.is_some_and(is_exhausted) {
            Room::None
        } else if used_percent >= STEP_DOWN_PERCENT || stays_scarce {
            Room::Scarce
        } else {
            Room::Enough
        };
        self.room
    }

    /// The room at the last measurement.
    pub fn room(&self) -> Room {
        self.room
    }
}

fn is_exhausted(space: Space) -> bool {
    !space.has_room_for(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIBIBYTE: u64 = 1 << 30;

    fn used(percent: u64) -> Option<Space> {
        Some(Space {
            total_bytes: 100 * GIBIBYTE,
            used_bytes: percent * GIBIBYTE,
            available_bytes: (100 - percent) * GIBIBYTE,
        })
    }

    fn at(seconds: u64) -> Instant {
        Instant::START + Duration::from_secs(seconds)
    }

    #[test]
    fn a_disk_that_was_nearly_full_has_room_again_only_well_below() {
        let mut gauge = RoomGauge::default();
        let steps = [
            (94, Room::Enough),
            (95, Room::Scarce),
            (94, Room::Scarce),
            (90, Room::Scarce),
            (89, Room::Enough),
            (94, Room::Enough),
            (100, Room::None),
            (96, Room::Scarce),
        ];
        for (second, (percent, expected)) in steps.into_iter().enumerate() {
            let room = gauge.measured(at(second as u64), used(percent), false);
            assert_eq!(room, expected, "{percent} %");
        }
    }

    #[test]
    fn a_refused_append_counts_more_than_the_measured_space() {
        let mut gauge = RoomGauge::default();
        assert_eq!(gauge.measured(at(1), used(50), true), Room::None);
        assert_eq!(gauge.measured(at(2), used(50), false), Room::Scarce);
        assert_eq!(gauge.measured(at(60), used(50), false), Room::Scarce);
        assert_eq!(gauge.measured(at(61), used(50), false), Room::Enough);
        // After a disk was full, only the measured space decides when there is room again.
        assert_eq!(gauge.measured(at(70), used(97), true), Room::None);
        assert_eq!(gauge.measured(at(71), used(50), true), Room::None);
        assert_eq!(gauge.measured(at(72), used(50), false), Room::Enough);
    }

    #[test]
    fn the_last_bytes_of_a_disk_do_not_count_as_room() {
        let check = |total_bytes, available_bytes, expected| {
            let space = Space {
                total_bytes,
                used_bytes: total_bytes - available_bytes,
                available_bytes,
            };
            let room = RoomGauge::default().measured(at(0), Some(space), false);
            assert_eq!(room, expected, "{available_bytes} of {total_bytes}");
        };
        check(100 * GIBIBYTE, 16 << 20, Room::Scarce);
        check(100 * GIBIBYTE, (16 << 20) - 1, Room::None);
        check(20 << 20, 2 << 20, Room::Enough);
        check(20 << 20, (1 << 20) - 1, Room::None);
    }

    #[test]
    fn a_disk_that_does_not_report_its_space_has_room() {
        assert_eq!(
            RoomGauge::default().measured(at(0), None, false),
            Room::Enough
        );
    }
}
