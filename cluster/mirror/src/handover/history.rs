//! Finds out on which side a group has last committed, by comparing its offsets from round to round.
//!
//! Kafka does not report the time of a commit, and consumers that assign their own partitions do not appear as members.

use std::time::Duration;

use klamm_model::Instant;

use super::{Offsets, positions};

/// A little less than the interval between two rounds of copying.
const IDLE_TIME: Duration = Duration::from_secs(4);

/// Where the offsets of a group have last changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastChange {
    /// In this cluster.
    Here,
    /// At the source.
    AtSource,
    /// At the source, which had all of the group's progress before. So lower offsets there are a rewind.
    OnlyAtSource,
}

/// The offsets of a group on both sides, when they were last seen. It is lost when the coordinator changes.
#[derive(Debug, Default)]
pub struct History {
    here: Option<Offsets>,
    source: Option<Offsets>,
    /// The side of the last change; `None` until one has been seen.
    pub last_change: Option<LastChange>,
    /// When the offsets were first seen as they are.
    unchanged_since: Option<Instant>,
}

impl History {
    /// Notes the current offsets. Returns whether those at the source have changed.
    pub fn observe(&mut self, here: &Offsets, source: &Offsets, now: Instant) -> bool {
        let here_before = self.here.replace(here.clone());
        let here_before = here_before.as_ref().unwrap_or(here);
        let source_before = self.source.replace(source.clone());
        let source_before = source_before.as_ref().unwrap_or(source);
        let has_changed_here = here_before != here;
        let has_changed_at_source = source_before != source;
        if has_changed_here || has_changed_at_source || self.unchanged_since.is_none() {
            self.unchanged_since = Some(now);
        }
        // The source may be a Klamm cluster that is still copying the offsets from before a rewind here.
        if has_changed_here && (!has_changed_at_source || is_ahead(here_before, here)) {
            self.last_change = Some(LastChange::Here);
        } else if has_changed_at_source {
            let had_all_progress = !has_changed_here
                && positions(here).all(|ours| ours.offset_in(source_before) >= Some(ours.offset));
            self.last_change = Some(if had_all_progress {
                LastChange::OnlyAtSource
            } else {
                LastChange::AtSource
            });
        }
        has_changed_at_source
    }

    /// Whether the offsets have stayed the same on both sides, from one round of copying to the next.
    pub fn is_idle(&self, now: Instant) -> bool {
        self.unchanged_since
            .is_some_and(|since| now.since(since) >= IDLE_TIME)
    }

    /// Notes that the group has moved here.
    pub fn note_arrival(&mut self) {
        self.here = None;
        self.unchanged_since = None;
        self.last_change = Some(LastChange::Here);
    }
}

/// Whether any offset is higher than that of its partition in `others`.
fn is_ahead(offsets: &Offsets, others: &Offsets) -> bool {
    positions(offsets).any(|position| {
        position
            .offset_in(others)
            .is_some_and(|other| position.offset > other)
    })
}
