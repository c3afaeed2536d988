//! Logs clients in (SASL).
//!
//! ```text
//! client                                broker
//! ApiVersions              (optional) →
//! SaslHandshake            mechanism  →
//!                                     ← the mechanisms of the listener
//! SaslAuthenticate         message    →
//!                                     ← message           as often as the mechanism needs
//! ```
//!
//! After version 0 of SaslHandshake, messages are frames of their own. Before the login, no other
//! request is decoded. After it, a client whose session expires starts again with SaslHandshake
//! (KIP-368).

use std::rc::Rc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use klamm_data_plane::counters::Refusal as GreetingRefusal;
use klamm_data_plane::entropy;
use klamm_data_plane::log_limit::LogLimit;
use klamm_data_plane::net::ReplySlot;
use klamm_data_plane::net::session::{Login, Session};
use klamm_data_plane::tasks;
use klamm_identity::oauth::INVALID_TOKEN;
use klamm_identity::refusal::{ClaimedName, Refusal};
use klamm_identity::sasl::{Exchange, Mechanism, Step};
use klamm_model::Timestamp;
use klamm_protocol::messages::sasl_authenticate_request::SaslAuthenticateRequest;
use klamm_protocol::messages::sasl_authenticate_response::SaslAuthenticateResponse;
use klamm_protocol::messages::sasl_handshake_request::SaslHandshakeRequest;
use klamm_protocol::messages::sasl_handshake_response::SaslHandshakeResponse;
use klamm_protocol::messages::text_of;
use klamm_protocol::{ApiKey, ErrorCode, RequestHeader, Response};
use klamm_settings::{BrokerConfig, SaslConfig};

use super::order::order_of;
use crate::broker::Broker;
use crate::refused_clients::RefusedClient;

/// How soon a client may log in again. Clients that do so all the time would only cost time.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Logs clients in.
pub(super) struct Logins {
    broker: Rc<Broker>,
    /// Limits the log lines about failed logins.
    failures: LogLimit,
}

/// How the client's message arrived, which is how it is answered.
enum Envelope {
    /// As a frame.
    Bare,
    /// In a SaslAuthenticate request.
    Request(RequestHeader),
}

/// What a frame is, as far as it is known without decoding it.
pub(super) enum Gate {
    /// A request that may be decoded.
    Request,
    /// A message of a login, without a request around it.
    LoginMessage,
    /// The client has to log in first.
    Closed,
}

impl Logins {
    pub(super) fn new(broker: Rc<Broker>) -> Self {
        Self {
            broker,
            failures: LogLimit::default(),
        }
    }

    /// Decides what to do with a frame.
    pub(super) fn gate(&self, frame: &[u8], slot: &ReplySlot) -> Gate {
        let authentication = &slot.connection().authentication;
        if authentication.awaits_message() {
            return Gate::LoginMessage;
        }
        let is_valid = authentication.has_valid_session(|| self.broker.shard.clock.now());
        match is_valid || is_open_to_all(frame) {
            true => Gate::Request,
            false => Gate::Closed,
        }
    }

    /// Closes the connection of a client that is not logged in.
    pub(super) fn turn_away(&self, slot: ReplySlot) {
        self.report(
            &slot,
            "a request without a login, or after the session has expired",
        );
        slot.close();
    }

    /// Handles SaslHandshake: the client chooses a mechanism.
    pub(super) fn begin(
        &self,
        header: &RequestHeader,
        request: &SaslHandshakeRequest,
        slot: ReplySlot,
    ) {
        let config = self.broker.shard.config();
        let sasl = sasl_of(&config, &slot);
        let Some(sasl) = sasl.filter(|_| self.may_log_in(&slot)) else {
            return slot.send(encode(header, handshake(ErrorCode::IllegalSaslState, &[])));
        };
        let chosen = Mechanism::from_name(&request.mechanism);
        let Some(mechanism) = chosen
            .ok()
            .filter(|mechanism| sasl.mechanisms.contains(mechanism))
        else {
            let name = ClaimedName::new(&request.mechanism);
            let reason = format!("sasl.enabled.mechanisms lacks the client's mechanism={name}");
            self.report(&slot, &reason);
            let request = format!("SaslHandshake {}", &*request.mechanism);
            let client =
                RefusedClient::new(slot.connection(), header.client_id.as_deref(), &request);
            let now = self.broker.shard.clock.now();
            self.broker.refused_clients.note(&client, &reason, now);
            let response = handshake(ErrorCode::UnsupportedSaslMechanism, &sasl.mechanisms);
            return self.refuse(slot, encode(header, response));
        };
        slot.connection().authentication.login.replace(Some(Login {
            exchange: Exchange::new(mechanism, entropy::random_bytes()),
            mechanism,
            is_bare: header.api_version == 0,
        }));
        slot.send(encode(header, handshake(ErrorCode::None, &sasl.mechanisms)));
    }

    /// Whether a login may begin: the first one, or another one after some time if the session
    /// expires.
    fn may_log_in(&self, slot: &ReplySlot) -> bool {
        let authentication = &slot.connection().authentication;
        let Some(session) = authentication.session() else {
            return true;
        };
        let now = self.broker.shard.clock.now();
        let is_due = |since| now.since(since) >= PAUSE_MIN;
        session.expires_at.is_some() && authentication.since().is_some_and(is_due)
    }

    /// Handles SaslAuthenticate: the client's next message.
    pub(super) fn authenticate(
        self: &Rc<Self>,
        header: RequestHeader,
        request: &SaslAuthenticateRequest,
        slot: ReplySlot,
    ) {
        let login = slot.connection().authentication.login.take();
        let Some(login) = login.filter(|login| !login.is_bare) else {
            let response = SaslAuthenticateResponse::default()
                .with_error_code(ErrorCode::IllegalSaslState.code())
                .with_error_message(Some(text_of(
                    "SaslAuthenticate request received after successful authentication",
                )));
            return slot.send(encode(&header, response));
        };
        self.step(login, &request.auth_bytes, Envelope::Request(header), slot);
    }

    /// Handles a message that is a frame of its own. Returns it if it has to wait for an earlier one.
    pub(super) fn take_message(
        self: &Rc<Self>,
        message: Bytes,
        mut slot: ReplySlot,
    ) -> Option<(Bytes, ReplySlot)> {
        if !slot.begin(order_of(ApiKey::SaslAuthenticate)) {
            return Some((message, slot));
        }
        let login = slot.connection().authentication.login.take();
        let login = login.expect("the gate has seen one");
        self.step(login, &message, Envelope::Bare, slot);
        None
    }

    fn step(
        self: &Rc<Self>,
        mut login: Login,
        message: &[u8],
        envelope: Envelope,
        slot: ReplySlot,
    ) {
        let listener = Some(slot.connection().listener);
        let accounts = self.broker.accounts.of_listener(listener);
        let now = self.broker.shard.clock.wall();
        let step = login.exchange.step(message, &accounts, now);
        if !matches!(step, Step::Work(_) | Step::NeedsKeys) {
            return self.finish(login, step, envelope, slot);
        }
        let logins = self.clone();
        tasks::spawn(async move {
            let accounts = &logins.broker.accounts;
            let completing = accounts.complete(&mut login.exchange, step, listener);
            let step = completing.await;
            if accounts.lacks_key(&login.exchange, listener) {
                // Clients give up after a refusal, but retry after a closed connection.
                logins.report(&slot, "the keys of the identity provider cannot be fetched");
                return slot.close();
            }
            logins.finish(login, step, envelope, slot);
        });
    }

    /// Answers a step that needed no more work.
    fn finish(&self, login: Login, step: Step, envelope: Envelope, slot: ReplySlot) {
        let authentication = &slot.connection().authentication;
        match step {
            Step::Challenge(message) => {
                authentication.login.replace(Some(login));
                slot.send(envelope.answer(message, None));
            }
            Step::Work(_) | Step::NeedsKeys => unreachable!("the work was done before"),
            Step::Done {
                principal,
                bytes,
                expires_at,
                by_token,
            } => {
                let clock = self.broker.shard.clock;
                let lifetime = self.lifetime(&slot, login.mechanism, expires_at);
                let session = Session {
                    principal,
                    by_token,
                    expires_at: lifetime.map(|lifetime| clock.now() + lifetime),
                };
                let before = authentication.session();
                if before.is_some_and(|before| before.principal != session.principal) {
                    let reason = "a client logged in again as somebody else";
                    let text = refusal(login.mechanism);
                    return self.fail(&login, reason, envelope.refusal(&text), slot);
                }
                self.count(&slot, login.mechanism, true);
                authentication.complete(session, clock.now());
                slot.send(envelope.answer(bytes, lifetime));
            }
            Step::Refused { reason } => {
                let text = match reason {
                    Refusal::InvalidToken(_) => INVALID_TOKEN.to_owned(),
                    _ => refusal(login.mechanism),
                };
                self.fail(&login, &reason.to_string(), envelope.refusal(&text), slot);
            }
        }
    }

    fn fail(&self, login: &Login, reason: &str, response: Vec<Bytes>, slot: ReplySlot) {
        self.report(&slot, reason);
        self.count(&slot, login.mechanism, false);
        self.refuse(slot, response);
    }

    /// How long a session lasts: as long as the credential, and no longer than
    /// `connections.max.reauth.ms`.
    fn lifetime(
        &self,
        slot: &ReplySlot,
        mechanism: Mechanism,
        expires_at: Option<Timestamp>,
    ) -> Option<Duration> {
        let config = self.broker.shard.config();
        let of_credential = expires_at.map(|at| {
            let left = at.millis() - self.broker.shard.clock.wall().millis();
            Duration::from_millis(u64::try_from(left).unwrap_or(0))
        });
        let of_settings = sasl_of(&config, slot).and_then(|sasl| sasl.login_lasts(mechanism));
        of_credential.into_iter().chain(of_settings).min()
    }

    /// Sends the last response after a pause, which slows down guessing, and closes the connection.
    fn refuse(&self, slot: ReplySlot, response: Vec<Bytes>) {
        let pause = self
            .broker
            .shard
            .config()
            .network
            .failed_authentication_delay;
        tasks::spawn(async move {
            tokio::time::sleep(pause).await;
            slot.send_last(response);
        });
    }

    fn count(&self, slot: &ReplySlot, mechanism: Mechanism, is_accepted: bool) {
        let shard = &self.broker.shard;
        let listener = shard.advertised(slot.connection().listener);
        let logins = &shard.counters().logins;
        logins.ended(&listener.name, mechanism, is_accepted);
    }

    fn report(&self, slot: &ReplySlot, reason: &str) {
        let shard = &self.broker.shard;
        let connection = slot.connection();
        let audit_log = &self.broker.audit_log;
        audit_log.add_refused_login(connection.peer.ip(), connection.listener, reason);
        shard.counters().refused(GreetingRefusal::Login);
        if let Some(times) = self.failures.count(shard.clock.now()) {
            tracing::warn!(client = %slot.connection().peer, reason, times, "login refused");
        }
    }
}

impl Envelope {
    fn answer(&self, message: Vec<u8>, lifetime: Option<Duration>) -> Vec<Bytes> {
        match self {
            Self::Bare => {
                let mut frame = BytesMut::with_capacity(4 + message.len());
                frame.put_u32(u32::try_from(message.len()).expect("messages are short"));
                frame.put_slice(&message);
                vec![frame.freeze()]
            }
            Self::Request(header) => {
                let lifetime = lifetime.unwrap_or_default().as_millis();
                let response = SaslAuthenticateResponse::default()
                    .with_auth_bytes(message.into())
                    .with_session_lifetime_ms(i64::try_from(lifetime).unwrap_or(i64::MAX));
                encode(header, response)
            }
        }
    }

    /// The answer to a refused client.
    fn refusal(&self, text: &str) -> Vec<Bytes> {
        let Self::Request(header) = self else {
            return Vec::new();
        };
        let response = SaslAuthenticateResponse::default()
            .with_error_code(ErrorCode::SaslAuthenticationFailed.code())
            .with_error_message(Some(text_of(text)));
        encode(header, response)
    }
}

/// What a refused client learns, in Kafka's words. It does not say why: that would help to guess.
fn refusal(mechanism: Mechanism) -> String {
    match mechanism {
        Mechanism::Plain => "Authentication failed: Invalid username or password".to_owned(),
        other => format!(
            "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
            other.name()
        ),
    }
}

/// How clients log in on the listener; `None` if they do not.
fn sasl_of<'a>(config: &'a BrokerConfig, slot: &ReplySlot) -> Option<&'a SaslConfig> {
    let listener = config.listeners.get(slot.connection().listener)?;
    listener.security.sasl.as_ref()
}

fn handshake(error: ErrorCode, mechanisms: &[Mechanism]) -> SaslHandshakeResponse {
    let names = mechanisms.iter().map(|mechanism| text_of(mechanism.name()));
    SaslHandshakeResponse::default()
        .with_error_code(error.code())
        .with_mechanisms(names.collect())
}

fn encode(header: &RequestHeader, response: impl Into<Response>) -> Vec<Bytes> {
    let encoded = response.into().encode(header);
    encoded
        .expect("short responses can be encoded")
        .into_pieces()
        .collect()
}

/// Whether a client may send this request before it is logged in.
fn is_open_to_all(frame: &[u8]) -> bool {
    let code = frame.first_chunk().map(|code| i16::from_be_bytes(*code));
    matches!(
        code.and_then(ApiKey::from_code),
        Some(ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
    )
}
