//! The first packet of a connection, and the user that it stands for.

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
/// The largest CONNECT, with its token and will. Strangers can send one.
const CONNECT_BYTES_MAX: usize = 32 << 10;
/// The longest client identifier. Each record has it.
const CLIENT_ID_BYTES_MAX: usize = 256;

/// Reads CONNECT, and identifies the client.
pub(super) async fn log_in(
    intake: &Rc<Intake>,
    mut socket: MqttSocket,
    peer: Peer,
) -> Option<(Box<Connection>, ConnectOptions)> {
    let first = timeout(CONNECT_TIME, first_packet(&mut socket))
        .await
        .ok()??;
    let invalid = |violation: Violation| (violation.reason, Refusal::malformed(violation));
    let (reason, refusal) = match first {
        Ok((frame, packet)) => {
            socket.version = Version::of(frame, &packet);
            match Connect::decode(frame, &packet) {
                Ok(connect) => match identify(intake, &connect, &peer).await {
                    Ok(device) => {
                        // The client has given up waiting, and may be connected elsewhere. That must not be taken over.
                        if socket.is_closed_by_client().await {
                            return None;
                        }
                        let options = ConnectOptions::of(&connect, intake, &device);
                        let connection = Connection::new(intake, socket, device, &connect);
                        return Some((Box::new(connection), options));
                    }
                    Err(refused) => refused,
                },
                Err(violation) => invalid(violation),
            }
        }
        Err(violation) => invalid(violation),
    };
    intake.count_refusal(Protocol::Mqtt, &refusal);
    // The data plane has logged a wrong password.
    if reason != Reason::BadUserOrPassword
        && let Some(times) = intake.warning_due(&format!("{reason:?}"))
    {
        tracing::warn!(client = %peer.address, times, "an MQTT client is refused: {refusal}");
    }
    socket.queue(Reply::Refuse((reason, &refusal.to_string())));
    socket.close().await;
    None
}

/// `None` if the connection ends before.
async fn first_packet(socket: &mut MqttSocket) -> Option<Result<(Frame, Bytes), Violation>> {
    loop {
        socket.read().await.ok()?;
        if !Frame::begins_connect(socket.input()[0]) {
            let text = "this is not MQTT; a client may use TLS only if the port has it, and never WebSocket";
            return Some(Err(Violation {
                reason: Reason::ProtocolError,
                text,
            }));
        }
        match Frame::peek(socket.input(), CONNECT_BYTES_MAX) {
            Ok(Some(frame)) if socket.has_whole_packet(frame) => {
                return Some(Ok((frame, socket.take(frame.bytes))));
            }
            Ok(_) => {}
            Err(violation) => return Some(Err(violation)),
        }
    }
}

async fn identify(
    intake: &Intake,
    connect: &Connect<'_>,
    peer: &Peer,
) -> Result<Device, (Reason, Refusal)> {
    if connect.client_id.len() > CLIENT_ID_BYTES_MAX {
        let refusal = Refusal::malformed("the client identifier is longer than 256 bytes");
        return Err((Reason::ClientIdInvalid, refusal));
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
    let mut device = device.map_err(|refusal| match refusal {
        Refusal::NeedsLogin(_) if has_login => (Reason::BadUserOrPassword, refusal),
        Refusal::Unavailable(_) => (Reason::ServerUnavailable, refusal),
        _ => (Reason::NotAuthorized, refusal),
    })?;
    device.id = Some(match connect.client_id {
        "" => format!("klamm{:016x}", entropy::seed()).into(),
        id => id.into(),
    });
    Ok(device)
}

/// The password, if it has the form of a JWT. MQTT 3.1.1 has no other place for one.
fn as_token(password: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(password).ok()?;
    (text.starts_with("eyJ") && text.matches('.').count() == 2).then_some(text)
}
