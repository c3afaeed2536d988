//! `POST …/records` of version 3: the client sends one record after another, and gets a report for
//! each, in order. The status is 200 once the stream has begun.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::{self, JSON, Part, Response};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::v3::{Entry, Sizes, Target};
use super::{Scanner, refuse};
use crate::buffer::RECORD_OVERHEAD;
use crate::http::body::{self, BYTES_MAX};
use crate::http::call::{Call, IDLE_TIME, parse};
use crate::intake::{Device, Receipt};
use crate::refusal::Refusal;

/// Records of a stream without a report, at which it is no longer read.
const IN_FLIGHT_MAX: usize = 1_000;

/// Cuts a stream into JSON objects. Each byte is scanned once, however the stream is divided.
#[derive(Default)]
struct Splitter {
    input: BytesMut,
    scanned: usize,
    depth: usize,
    scanner: Scanner,
}

type Reports = mpsc::Sender<(Rc<Receipt>, Sizes)>;

pub(in crate::http) async fn respond(mut call: Call) -> Response {
    // The first bytes are read before the response begins, or the client would wait for 100 Continue.
    let opening = async {
        let (device, target) = Target::of(&call).await?;
        if body::is_gzip(&call.head.headers)? {
            return Ok((device, target, Some(call.read().await?)));
        }
        Ok((device, target, next_chunk(&mut call).await?))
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
        let (reports, receipts) = mpsc::channel(IN_FLIGHT_MAX);
        let reading = async {
            if let Err(refusal) = read(&mut call, (&device, &target), first, &reports).await {
                let receipt = Receipt::refused(&call.intake, Protocol::RestProxy, refusal);
                reports.send((receipt, Sizes::default())).await.ok();
            }
            drop(reports);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = reading => {}
            _ = report(&target, receipts, &parts) => {}
        }
        call.discard_body().await;
    });
    response
}

/// Passes each record to the producer. Fails if the rest of the stream cannot be read.
async fn read(
    call: &mut Call,
    (device, target): (&Device, &Target),
    mut chunk: Option<Bytes>,
    reports: &Reports,
) -> Result<(), Refusal> {
    let (mut splitter, mut is_empty) = (Splitter::default(), true);
    while let Some(bytes) = chunk {
        splitter.input.extend_from_slice(&bytes);
        while let Some(object) = splitter.next()? {
            is_empty = false;
            let pause = call.intake.charge(device, object.len());
            let submitted = submit(call, device, target, object).await;
            let submitted = submitted.unwrap_or_else(|refusal| {
                (
                    Receipt::refused(&call.intake, Protocol::RestProxy, refusal),
                    Sizes::default(),
                )
            });
            reports.send(submitted).await.ok();
            if let Some(pause) = pause {
                sleep(pause).await;
            }
        }
        chunk = next_chunk(call).await?;
    }
    if is_empty || splitter.depth > 0 {
        return Err(Refusal::malformed(
            "the body ends inside a record, or has none",
        ));
    }
    Ok(())
}

async fn next_chunk(call: &mut Call) -> Result<Option<Bytes>, Refusal> {
    let chunk = timeout(IDLE_TIME, body::next_chunk(&mut call.body)).await;
    let chunk = chunk.map_err(|_| Refusal::malformed("nothing has arrived for two minutes"))??;
    call.lease.grow(chunk.as_ref().map_or(0, Bytes::len))?;
    Ok(chunk)
}

async fn submit(
    call: &mut Call,
    device: &Device,
    target: &Target,
    object: Bytes,
) -> Result<(Rc<Receipt>, Sizes), Refusal> {
    let (mut lease, now) = (call.lease.split(object.len()), call.now());
    let parsing = parse(object, move |object| {
        body::json::<Entry<'_>>(&object)?.into_record(now)
    });
    let (record, sizes) = parsing.await?;
    // For each record, because a stream outlasts permissions.
    let topic = call.intake.topic(device, &target.topic).await?;
    lease.grow(RECORD_OVERHEAD)?;
    Ok((
        call.intake.write(device, &topic, vec![record], lease),
        sizes,
    ))
}

/// Sends the reports. Returns `None` if the client no longer takes them.
async fn report(
    target: &Target,
    mut receipts: mpsc::Receiver<(Rc<Receipt>, Sizes)>,
    parts: &mpsc::Sender<Part>,
) -> Option<()> {
    let send = async |part| timeout(IDLE_TIME, parts.send(part)).await.ok()?.ok();
    while let Some((receipt, sizes)) = receipts.recv().await {
        let report = target.report(&receipt.outcomes().await[0], sizes);
        send(Part::Data(format!("{report}\r\n").into())).await?;
    }
    send(Part::End).await
}

impl Splitter {
    /// The next object with the spaces before it, if it is complete.
    fn next(&mut self) -> Result<Option<Bytes>, Refusal> {
        while let Some(&byte) = self.input.get(self.scanned) {
            self.scanned += 1;
            if self.scanned > BYTES_MAX {
                return Err(body::too_large(BYTES_MAX));
            }
            match byte {
                _ if self.depth > 0 && self.scanner.is_in_string(byte) => {}
                b'{' => self.depth += 1,
                b'}' if self.depth == 1 => {
                    self.depth = 0;
                    return Ok(Some(
                        self.input
                            .split_to(std::mem::take(&mut self.scanned))
                            .freeze(),
                    ));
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
            let (mut splitter, mut found) = (Splitter::default(), Vec::new());
            for chunk in objects.concat().as_bytes().chunks(size) {
                splitter.input.extend_from_slice(chunk);
                found.extend(std::iter::from_fn(|| splitter.next().unwrap()));
            }
            assert_eq!(found, objects);
        }
    }

    #[test]
    fn a_list_is_refused() {
        let input = BytesMut::from("[{}]");
        assert!(
            Splitter {
                input,
                ..Splitter::default()
            }
            .next()
            .is_err()
        );
    }
}
