//! Fetch: consumers read records from leaders or, if they ask for it, from replicas nearby.
//! Followers do not fetch: leaders send them their records.
//!
//! A request is resolved once, into partitions and offsets ([`plan`]). Then the partitions are
//! read, again after each wake-up, until there are enough bytes, an error occurs, or the client's
//! time is up ([`delayed`]). Records that are not in memory are loaded in the background before the
//! next read. Old consumers get their records in another format ([`converting`]).

mod converting;
mod delayed;
mod nearby;
mod plan;
mod read;
mod records;

use klamm_protocol::messages::{FetchRequest, FetchResponse};

use self::delayed::DelayedFetch;
use self::plan::Plan;
use crate::handler::call::Call;

/// Responds at once if there is enough to read, otherwise later.
pub(crate) fn handle(call: Call, mut request: FetchRequest) {
    let now = call.arrived();
    let old_request =
        (call.version() < FetchRequest::BATCHES_FROM).then(|| Box::new(request.clone()));
    let begun = call
        .broker
        .fetch_sessions
        .borrow_mut()
        .begin(now, call.version(), &mut request);
    match begun {
        Ok(context) => {
            let mut plan = Plan::new(&call, &request, context);
            if let Some(request) = old_request {
                converting::prepare(&mut plan, request);
            }
            DelayedFetch::start(call, plan);
        }
        Err(error) => call.reply(FetchResponse::error(error)),
    }
}
