//! Waits for the newest metadata.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::{Answer, Request};

use super::{CATCH_UP_TIME, Controller};

/// Waits until this broker knows the metadata as of now. Returns whether it does.
pub fn catch_up(controller: &Rc<Controller>) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let shard = &controller.shard;
        let end = match shard.is_controller() {
            true => controller.partition.driver().log_end_offset(),
            false => {
                let request = Request::ReportLog(METADATA_GROUP);
                match shard.peers.ask_controller(&request, CATCH_UP_TIME).await {
                    Ok(Answer::LogReport(held)) if held.leads => held.end_offset,
                    _ => return false,
                }
            }
        };
        let applied = tokio::time::timeout(CATCH_UP_TIME, controller.applied(end));
        applied.await.is_ok()
    })
}
