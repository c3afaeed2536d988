//! The HTTP client for the destination of a subscription.
//!
//! Redirects are not followed, and proxies in the environment are ignored: either would lead to an
//! address that was not checked.

mod client;
mod connector;
mod lambda;
mod login;
mod oauth;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use hyper::{Method, Request, Uri};
use klamm_push::{AllowList, Destination, Subscription, WorkerConfig};
use klamm_s3::Signer;
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};

use self::client::HttpClient;
use self::connector::{Connector, Policy, SystemNetwork};
use self::login::Login;
use super::clock;
use crate::host::{Exchange, RequestError, Transport};

/// The allow list, TLS settings and AWS signers that all subscriptions share.
#[derive(Default)]
pub(super) struct Clients {
    policy: Arc<Mutex<Arc<Policy>>>,
    lambda_endpoint: RefCell<Option<String>>,
    tls: OnceCell<ClientConfig>,
    /// One for each region.
    signers: RefCell<BTreeMap<String, Rc<Signer>>>,
}

/// The client of one subscription.
pub(super) struct HttpTransport {
    client: HttpClient,
    login: Login,
    uri: Uri,
    /// `Some` for a Lambda function.
    signer: Option<Rc<Signer>>,
    timeout: Duration,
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

    pub(super) fn configure(&self, config: &WorkerConfig) {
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

impl HttpTransport {
    pub(super) fn new(clients: &Clients, subscription: &Subscription) -> Result<Self, String> {
        let definition = &subscription.definition;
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
            login: Login::new(&subscription.credentials, &definition.options.to)?,
            uri: url
                .parse()
                .map_err(|error| format!("the destination is no URL: {error}"))?,
            signer,
            timeout: definition.options.timeout(),
        })
    }

    async fn sign_for_lambda(&self, request: &mut Request<Bytes>) -> Result<(), String> {
        let Some(signer) = &self.signer else {
            return Ok(());
        };
        tokio::time::timeout(self.timeout, signer.sign(request, "lambda"))
            .await
            .map_err(|_| "the credentials for AWS were not found in time")?
    }
}

impl Transport for HttpTransport {
    fn post(
        &self,
        mut request: Request<Bytes>,
    ) -> LocalBoxFuture<'_, Result<Exchange, RequestError>> {
        Box::pin(async move {
            // AWS's signature covers the method and the address.
            *request.method_mut() = Method::POST;
            *request.uri_mut() = self.uri.clone();
            self.sign_for_lambda(&mut request)
                .await
                .map_err(RequestError::NotSent)?;
            self.login.post(&self.client, request).await
        })
    }

    fn masked_body(&self, exchange: &Exchange) -> String {
        self.login.masked_body(exchange)
    }
}
