//! The port for other brokers: accepts their connections, receives messages for replicas, and
//! answers requests ([`answers`]). It also serves processes of the brokers, such as replays, which
//! are clients with a certificate for one user.

mod answers;

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::channel::{Channel, Listener, Stream};
use klamm_data_plane::clock::Clock;
use klamm_data_plane::counters::zones::Locality;
use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::net::connection::{Connection, FrameHandler, Origin, Sender};
use klamm_data_plane::net::session::Session;
use klamm_data_plane::peer::Request;
use klamm_data_plane::peer::incoming::IncomingConnection;
use klamm_data_plane::peer::replies::Replies;
use klamm_data_plane::peer::socket::{self, Frames, LinkError};
use klamm_data_plane::peer::wire::{
    self, FRAME_BYTES_MAX, Frame, Greeting, GreetingRefusal, Levels, Purpose, RelayFrame,
};
use klamm_data_plane::shard::relay::IncomingLane;
use klamm_data_plane::tasks;
use klamm_data_plane::wakeup::Alarm;
use klamm_identity::cluster::user_of;
use klamm_maintenance::log_copies::bulk;
use klamm_model::{BrokerId, Principal};

use crate::broker::Broker;

/// How many times in a row a broker may be silent before its connection is closed.
const SILENCES_MAX: u32 = 2;
/// How long messages of one broker are handled before clients and other brokers get their turn. Only
/// messages that truncate logs take this long, because they wait for the disk.
const TURN_TIME: Duration = Duration::from_millis(10);
/// Pause before accepting again when the process has no file descriptors left.
const ACCEPT_ERROR_PAUSE: Duration = Duration::from_millis(100);

/// The handlers of client requests.
#[derive(Clone)]
pub(crate) struct ClientHandlers {
    /// For requests that other brokers forward, with their client in front.
    pub(crate) forwarded: Rc<dyn FrameHandler>,
    /// For requests of the process at the other end, and for those forwarded by older versions,
    /// which do not name the client.
    pub(crate) direct: Rc<dyn FrameHandler>,
}

/// Accepts connections until the task is dropped. `clients` handles the requests of clients.
pub(crate) async fn accept(broker: Rc<Broker>, listener: Listener, clients: ClientHandlers) {
    let rejections = Rc::new(LogLimits::once_per(REJECTION_INTERVAL));
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let broker = broker.clone();
                let clients = clients.clone();
                let rejections = rejections.clone();
                tasks::spawn(async move {
                    let end = serve(&broker, stream, peer, clients, &rejections).await;
                    tracing::debug!(%peer, reason = %end, "a broker's connection has ended");
                });
            }
            Err(error) => {
                tracing::error!(%error, "cannot accept connections from brokers; check the limit of open files (ulimit -n)");
                tokio::time::sleep(ACCEPT_ERROR_PAUSE).await;
            }
        }
    }
}

/// How often the same reason for a rejection is logged. Brokers try to connect several times a
/// second, until an operator removes the reason.
const REJECTION_INTERVAL: Duration = Duration::from_secs(600);

async fn serve(
    broker: &Rc<Broker>,
    stream: Stream,
    peer: SocketAddr,
    clients: ClientHandlers,
    rejections: &LogLimits,
) -> LinkError {
    let shard = &broker.shard;
    let mut channel = match socket::accept(stream, peer, shard.peers.encryption()).await {
        Ok(channel) => channel,
        Err(error) => return error,
    };
    if let Some(user) = user_of(&channel.peer_certificates()) {
        let origin = Origin {
            peer,
            sender: Sender::Client,
            listener: shard.internal_listener(),
            session: Some(Session::of(user)),
        };
        Connection::serve(channel, origin, shard.net.clone(), clients.direct).await;
        return LinkError::Closed;
    }
    let writer = &channel.writer;
    let greeting = match socket::read_greeting(&mut channel.reader).await {
        Ok(greeting) => greeting,
        Err(error @ LinkError::Wire(_)) => {
            tracing::warn!(%peer, %error, "connection to the peer listener refused");
            writer
                .write_all(&wire::refusal(&GreetingRefusal::because(error.to_string())))
                .await
                .ok();
            return error;
        }
        Err(error) => return error,
    };
    let checked = match shard.peers.check_greeting(&shard.image(), &greeting) {
        Ok(()) => shard.peers.refuse_duplicate(&greeting).await,
        refused => refused,
    };
    if let Err(refused) = checked {
        let reason = &refused.reason;
        if let Some(times) = rejections.count(reason, shard.clock.now()) {
            tracing::warn!(%peer, broker = greeting.broker.map_or(-1, |id| id.0), reason, times, "rejected a connection from another broker");
        }
        writer.write_all(&wire::refusal(&refused)).await.ok();
        return LinkError::ClosedHere("it was refused");
    }
    let welcome = shard.peers.welcome(&greeting, shard.clock.now()).encode();
    if let Err(error) = writer.write_all(&welcome).await {
        return error.into();
    }
    match (greeting.purpose, greeting.broker) {
        (Purpose::Forwarding, from) => {
            let Some(index) = shard.listener_named(&greeting.listener) else {
                return LinkError::ClosedHere("it named a listener that does not exist here");
            };
            let origin = Origin {
                peer,
                sender: Sender::Broker(from.map_or(Locality::Unknown, |id| shard.locality_of(id))),
                listener: index,
                session: Some(Session::of(Principal::anonymous())),
            };
            let handler = match greeting.level() >= Levels::FORWARDED_CLIENTS {
                true => clients.forwarded,
                false => clients.direct,
            };
            Connection::serve(channel, origin, shard.net.clone(), handler).await;
            LinkError::Closed
        }
        (Purpose::Link, Some(from)) => read_link(broker, channel, from, greeting).await,
        (Purpose::Bulk, Some(to)) => {
            let count = |bytes| broker.zone_traffic.count_copied(to, bytes);
            bulk::serve(shard, channel, &count).await
        }
        (Purpose::Link | Purpose::Requests | Purpose::Bulk, _) => {
            let Channel { reader, writer } = channel;
            let replies = Replies::new(writer);
            let mut frames = Frames::new(reader, FRAME_BYTES_MAX);
            loop {
                match frames
                    .next()
                    .await
                    .and_then(|frame| Ok(Frame::decode(frame)?))
                {
                    Ok(Frame::Request { number, body }) => answer(broker, &replies, number, body),
                    Ok(_) => {
                        return LinkError::ClosedHere(
                            "it sent something that only brokers may send",
                        );
                    }
                    Err(error) => return error,
                }
            }
        }
    }
}

async fn read_link(
    broker: &Rc<Broker>,
    channel: Channel,
    from: BrokerId,
    greeting: Greeting,
) -> LinkError {
    let shard = &broker.shard;
    let Channel { reader, writer } = channel
        .with_workers(&shard.net.workers)
        .with_buffers(&shard.net.buffers);
    let replies = Replies::new(writer);
    let incoming = Rc::new(IncomingConnection::new(&greeting, &replies));
    shard.incoming_link(from, &incoming, greeting.address);
    let lane = IncomingLane::new(shard, from, &incoming, &replies);
    let mut frames = Frames::new(reader, FRAME_BYTES_MAX);
    let mut alarm = Alarm::new(shard.clock, shard.clock.now());
    let mut silences = 0;
    let mut has_more = false;
    let end = loop {
        let read = if has_more {
            tokio::task::yield_now().await;
            incoming.still_current().await
        } else {
            frames.read_from(&incoming, &mut alarm).await
        };
        match read {
            Ok(()) => silences = 0,
            Err(LinkError::Silent) if silences < SILENCES_MAX => {
                if silences == 0 {
                    tracing::warn!(
                        broker = from.0,
                        "a broker stopped responding; others take over its partitions"
                    );
                }
                silences += 1;
                // The broker may only have paused for a moment, so the connection stays open and no
                // message is lost.
                shard.elect_without_broker(from);
                continue;
            }
            Err(error) => break error,
        }
        let handle = || handle_frame(broker, from, &incoming, &mut frames, &replies, &lane);
        let handled = repeat_for(TURN_TIME, shard.clock, handle);
        // Sends the resulting messages together.
        shard.peers.flush();
        match handled {
            Ok(is_unfinished) => has_more = is_unfinished,
            Err(error) => break error,
        }
    };
    if let LinkError::Silent = end {
        shard.peers.reset_link(from);
    }
    // A request may wait for a disk that hangs. The other broker would go on sending, and never connect again.
    replies.close();
    shard.incoming_link_ended(from, &incoming);
    end
}

/// Handles the next frame; `false` if no other has arrived.
fn handle_frame(
    broker: &Rc<Broker>,
    from: BrokerId,
    incoming: &IncomingConnection,
    frames: &mut Frames,
    replies: &Rc<Replies>,
    lane: &Rc<IncomingLane>,
) -> Result<bool, LinkError> {
    let shard = &broker.shard;
    if lane.is_at_barrier() && lane.step() {
        return Ok(true);
    }
    let Some(frame) = frames.next_buffered()? else {
        return Ok(false);
    };
    match Frame::decode(frame)? {
        Frame::Message { group, envelope } => shard.take_message(from, group, envelope),
        Frame::Leaders(leaders) => {
            for led in &leaders {
                shard.peers.note_leader(from, led);
            }
        }
        Frame::Relay(body) => lane.take_frame(RelayFrame::decode(body)?)?,
        Frame::Unfit(replicas) => shard.update_unfit(from, replicas),
        Frame::Request { number, body } => answer(broker, replies, number, body),
        Frame::CreditQuestion { sent_bytes } => shard.take_credit_question(incoming, sent_bytes),
        Frame::Reply { .. } | Frame::Credit(_) => {
            return Err(LinkError::ClosedHere("it sent a reply without a request"));
        }
    }
    Ok(true)
}

/// Repeats `step` until it returns `false` or `time` has passed. Returns whether it has to continue.
fn repeat_for<E>(
    time: Duration,
    clock: Clock,
    mut step: impl FnMut() -> Result<bool, E>,
) -> Result<bool, E> {
    let begun = clock.now();
    while step()? {
        if clock.now().since(begun) >= time {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Sends the answer to a request once it is known.
fn answer(broker: &Rc<Broker>, replies: &Rc<Replies>, number: u64, body: Bytes) {
    let broker = broker.clone();
    let replies = replies.clone();
    tasks::spawn(async move {
        let answer = match Request::decode(body) {
            Ok(request) => answers::answer(&broker, request).await,
            Err(error) => answers::not_understood(&error),
        };
        replies.send_answer(number, &answer);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_messages_are_interrupted() {
        let clock = Clock::start();
        let mut left = 5;
        let mut step = || {
            left -= 1;
            Ok::<_, LinkError>(left > 0)
        };
        assert!(repeat_for(Duration::ZERO, clock, &mut step).unwrap());
        assert!(!repeat_for(Duration::MAX, clock, &mut step).unwrap());
        assert_eq!(left, 0);
    }
}
