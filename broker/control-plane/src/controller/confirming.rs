//! Asks the other voters whether this broker still leads the metadata, or the topic of the schema registry.
//!
//! A leader that was paused or cut off may have a successor without knowing it. Its writes are then never
//! committed. But some decisions write no records, such as the reply that an ACL does not exist. This check keeps
//! such replies from being based on an outdated state.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_model::LeaderEpoch;
use tokio::task::JoinSet;

/// How long the other voters may take. Clients then retry.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether this broker, elected in `epoch`, was still the leader when this was called.
/// A successor needs the votes of a majority, and these voters know its epoch.
pub fn still_leads<'a>(
    shard: &'a Rc<Shard>,
    partition: &'a Partition,
    epoch: LeaderEpoch,
) -> LocalBoxFuture<'a, bool> {
    Box::pin(async move {
        if partition.driver().leader_epoch() != epoch {
            return false;
        }
        let members = partition.driver().members().clone();
        let own = partition.driver().replica_id();
        let mut asking = JoinSet::new();
        let others = members.all_voters().filter(|voter| *voter != own);
        for broker in others.filter_map(|voter| partition.broker_of(voter)) {
            let shard = shard.clone();
            let request = Request::ReportLog(partition.group());
            asking.spawn_local(async move { shard.peers.ask(broker, &request, TIMEOUT).await });
        }
        let mut agreeing = vec![own];
        while !members.have_majority(|voter| agreeing.contains(&voter)) {
            let Some(answer) = asking.join_next().await else {
                return false;
            };
            if let Ok(Ok(Answer::LogReport(held))) = answer
                && held.term.leader_epoch() <= epoch
            {
                agreeing.push(held.replica);
            }
        }
        true
    })
}
