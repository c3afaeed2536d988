//! The parts of a link's `note` that later steps depend on.
//!
//! The note is a text for operators, but it is also the only record of how the last command ended. It is stored in
//! the metadata, so these texts must not change.

use klamm_metadata::{FenceState, MirrorLink};

/// The first word of the note after a failed promotion.
pub(super) const PROMOTE: &str = "promote";
/// The first word of the note after a failed or cancelled revert.
pub(super) const REVERT: &str = "revert";
/// Appears after a revert if the source has refused the offsets of some groups.
pub(super) const OFFSETS_NOT_COPIED: &str = "were not copied to the source";
/// Begins the last part of the note while a fence cannot be set or lifted.
const FENCE_PROBLEM: &str = "the fence at the source cannot be changed yet: ";

pub(super) fn has_failed_promotion(link: &MirrorLink) -> bool {
    link.note.starts_with(PROMOTE)
}

pub(super) fn has_failed_revert(link: &MirrorLink) -> bool {
    link.note.starts_with(REVERT)
}

pub(super) fn has_fence_problem(link: &MirrorLink) -> bool {
    link.note.contains(FENCE_PROBLEM)
}

/// Adds the reason why the fence cannot be changed, in place of any earlier one.
pub(super) fn set_fence_problem(link: &mut MirrorLink, reason: &str) {
    clear_fence_problem(link);
    let separator = if link.note.is_empty() { "" } else { "; " };
    link.note = format!("{}{separator}{FENCE_PROBLEM}{reason}", link.note);
}

/// Records that the fence has reached `state`, which ends any problem with it.
pub(super) fn set_fence_state(link: &mut MirrorLink, state: FenceState) {
    link.fence_state = state;
    clear_fence_problem(link);
}

fn clear_fence_problem(link: &mut MirrorLink) {
    if let Some((earlier, _)) = link.note.split_once(FENCE_PROBLEM) {
        link.note = earlier.trim_end_matches("; ").to_owned();
    }
}
