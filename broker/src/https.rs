//! An HTTP client with TLS. Part of the binary, because the library does not depend on it.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, LOCATION};
use hyper::{Request, Response, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use klamm_broker::server::{ResponseFuture, WebAnswer, WebRequest};
use klamm_settings::{ClientTls, read_store};
use rustls::time_provider::DefaultTimeProvider;

pub(crate) type HttpClient = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// Timeout for the whole request and response.
const LIMIT: Duration = Duration::from_secs(10);

/// Maximum size of a response body. Larger responses are refused.
const BODY_BYTES_MAX: usize = 16 << 20;

/// Maximum number of redirects for one request.
const REDIRECTS_MAX: usize = 5;

/// See [`WebClient`](klamm_broker::server::WebClient).
pub(crate) fn get(request: WebRequest) -> ResponseFuture {
    Box::pin(async move {
        match tokio::time::timeout(LIMIT, follow(request)).await {
            Ok(answer) => answer,
            Err(_) => Err(format!("no answer within {} s", LIMIT.as_secs())),
        }
    })
}

async fn follow(request: WebRequest) -> Result<WebAnswer, String> {
    let first = request
        .url
        .parse::<Uri>()
        .map_err(|error| error.to_string())?;
    let mut url = first.clone();
    for _ in 0..=REDIRECTS_MAX {
        let is_same_server = url.scheme() == first.scheme() && url.authority() == first.authority();
        let user_info = request.user_info.as_deref().filter(|_| is_same_server);
        let answer = send(&url, user_info, &request.tls).await?;
        let status = answer.status();
        if let Some(location) = answer
            .headers()
            .get(LOCATION)
            .filter(|_| status.is_redirection())
        {
            url = redirected(&url, location.to_str().map_err(|error| error.to_string())?)?;
            continue;
        }
        let body = Limited::new(answer.into_body(), BODY_BYTES_MAX).collect();
        let body = body.await.map_err(|error| error.to_string())?;
        return Ok(WebAnswer {
            status: status.as_u16(),
            body: body.to_bytes().to_vec(),
        });
    }
    Err(format!("more than {REDIRECTS_MAX} redirects"))
}

/// The target of a redirect. As in Java, TLS is never given up.
fn redirected(from: &Uri, location: &str) -> Result<Uri, String> {
    let scheme = from.scheme_str().unwrap_or_default();
    let server = from.authority().map_or("", |authority| authority.as_str());
    let has_scheme = location
        .split(['/', '?'])
        .next()
        .is_some_and(|start| start.ends_with(':'));
    let target = match location.as_bytes() {
        _ if has_scheme => location.to_owned(),
        [b'/', b'/', ..] => format!("{scheme}:{location}"),
        [b'/', ..] => format!("{scheme}://{server}{location}"),
        [b'?', ..] => format!("{scheme}://{server}{}{location}", from.path()),
        _ => {
            let directory = from
                .path()
                .rsplit_once('/')
                .map_or("", |(directory, _)| directory);
            format!("{scheme}://{server}{directory}/{location}")
        }
    };
    let target = target
        .parse::<Uri>()
        .map_err(|error| format!("a malformed redirect: {error}"))?;
    match [Some(scheme), Some("https")].contains(&target.scheme_str()) {
        true => Ok(target),
        false => Err("a redirect to a URL without TLS".to_owned()),
    }
}

/// Sends one request on its own connection. The stores are read each time, so they can be replaced.
async fn send(
    url: &Uri,
    user_info: Option<&str>,
    tls: &ClientTls,
) -> Result<Response<Incoming>, String> {
    let mut request = Request::get(url);
    if let Some(user_info) = user_info {
        let credentials = BASE64_STANDARD.encode(user_info);
        request = request.header(AUTHORIZATION, format!("Basic {credentials}"));
    }
    let request = request
        .body(Full::default())
        .map_err(|error| error.to_string())?;
    let client = client(tls, url.scheme_str() == Some("https"))?;
    client
        .request(request)
        .await
        .map_err(|error| with_causes(&error))
}

/// A client that keeps its connections. Without `needs_tls`, the system's certificates are not read.
pub(crate) fn client(tls: &ClientTls, needs_tls: bool) -> Result<HttpClient, String> {
    let system = match needs_tls {
        true => || rustls_native_certs::load_native_certs().certs,
        false => Vec::new,
    };
    let config = tls.build(read_store, system, Arc::new(DefaultTimeProvider));
    let connector = HttpsConnectorBuilder::new()
        .with_tls_config(config.map_err(|error| error.to_string())?)
        .https_or_http()
        .enable_http1()
        .build();
    Ok(Client::builder(TokioExecutor::new()).build(connector))
}

/// Formats an error together with its causes.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source());
    let causes = causes.map(|error| format!(": {error}"));
    std::iter::once(error.to_string()).chain(causes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_may_be_relative_but_keep_tls() {
        let check = |from: &str, location: &str, expected: Option<&str>| {
            let target = redirected(&from.parse().expect("a URL"), location);
            assert_eq!(target.ok().map(|url| url.to_string()).as_deref(), expected);
        };
        let from = "https://a:1/b/c?d";
        check(from, "/e?f=http://g", Some("https://a:1/e?f=http://g"));
        check(from, "e/", Some("https://a:1/b/e/"));
        check(from, "?e", Some("https://a:1/b/c?e"));
        check(from, "//e/f", Some("https://e/f"));
        check("http://a/", "https://e/f", Some("https://e/f"));
        check(from, "http://a/b", None);
        check(from, "file:///keys", None);
    }
}
