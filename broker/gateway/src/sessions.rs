//! The users that have signed in to this broker's console.
//!
//! Sessions exist only in memory. They end after eight hours, with the user's token, when the
//! user's password changes, and when the broker stops. Passwords are not kept.

use std::collections::BTreeMap;

use klamm_http::login::{Login, Session};
use klamm_metadata::MetadataImage;
use klamm_model::Timestamp;

/// How long a session lasts.
pub(crate) const LIFETIME_SECONDS: i64 = 8 * 60 * 60;
/// The limit on one user's sessions. A further login ends the session that would expire first.
const PER_USER_MAX: usize = 64;

/// The random content of a cookie.
pub(crate) type Token = [u8; 32];

/// The users that are signed in at this broker, by their tokens.
#[derive(Debug, Default)]
pub(crate) struct Sessions(BTreeMap<Token, Session>);

/// The session of a login at `now`.
pub(crate) fn begin(login: Login, image: &MetadataImage, now: Timestamp) -> Session {
    Session::new(login, image, now.plus_millis(LIFETIME_SECONDS * 1_000))
}

impl Sessions {
    pub(crate) fn insert(&mut self, token: Token, session: Session, now: Timestamp) {
        self.0.retain(|_, other| now < other.ends_at);
        let has_same_user = |(_, other): &(&Token, &Session)| other.principal == session.principal;
        let user_sessions = self.0.iter().filter(has_same_user);
        if user_sessions.clone().count() >= PER_USER_MAX
            && let Some((&oldest, _)) = user_sessions.min_by_key(|(_, other)| other.ends_at)
        {
            self.0.remove(&oldest);
        }
        self.0.insert(token, session);
    }

    pub(crate) fn get(&self, token: &Token) -> Option<&Session> {
        self.0.get(token)
    }

    pub(crate) fn remove(&mut self, token: &Token) {
        self.0.remove(token);
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::Principal;

    use super::*;

    fn session(user: &str, now: i64, expires_at: Option<i64>) -> Session {
        let login = Login {
            principal: Principal::user(user),
            expires_at: expires_at.map(Timestamp),
        };
        begin(login, &MetadataImage::default(), Timestamp(now))
    }

    #[test]
    fn a_session_ends_after_eight_hours_or_with_its_token() {
        let check = |expires_at, end| {
            let session = session("alice", 0, expires_at);
            let image = MetadataImage::default();
            assert!(session.is_valid(&image, Timestamp(end - 1)));
            assert!(!session.is_valid(&image, Timestamp(end)));
        };
        check(None, 28_800_000);
        check(Some(60_000), 60_000);
        check(Some(i64::MAX), 28_800_000);
    }

    #[test]
    fn a_user_with_too_many_sessions_ends_only_their_own_oldest() {
        let mut sessions = Sessions::default();
        sessions.insert([255; 32], session("bob", 0, None), Timestamp(0));
        for number in 0..=PER_USER_MAX as u8 {
            let now = i64::from(number);
            sessions.insert([number; 32], session("alice", now, None), Timestamp(now));
        }
        let exists = |number| sessions.get(&[number; 32]).is_some();
        assert!(!exists(0) && exists(1) && exists(255));
    }
}
