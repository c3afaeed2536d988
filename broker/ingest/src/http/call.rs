//! An HTTP request in progress, and the steps that the routes share.
//!
//! A route that writes records usually takes these steps:
//!
//! 1. [`Call::identify`] the sender. This comes first, so that unidentified clients get no part of the buffer.
//! 2. Check the topic with [`Intake::writable_topic`], and the quota with [`Call::check_quota`].
//! 3. [`Call::read_body`], which leases memory as the bytes arrive, and [`parse`] it.
//! 4. [`Call::write`] the records, and respond only when all of them have an outcome.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::http::request::Parts;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::tasks::AbortOnDrop;
use klamm_http::Peer;
use klamm_http::response::Response;
use klamm_identity::http::HttpLogin;
use klamm_metadata::TopicImage;
use klamm_model::Timestamp;
use tokio::time::{Instant, sleep_until};

use super::body;
use crate::buffer::{Lease, RECORD_OVERHEAD};
use crate::intake::{Device, Intake, NewRecord, Outcome};
use crate::refusal::Refusal;
use crate::upload::LeasedBytes;

/// How long a new connection stays open without a request from an identified sender.
const LOGIN_TIME: Duration = Duration::from_secs(10);
/// How long a connection may wait for its next request. Proxies have to close theirs first, and most
/// do so after a minute.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(120);
/// Larger bodies are parsed on another thread, so that other devices need not wait.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// How many records [`Call::write_in_parts`] holds at a time. Tiny records take many times their size in memory.
const PART_RECORDS_MAX: usize = 4_000;

/// Decides when a connection is closed. Only identified requests keep it open.
pub(super) struct IdleTimer {
    deadline: Cell<Instant>,
    /// The number of requests in progress whose sender is identified.
    active_calls: Cell<usize>,
}

/// An HTTP request in progress.
pub(super) struct Call {
    pub(super) intake: Rc<Intake>,
    pub(super) peer: Peer,
    pub(super) head: Parts,
    pub(super) body: Incoming,
    /// The part of the buffer for the body and its records.
    pub(super) lease: Lease,
    /// The decoded values of the placeholders in the path.
    path_parameters: Vec<(&'static str, String)>,
    idle_timer: Rc<IdleTimer>,
    is_identified: Cell<bool>,
}

impl IdleTimer {
    pub(super) fn new() -> Self {
        Self {
            deadline: Cell::new(Instant::now() + LOGIN_TIME),
            active_calls: Cell::new(0),
        }
    }

    /// Waits until the connection should be closed.
    pub(super) async fn expired(&self) {
        while Instant::now() < self.deadline.get() {
            sleep_until(self.deadline.get()).await;
            if self.active_calls.get() > 0 {
                self.deadline.set(Instant::now() + IDLE_TIME);
            }
        }
    }
}

impl Call {
    pub(super) fn new(
        intake: Rc<Intake>,
        peer: Peer,
        idle_timer: Rc<IdleTimer>,
        head: Parts,
        body: Incoming,
        path_parameters: Vec<(&'static str, String)>,
    ) -> Self {
        let lease = intake.buffer.lease();
        let is_identified = Cell::new(false);
        Self {
            intake,
            peer,
            head,
            body,
            lease,
            path_parameters,
            idle_timer,
            is_identified,
        }
    }

    pub(super) fn path_parameter(&self, name: &str) -> Option<&str> {
        let found = self
            .path_parameters
            .iter()
            .find(|(other, _)| *other == name);
        found.map(|(_, value)| value.as_str())
    }

    pub(super) fn topic_name(&self) -> &str {
        self.path_parameter("topic").expect("the route has a topic")
    }

    /// The content type in lower case, without parameters; empty if there is none.
    pub(super) fn media_type(&self) -> String {
        let header = self.head.headers.get(CONTENT_TYPE);
        let text = header
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        let name = text.split(';').next().unwrap_or_default();
        name.trim().to_ascii_lowercase()
    }

    pub(super) fn now(&self) -> Timestamp {
        self.intake.config.clock.wall()
    }

    /// Identifies the sender by its header `Authorization`, or by its connection.
    pub(super) async fn identify(&self, protocol: Protocol) -> Result<Device, Refusal> {
        let header = self.head.headers.get(AUTHORIZATION);
        let login = header.and_then(|header| HttpLogin::parse(header.as_bytes()));
        if header.is_some() && login.is_none() && self.intake.view().await?.has_accounts {
            let text = "the Authorization header must be Basic or Bearer";
            return Err(Refusal::NeedsLogin(text.to_owned()));
        }
        let device = self.intake.identify(&self.peer, protocol, login).await?;
        self.mark_identified();
        Ok(device)
    }

    /// Keeps the connection open while this request lasts, and for [`IDLE_TIME`] afterwards.
    pub(super) fn mark_identified(&self) {
        if !self.is_identified.replace(true) {
            self.idle_timer
                .active_calls
                .set(self.idle_timer.active_calls.get() + 1);
        }
    }

    /// Refuses a device that has exceeded its quota with earlier requests.
    pub(super) fn check_quota(&self, device: &Device) -> Result<(), Refusal> {
        let pause = self.intake.charge_quota(device, 0);
        pause.map_or(Ok(()), |pause| Err(Refusal::Throttled(pause)))
    }

    /// Reads the whole body, and decompresses it.
    pub(super) async fn read_body(&mut self) -> Result<Bytes, Refusal> {
        let bytes = self.read_encoded_body(body::BYTES_MAX).await?;
        body::decode(bytes, &self.head.headers, body::BYTES_MAX, &mut self.lease).await
    }

    /// Reads the whole body without decompressing it.
    pub(super) async fn read_encoded_body(&mut self, bytes_max: usize) -> Result<Bytes, Refusal> {
        let body = body::read(&mut self.body, bytes_max, &self.intake.uploads).await;
        if let Err(refusal) = &body
            && let Some(times) = self.intake.warning_due("upload")
        {
            tracing::warn!(client = %self.peer.address, times, "the upload of a device has failed: {refusal}");
        }
        let LeasedBytes { bytes, lease } = body?;
        self.lease = lease;
        Ok(bytes)
    }

    /// Charges records to the buffer and the device's quota. Returns the lease for the body and the records.
    pub(super) fn charge_records<'a>(
        &mut self,
        device: &Device,
        records: impl ExactSizeIterator<Item = &'a NewRecord>,
    ) -> Result<Lease, Refusal> {
        self.lease.grow(records.len() * RECORD_OVERHEAD)?;
        self.intake.charge_quota(
            device,
            records
                .map(|new_record| new_record.record.size_bytes())
                .sum(),
        );
        Ok(self.lease.split_off_all())
    }

    /// Writes records, and waits for their outcomes.
    pub(super) async fn write(
        &mut self,
        device: &Device,
        topic: &TopicImage,
        records: Vec<NewRecord>,
    ) -> Result<Vec<Outcome>, Refusal> {
        let lease = self.charge_records(device, records.iter())?;
        Ok(self
            .intake
            .write(device, topic, records, lease)
            .outcomes()
            .await)
    }

    /// Writes any number of records, a few thousand at a time, and reports their outcomes in order. Stops after a
    /// part with a temporary refusal, because the sender has to retry the request anyway. The remaining records
    /// then get no outcome.
    pub(super) async fn write_in_parts(
        &mut self,
        device: &Device,
        topic: &TopicImage,
        mut records: impl Iterator<Item = NewRecord>,
        mut report: impl FnMut(Outcome),
    ) {
        let mut next_part = || records.by_ref().take(PART_RECORDS_MAX).collect::<Vec<_>>();
        let mut part = next_part();
        // Reserve the overhead once, and reuse it for all parts. If a later part found the buffer full, the
        // sender's retry would duplicate the parts that are already written.
        if let Err(refusal) = self.lease.grow(part.len() * RECORD_OVERHEAD) {
            self.intake.count_refusal(device.protocol, &refusal);
            return report(Err(refusal));
        }
        // Records share the memory of the body, so each part holds the whole lease.
        let whole_lease = Rc::new(self.lease.split_off_all());
        while !part.is_empty() {
            self.intake.charge_quota(
                device,
                part.iter()
                    .map(|new_record| new_record.record.size_bytes())
                    .sum(),
            );
            let lease = self
                .intake
                .buffer
                .lease()
                .with_attachment(whole_lease.clone());
            let outcomes = self
                .intake
                .write(device, topic, part, lease)
                .outcomes()
                .await;
            let needs_retry = outcomes
                .iter()
                .any(|outcome| outcome.as_ref().is_err_and(Refusal::is_temporary));
            outcomes.into_iter().for_each(&mut report);
            if needs_retry {
                return;
            }
            part = next_part();
        }
    }

    /// Counts the refusal of the whole request, and returns its response.
    pub(super) fn refuse(
        &self,
        protocol: Protocol,
        refusal: &Refusal,
        respond: impl FnOnce(&Refusal) -> Response,
    ) -> Response {
        self.intake.count_refusal(protocol, refusal);
        respond(refusal)
    }

    /// Reads and drops the rest of the body, because a client that is still sending may not see the response.
    pub(super) async fn discard_body(mut self) {
        self.lease = self.intake.buffer.lease();
        let has_ended = body::discard(&self.head.headers, &mut self.body).await;
        if !has_ended && self.is_identified.get() {
            // The response goes out meanwhile, for clients that read while they send.
            tokio::task::spawn_local(async move {
                body::discard_slowly(&mut self.body).await;
                // Only now may the connection count as idle.
                drop(self);
            });
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if self.is_identified.get() {
            self.idle_timer
                .active_calls
                .set(self.idle_timer.active_calls.get() - 1);
            self.idle_timer.deadline.set(Instant::now() + IDLE_TIME);
        }
    }
}

/// Runs a parser, on another thread if its input is large.
#[expect(
    clippy::disallowed_methods,
    reason = "simulated devices send only small bodies"
)]
pub(super) async fn parse<T: Send + 'static>(
    body: Bytes,
    parser: impl FnOnce(Bytes) -> T + Send + 'static,
) -> T {
    if body.len() <= INLINE_BYTES_MAX {
        return parser(body);
    }
    AbortOnDrop(tokio::task::spawn_blocking(move || parser(body)))
        .ended()
        .await
}
