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

/// Logins that are remembered. One more forgets an arbitrary other.
const LOGINS_MAX: usize = 50_000;

/// A sender that is served.
pub(crate) struct Device {
    pub(crate) client: ForwardedClient,
    pub(crate) protocol: Protocol,
    /// The client identifier of MQTT.
    pub(crate) id: Option<Rc<str>>,
    /// `None` without a password or token.
    session: Option<Rc<Session>>,
    pub(super) quota: CachedClient,
}

/// Logins that have succeeded, by a keyed hash of their password or token. HTTP sends one with each
/// request.
pub(super) struct Logins {
    key: hmac::Key,
    sessions: BTreeMap<[u8; 32], Rc<Session>>,
}

impl Default for Logins {
    fn default() -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &entropy::random_bytes::<32>()),
            sessions: BTreeMap::new(),
        }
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
    /// Identifies a sender. `login` counts only if the cluster has accounts.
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
        let hash = hmac::sign(&self.logins.borrow().key, &login.message);
        let hash = *hash.as_ref().first_chunk().expect("it has 32 bytes");
        let known = self.logins.borrow().sessions.get(&hash).cloned();
        let now = self.config.clock.wall();
        let session = match known.filter(|session| session.is_valid(&view.cluster.image, now)) {
            Some(session) => session,
            None => Box::pin(self.log_in(peer, protocol, login, hash)).await?,
        };
        let principal = session.principal.clone();
        Ok(Device {
            session: Some(session),
            ..Device::new(principal, peer, protocol)
        })
    }

    /// The sender that the connection stands for.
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

    async fn log_in(
        &self,
        peer: &Peer,
        protocol: Protocol,
        login: HttpLogin,
        hash: [u8; 32],
    ) -> Result<Rc<Session>, Refusal> {
        // With an older copy, the session of a user that was just created would end at once.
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
        let sessions = &mut self.logins.borrow_mut().sessions;
        if sessions.len() >= LOGINS_MAX {
            let next = sessions.range(hash..).chain(&*sessions).next();
            let next = *next.expect("there are many").0;
            sessions.remove(&next);
        }
        sessions.insert(hash, session.clone());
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
