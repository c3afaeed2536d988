//! The sending end: serves the log to a broker that copies it.
//!
//! A thread reads requests, reads the disk and writes replies. Only the data plane may access a
//! `Log`, and it must not wait for a disk. So the thread gets a ticket from the data plane, runs
//! it, and lets the data plane check the result.

use std::io::{self, Read, Write};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::background;
use klamm_data_plane::channel::{BlockingChannel, Channel};
use klamm_data_plane::peer::socket::LinkError;
use klamm_data_plane::peer::wire::{Group, LENGTH_BYTES, frame_length};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::throttle::Throttle;
use klamm_storage::{ManifestError, ManifestTicket, PartError, PartRead, PartTicket};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::wire::{CopyRequest, REQUEST_BYTES_MAX, Reply};

/// Time without a request after which the connection is closed. A receiver sends the next request
/// as soon as it has written the last part.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A request of the thread to the data plane, with the channel for the reply.
enum ThreadRequest {
    /// Returns a ticket for the requested manifest or part.
    Begin(Group, CopyRequest, mpsc::Sender<ExportStart>),
    /// Checks that the log has not changed while a part was read.
    End(Group, PartRead, mpsc::Sender<Reply>),
}

/// A ticket for the thread, or the reply to send instead.
enum ExportStart {
    Manifest {
        ticket: ManifestTicket,
        /// Whether the thread lowers its priority. A connection serves one log only.
        can_give_way: bool,
    },
    Part(PartTicket, Option<Arc<Throttle>>),
    Reply(Reply),
}

/// Serves a connection until it ends.
pub(crate) async fn serve(shard: &Rc<Shard>, channel: Channel) -> LinkError {
    let channel = match channel.into_blocking(SILENCE_MAX) {
        Ok(channel) => channel,
        Err(error) => return error.into(),
    };
    let (asks, asked) = unbounded_channel();
    let (ended, end) = tokio::sync::oneshot::channel();
    let thread = std::thread::Builder::new().name("klamm-copy-out".to_owned());
    let work = move || {
        // The receiver is dropped if the process is stopping.
        ended.send(serve_requests(channel, &asks)).ok();
    };
    if let Err(error) = thread.spawn(work) {
        return error.into();
    }
    answer(shard, asked).await;
    end.await.unwrap_or(LinkError::Closed)
}

// ---- The data plane ----

async fn answer(shard: &Rc<Shard>, mut asked: UnboundedReceiver<ThreadRequest>) {
    while let Some(ask) = asked.recv().await {
        // Sending fails if the thread has ended in the meantime.
        match ask {
            ThreadRequest::Begin(group, wanted, to) => to.send(begin(shard, group, wanted)).is_ok(),
            ThreadRequest::End(group, read, to) => to.send(end(shard, group, read)).is_ok(),
        };
    }
}

fn begin(shard: &Shard, group: Group, wanted: CopyRequest) -> ExportStart {
    let Some(partition) = shard.hosted(group) else {
        return ExportStart::Reply(not_here());
    };
    let driver = partition.driver();
    match wanted {
        CopyRequest::Manifest => match driver.log().begin_manifest(driver.copy_end()) {
            Ok(ticket) => ExportStart::Manifest {
                ticket,
                can_give_way: shard.is_planned_move(&partition),
            },
            Err(error) => ExportStart::Reply(of_manifest(&error)),
        },
        CopyRequest::Part(wanted) => match driver.log().begin_read_part(&wanted) {
            Ok(ticket) => {
                let throttle = shard.leader_throttle(&partition);
                ExportStart::Part(ticket, throttle)
            }
            Err(error) => ExportStart::Reply(of_part(&error)),
        },
    }
}

fn end(shard: &Shard, group: Group, read: PartRead) -> Reply {
    let Some(partition) = shard.hosted(group) else {
        return not_here();
    };
    let driver = partition.driver();
    match driver.log().part_read(read) {
        Ok(bytes) => Reply::Part(bytes),
        Err(error) => of_part(&error),
    }
}

fn not_here() -> Reply {
    Reply::Refused("this broker has no replica of the partition".to_owned())
}

fn of_manifest(error: &ManifestError) -> Reply {
    match error {
        ManifestError::Gone => Reply::Gone,
        error => Reply::Refused(error.to_string()),
    }
}

fn of_part(error: &PartError) -> Reply {
    match error {
        PartError::Gone { .. } => Reply::Gone,
        error => Reply::Refused(error.to_string()),
    }
}

// ---- The thread ----

fn serve_requests(
    mut channel: BlockingChannel,
    asks: &UnboundedSender<ThreadRequest>,
) -> LinkError {
    loop {
        match serve_one(&mut channel, asks) {
            Ok(true) => {}
            // The data plane no longer responds because the process is stopping.
            Ok(false) => return LinkError::Closed,
            Err(error) => return error,
        }
    }
}

/// Serves one request. Returns `false` if the data plane no longer responds.
fn serve_one(
    channel: &mut BlockingChannel,
    asks: &UnboundedSender<ThreadRequest>,
) -> Result<bool, LinkError> {
    let (group, wanted) = CopyRequest::decode(read_frame(channel, REQUEST_BYTES_MAX)?)?;
    let (sender, receiver) = mpsc::channel();
    if asks
        .send(ThreadRequest::Begin(group, wanted, sender))
        .is_err()
    {
        return Ok(false);
    }
    let reply = match receiver.recv() {
        Ok(ExportStart::Reply(reply)) => reply,
        Ok(ExportStart::Manifest {
            ticket,
            can_give_way,
        }) => {
            if can_give_way {
                background::lower_priority();
            }
            match ticket.run() {
                Ok(manifest) => Reply::Manifest(manifest.encode().into()),
                Err(error) => of_manifest(&error),
            }
        }
        Ok(ExportStart::Part(ticket, throttle)) => {
            let size = ticket.size_bytes();
            let (sender, receiver) = mpsc::channel();
            let end = ThreadRequest::End(group, ticket.run(), sender);
            let Some(reply) = asks.send(end).ok().and_then(|()| receiver.recv().ok()) else {
                return Ok(false);
            };
            if let Some(throttle) = throttle {
                super::wait(throttle.count(size));
            }
            reply
        }
        Err(_) => return Ok(false),
    };
    let (head, body) = reply.encode();
    channel.write_all(&head)?;
    channel.write_all(&body)?;
    Ok(true)
}

/// Reads the next frame, without its length.
pub(super) fn read_frame(
    channel: &mut BlockingChannel,
    bytes_max: usize,
) -> Result<Bytes, LinkError> {
    let mut begins = [0; LENGTH_BYTES];
    read_exact(channel, &mut begins)?;
    let too_large = LinkError::ClosedHere("a frame exceeds the size limit");
    let length = frame_length(begins, bytes_max).ok_or(too_large)?;
    let mut payload = vec![0; length];
    read_exact(channel, &mut payload)?;
    Ok(payload.into())
}

fn read_exact(channel: &mut BlockingChannel, bytes: &mut [u8]) -> Result<(), LinkError> {
    match channel.read_exact(bytes) {
        Ok(()) => Ok(()),
        Err(error) => Err(match error.kind() {
            io::ErrorKind::UnexpectedEof => LinkError::Closed,
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => LinkError::Silent,
            _ => error.into(),
        }),
    }
}
