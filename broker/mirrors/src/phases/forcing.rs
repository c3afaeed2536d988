//! A failover: a promotion that does not wait for the source. Records that were not copied stay behind.
//!
//! 1. The command `promote --force` checks that the source is not in use, and records the phase `Forcing`. In that
//!    phase, leaders stop fetching and producers wait, so no more records reach the logs.
//! 2. The leaders abort the open transactions.
//! 3. A majority syncs each log.
//! 4. The controller records the logs' ends and the phase `Promoted`.
//! 5. Copied offsets beyond those ends are lowered, since their groups would skip new records. Each coordinator
//!    does that before it serves the group, so step 4 need not wait for it: see [`groups`](crate::groups).
//! 6. The source is fenced when it answers again: see [`Step::fence_after_promotion`]. This comes last because the
//!    source may never return. Until then, both sides can take writes.

use std::collections::BTreeMap;

use klamm_metadata::MirrorPhase;
use klamm_mirror::promotion::{StepError, end_offsets_if_no_open_transactions, leader_reports};
use klamm_mirror::report::{ReportKind, Reports};
use klamm_model::Timestamp;

use super::Step;
use super::promoting::mark_promoted;
use crate::LinkedTopic;

impl Step<'_> {
    /// Promotes the topics that are ready. Unlike in a planned promotion, a topic without a leader does not hold up
    /// the others.
    pub(super) async fn force(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Forcing);

        // 2. This request makes the leaders abort open transactions. Only the source's coordinators could end them,
        //    so they would block `read_committed` consumers forever. The markers take offsets, so they have to be
        //    written before the ends are read.
        let reports = self.reports(ReportKind::FinalEnds).await;

        // 3. A topic is ready once its logs are synced, including those markers. Every later leader then has the
        //    same ends.
        let mut ready = Vec::new();
        let mut end_offsets = BTreeMap::new();
        let mut first_error = None;
        for linked in self.topics {
            match end_offsets_if_no_open_transactions(&linked.topic, &reports) {
                Ok(ends) => {
                    end_offsets.insert(linked.name(), ends);
                    ready.push(linked.clone());
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }

        // 4. The ends and the phase change together, so no producer can append before the ends are recorded.
        if !ready.is_empty() {
            let step = self.with_topics(&ready);
            step.update_links(|linked, link| {
                mark_promoted(link, &end_offsets[&linked.name()]);
                link.complete_at = last_complete_at(linked, &reports).unwrap_or(link.complete_at);
            })
            .await?;
            step.log("topics are promoted by force");
        }
        first_error.map_or(Ok(()), Err)
    }
}

/// The last time at which all partitions had the source's records; `None` if any leader does not know it.
fn last_complete_at(linked: &LinkedTopic, reports: &Reports) -> Option<Timestamp> {
    let leaders = leader_reports(&linked.topic, reports).ok()?;
    let oldest = leaders.iter().map(|report| report.complete_at).min()?;
    oldest.map(Timestamp)
}
