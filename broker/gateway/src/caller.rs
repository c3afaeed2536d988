//! Identifies the sender of a request: by its `Authorization` header, its cookie or its
//! certificate, in this order.
//!
//! The header may be meant for a proxy that has a password of its own. So for browsers, which have
//! a dialog for our login, the cookie comes first, and a header that is refused counts as none.

mod cookie;

use std::rc::Rc;

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use hyper::http::request::Parts;
use klamm_client::UserClient;
use klamm_data_plane::peer::AdminRequest;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_http::login::{LoginError, Session};
use klamm_http::{Peer, proxy};
use klamm_identity::http::HttpLogin;
use klamm_metadata::acl::{Authorizer, Operation, Resource};
use klamm_model::{BrokerId, Principal};
use serde_json::{Value, json};

pub(crate) use self::cookie::Cookie;
use crate::acl_names::AclTerm;
use crate::error::ApiError;
use crate::gateway::{Gateway, not_serving};
use crate::host::ClusterState;
use crate::sessions::{self, Token};

/// The connection and cluster state of a request whose sender is not identified yet.
#[derive(Clone)]
pub(crate) struct RequestContext {
    pub(crate) gateway: Rc<Gateway>,
    /// The name of the port in settings and logs.
    pub(crate) port: &'static str,
    pub(crate) peer: Peer,
    /// The state when the request arrived.
    pub(crate) cluster: ClusterState,
}

/// The identified sender of a request, who may be the anonymous user.
pub(crate) struct Caller {
    pub(crate) context: RequestContext,
    pub(crate) principal: Principal,
    pub(crate) kafka: UserClient,
    authentication: Authentication,
}

/// How a caller was identified.
enum Authentication {
    /// With a certificate, or not at all.
    Connection,
    Header(Session),
    Cookie(Token),
}

const SESSION_ENDED: &str = "the session has ended: sign in again";

impl RequestContext {
    pub(crate) async fn new(
        gateway: &Rc<Gateway>,
        port: &'static str,
        peer: &Peer,
    ) -> Result<Self, ApiError> {
        Ok(Self {
            gateway: gateway.clone(),
            port,
            peer: peer.clone(),
            cluster: gateway.cluster().await?,
        })
    }

    pub(crate) async fn identify(self, headers: &HeaderMap) -> Result<Caller, ApiError> {
        let token = Cookie::for_request(headers).token(headers);
        let is_browser = proxy::is_browser(headers);
        // Without accounts, the header is ignored. But a password on an unprotected connection still goes to
        // `log_in`, whose error says that others may have read it.
        if let Some(header) = headers.get(AUTHORIZATION)
            && (self.has_accounts() || !self.peer.can_log_in())
            && !(is_browser && token.is_some())
        {
            let login = match HttpLogin::parse(header.as_bytes()) {
                Some(login) => self.log_in(login).await,
                None => Err(needs_login(
                    "the Authorization header must be Basic or Bearer",
                )),
            };
            match login {
                Ok(session) => {
                    return Ok(self
                        .into_caller(session.principal.clone(), Authentication::Header(session)));
                }
                Err(ApiError::NeedsLogin(_) | ApiError::Forbidden(_)) if is_browser => {}
                Err(error) => return Err(error),
            }
        }
        match token {
            // An expired cookie is an error, so that the user does not continue as anonymous without noticing.
            Some(token) => self.with_session(token),
            None => self.without_login(),
        }
    }

    /// Whether the cluster has users or a SASL listener.
    fn has_accounts(&self) -> bool {
        self.gateway.has_sasl || !self.cluster.image.users().describe([]).is_empty()
    }

    /// Identifies the caller by the token in its cookie.
    pub(crate) fn with_session(self, token: Token) -> Result<Caller, ApiError> {
        let session = self.gateway.sessions.borrow().get(&token).cloned();
        let now = self.gateway.clock.wall();
        match session.filter(|session| session.is_valid(&self.cluster.image, now)) {
            Some(session) => Ok(self.into_caller(session.principal, Authentication::Cookie(token))),
            None => Err(needs_login(SESSION_ENDED)),
        }
    }

    /// Identifies the caller by its TLS certificate, or as anonymous where that is allowed.
    pub(crate) fn without_login(self) -> Result<Caller, ApiError> {
        let principal = self.peer.principal.clone();
        if self.gateway.anonymous.admits(&self.peer) {
            Ok(self.into_caller(principal, Authentication::Connection))
        } else if self.peer.can_log_in() {
            Err(needs_login("sign in with name and password"))
        } else {
            Err(ApiError::Forbidden(format!(
                "a login is needed. {}",
                self.tls_advice()
            )))
        }
    }

    /// Checks a password or token.
    pub(crate) async fn log_in(&self, login: HttpLogin) -> Result<Session, ApiError> {
        self.check_password_is_protected()?;
        let Gateway { host, clock, .. } = &*self.gateway;
        match host.log_in(self.port, login, self.peer.address.ip()).await {
            Ok(login) => Ok(sessions::begin(login, &self.cluster.image, clock.wall())),
            Err(LoginError::Refused) => Err(needs_login("wrong name, password or token")),
            Err(LoginError::Unavailable) => Err(not_serving()),
        }
    }

    /// Refuses a request with a password that others could have read.
    pub(crate) fn check_password_is_protected(&self) -> Result<(), ApiError> {
        if self.peer.can_log_in() {
            Ok(())
        } else {
            Err(ApiError::Forbidden(format!(
                "the connection is not encrypted, so others may have read the password: change it. {}",
                self.tls_advice()
            )))
        }
    }

    fn tls_advice(&self) -> String {
        format!(
            "To log in from other machines, set listener.name.{}.ssl.keystore.location on the broker, or \
             klamm.http.trusted.proxies if TLS ends at a proxy",
            self.port.to_ascii_lowercase()
        )
    }

    fn into_caller(self, principal: Principal, authentication: Authentication) -> Caller {
        let client = ForwardedClient {
            principal: principal.clone(),
            by_token: false,
            address: self.peer.address,
        };
        Caller {
            kafka: UserClient::new(self.gateway.pool.clone(), self.cluster.own, client),
            context: self,
            principal,
            authentication,
        }
    }
}

fn needs_login(text: &str) -> ApiError {
    ApiError::NeedsLogin(text.to_owned())
}

impl Caller {
    pub(crate) fn gateway(&self) -> &Rc<Gateway> {
        &self.context.gateway
    }

    pub(crate) fn cluster(&self) -> &ClusterState {
        &self.context.cluster
    }

    /// All registered brokers, including those that are down.
    pub(crate) fn brokers(&self) -> Vec<BrokerId> {
        self.cluster()
            .image
            .brokers()
            .map(|broker| broker.id)
            .collect()
    }

    /// The field `unreachable` of a response: the brokers whose results are missing from it.
    pub(crate) fn unreachable_brokers(&self) -> Value {
        let failures = self.kafka.unreachable().into_iter();
        failures
            .map(|failure| json!({ "broker": failure.broker.0, "reason": failure.reason }))
            .collect()
    }

    /// The caller's request for the admin port or the schema registry, whose paths lack `prefix`.
    pub(crate) fn forwarded_request(
        &self,
        head: &Parts,
        prefix: &str,
        body: Bytes,
    ) -> AdminRequest {
        let target = head
            .uri
            .path_and_query()
            .map_or("", |target| target.as_str());
        AdminRequest {
            client: self.kafka.client.clone(),
            method: head.method.to_string(),
            target: target.strip_prefix(prefix).unwrap_or(target).to_owned(),
            body,
        }
    }

    pub(crate) fn has_logged_in(&self) -> bool {
        !matches!(self.authentication, Authentication::Connection)
    }

    /// Checks the login again, for requests that last long.
    pub(crate) async fn check_login(&self) -> Result<(), ApiError> {
        let gateway = self.gateway();
        let session = match &self.authentication {
            Authentication::Connection => return Ok(()),
            Authentication::Header(session) => Some(session.clone()),
            Authentication::Cookie(token) => gateway.sessions.borrow().get(token).cloned(),
        };
        let image = gateway.cluster().await?.image;
        if session.is_some_and(|session| session.is_valid(&image, gateway.clock.wall())) {
            Ok(())
        } else {
            Err(needs_login(SESSION_ENDED))
        }
    }

    /// Whether the ACLs allow an operation. This only avoids requests that would be refused and
    /// fill the audit log: the brokers decide for each request.
    pub(crate) fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let cluster = self.cluster();
        let Some(config) = cluster.authorizer.as_ref().filter(|config| config.enforces) else {
            return true;
        };
        let authorizer = Authorizer {
            acls: cluster.image.acls(),
            settings: &config.settings,
        };
        let address = self.context.peer.address.ip();
        let verdict = authorizer.decide(&self.principal, address, operation, resource);
        verdict.is_allowed
    }

    /// The names of the operations that the caller [may](Self::may) perform.
    pub(crate) fn operations(&self, resource: Resource<'_>) -> Vec<String> {
        let all = resource.resource_type.operations().iter().copied();
        let allowed = all.filter(|operation| self.may(*operation, resource));
        allowed.map(AclTerm::name).collect()
    }

    /// Turns the denial of an anonymous caller into a request to log in, or explains why this connection allows no
    /// login.
    pub(crate) fn suggest_login(&self, error: ApiError) -> ApiError {
        match error {
            ApiError::Denied(text) if self.principal == Principal::anonymous() => {
                if self.context.peer.can_log_in() {
                    ApiError::NeedsLogin(text)
                } else {
                    ApiError::Denied(format!("{text} {}", self.context.tls_advice()))
                }
            }
            other => other,
        }
    }
}
