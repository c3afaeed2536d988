//! `klamm cluster check-logs`: asks all brokers to check their logs for damage.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::{Answer, Request};
use klamm_operations::{Code, Query, Rejection, Response};

use super::Operations;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the check on every reachable broker, and answers with the status, which shows its progress.
pub fn start(operations: &Rc<Operations>) -> LocalBoxFuture<'_, Response> {
    Box::pin(async move {
        let shard = &operations.shard;
        operations.repairs.check_all();
        let mut rejection = None;
        let mut others = shard.peers.alive();
        others.remove(&shard.node_id);
        let asking = shard
            .peers
            .ask_each(others.clone(), &Request::CheckLogs, TIMEOUT);
        let mut answers = asking.await;
        for broker in others {
            match answers.remove(&broker) {
                Some(Answer::Done) => {}
                Some(Answer::Refused { reason, .. }) => {
                    rejection = Some(Rejection::new(Code::BrokerOutdated, reason));
                }
                _ => {
                    let text = format!(
                        "broker {} does not answer, so its logs may not be checked",
                        broker.0
                    );
                    rejection = Some(Rejection::new(Code::NotReported, text));
                }
            }
        }
        match rejection {
            Some(rejection) => rejection.into(),
            None => operations.answer(Query::Status).await,
        }
    })
}
