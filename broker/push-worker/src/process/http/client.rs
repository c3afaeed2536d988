//! Sends one HTTP request, and reads its response.

use std::error::Error;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, TRANSFER_ENCODING, USER_AGENT};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::ClientConfig;
use serde::de::IgnoredAny;

use super::connector::{Connector, SystemNetwork};
use crate::host::RequestError;

/// How long an unused connection is kept. Many servers close theirs after five seconds, and a call that
/// meets the end of a connection has to be repeated.
const IDLE_TIME: Duration = Duration::from_secs(4);
/// The part of a response that is read: enough to name each record of the largest batch.
const RESPONSE_BYTES_MAX: usize = 4 << 20;
const CUT_OFF: &str = "the response's JSON is incomplete, or larger than 4 MiB";

#[derive(Clone)]
pub(super) struct HttpClient {
    client: Client<HttpsConnector<Connector<SystemNetwork>>, Full<Bytes>>,
    timeout: Duration,
}

impl HttpClient {
    pub(super) fn new(
        connector: Connector<SystemNetwork>,
        tls: ClientConfig,
        timeout: Duration,
    ) -> Self {
        let with_tls = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1();
        let mut builder = Client::builder(TokioExecutor::new());
        builder
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIME);
        Self {
            client: builder.build(with_tls.wrap_connector(connector)),
            timeout,
        }
    }

    pub(super) async fn post(
        &self,
        mut request: Request<Bytes>,
    ) -> Result<Response<Vec<u8>>, RequestError> {
        *request.method_mut() = Method::POST;
        request
            .headers_mut()
            .entry(USER_AGENT)
            .or_insert(HeaderValue::from_static("klamm-push"));
        let connection = capture_connection(&mut request);
        let response = tokio::time::timeout(self.timeout, self.exchange(request)).await;
        let response = response.unwrap_or_else(|_| {
            Err(format!(
                "no response within {} ms",
                self.timeout.as_millis()
            ))
        });
        response.map_err(|problem| match connection.connection_metadata().is_some() {
            true => RequestError::Unanswered(problem),
            false => RequestError::NotSent(problem),
        })
    }

    async fn exchange(&self, request: Request<Bytes>) -> Result<Response<Vec<u8>>, String> {
        let response = self.client.request(request.map(Full::new)).await;
        let (head, mut incoming) = response
            .map_err(|error| with_advice(root_cause(&error)))?
            .into_parts();
        let mut body = Vec::new();
        while body.len() <= RESPONSE_BYTES_MAX
            && let Some(frame) = incoming.frame().await
        {
            match frame {
                Ok(frame) => body.extend(frame.data_ref().into_iter().flatten()),
                Err(error) if is_end_of_body(&error, &head.headers) => break,
                Err(error) => return Err(root_cause(&error)),
            }
        }
        // The missing part could have named records that have failed.
        let has_content = head.status.is_success() && head.status != StatusCode::NO_CONTENT;
        if has_content && is_cut_off(&head.headers, &body) {
            return Err(CUT_OFF.to_owned());
        }
        Ok(Response::from_parts(head, body))
    }
}

/// A body without a length ends with its connection, which many servers close without TLS's `close_notify`.
fn is_end_of_body(error: &hyper::Error, headers: &HeaderMap) -> bool {
    let cause = error
        .source()
        .and_then(|cause| cause.downcast_ref::<io::Error>());
    let is_closed = cause.is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof);
    is_closed && !has_length(headers)
}

fn has_length(headers: &HeaderMap) -> bool {
    headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING)
}

/// Whether `body` is only the beginning of a JSON object. Without a length, HTTP cannot tell the end of a body from a
/// broken connection, so the contents have to show it.
fn is_cut_off(headers: &HeaderMap, body: &[u8]) -> bool {
    if has_length(headers) && body.len() <= RESPONSE_BYTES_MAX {
        return false;
    }
    let media_type = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    match body.trim_ascii_start() {
        [] => media_type.is_some_and(|name| name.starts_with(b"application/json")),
        [b'{', ..] => serde_json::from_slice::<IgnoredAny>(body).is_err_and(|error| error.is_eof()),
        _ => false,
    }
}

/// The errors of TLS are nested in those of IO, where only their texts tell them apart.
fn with_advice(cause: String) -> String {
    if cause.contains("UnknownIssuer") {
        format!("{cause}; start the brokers with its CA in SSL_CERT_FILE")
    } else if cause.contains("corrupt message") {
        format!("{cause}; the port may have no TLS")
    } else {
        cause
    }
}

/// The outer errors only say which layer has failed.
fn root_cause(error: &dyn Error) -> String {
    std::iter::successors(Some(error), |error| (*error).source())
        .last()
        .unwrap_or(error)
        .to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_without_a_length_is_complete_only_if_its_json_is() {
        let json = HeaderMap::from_iter([(CONTENT_TYPE, "application/json".parse().unwrap())]);
        let sized = HeaderMap::from_iter([(CONTENT_LENGTH, 0.into())]);
        let large = format!(r#"{{"a":"{}"#, "x".repeat(RESPONSE_BYTES_MAX));
        for (headers, body, expected) in [
            (&HeaderMap::new(), "", false),
            (&HeaderMap::new(), "OK", false),
            (&HeaderMap::new(), r#" {"batchItem"#, true),
            (&json, "", true),
            (&json, "{}", false),
            (&json, "null", false),
            (&sized, "{", false),
            (&sized, &large, true),
        ] {
            assert_eq!(is_cut_off(headers, body.as_bytes()), expected, "{body:.20}");
        }
    }
}
