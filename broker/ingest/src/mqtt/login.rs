//! Reads the CONNECT packet of a new connection, and identifies the client.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::entropy;
use klamm_http::Peer;
use klamm_identity::http::HttpLogin;
use klamm_model::Principal;
use klamm_mqtt::{Connect, Frame, Reason, Reply, Version, Violation};
use tokio::time::timeout;

use super::ConnectOptions;
use super::connection::Connection;
use super::socket::MqttSocket;
use crate::intake::{Device, Intake};
use crate::refusal::Refusal;

/// How long a new connection may take to send CONNECT.
const CONNECT_TIME: Duration = Duration::from_secs(10);
/// The largest CONNECT, including token and will. The limit is low because the sender has not logged in yet.
const CONNECT_BYTES_MAX: usize = 32 << 10;
/// The longest client identifier. Every record carries the identifier in a header.
const CLIENT_ID_BYTES_MAX: usize = 256;

enum ConnectError {
    /// The client has closed the socket, or has not sent CONNECT in time. No reply is sent.
    ClientGone,
    Refused {
        reason: Reason,
        refusal: Refusal,
    },
}

impl From<Violation> for ConnectError {
    fn from(violation: Violation) -> Self {
        Self::Refused {
            reason: violation.reason,
            refusal: Refusal::malformed(violation),
        }
    }
}

/// Reads CONNECT, and identifies the client. On failure, closes the socket and returns `None`.
pub(super) async fn log_in(
    intake: &Rc<Intake>,
    mut socket: MqttSocket,
    peer: Peer,
) -> Option<(Box<Connection>, ConnectOptions)> {
    let (frame, packet) = match read_connect(&mut socket).await {
        Ok(first_packet) => first_packet,
        Err(error) => {
            refuse(intake, socket, &peer, error).await;
            return None;
        }
    };
    // Set the version first, because a refusal has to be encoded in it too.
    socket.version = Version::of(frame, &packet);
    let login = async {
        let connect = Connect::decode(frame, &packet)?;
        let device = identify(intake, &connect, &peer).await?;
        // A client that has given up waiting may be connected to another broker by now. Its stale CONNECT must not
        // take over that live connection.
        if socket.is_closed_by_client().await {
            return Err(ConnectError::ClientGone);
        }
        Ok((connect, device))
    };
    match login.await {
        Ok((connect, device)) => {
            let options = ConnectOptions::new(&connect, intake, &device);
            let connection = Connection::new(intake, socket, device, &connect);
            Some((Box::new(connection), options))
        }
        Err(error) => {
            refuse(intake, socket, &peer, error).await;
            None
        }
    }
}

/// Reports a failed login to the metrics, the log and the client, and closes the socket.
async fn refuse(intake: &Intake, mut socket: MqttSocket, peer: &Peer, error: ConnectError) {
    let ConnectError::Refused { reason, refusal } = error else {
        return;
    };
    intake.count_refusal(Protocol::Mqtt, &refusal);
    // The data plane has already logged a wrong password.
    if reason != Reason::BadUserOrPassword
        && let Some(times) = intake.warning_due(&format!("{reason:?}"))
    {
        tracing::warn!(client = %peer.address, times, "an MQTT client is refused: {refusal}");
    }
    socket.queue(Reply::Refuse((reason, &refusal.to_string())));
    socket.close().await;
}

/// Reads the first packet without decoding it.
async fn read_connect(socket: &mut MqttSocket) -> Result<(Frame, Bytes), ConnectError> {
    let reading = async {
        while socket.read().await.is_ok() {
            if !Frame::begins_connect(socket.input()[0]) {
                let text = "this is not MQTT; a client may use TLS only if the port has it, and never WebSocket";
                let reason = Reason::ProtocolError;
                return Err(Violation { reason, text }.into());
            }
            if let Some(frame) = Frame::peek(socket.input(), CONNECT_BYTES_MAX)?
                && socket.has_whole_packet(frame)
            {
                return Ok((frame, socket.take(frame.bytes)));
            }
        }
        Err(ConnectError::ClientGone)
    };
    timeout(CONNECT_TIME, reading)
        .await
        .unwrap_or(Err(ConnectError::ClientGone))
}

async fn identify(
    intake: &Intake,
    connect: &Connect<'_>,
    peer: &Peer,
) -> Result<Device, ConnectError> {
    if connect.client_id.len() > CLIENT_ID_BYTES_MAX {
        let refusal = Refusal::malformed("the client identifier is longer than 256 bytes");
        return Err(ConnectError::Refused {
            reason: Reason::ClientIdInvalid,
            refusal,
        });
    }
    // Devices with a certificate often send a name, such as that of their SDK, with no password or an empty one.
    let has_certificate = peer.principal != Principal::anonymous();
    let password = connect
        .password
        .filter(|password| !(has_certificate && password.is_empty()));
    let login = password.map(|password| match as_token(password) {
        Some(token) => HttpLogin::with_token(token),
        None => HttpLogin::with_password(connect.user.unwrap_or_default().as_bytes(), password),
    });
    let has_login = login.is_some();
    let device = intake.identify(peer, Protocol::Mqtt, login).await;
    let mut device = device.map_err(|refusal| {
        let reason = match refusal {
            Refusal::NeedsLogin(_) if has_login => Reason::BadUserOrPassword,
            Refusal::Unavailable(_) => Reason::ServerUnavailable,
            _ => Reason::NotAuthorized,
        };
        ConnectError::Refused { reason, refusal }
    })?;
    device.id = Some(match connect.client_id {
        "" => format!("klamm{:016x}", entropy::seed()).into(),
        id => id.into(),
    });
    Ok(device)
}

/// Returns the password as a token if it looks like a JWT. MQTT 3.1.1 has no other field for tokens.
fn as_token(password: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(password).ok()?;
    (text.starts_with("eyJ") && text.matches('.').count() == 2).then_some(text)
}
