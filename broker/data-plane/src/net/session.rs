//! Under which name a connection's requests run.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use klamm_identity::sasl::{Exchange, Mechanism};
use klamm_model::{Instant, Principal};

/// An authenticated client. Requests keep the session under which they were received, so logging in
/// again affects only later ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// For whom the client acts.
    pub principal: Principal,
    /// Whether the client logged in with a delegation token.
    pub by_token: bool,
    /// When the client has to log in again.
    pub expires_at: Option<Instant>,
}

impl Session {
    /// A session that does not expire.
    pub fn of(principal: Principal) -> Self {
        Self {
            principal,
            by_token: false,
            expires_at: None,
        }
    }
}

/// The authentication of one connection: its session, and a login in progress.
#[derive(Debug)]
pub struct Authentication {
    session: RefCell<Option<Rc<Session>>>,
    /// When the client last logged in.
    since: Cell<Option<Instant>>,
    /// The login in progress, after SaslHandshake.
    pub login: RefCell<Option<Login>>,
}

/// A login in progress.
pub struct Login {
    /// The state of the mechanism.
    pub exchange: Exchange,
    /// The mechanism that the client has chosen.
    pub mechanism: Mechanism,
    /// Whether the client's messages are frames of their own, without a request around them. This
    /// is so after version 0 of SaslHandshake.
    pub is_bare: bool,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

impl Authentication {
    /// `None` if the client has to log in first.
    pub(crate) fn new(session: Option<Session>) -> Self {
        Self {
            session: RefCell::new(session.map(Rc::new)),
            since: Cell::new(None),
            login: RefCell::default(),
        }
    }

    /// The session of requests that are received now; `None` before the login.
    pub fn session(&self) -> Option<Rc<Session>> {
        self.session.borrow().clone()
    }

    /// Whether the client is logged in. `now` is only called if its session expires.
    pub fn has_valid_session(&self, now: impl Fn() -> Instant) -> bool {
        let session = self.session.borrow();
        let expires = session.as_ref().map(|session| session.expires_at);
        expires.is_some_and(|at| at.is_none_or(|at| at > now()))
    }

    /// Whether the next frame is a message of a login, without a request around it.
    pub fn awaits_message(&self) -> bool {
        self.login
            .borrow()
            .as_ref()
            .is_some_and(|login| login.is_bare)
    }

    /// When the client last logged in; `None` if it did not have to.
    pub fn since(&self) -> Option<Instant> {
        self.since.get()
    }

    /// Lets the session expire if the client has logged in as this user.
    pub(crate) fn end_login_of(&self, user: &Principal, now: Instant) {
        let session = self.session().filter(|session| session.principal == *user);
        if let Some(session) = session.filter(|_| self.since().is_some()) {
            self.session.replace(Some(Rc::new(Session {
                expires_at: Some(now),
                ..Session::clone(&session)
            })));
        }
    }

    /// Completes a login.
    pub fn complete(&self, session: Session, now: Instant) {
        self.session.replace(Some(Rc::new(session)));
        self.since.set(Some(now));
    }
}
