//! Identifies the sender of records: by its password or token, by its certificate, or as anonymous.

use std::collections::BTreeMap;
use std::rc::Rc;

use aws_lc_rs::hmac;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::entropy;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_data_plane::quota::CachedClient;
use klamm_http::Peer;
use klamm_http::login::{LoginError, Session};
use klamm_identity::http::HttpLogin;
use klamm_model::{Principal, Timestamp};

use super::{Intake, View};
use crate::refusal::Refusal;

/// The size of the login cache. When the cache is full, a new login evicts a random entry.
const LOGINS_MAX: usize = 50_000;

/// An identified sender of records.
pub(crate) struct Device {
    pub(crate) client: ForwardedClient,
    pub(crate) protocol: Protocol,
    /// The client identifier of MQTT.
    pub(crate) id: Option<Rc<str>>,
    /// `None` without a password or token.
    session: Option<Rc<Session>>,
    pub(super) quota: CachedClient,
}

/// Successful logins, by a keyed hash of their password or token. HTTP clients send credentials with every request,
/// and the cache saves a call to the data plane for each.
pub(super) struct LoginCache {
    key: hmac::Key,
    sessions: BTreeMap<[u8; 32], Rc<Session>>,
}

impl Default for LoginCache {
    fn default() -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &entropy::random_bytes::<32>()),
            sessions: BTreeMap::new(),
        }
    }
}

impl LoginCache {
    fn hash(&self, login: &HttpLogin) -> [u8; 32] {
        let hash = hmac::sign(&self.key, &login.message);
        *hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes")
    }

    fn insert(&mut self, hash: [u8; 32], session: Rc<Session>) {
        if self.sessions.len() >= LOGINS_MAX {
            // Hashes are random, so the entry after the new one is a random choice.
            let next = self.sessions.range(hash..).chain(&self.sessions).next();
            let (&evicted, _) = next.expect("the cache is full");
            self.sessions.remove(&evicted);
        }
        self.sessions.insert(hash, session);
    }
}

impl Device {
    pub(crate) fn new(principal: Principal, peer: &Peer, protocol: Protocol) -> Self {
        Self {
            client: ForwardedClient {
                principal,
                by_token: false,
                address: peer.address,
            },
            protocol,
            id: None,
            session: None,
            quota: CachedClient::default(),
        }
    }

    /// The client id for quotas.
    pub(crate) fn client_id(&self) -> &str {
        self.id.as_deref().unwrap_or(self.protocol.label())
    }
}

impl Intake {
    /// Identifies a sender. `login` is ignored if the cluster has no accounts.
    pub(crate) async fn identify(
        &self,
        peer: &Peer,
        protocol: Protocol,
        login: Option<HttpLogin>,
    ) -> Result<Device, Refusal> {
        let view = self.view().await?;
        let Some(login) = login.filter(|_| view.has_accounts) else {
            return self.identify_by_connection(peer, protocol);
        };
        if !peer.can_log_in() && !self.config.settings.allows_plaintext_passwords {
            return Err(Refusal::Denied(
                "the connection is not encrypted, so others may have read the password: give the port \
                 TLS, or set klamm.ingest.plaintext.passwords=true".to_owned(),
            ));
        }
        let hash = self.logins.borrow().hash(&login);
        let cached = self.logins.borrow().sessions.get(&hash).cloned();
        let now = self.config.clock.wall();
        let session = match cached.filter(|session| session.is_valid(&view.cluster.image, now)) {
            Some(session) => session,
            None => Box::pin(self.log_in(peer, protocol, login, hash)).await?,
        };
        let principal = session.principal.clone();
        Ok(Device {
            session: Some(session),
            ..Device::new(principal, peer, protocol)
        })
    }

    /// Identifies a sender by its TLS certificate, or as anonymous where that is allowed.
    pub(crate) fn identify_by_connection(
        &self,
        peer: &Peer,
        protocol: Protocol,
    ) -> Result<Device, Refusal> {
        if self.config.anonymous.admits(peer) {
            return Ok(Device::new(peer.principal.clone(), peer, protocol));
        }
        Err(Refusal::NeedsLogin(
            "log in: clients are served without a login only where a Kafka listener does so"
                .to_owned(),
        ))
    }

    /// Has the data plane check a password or token, and caches the session.
    async fn log_in(
        &self,
        peer: &Peer,
        protocol: Protocol,
        login: HttpLogin,
        hash: [u8; 32],
    ) -> Result<Rc<Session>, Refusal> {
        // A session remembers the user's credentials in this view. With an outdated view, the session of a user who
        // was just created would end at once.
        let view = self.fresh_view().await?;
        let login = self
            .host
            .check_login(protocol, login, peer.address.ip())
            .await;
        let login = login.map_err(|error| match error {
            LoginError::Refused => Refusal::NeedsLogin("wrong name, password or token".to_owned()),
            LoginError::Unavailable => Refusal::not_serving(),
        })?;
        let session = Rc::new(Session::new(
            login,
            &view.cluster.image,
            Timestamp(i64::MAX),
        ));
        self.logins.borrow_mut().insert(hash, session.clone());
        Ok(session)
    }

    /// Refuses a device whose token has expired, or whose password has changed since its login.
    pub(crate) fn check_session(&self, device: &Device, view: &View) -> Result<(), Refusal> {
        match &device.session {
            Some(session) if !session.is_valid(&view.cluster.image, self.config.clock.wall()) => {
                Err(Refusal::NeedsLogin(
                    "the token has expired, or the password has changed: log in again".to_owned(),
                ))
            }
            _ => Ok(()),
        }
    }
}
