//! The life of an MQTT connection: login, session, messages, will.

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

use self::connection::{CloseCause, IN_FLIGHT_MAX};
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

/// What the MQTT connections of this broker share.
pub(crate) struct Service {
    intake: Rc<Intake>,
    sessions: Sessions,
    other_brokers: Rc<OtherBrokers>,
}

/// What a client has asked for in CONNECT.
struct ConnectOptions {
    takeover: Takeover,
    has_assigned_id: bool,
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

    /// Serves a connection until it ends. Its start and end are boxed, so that an idle one holds little.
    pub(crate) async fn serve(&self, socket: Box<dyn Socket>, peer: Peer) {
        let Some((mut connection, options)) =
            Box::pin(login::log_in(&self.intake, MqttSocket::new(socket), peer)).await
        else {
            return;
        };
        let client = ClientKey {
            user: connection.device.client.principal.to_string(),
            client_id: connection.device.client_id().to_owned(),
        };
        let claim = self.sessions.claim(client, options.takeover);
        let mut stored = claim.lock().await;
        // Without a CONNACK, because some clients never come back after one with an error.
        let Some(visit) = Box::pin(self.take_over(&claim, &mut stored, &options)).await else {
            return;
        };
        connection.accept(visit.session, &options);
        let end = connection.serve(claim.replaced()).await;
        Box::pin(async {
            let (socket, outcomes) = connection.end(&end);
            let leaving = async {
                let (device, unreleased) = outcomes.await;
                let options = options.after(&end);
                let seconds = options.session_expiry.min(SESSION_SECONDS_MAX);
                let ends_at = self.now() + Micros::from(seconds) * 1_000_000;
                *stored = (seconds > 0).then_some(StoredSession {
                    unreleased,
                    ends_at,
                });
                if let Some(mut will) = options.will {
                    will.delay = will.delay.min(Duration::from_secs(seconds.into()));
                    will.publish(self, &device, &claim, visit.began_at).await;
                }
                drop(stored);
            };
            // Side by side, because the client's next connection waits for the session.
            tokio::join!(socket.close(), leaving);
        })
        .await;
    }

    /// Makes this connection the client's only one in the cluster. `None` if a still newer one comes in between,
    /// or this broker is stopping or stuck.
    async fn take_over(
        &self,
        claim: &Claim<'_>,
        stored: &mut Option<StoredSession>,
        options: &ConnectOptions,
    ) -> Option<NewVisit> {
        let mut histories = Vec::new();
        if !options.has_assigned_id {
            histories = tokio::select! {
                biased;
                // Two connections that take over from each other would otherwise wait forever.
                _ = claim.replaced() => return None,
                histories = self.other_brokers.take_over(&claim.client, options.takeover) => histories?,
            };
        }
        let now = self.now();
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

    /// Answers the queries of another broker; `None` if they cannot be read.
    pub(crate) fn answer(&self, request: &[u8]) -> Option<Bytes> {
        let queries: Vec<Query> = serde_json::from_slice(request).ok()?;
        let now = self.now();
        let reports: Vec<_> = queries
            .into_iter()
            .map(|query| self.sessions.answer(query, now))
            .collect();
        Some(
            serde_json::to_vec(&reports)
                .expect("they have only numbers")
                .into(),
        )
    }

    fn now(&self) -> Micros {
        micros_now(self.intake.config.clock)
    }
}

impl ConnectOptions {
    fn of(connect: &Connect<'_>, intake: &Intake, device: &Device) -> Self {
        let will = connect.will.as_ref().map(|will| {
            // Copied, because the packet has the password.
            let publication =
                Publication::of(&will.message, intake, device, Bytes::copy_from_slice);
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

    /// The terms as DISCONNECT has changed them.
    fn after(mut self, end: &CloseCause) -> Self {
        if let CloseCause::ClientDisconnect {
            keeps_will,
            session_expiry,
        } = *end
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
            in_flight_max: IN_FLIGHT_MAX,
            packet_bytes_max: intake.config.settings.packet_bytes_max as u32,
        }
    }
}

/// Logs a problem of a client. Those of MQTT 3.1.1 cannot be told why their connection ends.
fn warn(intake: &Intake, device: &Device, kind: &str, problem: &dyn Display) {
    if let Some(times) = intake.warning_due(kind) {
        let (client, user) = (device.client.address, &device.client.principal);
        tracing::warn!(%client, %user, client_id = device.client_id(), times, "MQTT client: {problem}");
    }
}
