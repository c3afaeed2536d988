//! Calls the destination of a subscription: one HTTP request for each batch.
//!
//! Redirects are not followed, and proxies in the environment are ignored: either would lead to an
//! address that was not checked.

mod client;
mod connector;
mod lambda;
mod login;
mod oauth;
mod payload;
mod result;
mod sizes;
mod webhook;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use hyper::{Method, Request, Uri};
use klamm_push::{AllowList, Definition, Destination, WorkerConfig};
use klamm_s3::Signer;
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};

use self::client::{HttpClient, RequestError};
use self::connector::{Connector, Policy, SystemNetwork};
use self::login::Login;
use self::payload::Labels;
pub(crate) use self::result::CallResult;
use self::result::EndpointKind;
use crate::clock;
use crate::record::Record;
use crate::subscription::Context;

/// The allow list, TLS settings and AWS signers that all subscriptions share.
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
    client: HttpClient,
    login: Login,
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

    pub(crate) fn configure(&self, config: &WorkerConfig) {
        *self.policy.lock() = Arc::new(Policy {
            // The broker has checked the entries. If parsing fails anyway, the empty list allows nothing.
            allow: AllowList::parse(&config.allow).unwrap_or_default(),
            broker_hosts: config.broker_hosts.clone(),
            broker_ports: config.broker_ports.clone(),
        });
        self.lambda_endpoint.replace(config.lambda_endpoint.clone());
    }

    fn tls(&self) -> ClientConfig {
        let config = self.tls.get_or_init(|| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()
                .expect("the provider supports them")
                .with_root_certificates(roots)
                .with_no_client_auth()
        });
        config.clone()
    }
}

impl Endpoint {
    pub(crate) fn new(context: &Context) -> Result<Self, String> {
        let clients = &context.clients;
        let definition = &context.subscription.definition;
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
        let connector = Connector {
            network: SystemNetwork,
            policy,
        };
        Ok(Self {
            client: HttpClient::new(connector, clients.tls(), definition.options.timeout()),
            login: Login::new(&context.subscription.credentials, &definition.options.to)?,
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

    /// An upper bound of a record's size in the body of a call. It also serves as an estimate of its memory.
    pub(crate) fn size_in_call(&self, record: &Record) -> usize {
        sizes::in_call(self.definition.options.format, record)
    }

    pub(crate) async fn call(&self, records: &[Rc<Record>]) -> CallResult {
        self.send(records).await.unwrap_or_else(CallResult::from)
    }

    async fn send(&self, records: &[Rc<Record>]) -> Result<CallResult, RequestError> {
        let request = self
            .signed_request(records)
            .await
            .map_err(RequestError::NotSent)?;
        let exchange = self.login.post(&self.client, request).await?;
        let kind = match self.signer {
            Some(_) => EndpointKind::Lambda,
            None => EndpointKind::WebService,
        };
        Ok(CallResult::from_response(
            &exchange.response,
            records,
            kind,
            || self.login.masked_body(&exchange),
        ))
    }

    async fn signed_request(&self, records: &[Rc<Record>]) -> Result<Request<Bytes>, String> {
        let mut request = payload::request(self.definition.options.format, records, &self.labels);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uri.clone();
        match &self.signer {
            Some(signer) => {
                let signing = tokio::time::timeout(
                    self.definition.options.timeout(),
                    signer.sign(&mut request, "lambda"),
                );
                signing
                    .await
                    .map_err(|_| "the credentials for AWS were not found in time")??;
            }
            None => webhook::sign(
                &mut request,
                &self.labels.call_id(records),
                &self.definition,
                clock::wall(),
            ),
        }
        Ok(request)
    }
}
