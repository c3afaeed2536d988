//! Decides about replays that the brokers run: creates, pauses, resumes and cancels them.

use klamm_model::Principal;

use super::{Controller, Decision};
use crate::image::{REPLAYS_LEVEL, ReplayImage, ReplayState, SECURITY_LEVEL};
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// Limit for the number of replays, including finished ones.
const REPLAYS_MAX: usize = 1000;

impl Controller<'_> {
    /// Creates a replay of a user. If there is one with the same name, request and user, that one is
    /// returned, so that a client can repeat a request whose answer was lost. The reply is the
    /// state of the replay.
    ///
    /// # Errors
    /// There is another replay with this name, or there are too many.
    pub fn create_replay(
        &self,
        name: &str,
        request: &str,
        user: &Principal,
    ) -> Result<Decision<ReplayImage>, Refusal> {
        match self.image.replay(name) {
            Some(there) if there.request == request && there.user == *user => Ok(Decision {
                records: Vec::new(),
                reply: ReplayImage::clone(there),
            }),
            Some(_) => Err(Refusal::ReplayExists),
            None if self.image.replays().count() >= REPLAYS_MAX => {
                Err(Refusal::ReplaysMax(REPLAYS_MAX))
            }
            None => {
                let replay = ReplayImage {
                    request: request.to_owned(),
                    user: user.clone(),
                    state: ReplayState::Running,
                    reason: String::new(),
                };
                // Older brokers can read only replays of anonymous clients.
                match *user == Principal::anonymous() {
                    true => self.image.require_level(REPLAYS_LEVEL, "A replay")?,
                    false => self
                        .image
                        .require_level(SECURITY_LEVEL, "A replay of a user")?,
                }
                let records = vec![record(name, &replay)];
                Ok(Decision {
                    records,
                    reply: replay,
                })
            }
        }
    }

    /// Changes the state of a replay. The reply is the new state.
    ///
    /// # Errors
    /// There is no replay with this name, or it is done already.
    pub fn move_replay(
        &self,
        name: &str,
        state: ReplayState,
        reason: String,
    ) -> Result<Decision<ReplayImage>, Refusal> {
        let there = self.image.replay(name).ok_or(Refusal::NoReplay)?;
        if there.state == ReplayState::Done {
            return Err(Refusal::ReplayDone);
        }
        let replay = ReplayImage {
            request: there.request.clone(),
            user: there.user.clone(),
            state,
            reason,
        };
        Ok(Decision {
            records: vec![record(name, &replay)],
            reply: replay,
        })
    }

    /// Deletes a replay. The reply is its last state.
    ///
    /// # Errors
    /// There is no replay with this name.
    pub fn cancel_replay(&self, name: &str) -> Result<Decision<ReplayImage>, Refusal> {
        let there = self.image.replay(name).ok_or(Refusal::NoReplay)?;
        let forgotten = MetadataRecord::Replay {
            name: name.to_owned(),
            replay: None,
        };
        Ok(Decision {
            records: vec![forgotten],
            reply: ReplayImage::clone(there),
        })
    }
}

fn record(name: &str, replay: &ReplayImage) -> MetadataRecord {
    MetadataRecord::Replay {
        name: name.to_owned(),
        replay: Some(replay.clone()),
    }
}
