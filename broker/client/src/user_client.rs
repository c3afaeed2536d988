//! A Kafka client that acts for one user, so that the brokers apply that user's ACLs and quotas. Each request is
//! prefixed with the user, as when a broker forwards a request to the controller.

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

pub use self::fetch::{FetchedPartition, Isolation};
pub use self::offsets::Bounds;
pub use self::topics::{Partition, PartitionId, Topic};
use crate::{Pool, UnreachableBroker};

/// How long to wait for a broker whose results can be left out. A request to a broker that is known to be down
/// fails at once.
pub const GATHER_TIMEOUT: Duration = Duration::from_secs(3);
/// The `timeout_ms` in requests that change something.
pub const OPERATION_TIMEOUT_MS: i32 = 15_000;
/// How long to wait for a response that is required for the result.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A client for one operation of one user, such as an HTTP request. It never forgets an unreachable broker, so each
/// operation needs a new client.
pub struct UserClient {
    pool: Rc<Pool>,
    own: BrokerId,
    /// The user and address that the brokers see.
    pub client: ForwardedClient,
    /// [`gather`](Self::gather) skips these brokers, so that a hung broker costs only one timeout.
    unreachable: RefCell<BTreeMap<BrokerId, UnreachableBroker>>,
}

impl UserClient {
    /// `own` is the broker for requests that any broker can answer.
    pub fn new(pool: Rc<Pool>, own: BrokerId, client: ForwardedClient) -> Self {
        Self {
            pool,
            own,
            client,
            unreachable: RefCell::default(),
        }
    }

    /// Sends a request that any broker can answer.
    pub async fn call_any<R: ClientRequest>(
        &self,
        request: &R,
    ) -> Result<R::Response, UnreachableBroker> {
        self.call(self.own, request).await
    }

    /// Sends a request to a broker.
    pub async fn call<R: ClientRequest>(
        &self,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, UnreachableBroker> {
        self.call_with_timeout(REQUEST_TIMEOUT, broker, request)
            .await
    }

    /// Sends requests to several brokers at once, and returns the responses that arrive in `time`.
    /// The other brokers are listed by [`unreachable`](Self::unreachable).
    pub async fn gather<R: ClientRequest>(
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

    /// Records that a broker's results are missing.
    pub fn mark_unreachable(&self, error: UnreachableBroker) {
        self.unreachable.borrow_mut().insert(error.broker, error);
    }

    fn failure_of(&self, broker: BrokerId) -> Option<UnreachableBroker> {
        self.unreachable.borrow().get(&broker).cloned()
    }

    /// The brokers whose results are missing, in the order of their ids.
    pub fn unreachable(&self) -> Vec<UnreachableBroker> {
        self.unreachable.borrow().values().cloned().collect()
    }

    async fn call_with_timeout<R: ClientRequest>(
        &self,
        time: Duration,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, UnreachableBroker> {
        let exchange = self.pool.call(&self.client, broker, request);
        with_timeout(time, broker, exchange).await
    }
}

/// Waits up to `time` for a broker's response.
pub async fn with_timeout<T>(
    time: Duration,
    broker: BrokerId,
    response: impl Future<Output = Result<T, String>>,
) -> Result<T, UnreachableBroker> {
    let response = tokio::time::timeout(time, response).await;
    let late = || Err(format!("no response within {} s", time.as_secs()));
    let response = response.unwrap_or_else(|_| late());
    response.map_err(|reason| UnreachableBroker { broker, reason })
}

/// Converts a topic's name to the type that requests use.
pub fn topic_name(name: &str) -> messages::TopicName {
    messages::TopicName(text_of(name))
}

/// Converts a group's name to the type that requests use.
pub fn group_id(name: &str) -> messages::GroupId {
    messages::GroupId(text_of(name))
}
