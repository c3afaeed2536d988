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
        let configured = accounts.plain_users().check(user, password);
        let login = Login::of_user(user);
        if configured == Some(true) {
            return Ok(login.done(Vec::new()));
        }
        // A wrong password of a configured user takes as long as that of any other, but the stored
        // password of the same name does not count.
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
        let checked = accounts.checked_passwords();
        let hash = checked.hash(password, &credentials);
        if checked.contains(&hash, now) {
            return Ok(login.done(Vec::new()));
        }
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
    pub(super) fn finish(self, is_password: bool, accounts: &dyn Accounts, now: Timestamp) -> Step {
        if !is_password {
            return Step::Refused {
                reason: self.refusal,
            };
        }
        accounts.checked_passwords().insert(self.password, now);
        self.login.done(Vec::new())
    }
}
