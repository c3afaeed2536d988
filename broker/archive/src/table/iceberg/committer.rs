//! Connects the Iceberg tables of a topic with their committer, which is the leader of partition 0.
//!
//! Tables run on the store's threads and the links to other brokers on the data plane, so a channel lies between them.

use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_lake::{CommitterAnswer, CommitterLink};
use klamm_model::{PartitionIndex, TopicId};
use klamm_storage::GroupId;
use tokio::sync::{mpsc, oneshot};

use super::leaders;
use crate::state::Archiver;

/// Queries that wait for the data plane.
const QUEUED_MAX: usize = 64;

pub(super) struct PeerLink(mpsc::Sender<PendingQuery>);

struct PendingQuery {
    query: Bytes,
    answer: oneshot::Sender<Bytes>,
}

impl PeerLink {
    /// Starts a task that forwards queries until the link is dropped.
    pub(super) fn start(shard: Rc<Shard>, topic_id: TopicId) -> Self {
        let group = GroupId {
            topic_id,
            partition: PartitionIndex(0),
        };
        let (sender, mut queries) = mpsc::channel(QUEUED_MAX);
        tasks::spawn(async move {
            while let Some(pending) = queries.recv().await {
                tasks::spawn(forward(shard.clone(), group, pending));
            }
        });
        Self(sender)
    }
}

impl CommitterLink for PeerLink {
    fn ask(&self, query: Bytes) -> CommitterAnswer<'_> {
        Box::pin(async move {
            let (answer, answered) = oneshot::channel();
            self.0.send(PendingQuery { query, answer }).await.ok()?;
            answered.await.ok()
        })
    }
}

async fn forward(shard: Rc<Shard>, group: GroupId, pending: PendingQuery) {
    let request = Request::CommitTable(group, pending.query);
    if let Some(Answer::Document(answer)) = leaders::ask(&shard, group, &request).await {
        #[expect(
            clippy::unused_result_ok,
            reason = "the caller may have stopped waiting"
        )]
        pending.answer.send(answer).ok();
    }
}

/// Answers another broker's query. After a refusal, that broker acts by itself.
pub fn answer(archiver: &Rc<Archiver>, group: GroupId, query: Bytes) -> LocalBoxFuture<'_, Answer> {
    Box::pin(async move {
        let answered = async {
            let archive = archiver.opened()?;
            // This broker may not know yet that the table was switched on, or in which catalogue it is.
            let partition = leaders::led_here(&archiver.shard, group)
                .filter(|partition| partition.config().table.is_iceberg)?;
            let lake = archiver
                .lake_of(&archive, &archiver.partition(&partition))
                .ok()?;
            archive.run(async move { lake.answer(&query).await }).await
        };
        answered.await.map_or_else(
            || leaders::refusal("it is not the committer"),
            Answer::Document,
        )
    })
}
