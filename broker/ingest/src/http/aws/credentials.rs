//! The access keys with which AWS SDKs sign, and the check of their signatures.
//!
//! A signature can only be checked with the secret itself, and the broker keeps no passwords. So each
//! secret follows from `delegation.token.secret.key`, and is never stored:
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

use super::{Exception, Operation};
use crate::http::call::Call;
use crate::intake::Device;
use crate::refusal::Refusal;

/// The id of a delegation token has no dot.
const USER_PREFIX: &str = "user.";
const NO_KEY: &str = "access keys need delegation.token.secret.key, the same on all brokers";

/// The sender that a request names.
pub(super) struct Signer {
    device: Device,
    /// `None` if the sender is served without a signature.
    secret: Option<String>,
}

impl Signer {
    /// Finds the owner of the request's access key.
    pub(super) async fn of(call: &Call, operation: Operation) -> Result<Self, Exception> {
        let (intake, fail) = (&call.intake, |refusal| operation.exception(refusal));
        let view = intake.view().await.map_err(fail)?;
        // An SDK always signs, also where there are no users.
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
            return Err(Exception(
                "InvalidSignatureException",
                Refusal::NeedsLogin(text),
            ));
        }
        let key = intake.config.token_key.as_ref();
        let find = |image: &MetadataImage| owner(key?, scope.access_key, image, call.now());
        let mut found = find(&view.cluster.image);
        if found.is_none() {
            found = find(&intake.fresh_view().await.map_err(fail)?.cluster.image);
        }
        let Some((principal, secret)) = found else {
            let text = match key {
                Some(_) => {
                    "the access key is unknown or has expired: get one from /v1/aws-credentials"
                }
                None => NO_KEY,
            };
            return Err(refuse(call, "UnrecognizedClientException", text.to_owned()).await);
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
            Err(error) => Err(refuse(call, name_of(&error), error.to_string()).await),
        }
    }
}

/// The region that the sender believes to be in.
pub(super) fn region(call: &Call) -> &str {
    authorization(call).map_or("us-east-1", |authorization| authorization.scope.region)
}

fn authorization(call: &Call) -> Result<Authorization<'_>, Exception> {
    let header = call.head.headers.get(AUTHORIZATION);
    let header = header
        .and_then(|header| header.to_str().ok())
        .unwrap_or_default();
    Authorization::parse(header)
        .map_err(|error| Exception(name_of(&error), Refusal::NeedsLogin(error.to_string())))
}

fn name_of(error: &SignatureError) -> &'static str {
    match error {
        SignatureError::Incomplete(_) => "IncompleteSignatureException",
        SignatureError::Expired(_) | SignatureError::Mismatch => "InvalidSignatureException",
    }
}

async fn refuse(call: &Call, name: &'static str, reason: String) -> Exception {
    call.intake
        .host
        .refuse_signature(call.peer.address.ip(), reason.clone())
        .await;
    Exception(name, Refusal::NeedsLogin(reason))
}

/// The user of an access key, and its secret.
fn owner(
    key: &TokenKey,
    access_key: &str,
    image: &MetadataImage,
    now: Timestamp,
) -> Option<(Principal, String)> {
    let Some(encoded) = access_key.strip_prefix(USER_PREFIX) else {
        let token = image
            .delegation_token(access_key)
            .filter(|token| now < token.expires)?;
        return Some((token.owner.clone(), key.hmac(access_key).password()));
    };
    let name = String::from_utf8(BASE64.decode(encoded).ok()?).ok()?;
    let salts = ScramMechanism::ALL
        .map(|mechanism| Some(BASE64.encode(&image.users().credential(&name, mechanism)?.salt)));
    let salts: Vec<_> = salts.into_iter().flatten().collect();
    let secret = key.hmac(&format!("{access_key}.{}", salts.join(".")));
    (!salts.is_empty()).then(|| (Principal::user(&name), secret.password()))
}

/// `GET /v1/aws-credentials`: the access key of the user, as `credential_process` has to print it.
pub(in crate::http) async fn respond(call: &Call) -> Result<Response, Refusal> {
    // A token or certificate may end long before the password, and must not lead to a key that lasts.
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
    let (_, secret) =
        owner(key, &access_key, &view.cluster.image, call.now()).ok_or_else(|| {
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
