//! The sending end: serves the log to a broker that copies it.
//!
//! Only the data plane may access a `Log`, and it must not wait for a disk. So it takes a ticket from the log,
//! lets the connection's worker run it, and checks the result.

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::background::Priority;
use klamm_data_plane::channel::{Channel, Exchange};
use klamm_data_plane::peer::socket::LinkError;
use klamm_data_plane::peer::wire::Group;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::workers::Workers;
use klamm_storage::{ManifestError, ManifestTicket, PartError, PartRead, PartTicket, WantedPart};

use super::wire::{CopyRequest, REQUEST_BYTES_MAX, Reply};

/// Time without a request after which the connection is closed. A receiver sends the next request
/// as soon as it has written the last part.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Serves a connection until it ends. `count` is called with the size of each part that is sent.
pub fn serve<'a>(
    shard: &'a Rc<Shard>,
    channel: Channel,
    count: &'a dyn Fn(usize),
) -> LocalBoxFuture<'a, LinkError> {
    Box::pin(async move {
        let Err(error) = serve_requests(shard, channel, count).await;
        error
    })
}

async fn serve_requests(
    shard: &Shard,
    channel: Channel,
    count: &dyn Fn(usize),
) -> Result<Infallible, LinkError> {
    let mut exchange = Exchange::new(channel, REQUEST_BYTES_MAX, SILENCE_MAX);
    let (mut group, mut request) = CopyRequest::decode(exchange.receive().await?)?;
    // A connection serves one log only, so the first request decides the priority.
    let priority = shard.hosted(group).map_or(Priority::Normal, |partition| {
        super::priority(shard, &partition)
    });
    let worker = Rc::new(Workers::single("klamm-copy-out", priority));
    let mut exchange = exchange.with_workers(&worker);
    loop {
        let reply = match request {
            CopyRequest::Manifest => read_manifest(shard, &worker, group).await,
            CopyRequest::Part(wanted) => read_part(shard, &worker, group, &wanted).await,
        };
        if let Reply::Part(bytes) = &reply {
            count(bytes.len());
        }
        // Encoding computes the checksum of a part.
        let (head, body) = worker.start(move || reply.encode()).await;
        exchange.send([head, body]).await?;
        (group, request) = CopyRequest::decode(exchange.receive().await?)?;
    }
}

async fn read_manifest(shard: &Shard, worker: &Workers, group: Group) -> Reply {
    let ticket = match begin_manifest(shard, group) {
        Ok(ticket) => ticket,
        Err(reply) => return reply,
    };
    let read = move || match ticket.run() {
        Ok(manifest) => Reply::Manifest(manifest.encode().into()),
        Err(error) => manifest_error_reply(&error),
    };
    worker.start(read).await
}

/// Returns the ticket, or the reply to send instead.
fn begin_manifest(shard: &Shard, group: Group) -> Result<ManifestTicket, Reply> {
    let partition = shard.hosted(group).ok_or_else(no_replica_reply)?;
    let driver = partition.driver();
    let ticket = driver.log().begin_manifest(driver.copy_end());
    ticket.map_err(|error| manifest_error_reply(&error))
}

async fn read_part(shard: &Shard, worker: &Workers, group: Group, wanted: &WantedPart) -> Reply {
    let ticket = match begin_read(shard, group, wanted) {
        Ok(ticket) => ticket,
        Err(reply) => return reply,
    };
    let size_bytes = ticket.size_bytes();
    let read = worker.start(move || ticket.run()).await;
    // Retention or compaction may have changed the segment during the read.
    let reply = finish_read(shard, group, read);
    let throttle = shard
        .hosted(group)
        .and_then(|partition| shard.leader_throttle(&partition));
    if let Some(throttle) = throttle {
        super::wait(throttle.count(size_bytes)).await;
    }
    reply
}

/// Returns the ticket, or the reply to send instead.
fn begin_read(shard: &Shard, group: Group, wanted: &WantedPart) -> Result<PartTicket, Reply> {
    let partition = shard.hosted(group).ok_or_else(no_replica_reply)?;
    let ticket = partition.driver().log().begin_read_part(wanted);
    ticket.map_err(|error| part_error_reply(&error))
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
