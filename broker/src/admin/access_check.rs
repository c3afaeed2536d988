//! Decides who may send a request: logs the client in, and asks for its permission.
//!
//! Both happen on the data plane, which knows the users and the ACLs. While it does not respond,
//! the port serves only requests that need no permission: health checks, and metrics on this
//! machine. Without an authorizer, everybody may do everything.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use hyper::StatusCode;
use hyper::header::{HeaderValue, WWW_AUTHENTICATE};
use klamm_data_plane::net::session::Session;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_http::Peer;
use klamm_identity::http::HttpLogin;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::Principal;
use klamm_settings::ADMIN_LISTENER;

use super::route::{Permission, Route};
use super::routes::{Answer, text};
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

/// See the [module](self).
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

    /// Returns the client if it may send this request.
    pub(super) async fn admit(
        &self,
        peer: &Peer,
        route: Route<'_>,
        authorization: Option<&HeaderValue>,
    ) -> Result<Client, AccessRefusal> {
        let (request, permission) = route.rule();
        let client = Client {
            principal: peer.principal.clone(),
            address: peer.address,
            request,
        };
        let is_open = route == Route::Metrics && (peer.is_local || self.has_open_metrics);
        let (Some(data_plane), Some(permission)) = (&self.authorizer, permission) else {
            return Ok(client);
        };
        if is_open {
            return Ok(client);
        }
        let login = authorization
            .map(|header| login(peer, header))
            .transpose()?;
        let decision =
            data_plane.ask_while_connected(move |broker| decide(broker, client, login, permission));
        match tokio::time::timeout(DECISION_LIMIT, decision).await {
            Ok(Some(Ok(client))) => Ok(client),
            Ok(Some(Err(Refusal::Denied(denied)))) => Err(denied.refused(peer, route)),
            Ok(Some(Err(Refusal::Login))) => {
                let text = "the login was refused; the broker's log says why";
                Err(AccessRefusal::new(StatusCode::UNAUTHORIZED, text))
            }
            Ok(None) | Err(_) => Err(AccessRefusal::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the broker cannot check permissions at the moment: it is starting, stopping or stuck",
            )),
        }
    }
}

/// Parses the `Authorization` header. It is refused where others could have read it.
fn login(peer: &Peer, header: &HeaderValue) -> Result<HttpLogin, AccessRefusal> {
    if !peer.can_log_in() {
        let text = format!(
            "the connection is not encrypted, so others may have read the password: change it. {NEEDS_TLS}"
        );
        return Err(AccessRefusal::new(StatusCode::FORBIDDEN, text));
    }
    let login = HttpLogin::parse(header.as_bytes());
    login.ok_or_else(|| {
        let text = "the Authorization header must be Basic or Bearer";
        AccessRefusal::new(StatusCode::UNAUTHORIZED, text)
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
        match rights.allow(permission.operation(), permission.resource()) {
            true => Ok(()),
            false => Err(PermissionDenial {
                principal: self.principal.clone(),
                permission,
                request: self.request,
            }),
        }
    }

    /// The client, as another broker gets to know it.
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
            listener: broker.audit_log.http_port(ADMIN_LISTENER),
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
    fn refused(&self, peer: &Peer, route: Route<'_>) -> AccessRefusal {
        if self.principal != Principal::anonymous() {
            return AccessRefusal::new(StatusCode::FORBIDDEN, self.to_string());
        }
        let alternative = match route {
            Route::Metrics => "; klamm.admin.metrics=open needs no login for metrics",
            _ => "",
        };
        let (status, advice) = match peer.can_log_in() {
            true => (StatusCode::UNAUTHORIZED, "Log in with name and password"),
            false => (StatusCode::FORBIDDEN, NEEDS_TLS),
        };
        AccessRefusal::new(status, format!("{self}. {advice}{alternative}"))
    }
}

/// The response to a client that may not send a request.
pub(super) struct AccessRefusal {
    status: StatusCode,
    text: String,
}

impl AccessRefusal {
    fn new(status: StatusCode, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { status, text }
    }

    pub(super) fn answer(self) -> Answer {
        let mut answer = text(self.status, self.text + "\n");
        if self.status == StatusCode::UNAUTHORIZED {
            let scheme = HeaderValue::from_static("Basic realm=\"klamm\"");
            answer.headers_mut().insert(WWW_AUTHENTICATE, scheme);
        }
        answer
    }
}
