//! Records the cryptographic steps of logins on this thread, so that tests can compare the work for
//! users that exist and for those that do not. Measured times would differ by chance.

use std::cell::RefCell;

use klamm_model::ScramMechanism;

/// One step. The other steps of a login take no time worth measuring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// PBKDF2 with this number of iterations.
    Salt(ScramMechanism, u32),
    Hmac(ScramMechanism),
    Hash(ScramMechanism),
    Decoy(ScramMechanism),
}

thread_local! {
    static DONE: RefCell<Vec<Work>> = const { RefCell::new(Vec::new()) };
}

/// Records a step.
pub(crate) fn note(work: Work) {
    DONE.with_borrow_mut(|done| done.push(work));
}

/// Returns the steps since the last call.
pub(crate) fn take() -> Vec<Work> {
    DONE.take()
}
