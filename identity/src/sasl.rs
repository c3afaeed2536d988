//! One login, from the client's first message to the principal. The broker drives an [`Exchange`]
//! in the same way for all mechanisms:
//!
//! 1. [`Exchange::step`] takes each message of the client.
//! 2. A [`Step::Challenge`] is sent to the client, which answers with another message.
//! 3. A [`Step::Work`] runs on a background thread. Its result goes to [`Exchange::resume`].
//! 4. For a [`Step::NeedsKeys`], the broker may fetch the keys of the identity provider, and calls
//!    [`Exchange::resume_with_keys`].
//! 5. [`Step::Done`] or [`Step::Refused`] ends the exchange.
//!
//! Neither the messages nor the time until a refusal reveal which users exist: an unknown user
//! takes the same steps with a decoy.

mod bearer;
mod job;
mod mechanism;
mod plain;
mod scram;
#[cfg(test)]
pub(crate) mod tests;

use std::mem;
use std::ops::RangeBounds;

use klamm_model::{Principal, ScramCredential, ScramMechanism, Timestamp};

use crate::oauth::{Jwks, TokenRules};
use crate::plain::{CheckedPasswords, PlainUsers};
use crate::refusal::{ClaimedName, Refusal};
use crate::scram::decoy::Decoys;
use crate::token::DelegationToken;
use job::Outcome;
pub use job::{Job, JobResult};
pub use mechanism::{Mechanism, UnsupportedMechanism};

/// The accounts with which clients can log in on a listener.
pub trait Accounts {
    /// The users in the listener's JAAS configuration. They take precedence over stored users with
    /// the same name, and can only use PLAIN.
    fn plain_users(&self) -> &PlainUsers;

    /// The user's stored credential for a mechanism.
    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential>;

    /// The delegation token with this id. Expired ones may be included.
    fn delegation_token(&self, id: &str) -> Option<DelegationToken>;

    /// The rules for tokens of OAUTHBEARER, and the current keys of the identity provider. `None`
    /// if the listener does not offer this mechanism.
    fn bearer_tokens(&self) -> Option<(&TokenRules, &Jwks)>;

    /// Credentials for users that do not exist.
    fn decoys(&self) -> &Decoys;

    /// The passwords that were checked recently.
    fn checked_passwords(&self) -> &CheckedPasswords;
}

/// The broker's next action in a login.
pub enum Step {
    /// Sends this to the client, and waits for its next message.
    Challenge(Vec<u8>),
    /// Runs the job in the background, and continues with [`Exchange::resume`]. Anybody can cause
    /// jobs, so the broker has to limit them.
    Work(Job),
    /// Fetches the keys of the identity provider, if [`JwksRefresh`](crate::oauth::JwksRefresh)
    /// allows it, and continues with [`Exchange::resume_with_keys`] in any case.
    NeedsKeys,
    /// Sends the last message. The client is logged in.
    Done {
        /// The identity of the client.
        principal: Principal,
        /// The last message, which may be empty.
        bytes: Vec<u8>,
        /// When the client has to log in again, if its credential expires. Can be in the past by as
        /// much as the clocks of broker and identity provider may differ.
        expires_at: Option<Timestamp>,
        /// Whether the client used a delegation token, with which it cannot create others.
        by_token: bool,
    },
    /// Refuses the client.
    Refused {
        /// For the log, and never for the client.
        reason: Refusal,
    },
}

/// The broker's half of one login.
pub struct Exchange {
    mechanism: Mechanism,
    nonce: [u8; 24],
    state: State,
}

enum State {
    Start,
    CheckingPassword(plain::PasswordCheck),
    DerivingCredential(scram::DerivationPhase),
    Challenged(scram::ProofPhase),
    AwaitingKeys(crate::oauth::Message),
    /// The client knows that its token is not valid, and has to confirm this.
    TokenRefused(Refusal),
    Ended,
}

/// The result of a login, if the client proves that it may log in.
struct Login {
    principal: Principal,
    expires_at: Option<Timestamp>,
    by_token: bool,
}

impl Exchange {
    /// Starts a login. `nonce` must be random.
    pub fn new(mechanism: Mechanism, nonce: [u8; 24]) -> Self {
        Self {
            mechanism,
            nonce,
            state: State::Start,
        }
    }

    /// Takes the client's next message.
    pub fn step(&mut self, message: &[u8], accounts: &dyn Accounts, now: Timestamp) -> Step {
        let step = match mem::replace(&mut self.state, State::Ended) {
            State::Start => self.start(message, accounts, now),
            State::Challenged(challenged) => challenged.finish(message),
            State::TokenRefused(reason) => Err(reason),
            State::CheckingPassword(_)
            | State::DerivingCredential(_)
            | State::AwaitingKeys(_)
            | State::Ended => Err(Refusal::OutOfTurn),
        };
        step.unwrap_or_else(|reason| Step::Refused { reason })
    }

    fn start(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        now: Timestamp,
    ) -> Result<Step, Refusal> {
        let scram = match self.mechanism {
            Mechanism::Plain => return self.start_plain(message, accounts, now),
            Mechanism::OAuthBearer => return self.start_bearer(message, accounts, now),
            Mechanism::ScramSha256 => ScramMechanism::Sha256,
            Mechanism::ScramSha512 => ScramMechanism::Sha512,
        };
        self.start_scram(scram, message, accounts, now)
    }

    /// Continues with the result of a job.
    ///
    /// # Panics
    ///
    /// Panics if the exchange is not waiting for this result.
    pub fn resume(&mut self, result: JobResult, accounts: &dyn Accounts, now: Timestamp) -> Step {
        match (mem::replace(&mut self.state, State::Ended), result.0) {
            (State::CheckingPassword(checking), Outcome::IsPassword(is_password)) => {
                checking.finish(is_password, accounts, now)
            }
            (State::DerivingCredential(deriving), Outcome::Credential(credential)) => {
                self.challenge(deriving.finish(credential))
            }
            _ => panic!("the exchange does not wait for the result of this job"),
        }
    }

    /// Continues after [`Step::NeedsKeys`], with or without new keys.
    ///
    /// # Panics
    ///
    /// Panics if the exchange is not waiting for keys.
    pub fn resume_with_keys(&mut self, accounts: &dyn Accounts, now: Timestamp) -> Step {
        let State::AwaitingKeys(message) = mem::replace(&mut self.state, State::Ended) else {
            panic!("the exchange does not wait for keys");
        };
        let step = self.check_bearer_again(&message, accounts, now);
        step.unwrap_or_else(|reason| Step::Refused { reason })
    }

    /// The reason for a refusal that the client has been told about, but has not confirmed yet. Many clients
    /// disconnect instead of confirming. The exchange then never ends, but the reason still has to be logged.
    pub fn pending_refusal(&self) -> Option<&Refusal> {
        match &self.state {
            State::TokenRefused(reason) => Some(reason),
            _ => None,
        }
    }
}

impl Login {
    fn of_user(name: &str) -> Self {
        Self {
            principal: Principal::user(name),
            expires_at: None,
            by_token: false,
        }
    }

    fn done(self, bytes: Vec<u8>) -> Step {
        Step::Done {
            principal: self.principal,
            bytes,
            expires_at: self.expires_at,
            by_token: self.by_token,
        }
    }
}

/// Returns the user's credential if its number of iterations is allowed. Like Kafka, this checks the number at each
/// login, because an old version may have stored the credential.
fn stored_credential(
    accounts: &dyn Accounts,
    mechanism: ScramMechanism,
    user: &str,
    iterations: impl RangeBounds<u32>,
) -> Result<ScramCredential, Refusal> {
    let stored = accounts.scram_credential(mechanism, user);
    let stored = stored.ok_or_else(|| Refusal::UnknownUser(ClaimedName::new(user)))?;
    if !iterations.contains(&stored.iterations) {
        return Err(Refusal::Iterations {
            user: ClaimedName::new(user),
            iterations: stored.iterations,
        });
    }
    Ok(stored)
}
