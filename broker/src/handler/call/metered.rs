//! Requests of clients with quotas (KIP-219). The response is sent at once and tells the client how
//! long it is throttled; its connection is not read during that time.

use std::time::Duration;

use klamm_data_plane::net::ReplySlot;
use klamm_data_plane::quota::{MeteredRequest, Throttle, longer};
use klamm_model::Instant;
use klamm_protocol::Response;

use super::Call;
use crate::broker::Broker;

/// The quota state of one call.
pub(super) struct MeteredCall {
    metered: MeteredRequest,
    /// The throttle of the client and when it was decided, if that was before the response was
    /// ready.
    decided: Option<(Option<Throttle>, Instant)>,
}

impl MeteredCall {
    /// Starts metering a decoded request of a user with this client-id, which this thread has handled
    /// since `begun`.
    pub(super) fn begin(
        broker: &Broker,
        (user, client_id): (&str, Option<&str>),
        slot: &ReplySlot,
        begun: Instant,
    ) -> Self {
        let names = (user, client_id.unwrap_or_default());
        let image = broker.shard.image();
        let cached = &slot.connection().quota_client;
        let client = broker
            .quotas
            .client(cached, image.client_quotas(), names, begun);
        Self {
            metered: broker.quotas.begin(client, begun),
            decided: None,
        }
    }
}

impl Call {
    /// Does not count the time that this request takes towards any quota (`acks=0`).
    pub(crate) fn exempt_time(&self) {
        if let Some(call) = &self.metered {
            self.broker.quotas.exempt(&call.metered);
        }
    }

    /// Counts time that a worker has spent on this request.
    pub(crate) fn add_time(&self, spent: Duration) {
        if let Some(call) = &self.metered {
            let now = self.broker.shard.clock.now();
            self.broker.quotas.worked(&call.metered, spent, now);
        }
    }

    /// Stops reading from the client for `time`, and tells the client so in the response.
    pub(crate) fn hold_back(&mut self, time: Duration) {
        if !time.is_zero() {
            self.held_back = time;
            self.slot.mute_until(self.broker.shard.clock.now() + time);
        }
    }

    /// How many bytes of records the response may hold; `None` if there is no limit.
    pub(crate) fn fetch_bytes_max(&self) -> Option<usize> {
        let call = self.metered.as_ref()?;
        self.broker.quotas.fetch_bytes_max(&call.metered)
    }

    /// Whether the client is throttled and gets an empty response instead of `bytes` of records.
    pub(crate) fn withholds(&mut self, bytes: usize) -> bool {
        let Some(call) = &mut self.0.metered else {
            return false;
        };
        let quotas = &self.0.broker.quotas;
        let now = self.0.broker.shard.clock.now();
        let answering = quotas.answering(&call.metered, now);
        let verdict = quotas.fetching(&call.metered, bytes, answering, now);
        call.decided = Some((verdict.throttle, now));
        verdict.is_withheld
    }

    /// Counts `bytes` of records that cannot be withheld, because they are locked for the client.
    pub(crate) fn note_acquired(&mut self, bytes: usize) {
        if let Some(call) = &mut self.0.metered {
            let quotas = &self.0.broker.quotas;
            let now = self.0.broker.shard.clock.now();
            let throttle = quotas.fetched(&call.metered, bytes, now);
            call.decided = Some((longer(throttle, quotas.answering(&call.metered, now)), now));
        }
    }

    /// Ends the call without a response, because the client wants none.
    pub(crate) fn reply_nothing(self) {
        self.count_silent();
        self.0.slot.send_nothing();
    }

    /// Closes the connection instead of sending a response.
    pub(crate) fn close(self) {
        self.count_silent();
        self.0.slot.close();
    }

    /// Counts the bytes of a produce request that gets no response. Its time is exempt.
    fn count_silent(&self) {
        if let Some(call) = &self.metered {
            let now = self.broker.shard.clock.now();
            let bytes = self.slot.request_bytes();
            let throttle = self.broker.quotas.produced(&call.metered, bytes, now);
            self.throttle(throttle, now);
        }
    }

    /// Sends the response, with the throttle that was decided earlier or is decided now.
    pub(super) fn reply_metered(mut self, mut response: Response) {
        let call = self.metered.take().expect("the caller has looked");
        let (throttle, now) = call.decided.unwrap_or_else(|| {
            let now = self.broker.shard.clock.now();
            (self.decide(&call.metered, &response, now), now)
        });
        if let Some(Throttle { time, .. }) = throttle {
            response.set_throttle_time_ms(millis(time));
        }
        self.throttle(throttle, now);
        let broker = self.broker.clone();
        self.send(response);
        broker
            .quotas
            .sent(&call.metered, now, broker.shard.clock.now());
    }

    fn decide(
        &self,
        metered: &MeteredRequest,
        response: &Response,
        now: Instant,
    ) -> Option<Throttle> {
        let quotas = &self.broker.quotas;
        let produced = match response {
            Response::Produce(_) => quotas.produced(metered, self.slot.request_bytes(), now),
            _ => None,
        };
        longer(produced, quotas.answering(metered, now))
    }

    fn throttle(&self, throttle: Option<Throttle>, now: Instant) {
        let Some(Throttle { key, time }) = throttle else {
            return;
        };
        self.broker
            .shard
            .counters()
            .throttle_time(key)
            .observe_time(time);
        tracing::debug!(client = %self.rights.client.address, client_id = self.client_id(),
            quota = key.name(), ?time, "client throttled");
        self.slot.mute_until(now + time);
    }
}

pub(super) fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
