//! Invokes a function with the credentials of the broker's machine. Lambda's SDK would be a large crate
//! for this one request.

use std::rc::Rc;

use aws_config::BehaviorVersion;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider};
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::Provider;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use bytes::Bytes;
use hyper::Request;
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use klamm_identity::sigv4;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tokio::sync::Mutex;

use super::root_cause;
use crate::clock;

/// How long credentials are used before their source is asked again. It renews them at least five
/// minutes before they expire.
const CREDENTIALS_MS: i64 = 2 * 60 * 1_000;
/// How long a failure of their source is remembered.
const FAILURE_MS: i64 = 1_000;

/// The credentials that AWS's SDKs would find.
#[derive(Default)]
pub(super) struct Credentials(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    provider: Option<SharedCredentialsProvider>,
    /// With the time until which it is used.
    result: Option<(Result<aws_credential_types::Credentials, String>, i64)>,
}

pub(super) struct Function {
    pub(super) region: String,
    pub(super) credentials: Rc<Credentials>,
}

/// The URL of the operation Invoke.
pub(super) fn url(endpoint: Option<&str>, region: &str, function: &str) -> String {
    const RESERVED: &AsciiSet = &CONTROLS.add(b':').add(b'$');
    let domain = if region.starts_with("cn-") {
        "amazonaws.com.cn"
    } else {
        "amazonaws.com"
    };
    let own = format!("https://lambda.{region}.{domain}");
    let (server, function) = (
        endpoint.unwrap_or(&own).trim_end_matches('/'),
        utf8_percent_encode(function, RESERVED),
    );
    format!("{server}/2015-03-31/functions/{function}/invocations")
}

impl Function {
    pub(super) async fn sign(&self, request: &mut Request<Bytes>) -> Result<(), String> {
        let credentials = self.credentials.get(&self.region).await?;
        let header = |text: &str| {
            HeaderValue::from_str(text).map_err(|_| "the credentials for AWS are damaged")
        };
        let host = header(request.uri().authority().map_or("", |host| host.as_str()))?;
        let headers = request.headers_mut();
        headers.insert(HOST, host);
        headers.insert(
            sigv4::DATE_HEADER,
            header(&sigv4::format_time(clock::wall()))?,
        );
        if let Some(token) = credentials.session_token() {
            headers.insert("x-amz-security-token", header(token)?);
        }
        let headers = request.headers().iter();
        let headers: Vec<_> = headers
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        let signed = sigv4::Request {
            method: "POST",
            path: request.uri().path(),
            headers: &headers,
            body: request.body(),
        };
        let scope = sigv4::Scope {
            access_key: credentials.access_key_id(),
            region: &self.region,
            service: "lambda",
        };
        let authorization = header(&sigv4::sign(signed, scope, credentials.secret_access_key()))?;
        request.headers_mut().insert(AUTHORIZATION, authorization);
        Ok(())
    }
}

impl Credentials {
    /// `region` is that of STS, if the credentials come from there.
    async fn get(&self, region: &str) -> Result<aws_credential_types::Credentials, String> {
        let mut cache = self.0.lock().await;
        let now = clock::wall().millis();
        if let Some((result, _)) = cache.result.as_ref().filter(|(_, until)| now < *until) {
            return result.clone();
        }
        if cache.provider.is_none() {
            let client = Builder::new()
                .tls_provider(Provider::Rustls(CryptoMode::AwsLc))
                .build_https();
            let loader = aws_config::defaults(BehaviorVersion::latest()).http_client(client);
            let config = loader
                .region(aws_config::Region::new(region.to_owned()))
                .load()
                .await;
            cache.provider = config.credentials_provider();
        }
        let provider = cache
            .provider
            .as_ref()
            .ok_or("the broker has no credentials for AWS")?;
        let result = provider.provide_credentials().await;
        let result = result.map_err(|error| {
            format!(
                "the broker has no credentials for AWS: {}",
                root_cause(&error)
            )
        });
        let until = match &result {
            Ok(credentials) => credentials
                .expiry()
                .map_or(i64::MAX, clock::millis)
                .min(now + CREDENTIALS_MS),
            Err(_) => clock::wall().millis() + FAILURE_MS,
        };
        cache.result = Some((result.clone(), until));
        result
    }
}
