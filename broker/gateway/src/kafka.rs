//! The gateway's Kafka client. It names the user in front of each request, as brokers do when they
//! forward requests to the controller.

mod fetch;
mod offsets;
mod topics;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_model::BrokerId;
use klamm_protocol::client::ClientRequest;
use klamm_protocol::messages::{self, text_of};
use serde_json::Value;

pub(crate) use self::fetch::{FetchedPartition, Isolation};
pub(crate) use self::offsets::{Bounds, OffsetSpec, SeekPosition};
pub(crate) use self::topics::{Partition, PartitionId, Topic};
use crate::error::UnreachableBroker;
use crate::gateway::Gateway;

/// How long a page waits for a broker before it is shown without that broker's part. One that is
/// known to be down costs no time.
pub(crate) const GATHER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a broker may take for a change, as told in the request.
pub(crate) const OPERATION_TIMEOUT_MS: i32 = 15_000;
/// How long a broker may take for a request without which there is no result.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A client for the requests of one caller.
pub(crate) struct UserClient {
    gateway: Rc<Gateway>,
    own: BrokerId,
    pub(crate) client: ForwardedClient,
    /// The brokers whose parts are missing. They are not asked for further parts.
    unreachable: RefCell<BTreeMap<BrokerId, UnreachableBroker>>,
}

impl UserClient {
    pub(crate) fn new(gateway: Rc<Gateway>, own: BrokerId, client: ForwardedClient) -> Self {
        Self {
            gateway,
            own,
            client,
            unreachable: RefCell::default(),
        }
    }

    /// Sends a request that any broker can answer.
    pub(crate) async fn call_any<R: ClientRequest>(
        &self,
        request: &R,
    ) -> Result<R::Response, UnreachableBroker> {
        self.call(self.own, request).await
    }

    /// Sends a request to a broker.
    pub(crate) async fn call<R: ClientRequest>(
        &self,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, UnreachableBroker> {
        self.call_with_timeout(REQUEST_TIMEOUT, broker, request)
            .await
    }

    /// Sends requests to several brokers at once, and returns the responses that arrive in `time`.
    /// The other brokers are listed by [`unreachable`](Self::unreachable).
    pub(crate) async fn gather<R: ClientRequest>(
        &self,
        time: Duration,
        requests: impl IntoIterator<Item = (BrokerId, R)>,
    ) -> Vec<(BrokerId, R::Response)> {
        let calls = requests.into_iter().map(async |(broker, request)| {
            if self.unreachable.borrow().contains_key(&broker) {
                return None;
            }
            let response = self.call_with_timeout(time, broker, &request).await;
            let response = response.map_err(|error| self.mark_unreachable(error));
            Some((broker, response.ok()?))
        });
        join_all(calls).await.into_iter().flatten().collect()
    }

    /// Notes that a broker's part is missing.
    pub(crate) fn mark_unreachable(&self, error: UnreachableBroker) {
        self.unreachable.borrow_mut().insert(error.broker, error);
    }

    /// Why a broker's part is missing, if it is.
    pub(crate) fn failure_of(&self, broker: BrokerId) -> Option<UnreachableBroker> {
        self.unreachable.borrow().get(&broker).cloned()
    }

    /// The brokers whose parts are missing, for a response.
    pub(crate) fn unreachable(&self) -> Value {
        let unreachable = self.unreachable.borrow();
        unreachable
            .values()
            .map(UnreachableBroker::to_json)
            .collect()
    }

    async fn call_with_timeout<R: ClientRequest>(
        &self,
        time: Duration,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, UnreachableBroker> {
        let exchange = self.gateway.pool.call(&self.client, broker, request);
        with_timeout(time, broker, exchange).await
    }
}

/// Waits for a broker, but only for `time`.
pub(crate) async fn with_timeout<T>(
    time: Duration,
    broker: BrokerId,
    response: impl Future<Output = Result<T, String>>,
) -> Result<T, UnreachableBroker> {
    let response = tokio::time::timeout(time, response).await;
    let late = || Err(format!("no response within {} s", time.as_secs()));
    let response = response.unwrap_or_else(|_| late());
    response.map_err(|reason| UnreachableBroker { broker, reason })
}

/// A topic's name in the type of requests.
pub(crate) fn topic_name(name: &str) -> messages::TopicName {
    messages::TopicName(text_of(name))
}

/// A group's name in the type of requests.
pub(crate) fn group_id(name: &str) -> messages::GroupId {
    messages::GroupId(text_of(name))
}
