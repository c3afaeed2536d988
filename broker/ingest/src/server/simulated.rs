//! The ports of a [simulated](klamm_data_plane::simulation) broker. They run on the calling thread, and get their
//! connections from the simulation. They have no TLS, connection limits or spool.

use std::net::SocketAddr;
use std::rc::Rc;

use klamm_client::Linger;
use klamm_data_plane::tasks;
use klamm_http::{AcceptedConnection, Peer, Socket};
use klamm_model::Principal;
use tokio::sync::mpsc;

use super::{Config, QUEUED_REQUESTS_MAX, SessionsHandle, answer_other_brokers};
use crate::host::Host;
use crate::intake::Intake;
use crate::upload::Spool;
use crate::{http, mqtt};

/// Stands in for the ingest thread.
pub struct SimulatedPorts {
    intake: Rc<Intake>,
    mqtt: mqtt::Service,
}

impl SimulatedPorts {
    /// Like [`start`](super::start), but with tasks instead of threads.
    pub fn start(config: Config, host: Rc<dyn Host>) -> (Rc<Self>, SessionsHandle) {
        let intake = Intake::start(config, host, Linger::default(), Spool::closed());
        let ports = Rc::new(Self {
            mqtt: mqtt::Service::new(intake.clone()),
            intake,
        });
        let (sender, requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let answering = ports.clone();
        tasks::spawn(async move { answer_other_brokers(&answering.mqtt, requests).await });
        (ports, SessionsHandle(sender))
    }

    /// Serves an HTTP connection until it ends.
    pub async fn serve_http(&self, socket: Box<dyn Socket>, address: SocketAddr) {
        let connection = AcceptedConnection::Ready(socket, anonymous_peer(address));
        http::serve(&self.intake, connection).await;
    }

    /// Serves an MQTT connection until it ends.
    pub async fn serve_mqtt(&self, socket: Box<dyn Socket>, address: SocketAddr) {
        self.mqtt.serve(socket, anonymous_peer(address)).await;
    }
}

fn anonymous_peer(address: SocketAddr) -> Peer {
    Peer {
        address,
        principal: Principal::anonymous(),
        is_local: false,
        has_tls: false,
    }
}
