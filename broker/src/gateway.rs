//! The broker as the gateway sees it: runs the gateway's requests on the data plane.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use klamm_client::Connector;
use klamm_data_plane::channel::DetachedChannel;
use klamm_data_plane::counters::Counters;
use klamm_data_plane::peer::{AdminRequest, AdminResponse, Answer, NoAnswer, Request};
use klamm_data_plane::shard::Shard;
use klamm_gateway::{ClusterState, DISCONNECTED, Host, HostFuture};
use klamm_http::login::{Login, LoginError};
use klamm_identity::http::HttpLogin;
use klamm_model::BrokerId;

use crate::admin_channel::{AdminChannel, RELAYED_LIMIT};
use crate::broker::Broker;
use crate::broker::data_plane_handle::{DataPlaneHandle, STOPPING};

/// The broker, for the threads of the gateway and of the ports for devices.
#[derive(Clone)]
pub(crate) struct BrokerHost {
    pub(crate) own: BrokerId,
    pub(crate) data_plane: DataPlaneHandle,
    pub(crate) admin: AdminChannel,
    pub(crate) counters: Arc<Counters>,
}

impl BrokerHost {
    /// Checks a password or token for the port with this name.
    pub(crate) async fn log_in_at(
        &self,
        port: &'static str,
        login: HttpLogin,
        address: IpAddr,
    ) -> Result<Login, LoginError> {
        let check =
            move |broker: Rc<Broker>| async move { broker.log_in(port, &login, address).await };
        let login = self.data_plane.ask_while_connected(check).await;
        login
            .ok_or(LoginError::Unavailable)?
            .ok_or(LoginError::Refused)
    }

    /// Runs `work` on the data plane, for as long as the gateway waits for it.
    fn ask<T: Send + 'static, F: Future<Output = Result<T, String>> + 'static>(
        &self,
        work: impl FnOnce(Rc<Broker>) -> F + Send + 'static,
    ) -> HostFuture<'_, Result<T, String>> {
        Box::pin(async {
            let result = self.data_plane.ask_while_connected(work).await;
            result.unwrap_or_else(|| Err(STOPPING.to_owned()))
        })
    }
}

impl Connector for BrokerHost {
    fn connect(&self, to: BrokerId) -> HostFuture<'_, Result<DetachedChannel, String>> {
        self.data_plane.connect(to)
    }
}

impl Host for BrokerHost {
    fn cluster(&self) -> HostFuture<'_, Option<ClusterState>> {
        Box::pin(self.data_plane.ask(async |broker| cluster(&broker.shard)))
    }

    fn appended_records(&self) -> u64 {
        self.counters.appended.records.get()
    }

    fn log_in(
        &self,
        port: &'static str,
        login: HttpLogin,
        address: IpAddr,
    ) -> HostFuture<'_, Result<Login, LoginError>> {
        Box::pin(self.log_in_at(port, login, address))
    }

    fn ask_admin(
        &self,
        broker_id: BrokerId,
        request: AdminRequest,
    ) -> HostFuture<'_, Result<AdminResponse, String>> {
        if broker_id == self.own {
            let given_up = || "it has given up the request".to_owned();
            return Box::pin(async move { self.admin.ask(request).await.ok_or_else(given_up) });
        }
        self.ask(move |broker| async move {
            let request = Request::Admin(Box::new(request));
            match broker
                .shard
                .peers
                .ask(broker_id, &request, RELAYED_LIMIT)
                .await
            {
                Ok(Answer::Admin(response)) => Ok(response),
                Ok(Answer::Refused { reason, .. }) => Err(reason),
                Err(error @ NoAnswer::TimedOut) => Err(error.to_string()),
                Ok(_) | Err(_) => Err(DISCONNECTED.to_owned()),
            }
        })
    }
}

fn cluster(shard: &Shard) -> ClusterState {
    let image = shard.image();
    let own = shard.node_id;
    let others = image
        .brokers()
        .map(|registered| registered.id)
        .filter(|id| *id != own);
    ClusterState {
        own,
        controller: if shard.is_controller() {
            Some(own)
        } else {
            shard.peers.controller()
        },
        down: others.filter(|id| !shard.peers.is_alive(*id)).collect(),
        topic_defaults: shard.config().topic_defaults.clone(),
        authorizer: shard.authorizer(),
        image,
    }
}
