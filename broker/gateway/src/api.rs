//! The routes under `/v1`, as `docs/http-api.md` describes them.
//!
//! Invariant: only the routes of the session are served before the caller is identified, and
//! nothing is changed by a request that a page of another site could have sent.

mod acls;
mod admin;
mod groups;
mod records;
mod route;
mod session;
mod topics;
mod transactions;
mod users;

use std::cell::Cell;
use std::rc::Rc;

use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use klamm_http::response::{self, Response};
use klamm_http::{Peer, proxy};
use serde_json::Value;

pub(crate) use self::route::no_such_path;
use self::route::{CallerRoute, JsonRoute, Route};
use crate::caller::{Caller, Visitor};
use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::input::{Fields, Parameters};
use crate::search;

/// The beginning of all paths.
pub(crate) const PREFIX: &str = "/v1/";

/// Responds to a request. Sets `has_user` once its caller is identified.
pub(crate) async fn respond(
    gateway: &Rc<Gateway>,
    peer: &Peer,
    request: Request<Incoming>,
    has_user: &Cell<bool>,
) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    check_site(&head)?;
    let mut parameters = Parameters::of(head.uri.query().unwrap_or_default())?;
    let route = Route::find(&head.method, head.uri.path(), &mut parameters)?;
    let visitor = Visitor {
        gateway: gateway.clone(),
        peer: peer.clone(),
        cluster: gateway.cluster().await?,
    };
    let route = match route {
        Route::Session(action) => {
            parameters.end()?;
            return session::serve(visitor, action, &head.headers, body).await;
        }
        Route::Caller(route) => route,
    };
    let caller = Rc::new(visitor.identify(&head.headers).await?);
    has_user.set(true);
    let response = match route {
        CallerRoute::Search(topic) => {
            search::start(&caller, &topic, parameters, proxy::is_proxied(&head)).await
        }
        CallerRoute::Download(part) => match parameters.end() {
            Ok(()) => records::download(&caller, part).await,
            Err(error) => Err(error),
        },
        CallerRoute::Admin(route) => admin::relay(&caller, route, &head, body).await,
        CallerRoute::Json(route) => {
            let body = serve(&caller, route, parameters, body).await;
            body.map(|body| response::json(StatusCode::OK, &body))
        }
    };
    response.map_err(|error| caller.explain(error))
}

async fn serve(
    caller: &Caller,
    route: JsonRoute,
    parameters: Parameters,
    body: Incoming,
) -> Result<Value, ApiError> {
    use JsonRoute as R;
    parameters.end()?;
    match route {
        R::Topics => topics::list(caller).await,
        R::Topic(name) => topics::describe(caller, &name).await,
        R::CreateTopic => topics::create(caller, Fields::read(body).await?).await,
        R::DeleteTopic(name) => topics::delete(caller, &name).await,
        R::Empty(name) => topics::empty(caller, &name).await,
        R::Grow(name) => topics::grow(caller, &name, Fields::read(body).await?).await,
        R::Configure { topic, is_preview } => {
            topics::configure(caller, &topic, is_preview, Fields::read(body).await?).await
        }
        R::Produce(topic) => records::produce(caller, &topic, body).await,
        R::Groups { topic } => groups::list(caller, topic.as_deref()).await,
        R::Group(name) => groups::describe(caller, &name).await,
        R::Reset(name) => groups::reset(caller, &name, Fields::read(body).await?).await,
        R::DeleteGroup(name) => groups::delete(caller, &name).await,
        R::Transactions { topic } => transactions::list(caller, topic.as_deref()).await,
        R::Users => users::list(caller).await,
        R::SetPassword(name) => users::set(caller, &name, Fields::read(body).await?).await,
        R::DeleteUser(name) => users::delete(caller, &name).await,
        R::Acls => acls::list(caller).await,
        R::AddAcls => acls::add(caller, Fields::read(body).await?).await,
        R::RemoveAcls => acls::remove(caller, Fields::read(body).await?).await,
    }
}

/// Refuses what pages of other sites can send without an `Origin`: images and links, which could
/// start searches, and the forms of old browsers.
fn check_site(head: &Parts) -> Result<(), ApiError> {
    let site = head.headers.get("sec-fetch-site");
    let refusal = if site.is_some_and(|site| site != "same-origin" && site != "none") {
        "requests from web pages of other sites are rejected"
    } else if !matches!(head.method, Method::GET | Method::HEAD)
        && head
            .headers
            .get("klamm-console")
            .is_none_or(|one| one != "1")
    {
        "a request that changes something needs the header Klamm-Console: 1"
    } else {
        return Ok(());
    };
    Err(ApiError::Forbidden(refusal.to_owned()))
}
