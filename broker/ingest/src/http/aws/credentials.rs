//! The access keys with which AWS SDKs sign, and the check of their signatures.
//!
//! A signature can only be checked with the secret itself, and the broker keeps no passwords. So each secret is
//! derived from `delegation.token.secret.key`, and is never stored:
//!
//! | access key | secret | ends |
//! |---|---|---|
//! | the id of a delegation token | its HMAC | with the token |
//! | `user.` and a name in base64 | the HMAC of the key and the salt of the password | with the password |

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, CACHE_CONTROL, HOST, HeaderValue};
use klamm_data_plane::counters::ingest::Protocol;
use klamm_http::response::{self, Response};
use klamm_identity::sigv4::{self, Authorization, SignatureError};
use klamm_identity::token::TokenKey;
use klamm_metadata::MetadataImage;
use klamm_model::{Principal, ScramMechanism, Timestamp};
use serde_json::json;

use super::{Exception, ExceptionKind, Operation};
use crate::http::call::Call;
use crate::intake::Device;
use crate::refusal::Refusal;

/// Marks the access key of a user. The id of a delegation token has no dot, so the two cannot be confused.
const USER_PREFIX: &str = "user.";
const NO_KEY: &str = "access keys need delegation.token.secret.key, the same on all brokers";

/// The sender that a request claims to have. Only [`verify`](Self::verify) releases its [`Device`].
pub(super) struct Signer {
    device: Device,
    /// `None` if the sender is served without a signature.
    secret: Option<String>,
}

impl Signer {
    /// Finds the owner of the request's access key.
    pub(super) async fn look_up(call: &Call, operation: Operation) -> Result<Self, Exception> {
        let intake = &call.intake;
        let fail = |refusal| operation.exception(refusal);
        let view = intake.view().await.map_err(fail)?;
        // An SDK always signs its requests, so a cluster without accounts has to ignore the signature.
        if !view.has_accounts || !call.head.headers.contains_key(AUTHORIZATION) {
            let device = intake.identify_by_connection(&call.peer, operation.service);
            return Ok(Self {
                device: device.map_err(fail)?,
                secret: None,
            });
        }
        let scope = authorization(call)?.scope;
        if scope.service != operation.service.label() {
            let text = format!(
                "the signature must be for the service {}",
                operation.service.label()
            );
            return Err(Exception::new(
                ExceptionKind::InvalidSignature,
                Refusal::NeedsLogin(text),
            ));
        }
        let key = intake.config.token_key.as_ref();
        let find = |image: &MetadataImage| owner(key?, scope.access_key, image, call.now());
        let mut found = find(&view.cluster.image);
        if found.is_none() {
            // The user or token may be newer than the cached view.
            found = find(&intake.fresh_view().await.map_err(fail)?.cluster.image);
        }
        let Some(KeyOwner { principal, secret }) = found else {
            let text = match key {
                Some(_) => {
                    "the access key is unknown or has expired: get one from /v1/aws-credentials"
                }
                None => NO_KEY,
            };
            return Err(refuse(call, ExceptionKind::UnrecognizedClient, text.to_owned()).await);
        };
        let mut device = Device::new(principal, &call.peer, operation.service);
        device.client.by_token = !scope.access_key.starts_with(USER_PREFIX);
        Ok(Self {
            device,
            secret: Some(secret),
        })
    }

    /// Checks the signature of the request with this body.
    pub(super) async fn verify(self, call: &Call, body: &[u8]) -> Result<Device, Exception> {
        let Some(secret) = self.secret else {
            return Ok(self.device);
        };
        let headers = call.head.headers.iter();
        let mut headers: Vec<_> = headers
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        // With HTTP/2, the host is part of the target, and SDKs sign it under either name.
        if let Some(host) = call
            .head
            .uri
            .authority()
            .map(|host| host.as_str().as_bytes())
        {
            headers.push((":authority", host));
            headers.extend((!call.head.headers.contains_key(HOST)).then_some(("host", host)));
        }
        let request = sigv4::Request {
            method: "POST",
            path: call.head.uri.path(),
            headers: &headers,
            body,
        };
        match authorization(call)?.verify(request, &secret, call.now()) {
            Ok(()) => Ok(self.device),
            Err(error) => Err(refuse(call, exception_kind(&error), error.to_string()).await),
        }
    }
}

/// The region in the request's signature, for the ARNs in a response.
pub(super) fn region(call: &Call) -> &str {
    authorization(call).map_or("us-east-1", |authorization| authorization.scope.region)
}

fn authorization(call: &Call) -> Result<Authorization<'_>, Exception> {
    let header = call.head.headers.get(AUTHORIZATION);
    let header = header
        .and_then(|header| header.to_str().ok())
        .unwrap_or_default();
    Authorization::parse(header).map_err(|error| {
        Exception::new(
            exception_kind(&error),
            Refusal::NeedsLogin(error.to_string()),
        )
    })
}

fn exception_kind(error: &SignatureError) -> ExceptionKind {
    match error {
        SignatureError::Incomplete(_) => ExceptionKind::IncompleteSignature,
        SignatureError::Expired(_) | SignatureError::Mismatch => ExceptionKind::InvalidSignature,
    }
}

/// Logs and delays the refusal like a failed login, and returns its exception.
async fn refuse(call: &Call, kind: ExceptionKind, reason: String) -> Exception {
    call.intake
        .host
        .refuse_signature(call.peer.address.ip(), reason.clone())
        .await;
    Exception::new(kind, Refusal::NeedsLogin(reason))
}

struct KeyOwner {
    principal: Principal,
    secret: String,
}

/// Finds the user of an access key, and derives the secret. Returns `None` if the key is unknown or has expired.
fn owner(
    key: &TokenKey,
    access_key: &str,
    image: &MetadataImage,
    now: Timestamp,
) -> Option<KeyOwner> {
    let Some(encoded) = access_key.strip_prefix(USER_PREFIX) else {
        let token = image
            .delegation_token(access_key)
            .filter(|token| now < token.expires)?;
        return Some(KeyOwner {
            principal: token.owner.clone(),
            secret: key.hmac(access_key).password(),
        });
    };
    let name = String::from_utf8(BASE64.decode(encoded).ok()?).ok()?;
    let salts = ScramMechanism::ALL
        .map(|mechanism| Some(BASE64.encode(&image.users().credential(&name, mechanism)?.salt)));
    let salts: Vec<_> = salts.into_iter().flatten().collect();
    let secret = key.hmac(&format!("{access_key}.{}", salts.join(".")));
    (!salts.is_empty()).then(|| KeyOwner {
        principal: Principal::user(&name),
        secret: secret.password(),
    })
}

/// `GET /v1/aws-credentials`: the access key of the user, as `credential_process` has to print it.
pub(in crate::http) async fn respond(call: &Call) -> Result<Response, Refusal> {
    // Require a password. The key lasts as long as the password does, so a short-lived token or certificate must
    // not be exchanged for it.
    let header = call
        .head
        .headers
        .get(AUTHORIZATION)
        .map(HeaderValue::as_bytes);
    if !header.is_some_and(|header| header.to_ascii_lowercase().starts_with(b"basic ")) {
        return Err(Refusal::NeedsLogin(
            "log in with name and password".to_owned(),
        ));
    }
    let user = call.identify(Protocol::Http).await?.client.principal;
    let key = call.intake.config.token_key.as_ref();
    let key = key.ok_or_else(|| Refusal::Denied(NO_KEY.to_owned()))?;
    let access_key = format!("{USER_PREFIX}{}", BASE64.encode(user.name()));
    let view = call.intake.view().await?;
    let KeyOwner { secret, .. } = owner(key, &access_key, &view.cluster.image, call.now())
        .ok_or_else(|| {
            Refusal::Denied(format!(
                "{user} has no access key: only users of `klamm user` have one"
            ))
        })?;
    let body = json!({ "Version": 1, "AccessKeyId": access_key, "SecretAccessKey": secret });
    let mut response = response::json(StatusCode::OK, &body);
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}
