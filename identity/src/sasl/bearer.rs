//! The steps of OAUTHBEARER. A token with an unknown key is checked again after the keys were
//! fetched.

use klamm_model::{Principal, Timestamp};

use super::{Accounts, Exchange, Login, State, Step};
use crate::oauth::{INVALID_TOKEN, InvalidToken, Message, ValidToken, check_token};
use crate::refusal::{Refusal, check_authorization_id};

impl Exchange {
    pub(super) fn start_bearer(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        now: Timestamp,
    ) -> Result<Step, Refusal> {
        let message = Message::parse(message).ok_or(Refusal::Malformed)?;
        match check(&message, accounts, now) {
            Err(InvalidToken::UnknownKey(_)) => {
                self.state = State::AwaitingKeys(message);
                Ok(Step::NeedsKeys)
            }
            checked => self.finish_bearer(&message, checked),
        }
    }

    pub(super) fn check_bearer_again(
        &mut self,
        message: &Message,
        accounts: &dyn Accounts,
        now: Timestamp,
    ) -> Result<Step, Refusal> {
        self.finish_bearer(message, check(message, accounts, now))
    }

    fn finish_bearer(
        &mut self,
        message: &Message,
        checked: Result<ValidToken, InvalidToken>,
    ) -> Result<Step, Refusal> {
        match checked {
            Ok(token) => {
                check_authorization_id(&token.subject, &message.authzid)?;
                let login = Login {
                    principal: Principal::user(&token.subject),
                    expires_at: Some(token.expires_at),
                    by_token: false,
                };
                Ok(login.done(Vec::new()))
            }
            Err(reason) => {
                self.state = State::TokenRefused(reason.into());
                Ok(Step::Challenge(INVALID_TOKEN.into()))
            }
        }
    }
}

fn check(
    message: &Message,
    accounts: &dyn Accounts,
    now: Timestamp,
) -> Result<ValidToken, InvalidToken> {
    let (rules, keys) = accounts
        .bearer_tokens()
        .expect("a listener that offers OAUTHBEARER has rules for tokens");
    check_token(&message.token, rules, keys, now)
}
