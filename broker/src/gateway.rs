//! The broker as the gateway sees it: runs the gateway's requests on the data plane.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;

use klamm_archive::table::Registry;
use klamm_data_plane::channel::DetachedChannel;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::counters::Counters;
use klamm_data_plane::net::connection::{Connection, Origin, Sender};
use klamm_data_plane::net::session::Session;
use klamm_data_plane::peer::wire::{Levels, Purpose};
use klamm_data_plane::peer::{AdminRequest, AdminResponse, Answer, Request, socket};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_gateway::{
    ClusterState, DISCONNECTED, Host, HostFuture, Login, LoginError, RegisteredSchema, SchemaId,
    Schemas,
};
use klamm_identity::http::HttpLogin;
use klamm_model::{BrokerId, Principal};
use klamm_settings::HTTP_LISTENER;

use crate::broker::Broker;
use crate::broker::data_plane_handle::DataPlaneHandle;
use crate::dispatch::{Dispatcher, ForwardedRequests};
use crate::relay::Relay;

const STOPPING: &str = "the broker with this console is stopping";

/// The broker's implementation of the gateway's `Host`.
pub(crate) struct BrokerHost {
    pub(crate) own: BrokerId,
    pub(crate) data_plane: DataPlaneHandle,
    pub(crate) admin: Relay,
    pub(crate) counters: Arc<Counters>,
}

impl BrokerHost {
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

impl Host for BrokerHost {
    fn cluster(&self) -> HostFuture<'_, Option<ClusterState>> {
        Box::pin(self.data_plane.ask(async |broker| cluster(&broker.shard)))
    }

    fn appended_records(&self) -> u64 {
        self.counters.appended.records.get()
    }

    fn log_in(
        &self,
        login: HttpLogin,
        address: IpAddr,
    ) -> HostFuture<'_, Result<Login, LoginError>> {
        let check = move |broker: Rc<Broker>| async move {
            broker.log_in(HTTP_LISTENER, &login, address).await
        };
        Box::pin(async {
            let login = self.data_plane.ask_while_connected(check).await;
            login
                .ok_or(LoginError::Unavailable)?
                .ok_or(LoginError::Refused)
        })
    }

    fn connect(&self, to: BrokerId) -> HostFuture<'_, Result<DetachedChannel, String>> {
        self.ask(move |broker| async move {
            if to == broker.shard.node_id {
                connect_here(broker).map_err(|error| error.to_string())
            } else {
                connect_to_peer(&broker.shard, to).await
            }
        })
    }

    fn ask_admin(
        &self,
        of: BrokerId,
        request: AdminRequest,
    ) -> HostFuture<'_, Result<AdminResponse, String>> {
        if of == self.own {
            let given_up = || "it has given up the request".to_owned();
            return Box::pin(async move { self.admin.ask(request).await.ok_or_else(given_up) });
        }
        self.ask(move |broker| async move {
            let request = Request::Admin(Box::new(request));
            match broker.shard.peers.ask(of, &request).await {
                Some(Answer::Admin(response)) => Ok(response),
                Some(Answer::Refused { reason, .. }) => Err(reason),
                Some(_) | None => Err(DISCONNECTED.to_owned()),
            }
        })
    }
}

fn cluster(shard: &Shard) -> ClusterState {
    let (image, own) = (shard.image(), shard.node_id);
    let others = image.brokers().map(|one| one.id).filter(|id| *id != own);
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

/// Serves a connection within this process like one on which another broker forwards requests.
fn connect_here(broker: Rc<Broker>) -> io::Result<DetachedChannel> {
    let (own_end, other_end) = DetachedChannel::pair()?;
    let origin = Origin {
        peer: (Ipv4Addr::LOCALHOST, 0).into(),
        sender: Sender::Broker,
        listener: broker.shard.internal_listener(),
        session: Some(Session::of(Principal::anonymous())),
    };
    let net = broker.shard.net.clone();
    let handler = Rc::new(ForwardedRequests(Rc::new(Dispatcher::new(broker))));
    tasks::spawn(Connection::serve(own_end.attach()?, origin, net, handler));
    Ok(other_end)
}

async fn connect_to_peer(shard: &Shard, to: BrokerId) -> Result<DetachedChannel, String> {
    let connection = shard.peers.further_connection(to, Purpose::Forwarding);
    let (address, mut greeting) = connection.ok_or(DISCONNECTED)?;
    greeting.listener = shard.advertised(shard.internal_listener()).name.clone();
    let connected = socket::connect(&address, &greeting, shard.peers.encryption()).await;
    let (channel, welcome) = connected.map_err(|error| error.to_string())?;
    if welcome.level < Levels::FORWARDED_CLIENTS {
        return Err("it runs a version of Klamm that is too old for the console".to_owned());
    }
    channel.detach().map_err(|error| error.to_string())
}

/// The schema registry of the tables, for decoding records.
pub(crate) struct RegistrySchemas {
    pub(crate) registry: Arc<Registry>,
    pub(crate) clock: Clock,
}

impl Schemas for RegistrySchemas {
    fn schema(&self, subject: &str, id: SchemaId) -> Result<Option<Arc<RegisteredSchema>>, String> {
        let schema = self.registry.schema(subject, id, self.clock.now());
        schema.map_err(|error| error.to_string())
    }

    fn exists(&self) -> bool {
        self.registry.is_configured()
    }
}
