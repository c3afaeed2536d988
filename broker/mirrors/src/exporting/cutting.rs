//! A leader's last step in a `resync`: tells the controller what remains of its log and its archive.

use klamm_archive::cutting::state_after_cut;
use klamm_metadata::controller::CutProposal;
use klamm_metadata::{LogCut, LogEnd};
use klamm_mirror::resync::ProposedCut;

use crate::Mirror;
use crate::leading::LedPartition;

/// Fails unless this leader has saved all records after the cut.
pub(crate) async fn propose_cut(
    mirror: &Mirror,
    led: &LedPartition,
) -> Result<ProposedCut, String> {
    let end = led
        .state
        .borrow()
        .kept_end
        .ok_or("it cannot keep the log")?;
    let archive = state_after_cut(&mirror.context.archiver, &led.partition, end).await;
    let archive = archive.map_err(|error| error.to_string())?;
    let held = led.partition.driver().holding();
    let held = held.filter(|held| led.is_leading() && led.exported() == Some(held.end_offset));
    let held = held.ok_or("it has not saved all records")?;
    let proposal = CutProposal {
        replica: held.replica.get(),
        unclean_elections: held.configuration.members.unclean_elections,
        log_end: LogEnd {
            term: held.last.term,
            index: held.last.index,
            offset: held.end_offset,
        },
        cut: LogCut {
            end,
            archive,
            is_done: false,
        },
    };
    Ok(proposal.into())
}
