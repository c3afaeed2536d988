//! The slow part of a login: a PBKDF2 takes milliseconds, in which a shard could serve hundreds of
//! requests.

use klamm_model::{ScramCredential, ScramMechanism};

use crate::scram::credential::is_password;
use crate::token::TokenHmac;

/// Work for a background thread. Its result continues the exchange.
pub struct Job(pub(super) Task);

pub(super) enum Task {
    /// Checks a password against the user's credential for each mechanism.
    CheckPassword {
        password: Vec<u8>,
        credentials: [(ScramMechanism, ScramCredential); 2],
    },
    /// Derives the credential of a delegation token.
    DeriveCredential {
        mechanism: ScramMechanism,
        hmac: TokenHmac,
        salt: Vec<u8>,
    },
}

/// The result of a job.
pub struct JobResult(pub(super) Outcome);

pub(super) enum Outcome {
    IsPassword(bool),
    Credential(ScramCredential),
}

impl Job {
    /// Does the work.
    pub fn run(self) -> JobResult {
        JobResult(match self.0 {
            Task::CheckPassword {
                password,
                credentials,
            } => {
                // Check all credentials, so that the duration does not reveal which one matches.
                let matching = credentials.iter().filter(|(mechanism, credential)| {
                    is_password(*mechanism, credential, &password)
                });
                Outcome::IsPassword(matching.count() > 0)
            }
            Task::DeriveCredential {
                mechanism,
                hmac,
                salt,
            } => Outcome::Credential(hmac.credential(mechanism, salt)),
        })
    }
}
