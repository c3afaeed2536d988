//! Asks the other voters whether this broker is still the controller.
//!
//! A controller that was paused or cut off may have a successor without knowing it. Its writes are then never
//! committed. But some decisions write no records, such as the reply that an ACL does not exist. This check keeps
//! such replies from being based on an outdated image.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::holders::{
    METADATA_GROUP, broker_of_metadata_replica, metadata_replica,
};
use klamm_data_plane::peer::{Answer, Request};
use klamm_model::LeaderEpoch;
use tokio::task::JoinSet;

use super::Controller;

/// How long the other voters may take. Clients then retry.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether this broker, elected in `epoch`, was still the controller when this was called.
/// A successor needs the votes of a majority, and these voters know its epoch.
pub(super) async fn still_leads(controller: &Rc<Controller>, epoch: LeaderEpoch) -> bool {
    let (members, own_epoch) = {
        let driver = controller.partition.driver();
        (driver.members().clone(), driver.leader_epoch())
    };
    if own_epoch != epoch {
        return false;
    }
    let own = metadata_replica(controller.shard.node_id);
    let mut asking = JoinSet::new();
    let others = members.all_voters().filter(|voter| *voter != own);
    for broker in others.filter_map(broker_of_metadata_replica) {
        let controller = controller.clone();
        asking.spawn_local(async move {
            let request = Request::ReportLog(METADATA_GROUP);
            controller.shard.peers.ask(broker, &request).await
        });
    }
    let mut agreeing = vec![own];
    let confirmed = async {
        while !members.have_majority(|voter| agreeing.contains(&voter)) {
            let Some(answer) = asking.join_next().await else {
                return false;
            };
            if let Ok(Some(Answer::LogReport(held))) = answer
                && held.term.leader_epoch() <= epoch
            {
                agreeing.push(held.replica);
            }
        }
        true
    };
    tokio::time::timeout(TIMEOUT, confirmed).await == Ok(true)
}
