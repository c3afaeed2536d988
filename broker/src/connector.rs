//! Opens the connections of the broker's own Kafka client, for threads other than the data plane.

use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_client::Connector;
use klamm_data_plane::channel::DetachedChannel;
use klamm_data_plane::counters::zones::Locality;
use klamm_data_plane::net::connection::{Connection, Origin, Sender};
use klamm_data_plane::net::session::Session;
use klamm_data_plane::peer::socket;
use klamm_data_plane::peer::wire::{Levels, Purpose};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_gateway::DISCONNECTED;
use klamm_model::{BrokerId, Principal};

use crate::broker::Broker;
use crate::broker::data_plane_handle::{DataPlaneHandle, STOPPING};
use crate::dispatch::{Dispatcher, ForwardedRequests};

impl Connector for DataPlaneHandle {
    fn connect(&self, to: BrokerId) -> LocalBoxFuture<'_, Result<DetachedChannel, String>> {
        let connecting = self.ask_while_connected(move |broker| async move {
            if to == broker.shard.node_id {
                connect_here(broker).map_err(|error| error.to_string())
            } else {
                connect_to_peer(&broker.shard, to).await
            }
        });
        Box::pin(async { connecting.await.unwrap_or_else(|| Err(STOPPING.to_owned())) })
    }
}

/// Serves a connection within this process like one on which another broker forwards requests.
fn connect_here(broker: Rc<Broker>) -> io::Result<DetachedChannel> {
    let (own_end, other_end) = DetachedChannel::pair()?;
    let origin = Origin {
        peer: (Ipv4Addr::LOCALHOST, 0).into(),
        sender: Sender::Broker(Locality::Same),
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
        return Err("it runs a version of Klamm that is too old".to_owned());
    }
    channel.detach().map_err(|error| error.to_string())
}
