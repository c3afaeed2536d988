//! The steps of SCRAM, for users and for delegation tokens. An unknown user is refused only at the last step, so
//! the exchange does not reveal who exists.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use klamm_model::{ScramCredential, ScramMechanism, Timestamp};

use super::job::{Job, Task};
use super::{Accounts, Exchange, Login, State, Step, stored_credential};
use crate::refusal::{ClaimedName, Refusal};
use crate::scram::credential::ITERATIONS;
use crate::scram::{Challenge, ClientFirst};
use crate::token::TokenHmac;

/// The exchange before the broker's first message.
pub(super) struct OpeningPhase {
    mechanism: ScramMechanism,
    client: ClientFirst,
    /// A decoy if the login is refused.
    credential: ScramCredential,
    login: Result<Login, Refusal>,
}

/// A job derives the credential of a delegation token.
pub(super) struct DerivationPhase(OpeningPhase);

/// The client has to prove that it knows the password.
pub(super) struct ProofPhase {
    challenge: Challenge,
    login: Result<Login, Refusal>,
}

impl Exchange {
    pub(super) fn start_scram(
        &mut self,
        mechanism: ScramMechanism,
        message: &[u8],
        accounts: &dyn Accounts,
        now: Timestamp,
    ) -> Result<Step, Refusal> {
        let client = ClientFirst::parse(message)?;
        // Create the decoy for known users too, so that both cases take the same time.
        let decoy = accounts.decoys().credential(mechanism, &client.user);
        if client.by_token {
            return Ok(self.start_with_token(mechanism, client, decoy, accounts, now));
        }
        // Only the client has to iterate, so there is no upper limit.
        let iterations = *ITERATIONS.start()..;
        let stored = stored_credential(accounts, mechanism, &client.user, iterations);
        let (credential, login) = match stored {
            Ok(stored) => (stored, Ok(Login::of_user(&client.user))),
            Err(refusal) => (decoy, Err(refusal)),
        };
        Ok(self.challenge(OpeningPhase {
            mechanism,
            client,
            credential,
            login,
        }))
    }

    fn start_with_token(
        &mut self,
        mechanism: ScramMechanism,
        client: ClientFirst,
        decoy: ScramCredential,
        accounts: &dyn Accounts,
        now: Timestamp,
    ) -> Step {
        let token = accounts.delegation_token(&client.user);
        let (hmac, login) = match token.filter(|token| token.expires_at > now) {
            Some(token) => {
                let login = Login {
                    principal: token.owner,
                    expires_at: Some(token.expires_at),
                    by_token: true,
                };
                (token.hmac, Ok(login))
            }
            None => {
                let id = ClaimedName::new(&client.user);
                (TokenHmac::NONE, Err(Refusal::UnknownDelegationToken(id)))
            }
        };
        let task = Task::DeriveCredential {
            mechanism,
            hmac,
            salt: decoy.salt.clone(),
        };
        self.state = State::DerivingCredential(DerivationPhase(OpeningPhase {
            mechanism,
            client,
            credential: decoy,
            login,
        }));
        Step::Work(Job(task))
    }

    pub(super) fn challenge(&mut self, opening: OpeningPhase) -> Step {
        let OpeningPhase {
            mechanism,
            client,
            credential,
            login,
        } = opening;
        let nonce = BASE64.encode(self.nonce);
        let challenge = Challenge::new(mechanism, credential, client, &nonce);
        let message = challenge.message().to_vec();
        self.state = State::Challenged(ProofPhase { challenge, login });
        Step::Challenge(message)
    }
}

impl DerivationPhase {
    pub(super) fn finish(self, credential: ScramCredential) -> OpeningPhase {
        let Self(mut opening) = self;
        // Keep the decoy for an unknown token. Its derived credential comes from constants, so a client could guess
        // it.
        if opening.login.is_ok() {
            opening.credential = credential;
        }
        opening
    }
}

impl ProofPhase {
    pub(super) fn finish(self, message: &[u8]) -> Result<Step, Refusal> {
        // Check the proof of an unknown user too, so that both cases take the same time.
        let proof = self.challenge.check(message);
        Ok(self.login?.done(proof?))
    }
}
