//! Sends the admin requests that librdkafka lacks, over connections of the mirrors' Kafka client.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use klamm_protocol::ErrorCode;
use klamm_protocol::foreign::{BlockingConnection, ForeignRequest};
use klamm_protocol::messages::metadata_request::MetadataRequest;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::output::printable;

/// Connects to the broker at `HOST:PORT`, and logs in. The error says why that has failed.
pub(crate) type ConnectBroker =
    fn(&SourceAccess, &SourceSecrets, &str) -> Result<Box<dyn BlockingConnection>, String>;

/// A connection has one request in flight, so all requests can share an id.
const CORRELATION_ID: i32 = 0;
/// Brokers report their own timeout in a response, which says more than silence. This leaves it time to arrive.
const RESPONSE_MARGIN: Duration = Duration::from_secs(1);

/// Connections to the brokers of one cluster. Each is opened when it is first needed.
pub(crate) struct WireClient<'a> {
    /// Has the brokers, topics and leaders.
    pub(crate) cluster: &'a Cluster,
    access: SourceAccess,
    secrets: SourceSecrets,
    connect: ConnectBroker,
    connections: BTreeMap<i32, Box<dyn BlockingConnection>>,
}

impl<'a> WireClient<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        options: &Connection,
        connect: ConnectBroker,
    ) -> Result<Self, CliError> {
        let (access, secrets) = options.access()?;
        Ok(Self {
            cluster,
            access,
            secrets,
            connect,
            connections: BTreeMap::new(),
        })
    }

    pub(crate) fn broker_ids(&self) -> Vec<i32> {
        self.cluster
            .metadata
            .brokers()
            .iter()
            .map(|broker| broker.id())
            .collect()
    }

    /// Sends a request to one broker, in the highest version that both sides have.
    pub(crate) fn call<R: ForeignRequest>(
        &mut self,
        broker: i32,
        request: &R,
    ) -> Result<R::Response, CliError> {
        let failed = |why: String| CliError::Refused {
            what: format!("{} at broker {broker}", R::API),
            why,
        };
        let timeout = self.cluster.timeout() + RESPONSE_MARGIN;
        let connection = self.connection(broker)?;
        let served = connection.versions(R::API);
        let version =
            served.and_then(|served| R::SENT.rev().find(|version| served.contains(version)));
        let version =
            version.ok_or_else(|| failed("the broker does not support this request".to_owned()))?;
        let frame = request
            .frame(version, CORRELATION_ID, "klamm")
            .map_err(|error| failed(error.to_string()))?;
        let response = connection
            .exchange(frame, timeout)
            .map_err(|why| silent(broker, why))?;
        R::checked_response(response, version, CORRELATION_ID)
            .map_err(|error| failed(error.to_string()))
    }

    /// Sends a request to the first broker that accepts a connection. The request itself is never repeated.
    pub(crate) fn call_any<R: ForeignRequest>(
        &mut self,
        request: &R,
    ) -> Result<R::Response, CliError> {
        let mut failure = CliError::Silent {
            who: "the cluster".to_owned(),
            why: "it lists no broker".to_owned(),
        };
        for broker in self.broker_ids() {
            match self.connection(broker) {
                Ok(_) => return self.call(broker, request),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Sends a request to the controller. Brokers of a cluster with ZooKeeper do not forward requests to it.
    pub(crate) fn call_controller<R: ForeignRequest>(
        &mut self,
        request: &R,
    ) -> Result<R::Response, CliError> {
        let metadata = self.call_any(&MetadataRequest::default().with_topics(Some(Vec::new())))?;
        let controller = metadata.controller_id.0;
        match self.connection(controller) {
            Ok(_) => self.call(controller, request),
            // Another broker forwards the request, or explains why there is no controller.
            Err(_) => self.call_any(request),
        }
    }

    fn connection(&mut self, id: i32) -> Result<&mut Box<dyn BlockingConnection>, CliError> {
        let vacant = match self.connections.entry(id) {
            Entry::Occupied(open) => return Ok(open.into_mut()),
            Entry::Vacant(vacant) => vacant,
        };
        let broker = self
            .cluster
            .metadata
            .brokers()
            .iter()
            .find(|broker| broker.id() == id);
        let broker = broker.ok_or_else(|| silent(id, "the cluster does not list it".to_owned()))?;
        let address = format!("{}:{}", broker.host(), broker.port());
        let connection =
            (self.connect)(&self.access, &self.secrets, &address).map_err(|why| silent(id, why))?;
        Ok(vacant.insert(connection))
    }
}

fn silent(broker: i32, why: String) -> CliError {
    CliError::Silent {
        who: format!("broker {broker}"),
        why,
    }
}

/// Turns the error code of a response about `subject` into a refusal.
pub(crate) fn check(subject: &str, code: i16, message: Option<&str>) -> Result<(), CliError> {
    match code == ErrorCode::None.code() {
        true => Ok(()),
        false => Err(CliError::Refused {
            what: printable(subject),
            why: explain(code, message),
        }),
    }
}

/// The broker's message, or else the standard text of the error code.
pub(crate) fn explain(code: i16, message: Option<&str>) -> String {
    let code = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
    let message = message
        .filter(|text| !text.is_empty())
        .unwrap_or(code.message());
    format!("{} ({})", printable(message), code.name())
}

/// The result in a response to a request with a single entry.
pub(crate) fn only<T>(subject: &str, results: Vec<T>) -> Result<T, CliError> {
    results.into_iter().next().ok_or_else(|| CliError::Refused {
        what: printable(subject),
        why: "the broker's response has no result".to_owned(),
    })
}
