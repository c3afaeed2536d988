//! `POST …/records` of version 3: the client sends one record after another, and gets a report for
//! each, in order. The status is 200 once the stream has begun.

use std::rc::Rc;

use bytes::Bytes;
use hyper::body::Body;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::{self, JSON, Part, Response};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::refuse;
use super::v3::{Entry, RecordSummary, Target};
use crate::buffer::RECORD_OVERHEAD;
use crate::http::body::{self, BYTES_MAX, JsonStringTracker};
use crate::http::call::{Call, IDLE_TIME, parse};
use crate::intake::{Device, Receipt};
use crate::refusal::Refusal;
use crate::upload::{LeasedBytes, Upload};

/// A stream is not read while this many of its records wait for their reports.
const IN_FLIGHT_MAX: usize = 1_000;

/// Finds the ends of the JSON objects in a stream. Each byte is scanned once, however the stream is divided.
#[derive(Default)]
struct Splitter {
    /// The bytes since the end of the last object.
    scanned: usize,
    depth: usize,
    strings: JsonStringTracker,
}

/// A record whose report has not been sent yet.
struct PendingReport {
    receipt: Rc<Receipt>,
    summary: RecordSummary,
}

impl PendingReport {
    fn refused(call: &Call, refusal: Refusal) -> Self {
        Self {
            receipt: Receipt::refused(&call.intake, Protocol::RestProxy, refusal),
            summary: RecordSummary::default(),
        }
    }
}

pub(in crate::http) async fn respond(mut call: Call) -> Response {
    // The first bytes are read before the response begins, or the client would wait for 100 Continue.
    let opening = async {
        let (device, target) = Target::identify(&call).await?;
        if body::is_gzip(&call.head.headers)? {
            return Ok((device, target, Some(call.read_body().await?)));
        }
        Ok((device, target, next_chunk(&mut call, None).await?))
    };
    let (device, target, first) = match opening.await {
        Ok(opened) => opened,
        Err(refusal) => {
            let response = refuse(&call, &refusal);
            call.discard_body().await;
            return response;
        }
    };
    let (mut response, parts) = response::lines();
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    tokio::task::spawn_local(async move {
        let (reports, pending_reports) = mpsc::channel(IN_FLIGHT_MAX);
        let reading = async {
            if let Err(refusal) = read_records(&mut call, &device, &target, first, &reports).await {
                reports
                    .send(PendingReport::refused(&call, refusal))
                    .await
                    .ok();
            }
            // Close the channel, but do not end the `select!`: `send_reports` still has to send the remaining reports.
            drop(reports);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = reading => {}
            _ = send_reports(&target, pending_reports, &parts) => {}
        }
        call.discard_body().await;
    });
    response
}

/// Passes each record to the producer. Fails if the rest of the stream cannot be read.
async fn read_records(
    call: &mut Call,
    device: &Device,
    target: &Target,
    mut chunk: Option<Bytes>,
    reports: &mpsc::Sender<PendingReport>,
) -> Result<(), Refusal> {
    let mut splitter = Splitter::default();
    let mut is_empty = true;
    let mut incomplete: Option<Upload> = None;
    while let Some(mut bytes) = chunk {
        while !bytes.is_empty() {
            let end = splitter.end_of_object(&bytes)?;
            let part = bytes.split_to(end.unwrap_or(bytes.len()));
            if end.is_none() && splitter.depth == 0 && part.is_ascii() {
                // Whitespace between objects must not start an upload, whose deadline would end an idle stream.
                break;
            }
            let mut upload = incomplete.take().unwrap_or_else(|| {
                let bytes_max = end.unwrap_or_else(|| object_bytes_max(call, part.len()));
                call.intake.uploads.begin(bytes_max)
            });
            upload.append(part).await?;
            if end.is_none() {
                incomplete = Some(upload);
                break;
            }
            let object = upload.finish().await?;
            is_empty = false;
            let pause = call.intake.charge_quota(device, object.bytes.len());
            let submitted = submit(call, device, target, object).await;
            let report = submitted.unwrap_or_else(|refusal| PendingReport::refused(call, refusal));
            reports.send(report).await.ok();
            if let Some(pause) = pause {
                sleep(pause).await;
            }
        }
        chunk = next_chunk(call, incomplete.as_ref()).await?;
    }
    if is_empty || splitter.depth > 0 {
        return Err(Refusal::malformed(
            "the body ends inside a record, or has none",
        ));
    }
    Ok(())
}

/// The largest possible size of an incomplete object, of which `received_bytes` have arrived.
fn object_bytes_max(call: &Call, received_bytes: usize) -> usize {
    let unread_bytes = call
        .body
        .size_hint()
        .exact()
        .unwrap_or(u64::MAX)
        .min(BYTES_MAX as u64);
    BYTES_MAX.min(received_bytes + unread_bytes as usize)
}

async fn next_chunk(
    call: &mut Call,
    incomplete: Option<&Upload>,
) -> Result<Option<Bytes>, Refusal> {
    let deadline = incomplete.map_or(Instant::now() + IDLE_TIME, |upload| upload.deadline.0);
    let timed_out = |_| {
        Refusal::Unavailable("a record has stalled, or none has begun for two minutes".to_owned())
    };
    timeout_at(deadline, body::next_chunk(&mut call.body))
        .await
        .map_err(timed_out)?
}

/// Parses one object, and starts to write its record.
async fn submit(
    call: &mut Call,
    device: &Device,
    target: &Target,
    object: LeasedBytes,
) -> Result<PendingReport, Refusal> {
    let mut lease = object.lease;
    let now = call.now();
    let parsing = parse(object.bytes, move |object| {
        body::json::<Entry<'_>>(&object)?.into_record(now)
    });
    let (record, summary) = parsing.await?;
    // Check every record, because a permission can be revoked while the stream is open.
    let topic = call.intake.writable_topic(device, &target.topic).await?;
    lease.grow(RECORD_OVERHEAD)?;
    let receipt = call.intake.write(device, &topic, vec![record], lease);
    Ok(PendingReport { receipt, summary })
}

/// Sends the reports in the order of their records. Returns `None` if the client has stopped reading.
async fn send_reports(
    target: &Target,
    mut pending_reports: mpsc::Receiver<PendingReport>,
    parts: &mpsc::Sender<Part>,
) -> Option<()> {
    let send = async |part| timeout(IDLE_TIME, parts.send(part)).await.ok()?.ok();
    while let Some(PendingReport { receipt, summary }) = pending_reports.recv().await {
        let report = target.report(&receipt.outcomes().await[0], summary);
        send(Part::Data(format!("{report}\r\n").into())).await?;
    }
    send(Part::End).await
}

impl Splitter {
    /// Scans `bytes` up to the end of the current object. Returns the number of bytes scanned, or `None` if no
    /// object ends in them.
    fn end_of_object(&mut self, bytes: &[u8]) -> Result<Option<usize>, Refusal> {
        for (index, &byte) in bytes.iter().enumerate() {
            self.scanned += 1;
            if self.scanned > BYTES_MAX {
                return Err(body::too_large(BYTES_MAX));
            }
            match byte {
                _ if self.depth > 0 && self.strings.is_in_string(byte) => {}
                b'{' => self.depth += 1,
                b'}' if self.depth == 1 => {
                    self.depth = 0;
                    self.scanned = 0;
                    return Ok(Some(index + 1));
                }
                b'}' if self.depth > 1 => self.depth -= 1,
                _ if self.depth > 0 || byte.is_ascii_whitespace() => {}
                _ if "\u{feff}".as_bytes().get(self.scanned - 1) == Some(&byte) => {}
                _ => {
                    return Err(Refusal::malformed(
                        "the body must be JSON objects, one after another and without commas",
                    ));
                }
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_found_however_the_stream_is_divided() {
        let objects = [
            "\u{feff}{}",
            "\r\n {\"a\":{\"}\\\"\":\"\\\\\"}}",
            "{\"{\":1}",
        ];
        for size in 1..10 {
            let mut splitter = Splitter::default();
            let mut found = vec![Vec::new()];
            for mut chunk in objects.concat().as_bytes().chunks(size) {
                while let Some(end) = splitter.end_of_object(chunk).unwrap() {
                    found
                        .last_mut()
                        .unwrap()
                        .extend_from_slice(chunk.split_off(..end).unwrap());
                    found.push(Vec::new());
                }
                found.last_mut().unwrap().extend_from_slice(chunk);
            }
            found.pop();
            assert_eq!(found, objects.map(str::as_bytes));
        }
    }

    #[test]
    fn a_list_is_refused() {
        assert!(Splitter::default().end_of_object(b"[{}]").is_err());
    }
}
