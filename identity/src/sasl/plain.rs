//! The steps of PLAIN. Passwords in the configuration are checked at once, stored ones by a job.

use klamm_model::{ScramMechanism, Timestamp};

use super::job::{Job, Task};
use super::{Accounts, Exchange, Login, State, Step, stored_credential};
use crate::plain::{Message, PasswordHash};
use crate::refusal::{ClaimedName, Refusal};
use crate::scram::credential::ITERATIONS;

/// A job compares the password with the stored credentials.
pub(super) struct PasswordCheck {
    password: PasswordHash,
    login: Login,
    refusal: Refusal,
}

impl Exchange {
    pub(super) fn start_plain(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        now: Timestamp,
    ) -> Result<Step, Refusal> {
        let Message { user, password } = Message::parse(message)?;
        // 1. Try the users in the listener's configuration, which needs no slow hash.
        let configured = accounts.plain_users().check(user, password);
        let login = Login::of_user(user);
        if configured == Some(true) {
            return Ok(login.done(Vec::new()));
        }
        // 2. Collect a credential for each SCRAM mechanism. Decoys stand in for missing ones, so that the time until a
        //    refusal does not reveal who exists. A configured user gets only decoys: the configuration takes
        //    precedence over a stored password with the same name.
        let stored = ScramMechanism::ALL
            .map(|mechanism| stored_credential(accounts, mechanism, user, ITERATIONS));
        let refusal = match &stored {
            [Err(reason), Err(_)] if configured.is_none() => reason.clone(),
            _ => Refusal::WrongPassword(ClaimedName::new(user)),
        };
        let mut stored = stored.into_iter();
        let credentials = ScramMechanism::ALL.map(|mechanism| {
            let decoy = accounts.decoys().credential(mechanism, user);
            let stored = stored.next().and_then(Result::ok);
            let credential = stored.filter(|_| configured.is_none()).unwrap_or(decoy);
            (mechanism, credential)
        });
        // 3. Accept a password that has recently matched the same credentials.
        let cache = accounts.checked_passwords();
        let hash = cache.hash(password, &credentials);
        if cache.contains(&hash, now) {
            return Ok(login.done(Vec::new()));
        }
        // 4. Otherwise check the password on a background thread, because PBKDF2 takes milliseconds.
        self.state = State::CheckingPassword(PasswordCheck {
            password: hash,
            login,
            refusal,
        });
        Ok(Step::Work(Job(Task::CheckPassword {
            password: password.to_vec(),
            credentials,
        })))
    }
}

impl PasswordCheck {
    pub(super) fn finish(self, is_correct: bool, accounts: &dyn Accounts, now: Timestamp) -> Step {
        if !is_correct {
            return Step::Refused {
                reason: self.refusal,
            };
        }
        accounts.checked_passwords().insert(self.password, now);
        self.login.done(Vec::new())
    }
}
