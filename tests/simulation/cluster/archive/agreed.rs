//! The archive states that replicas have reported. Some replicas may know less than others, but
//! they must never contradict each other.

use std::collections::BTreeMap;

use klamm_model::Offset;
use klamm_model::archive::ArchiveState;

/// All reported states, ordered by values that only increase: the number of plans, and the end and
/// start of the archive.
#[derive(Default)]
pub(super) struct AgreedStates(BTreeMap<[u64; 3], ArchiveState>);

impl AgreedStates {
    /// The latest state that any replica knows.
    pub(super) fn latest(&self) -> Option<ArchiveState> {
        self.0.last_key_value().map(|(_, state)| *state)
    }

    /// Records that a replica considers a state as agreed. Returns whether it is the latest one so
    /// far.
    pub(super) fn learn(&mut self, state: ArchiveState) -> bool {
        let place = place(&state);
        if let Some(known) = self.0.get(&place) {
            assert_eq!(known, &state, "replicas agree");
            return false;
        }
        let before = self.0.range(..place).next_back();
        let after = self.0.range(place..).next();
        let follows = |earlier: &[u64; 3], later: &[u64; 3]| {
            let grows = earlier
                .iter()
                .zip(later)
                .all(|(earlier, later)| earlier <= later);
            assert!(grows, "the archive goes back: {earlier:?}, {later:?}");
        };
        before.inspect(|(before, _)| follows(before, &place));
        after.inspect(|(after, _)| follows(&place, after));
        let is_latest = after.is_none();
        self.0.insert(place, state);
        is_latest
    }
}

fn place(state: &ArchiveState) -> [u64; 3] {
    let number = |offset: Offset| offset.get().unsigned_abs();
    [
        state.plan_number(),
        number(state.end()),
        number(state.start()),
    ]
}
