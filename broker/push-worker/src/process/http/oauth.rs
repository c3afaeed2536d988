//! Gets bearer tokens with OAuth's client credentials, and keeps each until shortly before it expires.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{Request, StatusCode};
use klamm_push::OAuthClient;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::client::HttpClient;
use crate::host::RequestError;

/// How long a token is used at most.
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a token is used if the response has no `expires_in`.
const UNKNOWN_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// The least time between two requests. Providers limit and bill them.
const REQUEST_PAUSE: Duration = Duration::from_secs(1);
/// The least time between two renewals for status 403. Some services use it for an expired token, but most use
/// it to refuse the record.
const FORBIDDEN_PAUSE: Duration = Duration::from_secs(60);

pub(super) struct Tokens {
    oauth: OAuthClient,
    /// The method that has worked last. Locked during a request, so that waiting calls share its result.
    method: Arc<tokio::sync::Mutex<LoginMethod>>,
    state: Mutex<State>,
}

struct State {
    /// The header `Authorization`, or why there is none.
    token: Result<HeaderValue, String>,
    received_at: Instant,
    renew_at: Instant,
    expires_at: Instant,
    ignores_forbidden_until: Instant,
}

/// Where the client's id and secret go. The standard demands the first, but many providers take only one of the others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LoginMethod {
    Header,
    Body,
    UnencodedHeader,
}

impl Tokens {
    pub(super) fn new(oauth: OAuthClient) -> Self {
        let now = Instant::now();
        let state = State {
            token: Err(String::new()),
            received_at: now,
            renew_at: now,
            expires_at: now,
            ignores_forbidden_until: now,
        };
        Self {
            oauth,
            method: Arc::new(LoginMethod::Header.into()),
            state: Mutex::new(state),
        }
    }

    /// The header `Authorization` for a call.
    pub(super) async fn current(
        self: &Arc<Self>,
        client: &HttpClient,
    ) -> Result<HeaderValue, String> {
        if self.is_renewal_due() {
            let has_expired = self.state.lock().expires_at <= Instant::now();
            if has_expired {
                let mut method = self.method.lock().await;
                self.renew_if_due(client, &mut method).await;
            } else if let Ok(mut method) = self.method.clone().try_lock_owned() {
                // The old token still works, so no call waits for a slow provider.
                let tokens = self.clone();
                let client = client.clone();
                tokio::spawn(async move { tokens.renew_if_due(&client, &mut method).await });
            }
        }
        self.state.lock().token.clone()
    }

    fn is_renewal_due(&self) -> bool {
        self.state.lock().renew_at <= Instant::now()
    }

    async fn renew_if_due(&self, client: &HttpClient, method: &mut LoginMethod) {
        if !self.is_renewal_due() {
            return;
        }
        let response = self.request(client, method).await;
        let mut state = self.state.lock();
        let now = Instant::now();
        state.received_at = now;
        state.renew_at = now + REQUEST_PAUSE;
        match response.and_then(|response| Ok((header(&response)?, lifetime(&response)))) {
            Ok((token, lifetime)) => {
                state.token = Ok(token);
                state.expires_at = now + lifetime;
                // Renew early, so that the token outlasts a short outage of the provider.
                state.renew_at = now + lifetime.mul_f64(0.8);
            }
            // The old token is still valid. Keep it, and try again after half of its remaining time.
            Err(_) if state.renew_at < state.expires_at => {
                let remaining = state.expires_at - state.renew_at;
                state.renew_at += remaining / 2;
            }
            Err(problem) => {
                state.token = Err(format!("the OAuth provider gives no token: {problem}"))
            }
        }
    }

    /// The header for repeating a call whose token has got 401 or 403, and so may have been revoked.
    pub(super) async fn after_refusal(
        &self,
        client: &HttpClient,
        token: &HeaderValue,
        status: StatusCode,
    ) -> Result<HeaderValue, String> {
        self.note_refusal(token, status);
        let mut method = self.method.lock().await;
        self.renew_if_due(client, &mut method).await;
        self.state.lock().token.clone()
    }

    fn note_refusal(&self, token: &HeaderValue, status: StatusCode) {
        let mut state = self.state.lock();
        if state.token.as_ref() != Ok(token) {
            return;
        }
        if status == StatusCode::FORBIDDEN {
            let now = Instant::now();
            if now < state.ignores_forbidden_until {
                return;
            }
            state.ignores_forbidden_until = now + FORBIDDEN_PAUSE;
        }
        state.renew_at = state.renew_at.min(state.received_at + REQUEST_PAUSE);
        // After 403 the token is probably valid, so other calls use it until there is a new one.
        if status == StatusCode::UNAUTHORIZED {
            state.expires_at = state.renew_at;
        }
    }

    async fn request(
        &self,
        client: &HttpClient,
        method: &mut LoginMethod,
    ) -> Result<Value, String> {
        let post = |method| async move {
            client
                .post(self.token_request(method)?)
                .await
                .map_err(RequestError::into_text)
        };
        let mut response = post(*method).await?;
        if [
            StatusCode::BAD_REQUEST,
            StatusCode::UNAUTHORIZED,
            StatusCode::FORBIDDEN,
        ]
        .contains(&response.status())
        {
            for other in [
                LoginMethod::Header,
                LoginMethod::Body,
                LoginMethod::UnencodedHeader,
            ] {
                if other == *method {
                    continue;
                }
                let other_response = post(other).await?;
                if other_response.status().is_success() {
                    *method = other;
                    response = other_response;
                    break;
                }
            }
        }
        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        if response.status().is_success() {
            return Ok(body);
        }
        // Only the code of the error, because its description may quote the request.
        let code = body["error"]
            .as_str()
            .filter(|code| code.len() <= 40)
            .unwrap_or_default();
        Err(format!("{} {code}", response.status())
            .trim_end()
            .to_owned())
    }

    fn token_request(&self, method: LoginMethod) -> Result<Request<Bytes>, String> {
        let OAuthClient {
            token_url,
            client_id,
            client_secret,
            scope,
            audience,
        } = &self.oauth;
        let mut request = Request::post(token_url)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        form.extend_pairs(scope.iter().map(|scope| ("scope", scope)));
        form.extend_pairs(audience.iter().map(|audience| ("audience", audience)));
        match method {
            LoginMethod::Body => {
                form.extend_pairs([("client_id", client_id), ("client_secret", client_secret)]);
            }
            LoginMethod::UnencodedHeader => {
                let pair = format!("{client_id}:{client_secret}");
                request = request.header(AUTHORIZATION, format!("Basic {}", BASE64.encode(pair)));
            }
            LoginMethod::Header => {
                let parts = [client_id, client_secret].map(|part| {
                    form_urlencoded::byte_serialize(part.as_bytes()).collect::<String>()
                });
                request = request.header(
                    AUTHORIZATION,
                    format!("Basic {}", BASE64.encode(parts.join(":"))),
                );
            }
        }
        request
            .body(form.finish().into())
            .map_err(|error| error.to_string())
    }
}

fn header(response: &Value) -> Result<HeaderValue, String> {
    let token = response["access_token"]
        .as_str()
        .filter(|token| !token.is_empty());
    let header = token.and_then(|token| HeaderValue::try_from(format!("Bearer {token}")).ok());
    header.ok_or_else(|| "its response has no valid access_token; check the token URL".to_owned())
}

fn lifetime(response: &Value) -> Duration {
    // Some providers send the number as a string.
    let seconds = response["expires_in"]
        .as_f64()
        .or_else(|| response["expires_in"].as_str()?.parse().ok());
    let lifetime = seconds
        .filter(|seconds| *seconds >= 1.0)
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    lifetime.unwrap_or(UNKNOWN_LIFETIME).min(LIFETIME_MAX)
}
