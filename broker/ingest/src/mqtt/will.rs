//! Publishes the will of a connection that has ended.
//!
//! Invariant: a will precedes the messages of the client's next connection, or is left out. The caller holds the
//! session meanwhile, so a new connection waits, unless its broker cannot reach this one.

use std::time::Duration;

use klamm_data_plane::counters::ingest::Protocol;
use tokio::time::timeout;

use super::publication::Publication;
use super::queries::Takeover;
use super::sessions::Claim;
use super::visits::{Micros, WillDecision, decide_will};
use super::{Service, warn};
use crate::intake::{Device, Receipt};
use crate::refusal::Refusal;

/// The pause before a query or write is retried. After a network partition, the links to the other brokers come
/// back within this time of each other.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct Will {
    /// An error if the will has no route or invalid properties. The error is reported when the will is due.
    pub(super) publication: Result<Publication, Refusal>,
    /// How long the client has to continue its session.
    pub(super) delay: Duration,
}

impl Will {
    /// Returns when the will is written, cancelled or lost. The caller must hold the session's lock.
    pub(super) async fn publish(
        self,
        service: &Service,
        device: &Device,
        claim: &Claim<'_>,
        visited_at: Micros,
    ) {
        // 1. Wait for the delay. A client that continues its session in time cancels the will. A clean start ends
        //    the session, which makes the will due at once.
        if !self.delay.is_zero()
            && timeout(self.delay, claim.replaced()).await == Ok(Takeover::Continue)
        {
            return;
        }
        // 2. Ask the other brokers before every attempt. The client may have reconnected to a broker whose takeover
        //    has not reached this one.
        while is_due(service, claim, visited_at).await {
            // 3. Write the will.
            let Err(refusal) = self.write(service, device).await else {
                return;
            };
            // 4. Retry a temporary failure, unless the client is back: its new connection is waiting for the lock.
            if !refusal.is_temporary() || timeout(RETRY_PAUSE, claim.replaced()).await.is_ok() {
                return warn(
                    &service.intake,
                    device,
                    "will",
                    &format_args!("its will is lost: {refusal}"),
                );
            }
        }
    }

    async fn write(&self, service: &Service, device: &Device) -> Result<(), Refusal> {
        let intake = &service.intake;
        let publication = self
            .publication
            .clone()
            .inspect_err(|refusal| intake.count_refusal(Protocol::Mqtt, refusal))?;
        let lease = intake.buffer.reserve(publication.size_bytes()).await;
        let receipt = Receipt::new(intake, Protocol::Mqtt, 1, lease);
        publication
            .into_will(intake)
            .write(intake, device, &receipt)
            .await;
        receipt.completed().await;
        receipt.refusal().map_or(Ok(()), Err)
    }
}

/// Returns whether to publish the will. Retries until enough brokers have said whether they have had a later visit,
/// or until the client reconnects.
async fn is_due(service: &Service, claim: &Claim<'_>, visited_at: Micros) -> bool {
    let mut previous = WillDecision::Unknown;
    loop {
        let histories = service.other_brokers.histories(&claim.client).await;
        let decision = histories.map_or(WillDecision::Unknown, |histories| {
            decide_will(visited_at, &histories)
        });
        match decision {
            WillDecision::Due => return true,
            WillDecision::Outdated => return false,
            // Require this result twice in a row, unless the client is waiting. The broker with a later visit may
            // be the one whose link comes back last.
            WillDecision::ProbablyDue if previous == decision || claim.is_replaced() => {
                return true;
            }
            // The client is back, and must not wait for other brokers.
            WillDecision::Unknown if claim.is_replaced() => return false,
            WillDecision::ProbablyDue | WillDecision::Unknown => previous = decision,
        }
        timeout(RETRY_PAUSE, claim.replaced()).await.ok();
    }
}
