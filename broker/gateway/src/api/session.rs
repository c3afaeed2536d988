//! Signs users in and out, and describes the current session.

use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, SET_COOKIE};
use hyper::{HeaderMap, StatusCode};
use klamm_data_plane::entropy;
use klamm_http::proxy;
use klamm_http::response::{self, Response};
use klamm_identity::http::HttpLogin;
use klamm_metadata::acl::Resource;
use serde_json::json;

use super::route::SessionAction;
use crate::caller::{Caller, Cookie, RequestContext};
use crate::error::ApiError;
use crate::input::{Fields, read_body};

/// The largest body of a sign-in. The limit is low because the sender is not identified yet.
const LOGIN_BYTES_MAX: usize = 64 << 10;

pub(super) async fn serve(
    context: RequestContext,
    action: SessionAction,
    headers: &HeaderMap,
    body: Incoming,
) -> Result<Response, ApiError> {
    let cookie = Cookie::for_request(headers);
    let gateway = context.gateway.clone();
    let has_tls = context.peer.has_tls;
    let old_token = cookie.token(headers);
    let (mut response, token) = match action {
        SessionAction::Show => match context.clone().identify(headers).await {
            Ok(caller) => return Ok(describe(&context, Some(&caller))),
            Err(error) if headers.contains_key(AUTHORIZATION) && !proxy::is_browser(headers) => {
                return Err(error);
            }
            // This response tells the page that the session has ended, so the cookie can be deleted.
            Err(_) => {
                let caller = context.clone().without_login().ok();
                (describe(&context, caller.as_ref()), None)
            }
        },
        SessionAction::SignIn => {
            let login = login(Fields::parse(&read_body(body, LOGIN_BYTES_MAX).await?)?)?;
            let session = context.log_in(login).await?;
            let token = entropy::random_bytes();
            let now = gateway.clock.wall();
            gateway.sessions.borrow_mut().insert(token, session, now);
            let caller = context.clone().with_session(token)?;
            (describe(&context, Some(&caller)), Some(token))
        }
        SessionAction::SignOut => (response::json(StatusCode::OK, &json!({})), None),
    };
    if let Some(old_token) = old_token {
        gateway.sessions.borrow_mut().remove(&old_token);
    }
    if token.or(old_token).is_some() {
        let header = cookie.header(token.as_ref(), has_tls);
        response.headers_mut().insert(SET_COOKIE, header);
    }
    Ok(response)
}

fn login(mut fields: Fields) -> Result<HttpLogin, ApiError> {
    let login = match fields.text("token")? {
        Some(token) => HttpLogin::with_token(token.trim()),
        None => {
            let user = fields.required("user")?;
            let password = fields.required("password")?;
            HttpLogin::with_password(user.as_bytes(), password.as_bytes())
        }
    };
    fields.end().map(|()| login)
}

/// Describes the session. The cluster's id, the broker and the version are shown only to an identified caller.
fn describe(context: &RequestContext, caller: Option<&Caller>) -> Response {
    let cluster = &context.cluster;
    let body = json!({
        "user": caller.map(|caller| caller.principal.to_string()),
        "signed_in": caller.is_some_and(Caller::has_logged_in),
        "can_sign_in": context.peer.can_log_in(),
        "authorizer": cluster.authorizer.is_some(),
        "may": caller.map(|caller| caller.operations(Resource::CLUSTER)).unwrap_or_default(),
        "broker": caller.map(|_| cluster.own.0),
        "cluster": caller.and(cluster.image.cluster_id()),
        "version": caller.map(|_| env!("CARGO_PKG_VERSION")),
    });
    response::json(StatusCode::OK, &body)
}
