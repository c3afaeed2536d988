//! The interface to everything outside the worker: Kafka, the endpoints, the clock and the process.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use hyper::header::HeaderValue;
use hyper::{Request, Response};
use klamm_model::Timestamp;
use klamm_push::{Commit, Progress, SourcePartition, Subscription, WorkerConfig};
use tokio::sync::{mpsc, oneshot};

use crate::member::Member;
use crate::record::{NewRecord, Record};

/// The machine on which a worker runs. Its errors are texts for the status.
pub trait Host {
    /// The wall-clock time.
    fn wall(&self) -> Timestamp;

    /// Applies the settings that all subscriptions share.
    fn configure(&self, config: &WorkerConfig);

    /// Joins the group of a subscription.
    fn start_consumer(
        &self,
        member: Arc<Member>,
        subscription: &Subscription,
    ) -> Result<StartedConsumer, String>;

    /// Creates a producer for the dead letters of a subscription.
    fn start_producer(&self, subscription: &Subscription) -> Result<Box<dyn Producer>, String>;

    /// Creates the client for the destination of a subscription, if that destination is allowed.
    fn transport(&self, subscription: &Subscription) -> Result<Box<dyn Transport>, String>;

    /// Ends the process, because the task of a subscription has panicked.
    fn abort(&self);
}

/// A running consumer. To leave the group, drop `consumer`, and then `events`.
pub struct StartedConsumer {
    /// Takes the requests of the subscription's task.
    pub consumer: Rc<dyn Consumer>,
    /// The consumer's events, in order.
    pub events: mpsc::Receiver<Event>,
    /// Completes when the member has left its group.
    pub has_left: LocalBoxFuture<'static, ()>,
}

/// An event of a consumer.
pub enum Event {
    /// The member has got a partition, and continues at this progress.
    Assigned(SourcePartition, Progress),
    /// The record at an offset of the source.
    Record(SourcePartition, i64, Record),
    /// There is nothing more to deliver below an offset.
    Position(SourcePartition, i64),
    /// The partitions go to another member when the sender is dropped.
    Revoked(Vec<SourcePartition>, oneshot::Sender<()>),
    /// The partitions may belong to another member already.
    Lost(Vec<SourcePartition>),
    /// An error for the status. The consumer continues.
    Problem(String),
    /// The consumer has to be replaced.
    Failed(String),
}

/// A member of a consumer group, which reads committed records.
pub trait Consumer {
    /// Commits offsets, and waits for the coordinator.
    fn commit(&self, offsets: Vec<GroupOffset>) -> LocalBoxFuture<'static, Result<(), String>>;

    /// The group's offsets in the first `partitions` partitions of a topic; `None` if they cannot be read.
    fn committed(
        &self,
        topic: &str,
        partitions: usize,
    ) -> LocalBoxFuture<'static, Option<Vec<GroupOffset>>>;

    /// Stops or continues reading a partition.
    fn set_paused(&self, topic: &str, partition: i32, is_paused: bool) -> Result<(), String>;
}

/// An offset as the group's coordinator stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOffset {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// The offset. Its metadata ends with the topic's id.
    pub commit: Commit,
}

/// An idempotent producer with `acks=all`.
pub trait Producer {
    /// Writes a record with the current time.
    fn write(&self, topic: &str, record: NewRecord) -> LocalBoxFuture<'static, Result<(), String>>;

    /// Ends the producer without blocking the caller.
    fn close(self: Box<Self>);
}

/// The HTTP client for one destination.
pub trait Transport {
    /// Adds the address and the credentials to a request, and posts it within the subscription's timeout.
    fn post(&self, request: Request<Bytes>) -> LocalBoxFuture<'_, Result<Exchange, RequestError>>;

    /// The body of a response without the secrets of its request.
    fn masked_body(&self, exchange: &Exchange) -> String;
}

/// A response, and the token of its request.
pub struct Exchange {
    /// The response with its whole body.
    pub response: Response<Vec<u8>>,
    /// The header `Authorization`, if OAuth has provided it.
    pub token: Option<HeaderValue>,
}

/// Why a request has no response.
#[derive(Debug)]
pub enum RequestError {
    /// There was no connection, token or signature, so no record can be the cause.
    NotSent(String),
    /// The connection broke or timed out, perhaps after the server had received the request.
    Unanswered(String),
}

impl RequestError {
    pub(crate) fn into_text(self) -> String {
        match self {
            Self::NotSent(text) | Self::Unanswered(text) => text,
        }
    }
}
