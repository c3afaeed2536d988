//! The life cycle of an MQTT connection: login, takeover of the session, messages, will. Start with [`Service::serve`].
//!
//! A client may reconnect to any broker. Its new connection then *takes over*: the old connection is closed, writes
//! its remaining messages and its will, and hands over the session. Only then does the client get CONNACK. `visits`
//! decides what happens if a broker cannot be reached.

mod connection;
mod login;
mod publication;
mod refused;
mod socket;
mod will;

mod other_brokers;
mod queries;
mod sessions;
mod unreleased;
mod visits;

use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_http::{Peer, Socket};
use klamm_mqtt::{Acceptance, Connect};

use self::connection::{CloseCause, ClosedConnection, in_flight_max};
use self::other_brokers::OtherBrokers;
use self::publication::Publication;
use self::queries::{ClientKey, Query, Takeover, micros_now};
use self::sessions::{Claim, Sessions, StoredSession, Visit};
use self::socket::MqttSocket;
use self::unreleased::UnreleasedMessages;
use self::visits::{Micros, session_to_continue};
use self::will::Will;
use crate::intake::{Device, Intake};

/// How many seconds a session outlives its connection at most.
const SESSION_SECONDS_MAX: u32 = 24 * 60 * 60;

/// The state that the MQTT connections of this broker share.
pub(crate) struct Service {
    intake: Rc<Intake>,
    sessions: Sessions,
    other_brokers: Rc<OtherBrokers>,
}

/// The options in a client's CONNECT that concern its session.
struct ConnectOptions {
    takeover: Takeover,
    /// Whether the broker has chosen the client identifier, because the client sent none.
    has_assigned_id: bool,
    /// How many seconds the session outlives the connection.
    session_expiry: u32,
    will: Option<Box<Will>>,
}

/// The result of a takeover.
struct NewVisit {
    began_at: Micros,
    /// `None` if the client has no session to continue.
    session: Option<UnreleasedMessages>,
}

impl Service {
    pub(crate) fn new(intake: Rc<Intake>) -> Self {
        Self {
            sessions: Sessions::new(intake.config.settings.connections_max),
            other_brokers: OtherBrokers::new(intake.clone()),
            intake,
        }
    }

    /// Serves a connection until it ends. The futures for opening and closing are boxed, so that an idle connection
    /// does not hold their memory.
    pub(crate) async fn serve(&self, socket: Box<dyn Socket>, peer: Peer) {
        // 1. Log in first. A session belongs to a user, and nobody else may take it over.
        let Some((mut connection, options)) =
            Box::pin(login::log_in(&self.intake, MqttSocket::new(socket), peer)).await
        else {
            return;
        };
        let client = ClientKey {
            user: connection.device.client.principal.to_string(),
            client_id: connection.device.client_id().to_owned(),
        };
        // 2. Tell the client's older connection to this broker to close, and wait until it unlocks the session.
        let claim = self.sessions.claim(client, options.takeover);
        let mut session_guard = claim.lock().await;
        // 3. Do the same on the other brokers.
        let Some(visit) = Box::pin(self.take_over(&claim, &mut session_guard, &options)).await
        else {
            // Close without a CONNACK, because some clients never reconnect after a CONNACK with an error.
            return;
        };
        // 4. Send CONNACK, and handle packets. After steps 2 and 3, new messages follow the messages and the will
        //    of the older connection in the log.
        connection.accept(visit.session, &options);
        let cause = connection.serve(claim.replaced()).await;
        Box::pin(async {
            let (socket, closed) = connection.close(&cause);
            let ending = async {
                // 5. Store the session, and publish the will.
                let options = options.after_close(&cause);
                self.end_visit(closed, options, &claim, &mut session_guard, visit.began_at)
                    .await;
                // 6. Unlock last, so that the client's next connection cannot write before the will.
                drop(session_guard);
            };
            // Close the socket concurrently. That can take a second, and the next connection may be waiting for the
            // lock.
            tokio::join!(socket.close(), ending);
        })
        .await;
    }

    /// Makes this connection the client's only one in the cluster. Returns `None` if an even newer connection
    /// replaces it meanwhile, or if this broker is stopping or stuck.
    async fn take_over(
        &self,
        claim: &Claim<'_>,
        stored: &mut Option<StoredSession>,
        options: &ConnectOptions,
    ) -> Option<NewVisit> {
        let mut histories = Vec::new();
        // No other broker can know an identifier that this one has just generated.
        if !options.has_assigned_id {
            histories = tokio::select! {
                biased;
                // Two connections that take over from each other would otherwise wait forever.
                _ = claim.replaced() => return None,
                histories = self.other_brokers.take_over(&claim.client, options.takeover) => histories?,
            };
        }
        let now = self.now();
        // This broker's own history counts like any other. Read it before the new visit overwrites the last one.
        histories.push(Some(claim.hand_over(stored, now).into_history(now, now)));
        claim.record_visit(Visit {
            began_at: now,
            was_missed: histories.contains(&None),
        });
        let session =
            session_to_continue(histories).filter(|_| options.takeover == Takeover::Continue);
        Some(NewVisit {
            began_at: now,
            session,
        })
    }

    /// Stores the session of a closed connection, and publishes its will if that is due.
    async fn end_visit(
        &self,
        connection: ClosedConnection,
        options: ConnectOptions,
        claim: &Claim<'_>,
        stored: &mut Option<StoredSession>,
        began_at: Micros,
    ) {
        let device = connection.device.clone();
        // Wait for the messages in flight first. The session has to say which were written, and the will has to
        // follow them.
        let unreleased = connection.wait_for_messages().await;
        let expiry_seconds = options.session_expiry.min(SESSION_SECONDS_MAX);
        let ends_at = self.now() + Micros::from(expiry_seconds) * 1_000_000;
        *stored = (expiry_seconds > 0).then_some(StoredSession {
            unreleased,
            ends_at,
        });
        if let Some(mut will) = options.will {
            // In MQTT 5, a delayed will is due at the latest when the session ends.
            will.delay = will.delay.min(Duration::from_secs(expiry_seconds.into()));
            will.publish(self, &device, claim, began_at).await;
        }
    }

    /// Answers the queries of another broker. Returns `None` if they cannot be parsed.
    pub(crate) fn answer(&self, request: &[u8]) -> Option<Bytes> {
        let queries: Vec<Query> = serde_json::from_slice(request).ok()?;
        let now = self.now();
        let reports: Vec<_> = queries
            .into_iter()
            .map(|query| self.sessions.answer(query, now))
            .collect();
        let json = serde_json::to_vec(&reports).expect("reports always serialize");
        Some(json.into())
    }

    fn now(&self) -> Micros {
        micros_now(self.intake.config.clock)
    }
}

impl ConnectOptions {
    fn new(connect: &Connect<'_>, intake: &Intake, device: &Device) -> Self {
        let will = connect.will.as_ref().map(|will| {
            // Copy the bytes. A slice would keep the whole packet in memory, including the password.
            let publication =
                Publication::new(&will.message, intake, device, Bytes::copy_from_slice);
            Box::new(Will {
                publication,
                delay: Duration::from_secs(will.delay.into()),
            })
        });
        Self {
            takeover: if connect.is_clean {
                Takeover::Discard
            } else {
                Takeover::Continue
            },
            has_assigned_id: connect.client_id.is_empty(),
            session_expiry: connect.session_expiry,
            will,
        }
    }

    /// Applies the client's DISCONNECT, which can change the session expiry and usually cancels the will.
    fn after_close(mut self, cause: &CloseCause) -> Self {
        if let CloseCause::ClientDisconnect {
            keeps_will,
            session_expiry,
        } = *cause
        {
            self.session_expiry = session_expiry.unwrap_or(self.session_expiry);
            self.will = self.will.filter(|_| keeps_will);
        }
        self
    }

    fn acceptance<'a>(
        &self,
        has_session: bool,
        device: &'a Device,
        intake: &Intake,
    ) -> Acceptance<'a> {
        Acceptance {
            has_session,
            assigned_id: self.has_assigned_id.then(|| device.client_id()),
            session_expiry: (self.session_expiry > SESSION_SECONDS_MAX)
                .then_some(SESSION_SECONDS_MAX),
            in_flight_max: in_flight_max(intake),
            packet_bytes_max: intake.config.settings.packet_bytes_max as u32,
        }
    }
}

/// Logs a client's problem, with a rate limit for each `kind`. MQTT 3.1.1 cannot tell a client why its connection
/// is closed, so the log is the only place to find out.
fn warn(intake: &Intake, device: &Device, kind: &str, problem: &dyn Display) {
    if let Some(times) = intake.warning_due(kind) {
        let client = device.client.address;
        let user = &device.client.principal;
        tracing::warn!(%client, %user, client_id = device.client_id(), times, "MQTT client: {problem}");
    }
}
