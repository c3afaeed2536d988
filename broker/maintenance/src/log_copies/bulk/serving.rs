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
use futures_util::future::LocalBoxFuture;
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
        has_low_priority: bool,
    },
    Part(PartTicket, Option<Arc<Throttle>>),
    Reply(Reply),
}

/// Serves a connection until it ends. `count` is called with the size of each part that is sent.
pub fn serve<'a>(
    shard: &'a Rc<Shard>,
    channel: Channel,
    count: &'a dyn Fn(usize),
) -> LocalBoxFuture<'a, LinkError> {
    Box::pin(async move {
        let channel = match channel.into_blocking(SILENCE_MAX) {
            Ok(channel) => channel,
            Err(error) => return error.into(),
        };
        let (data_plane, requests) = unbounded_channel();
        let (result_sender, result) = tokio::sync::oneshot::channel();
        let thread = std::thread::Builder::new().name("klamm-copy-out".to_owned());
        let work = move || {
            // The receiver is dropped if the process is stopping.
            result_sender
                .send(serve_requests(channel, &data_plane))
                .ok();
        };
        if let Err(error) = thread.spawn(work) {
            return error.into();
        }
        answer_thread(shard, requests, count).await;
        result.await.unwrap_or(LinkError::Closed)
    })
}

// ---- The data plane ----

async fn answer_thread(
    shard: &Rc<Shard>,
    mut requests: UnboundedReceiver<ThreadRequest>,
    count: impl Fn(usize),
) {
    while let Some(request) = requests.recv().await {
        // Sending fails if the thread has ended in the meantime.
        match request {
            ThreadRequest::Begin(group, wanted, reply_sender) => {
                reply_sender.send(begin_read(shard, group, wanted)).is_ok()
            }
            ThreadRequest::End(group, read, reply_sender) => {
                let reply = finish_read(shard, group, read);
                if let Reply::Part(bytes) = &reply {
                    count(bytes.len());
                }
                reply_sender.send(reply).is_ok()
            }
        };
    }
}

fn begin_read(shard: &Shard, group: Group, wanted: CopyRequest) -> ExportStart {
    let Some(partition) = shard.hosted(group) else {
        return ExportStart::Reply(no_replica_reply());
    };
    let driver = partition.driver();
    match wanted {
        CopyRequest::Manifest => match driver.log().begin_manifest(driver.copy_end()) {
            Ok(ticket) => ExportStart::Manifest {
                ticket,
                has_low_priority: shard.is_planned_move(&partition),
            },
            Err(error) => ExportStart::Reply(manifest_error_reply(&error)),
        },
        CopyRequest::Part(wanted) => match driver.log().begin_read_part(&wanted) {
            Ok(ticket) => {
                let throttle = shard.leader_throttle(&partition);
                ExportStart::Part(ticket, throttle)
            }
            Err(error) => ExportStart::Reply(part_error_reply(&error)),
        },
    }
}

fn finish_read(shard: &Shard, group: Group, read: PartRead) -> Reply {
    let Some(partition) = shard.hosted(group) else {
        return no_replica_reply();
    };
    let driver = partition.driver();
    match driver.log().part_read(read) {
        Ok(bytes) => Reply::Part(bytes),
        Err(error) => part_error_reply(&error),
    }
}

fn no_replica_reply() -> Reply {
    Reply::Refused("this broker has no replica of the partition".to_owned())
}

fn manifest_error_reply(error: &ManifestError) -> Reply {
    match error {
        ManifestError::Gone => Reply::Gone,
        error => Reply::Refused(error.to_string()),
    }
}

fn part_error_reply(error: &PartError) -> Reply {
    match error {
        PartError::Gone { .. } => Reply::Gone,
        error => Reply::Refused(error.to_string()),
    }
}

// ---- The thread ----

fn serve_requests(
    mut channel: BlockingChannel,
    data_plane: &UnboundedSender<ThreadRequest>,
) -> LinkError {
    loop {
        if let Err(error) = serve_request(&mut channel, data_plane) {
            return error;
        }
    }
}

/// Reads one request from the connection, and writes its reply.
fn serve_request(
    channel: &mut BlockingChannel,
    data_plane: &UnboundedSender<ThreadRequest>,
) -> Result<(), LinkError> {
    let (group, request) = CopyRequest::decode(read_frame(channel, REQUEST_BYTES_MAX)?)?;
    let start = call(data_plane, |sender| {
        ThreadRequest::Begin(group, request, sender)
    })?;
    let reply = match start {
        ExportStart::Reply(reply) => reply,
        ExportStart::Manifest {
            ticket,
            has_low_priority,
        } => {
            if has_low_priority {
                background::lower_priority();
            }
            match ticket.run() {
                Ok(manifest) => Reply::Manifest(manifest.encode().into()),
                Err(error) => manifest_error_reply(&error),
            }
        }
        ExportStart::Part(ticket, throttle) => {
            let size_bytes = ticket.size_bytes();
            let read = ticket.run();
            // Retention or compaction may have changed the segment during the read.
            let reply = call(data_plane, |sender| ThreadRequest::End(group, read, sender))?;
            if let Some(throttle) = throttle {
                super::wait(throttle.count(size_bytes));
            }
            reply
        }
    };
    let (head, body) = reply.encode();
    channel.write_all(&head)?;
    channel.write_all(&body)?;
    Ok(())
}

/// Sends a request to the data plane, and blocks until it replies. Fails if the process is stopping.
fn call<T>(
    data_plane: &UnboundedSender<ThreadRequest>,
    request: impl FnOnce(mpsc::Sender<T>) -> ThreadRequest,
) -> Result<T, LinkError> {
    let (sender, receiver) = mpsc::channel();
    data_plane
        .send(request(sender))
        .map_err(|_| LinkError::Closed)?;
    receiver.recv().map_err(|_| LinkError::Closed)
}

/// Reads the next frame, without its length.
pub(super) fn read_frame(
    channel: &mut BlockingChannel,
    bytes_max: usize,
) -> Result<Bytes, LinkError> {
    let mut length_prefix = [0; LENGTH_BYTES];
    read_exact(channel, &mut length_prefix)?;
    let too_large = LinkError::ClosedHere("a frame exceeds the size limit");
    let length = frame_length(length_prefix, bytes_max).ok_or(too_large)?;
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
