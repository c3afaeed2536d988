//! Decides who may send a request: logs the client in, and asks for its permission.
//!
//! Both happen on the data plane, which knows the users and the ACLs. While it does not respond,
//! the port serves only requests that need no permission: health checks, and metrics on this
//! machine. Without an authorizer, everybody may do everything.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use hyper::StatusCode;
use hyper::header::HeaderValue;
use klamm_data_plane::net::session::Session;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_http::Peer;
use klamm_identity::http::HttpLogin;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::Principal;
use klamm_settings::ADMIN_LISTENER;

use super::call::Failure;
use super::route::{Permission, Route, Service};
use crate::access::{self, AuditedRequest, Auditor, Rights};
use crate::broker::Broker;
use crate::broker::data_plane_handle::DataPlaneHandle;

/// How long the data plane may take to decide. Connections last longer, so that the client learns
/// the reason.
const DECISION_LIMIT: Duration = Duration::from_secs(5);

/// The sender of a request that was admitted.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) principal: Principal,
    address: SocketAddr,
    /// The name of the request.
    request: &'static str,
}

/// Admits or refuses the clients of the port.
pub(super) struct AccessCheck {
    /// Asks the data plane; `None` if there is no authorizer.
    authorizer: Option<DataPlaneHandle>,
    has_open_metrics: bool,
}

/// Why a request is refused.
#[derive(Debug)]
enum Refusal {
    /// The client could not log in.
    Login,
    Denied(PermissionDenial),
}

/// The client lacks a permission.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{principal} needs the permission {permission} for {request}")]
pub(super) struct PermissionDenial {
    principal: Principal,
    permission: Permission,
    request: &'static str,
}

impl AccessCheck {
    pub(super) fn new(authorizer: Option<DataPlaneHandle>, has_open_metrics: bool) -> Self {
        Self {
            authorizer,
            has_open_metrics,
        }
    }

    /// Returns the client if it may send this request. `name` is from its path.
    pub(super) async fn admit(
        &self,
        peer: &Peer,
        route: &'static Route,
        name: &str,
        authorization: Option<&HeaderValue>,
    ) -> Result<Client, Failure> {
        let client = Client {
            principal: peer.principal.clone(),
            address: peer.address,
            request: &route.name,
        };
        let is_metrics = matches!(route.service, Service::Metrics);
        let is_open = is_metrics && (peer.is_local || self.has_open_metrics);
        let permission = route.permission(name).filter(|_| !is_open);
        let (Some(data_plane), Some(permission)) = (&self.authorizer, permission) else {
            return Ok(client);
        };
        let login = authorization
            .map(|header| login(peer, header))
            .transpose()?;
        let decision =
            data_plane.ask_while_connected(move |broker| decide(broker, client, login, permission));
        match tokio::time::timeout(DECISION_LIMIT, decision).await {
            Ok(Some(Ok(client))) => Ok(client),
            Ok(Some(Err(Refusal::Denied(denied)))) => Err(denied.refused(peer, is_metrics)),
            Ok(Some(Err(Refusal::Login))) => {
                let text = "the login was refused; the broker's log says why";
                Err(Failure::new(StatusCode::UNAUTHORIZED, text))
            }
            Ok(None) | Err(_) => Err(Failure::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the broker cannot check permissions at the moment: it is starting, stopping or stuck",
            )),
        }
    }
}

/// Parses the `Authorization` header. It is refused where others could have read it.
fn login(peer: &Peer, header: &HeaderValue) -> Result<HttpLogin, Failure> {
    if !peer.can_log_in() {
        let text = format!(
            "the connection is not encrypted, so others may have read the password: change it. {NEEDS_TLS}"
        );
        return Err(Failure::new(StatusCode::FORBIDDEN, text));
    }
    let login = HttpLogin::parse(header.as_bytes());
    login.ok_or_else(|| {
        let text = "the Authorization header must be Basic or Bearer";
        Failure::new(StatusCode::UNAUTHORIZED, text)
    })
}

const NEEDS_TLS: &str = "To log in from other machines, set \
    listener.name.admin.ssl.keystore.location on the broker";

/// Logs the client in and checks its permission, on the data plane.
async fn decide(
    broker: Rc<Broker>,
    mut client: Client,
    login: Option<HttpLogin>,
    permission: Permission,
) -> Result<Client, Refusal> {
    if let Some(login) = login {
        let session = broker.log_in(ADMIN_LISTENER, &login, client.address.ip());
        client.principal = session.await.ok_or(Refusal::Login)?.principal;
    }
    let checked = client.check(&broker, permission);
    checked.map_err(Refusal::Denied)?;
    Ok(client)
}

impl Client {
    /// Checks a permission, on the data plane.
    pub(super) fn check(
        &self,
        broker: &Broker,
        permission: Permission,
    ) -> Result<(), PermissionDenial> {
        let rights = self.rights(broker);
        if rights.allow(permission.operation(), permission.resource()) {
            return Ok(());
        }
        Err(PermissionDenial {
            principal: self.principal.clone(),
            permission,
            request: self.request,
        })
    }

    /// The client's identity, in the form that is sent to another broker.
    pub(super) fn forwarded(&self) -> ForwardedClient {
        ForwardedClient {
            principal: self.principal.clone(),
            by_token: false,
            address: self.address,
        }
    }

    /// Adds a change of settings to the audit log, on the data plane.
    pub(super) fn report_change(&self, broker: &Broker, change: String) {
        let rights = self.rights(broker);
        rights.report_change(Operation::Alter, Resource::CLUSTER, change);
    }

    /// The client's permissions, on the data plane.
    pub(super) fn rights(&self, broker: &Broker) -> Rights {
        let auditor = Auditor {
            log: broker.audit_log.clone(),
            request: AuditedRequest::Admin(self.request),
            listener: broker.audit_log.own_port(ADMIN_LISTENER),
        };
        let client = access::Client {
            session: Rc::new(Session::of(self.principal.clone())),
            address: self.address,
        };
        Rights::new(&broker.shard, client, auditor)
    }
}

impl PermissionDenial {
    /// Asks an anonymous client to log in, if it can.
    fn refused(&self, peer: &Peer, is_metrics: bool) -> Failure {
        if self.principal != Principal::anonymous() {
            return Failure::new(StatusCode::FORBIDDEN, self);
        }
        let alternative = if is_metrics {
            "; klamm.admin.metrics=open needs no login for metrics"
        } else {
            ""
        };
        let (status, advice) = if peer.can_log_in() {
            (StatusCode::UNAUTHORIZED, "Log in with name and password")
        } else {
            (StatusCode::FORBIDDEN, NEEDS_TLS)
        };
        Failure::new(status, format!("{self}. {advice}{alternative}"))
    }
}
