//! Gets the tokens with which mirrors log in at their sources. Part of the binary, because the library links
//! neither an HTTP client nor AWS's credentials.

use std::pin::Pin;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http_body_util::{BodyExt, Full, Limited};
use hyper::Request;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use klamm_broker::server::TokenRequest;
use klamm_data_plane::clock::Clock;
use klamm_s3::Signer;
use klamm_settings::ClientTls;
use klamm_tiering::S3Keys;
use serde_json::Value;

use crate::https::{self, with_causes};

/// Maximum size of a response.
const BODY_BYTES_MAX: usize = 1 << 20;

/// See [`TokenIssuer`](klamm_broker::server::TokenIssuer). The caller limits the time.
pub(crate) fn issue(
    request: TokenRequest,
) -> Pin<Box<dyn Future<Output = Result<String, String>> + Send>> {
    Box::pin(async move {
        match request {
            TokenRequest::OAuth {
                url,
                client: (id, secret),
                scope,
            } => of_provider(&url, &format!("{id}:{}", secret.expose()), scope).await,
            TokenRequest::Msk { region, keys } => {
                let clock = Clock::start();
                Signer::new(
                    Some(region),
                    keys.map(|(access_key_id, secret)| S3Keys {
                        access_key_id,
                        secret_access_key: secret.expose().to_owned(),
                    }),
                    move || clock.wall(),
                )
                .msk_token()
                .await
            }
        }
    })
}

/// OAuth's client credentials, as Kafka's Java client sends them. Follows no redirects.
async fn of_provider(
    url: &str,
    credentials: &str,
    scope: Option<String>,
) -> Result<String, String> {
    let escaped = |text: &str| {
        text.bytes()
            .map(|byte| {
                if byte.is_ascii_alphanumeric() {
                    char::from(byte).to_string()
                } else {
                    format!("%{byte:02X}")
                }
            })
            .collect::<String>()
    };
    let form = format!(
        "grant_type=client_credentials{}",
        scope.map_or(String::new(), |scope| format!("&scope={}", escaped(&scope)))
    );
    let request = Request::post(url)
        .header(
            AUTHORIZATION,
            format!("Basic {}", BASE64_STANDARD.encode(credentials)),
        )
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let request = request
        .body(Full::from(form))
        .map_err(|error| error.to_string())?;
    let client = https::client(
        &ClientTls::default(),
        request.uri().scheme_str() == Some("https"),
    )?;
    let (head, body) = client
        .request(request)
        .await
        .map_err(|error| with_causes(&error))?
        .into_parts();
    let body = Limited::new(body, BODY_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| error.to_string())?;
    // The body is not quoted: the URL may belong to a server that the caller cannot reach itself.
    let token = serde_json::from_slice::<Value>(&body.to_bytes())
        .ok()
        .and_then(|json| Some(json["access_token"].as_str()?.to_owned()));
    token.filter(|_| head.status.is_success()).ok_or_else(|| {
        format!(
            "the token endpoint has sent no token status={}",
            head.status.as_u16()
        )
    })
}
