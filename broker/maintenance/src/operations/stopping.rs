//! If several brokers ask at the same time whether they may stop, at most one of them gets permission.
//!
//! Brokers that wait for the same event would all pass the check at once. So a broker first reports
//! that it is stopping, and only then asks the others for their reports: of any two, at least one
//! sees the other. This needs no controller, which may be one of those that stop.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_model::Instant;
use klamm_operations::{Query, Response, Verdict};

use super::Operations;

/// How long the others wait for a broker that has reserved its stop, but keeps running.
const RESERVED_FOR: Duration = Duration::from_secs(60);
/// The unit of the pause after a conflict. Brokers pause for different times, so that they do not collide
/// again.
const STAGGER: Duration = Duration::from_millis(30);

/// Checks whether this broker may stop. If so, no other one passes that check for a while.
pub fn reserve(operations: &Rc<Operations>, accepts_pause: bool) -> LocalBoxFuture<'_, Response> {
    Box::pin(async move {
        let broker = operations.shard.node_id;
        let query = Query::BeforeStop {
            broker,
            accepts_pause,
        };
        // 1. Check without a reservation. A broker that has to wait anyway should not hold up the others.
        let response = operations.answer(query).await;
        if response.verdict != Verdict::Done {
            return response;
        }
        // 2. Reserve, and then check again. Of two brokers that do this, at least one sees the other.
        let until = Some(operations.shard.clock.now() + RESERVED_FOR);
        let earlier = operations.stop_reserved_until.replace(until);
        let response = operations.answer(query).await;
        if response.verdict != Verdict::Done {
            // 3. Withdraw the reservation, unless a concurrent request has replaced it.
            if operations.stop_reserved_until.get() == until {
                operations.stop_reserved_until.set(earlier);
            }
            tokio::time::sleep(STAGGER * (broker.0.unsigned_abs() % 7)).await;
        }
        response
    })
}

pub(super) fn is_reserved(operations: &Operations, now: Instant) -> bool {
    let until = operations.stop_reserved_until.get();
    until.is_some_and(|until| now < until)
}
