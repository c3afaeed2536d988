//! Calls the destination of a subscription: one HTTP request for each batch.
//!
//! Redirects are not followed, and proxies in the environment are ignored: either would lead to an
//! address that was not checked.

mod answer;
mod connector;
mod lambda;
mod payload;
mod webhook;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{HeaderValue, USER_AGENT};
use hyper::{Method, Request, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use klamm_delivery::{AllowList, Definition, Destination, Order};
use klamm_s3::Signer;
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore};

pub(crate) use self::answer::Answer;
use self::connector::{Connector, Policy, SystemNetwork};
use self::payload::Labels;
use crate::clock;
use crate::record::Record;
use crate::subscription::Context;

/// How long an unused connection is kept. Many servers close theirs after five seconds, and a call that
/// meets the end of a connection has to be repeated.
const IDLE_TIME: Duration = Duration::from_secs(4);
/// The part of a response that is read: enough to name each record of the largest batch.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// What all subscriptions share.
#[derive(Default)]
pub(crate) struct Clients {
    policy: Arc<Mutex<Arc<Policy>>>,
    lambda_endpoint: RefCell<Option<String>>,
    tls: OnceCell<ClientConfig>,
    /// One for each region.
    signers: RefCell<BTreeMap<String, Rc<Signer>>>,
}

/// The destination of one subscription.
pub(crate) struct Endpoint {
    client: Client<HttpsConnector<Connector<SystemNetwork>>, Full<Bytes>>,
    uri: Uri,
    /// `Some` for a Lambda function.
    signer: Option<Rc<Signer>>,
    definition: Definition,
    labels: Labels,
}

impl Clients {
    fn signer(&self, region: String) -> Rc<Signer> {
        let new = |region: &String| Rc::new(Signer::new(Some(region.clone()), None, clock::wall));
        self.signers
            .borrow_mut()
            .entry(region)
            .or_insert_with_key(new)
            .clone()
    }

    pub(crate) fn follow(&self, order: &Order) {
        *self.policy.lock() = Arc::new(Policy {
            // The broker has checked it. An empty list allows nothing.
            allow: AllowList::parse(&order.allow).unwrap_or_default(),
            broker_hosts: order.broker_hosts.clone(),
            broker_ports: order.broker_ports.clone(),
        });
        self.lambda_endpoint.replace(order.lambda_endpoint.clone());
    }

    fn tls(&self) -> ClientConfig {
        let config = self.tls.get_or_init(|| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            ClientConfig::builder()
                .with_root_certificates(roots)
                .with_no_client_auth()
        });
        config.clone()
    }
}

impl Endpoint {
    pub(crate) fn new(context: &Context) -> Result<Self, String> {
        let (clients, definition) = (&context.clients, &context.subscription.definition);
        let destination: Destination = definition.options.to.parse()?;
        // The list of this broker may differ from that of the controller.
        clients
            .policy
            .lock()
            .allow
            .check(&destination)
            .map_err(|denial| denial.to_string())?;
        let (url, signer) = match destination {
            Destination::Http { .. } => (definition.options.to.clone(), None),
            Destination::Lambda { region, function } => (
                lambda::url(
                    clients.lambda_endpoint.borrow().as_deref(),
                    &region,
                    &function,
                ),
                Some(clients.signer(region)),
            ),
        };
        // Lambda's host is not the user's choice, and has a private address behind a VPC endpoint.
        let policy = signer.is_none().then(|| clients.policy.clone());
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(clients.tls())
            .https_or_http()
            .enable_http1();
        let connector = connector.wrap_connector(Connector {
            network: SystemNetwork,
            policy,
        });
        let mut client = Client::builder(TokioExecutor::new());
        Ok(Self {
            client: client
                .pool_timer(TokioTimer::new())
                .pool_idle_timeout(IDLE_TIME)
                .build(connector),
            uri: url
                .parse()
                .map_err(|error| format!("the destination is no URL: {error}"))?,
            signer,
            definition: definition.clone(),
            labels: Labels {
                cluster: context.cluster.clone(),
                topic_id: definition.topic_id.clone(),
                bootstrap: context.address.clone(),
            },
        })
    }

    pub(crate) async fn call(&self, records: &[Rc<Record>]) -> Answer {
        let time = self.definition.options.timeout();
        match tokio::time::timeout(time, self.send(records)).await {
            Ok(answer) => answer.unwrap_or_else(Answer::unavailable),
            Err(_) => Answer::unavailable(format!("no response within {} ms", time.as_millis())),
        }
    }

    async fn send(&self, records: &[Rc<Record>]) -> Result<Answer, String> {
        let mut request = payload::request(self.definition.options.format, records, &self.labels);
        (*request.method_mut(), *request.uri_mut()) = (Method::POST, self.uri.clone());
        match &self.signer {
            Some(signer) => signer.sign(&mut request, "lambda").await?,
            None => webhook::sign(
                &mut request,
                &self.labels.id_of_all(records),
                &self.definition,
                clock::wall(),
            ),
        }
        request
            .headers_mut()
            .insert(USER_AGENT, HeaderValue::from_static("klamm-push"));
        let request: Request<_> = request.map(Full::new);
        let response = self
            .client
            .request(request)
            .await
            .map_err(|error| with_advice(root_cause(&error)))?;
        let ((head, mut incoming), mut body) = (response.into_parts(), Vec::new());
        while body.len() <= RESPONSE_BYTES_MAX
            && let Some(frame) = incoming.frame().await
        {
            let frame = frame.map_err(|error| root_cause(&error))?;
            body.extend(frame.data_ref().into_iter().flatten());
        }
        Ok(Answer::of(&head, &body, records, self.signer.is_some()))
    }
}

/// The errors of TLS are nested in those of IO, where only their texts tell them apart.
fn with_advice(cause: String) -> String {
    if cause.contains("UnknownIssuer") {
        format!("{cause}; start the brokers with its CA in SSL_CERT_FILE")
    } else if cause.contains("corrupt message") {
        format!("{cause}; the port may have no TLS")
    } else {
        cause
    }
}

/// The outer errors only say which layer has failed.
fn root_cause(error: &dyn Error) -> String {
    std::iter::successors(Some(error), |error| (*error).source())
        .last()
        .unwrap_or(error)
        .to_string()
}
