//! Finds the time up to which everything written to a partition is archived. Pure.
//!
//! A log does not say when a record was appended, because producers set the timestamps. So the
//! leader regularly notes the log end offset and the time. Once the archive reaches a noted offset,
//! everything written before that time is archived.

use std::cell::RefCell;

use klamm_model::{Offset, Timestamp};

/// Moments to remember for each partition. When there are more, every second one is dropped.
const MOMENTS_MAX: usize = 8;

/// The log end offset at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// Wall-clock time at which the leader noted the offset.
    pub at: Timestamp,
    /// Log end offset: the offset of the next record.
    pub end: Offset,
}

/// Noted moments, in order; the first is the last one that the archive had reached. See the
/// [module](self).
#[derive(Debug, Default)]
pub struct Moments(RefCell<Vec<Moment>>);

impl Moments {
    /// Adds the current moment, and drops those that are no longer needed. `archived` is the end of
    /// the archive.
    pub(crate) fn note(&self, now: Moment, archived: Offset) {
        let mut moments = self.0.borrow_mut();
        // Nothing was written since the last moment, so the new one replaces it.
        if moments.last().is_some_and(|last| last.end == now.end) {
            moments.pop();
        }
        moments.push(now);
        let reached = moments.partition_point(|moment| moment.end <= archived);
        moments.drain(..reached.saturating_sub(1));
        if moments.len() > MOMENTS_MAX {
            let last = moments.len() - 1;
            let mut number = 0..;
            moments.retain(|_| {
                let number = number.next().unwrap_or(last);
                number % 2 == 0 || number == last
            });
        }
    }

    /// Returns a copy of the remembered moments, the oldest first.
    pub fn all(&self) -> Vec<Moment> {
        self.0.borrow().clone()
    }
}

/// The latest time before which everything is archived, if the archive ends at `archived`.
pub fn complete_until(moments: &[Moment], archived: Offset) -> Option<Timestamp> {
    let reached = moments.iter().filter(|moment| moment.end <= archived);
    reached.map(|moment| moment.at).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quiet_partition_is_complete_up_to_now() {
        let moments = Moments::default();
        let end = Offset::new(10);
        for at in 0..100 {
            let at = Timestamp(at);
            moments.note(Moment { at, end }, end);
            assert_eq!(complete_until(&moments.all(), end), Some(at));
            assert_eq!(moments.all().len(), 1);
        }
    }

    /// Each step appends some records and archives some of the existing ones.
    fn check(seed: u64) {
        let mut state = seed;
        let mut below = |bound: u64| {
            // Knuth's MMIX generator.
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % bound
        };
        let moments = Moments::default();
        let mut written = Vec::new();
        let mut archived = 0;
        for now in 0..200 {
            written.extend((0..below(3)).map(|_| now));
            let end = written.len();
            archived = end.min(archived + below(3) as usize);
            let offset = |count: usize| Offset::new(count as i64);
            let moment = Moment {
                at: Timestamp(now),
                end: offset(end),
            };
            moments.note(moment, offset(archived));
            let known = moments.all();
            assert!(known.len() <= MOMENTS_MAX);
            for reach in archived..=end {
                if let Some(Timestamp(until)) = complete_until(&known, offset(reach)) {
                    let missing = &written[reach..];
                    assert!(missing.iter().all(|at| *at > until), "seed={seed} {until}");
                }
            }
            if archived == end {
                let until = complete_until(&known, offset(archived));
                assert_eq!(until, Some(Timestamp(now)), "seed={seed}");
            }
        }
    }

    #[test]
    fn nothing_that_was_written_before_is_missing() {
        (0..100).for_each(check);
    }
}
