//! Signs requests to other services of AWS, whose SDKs would be large crates for a few requests.

use std::time::{Duration, UNIX_EPOCH};

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::Provider;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use bytes::Bytes;
use http::Request;
use http::header::{AUTHORIZATION, HOST, HeaderValue};
use klamm_identity::sigv4;
use klamm_model::Timestamp;
use klamm_tiering::S3Keys;
use tokio::sync::{Mutex, OnceCell};

/// How long credentials are used before their source is asked again. It renews them at least five
/// minutes before they expire.
const CREDENTIALS_MS: i64 = 2 * 60 * 1_000;
/// How long a failure of their source is remembered.
const FAILURE_MS: i64 = 1_000;

/// Signs with given keys, or with the credentials that AWS's SDKs would find.
pub struct Signer {
    region: Option<String>,
    keys: Option<S3Keys>,
    clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
    environment: OnceCell<SdkConfig>,
    /// With the time until which they are used.
    credentials: Mutex<Option<(Result<Credentials, String>, Timestamp)>>,
}

impl Signer {
    /// Without a region, that of the environment, the profile or the machine is used.
    pub fn new(
        region: Option<String>,
        keys: Option<S3Keys>,
        clock: impl Fn() -> Timestamp + Send + Sync + 'static,
    ) -> Self {
        Self {
            region,
            keys,
            clock: Box::new(clock),
            environment: OnceCell::new(),
            credentials: Mutex::default(),
        }
    }

    /// The region for which requests are signed.
    ///
    /// # Errors
    /// There is none.
    pub async fn region(&self) -> Result<String, String> {
        match &self.region {
            Some(region) => Ok(region.clone()),
            None => {
                let found = self.environment().await.region().map(ToString::to_string);
                found.ok_or_else(|| "the broker has no AWS region".to_owned())
            }
        }
    }

    /// Adds the headers of a signature. The parameters of a query have to be sorted.
    ///
    /// # Errors
    /// There are no credentials.
    pub async fn sign(&self, request: &mut Request<Bytes>, service: &str) -> Result<(), String> {
        let region = self.region().await?;
        let credentials = self.credentials().await?;
        let header = |text: &str| {
            HeaderValue::from_str(text).map_err(|_| "the credentials for AWS are damaged")
        };
        let host = header(request.uri().authority().map_or("", |host| host.as_str()))?;
        let headers = request.headers_mut();
        headers.insert(HOST, host);
        headers.insert(
            sigv4::DATE_HEADER,
            header(&sigv4::format_time((self.clock)()))?,
        );
        if let Some(token) = credentials.session_token() {
            headers.insert("x-amz-security-token", header(token)?);
        }
        let headers = request.headers().iter();
        let headers: Vec<_> = headers
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        let signed = sigv4::Request {
            method: request.method().as_str(),
            path: request
                .uri()
                .path_and_query()
                .map_or("/", |path| path.as_str()),
            headers: &headers,
            body: request.body(),
        };
        let scope = sigv4::Scope {
            access_key: credentials.access_key_id(),
            region: &region,
            service,
        };
        let authorization = header(&sigv4::sign(signed, scope, credentials.secret_access_key()))?;
        request.headers_mut().insert(AUTHORIZATION, authorization);
        Ok(())
    }

    /// A token for a login at Amazon MSK.
    ///
    /// # Errors
    /// There are no credentials.
    pub async fn msk_token(&self) -> Result<String, String> {
        let region = self.region().await?;
        let found = self.credentials().await?;
        let keys = (
            found.access_key_id(),
            found.secret_access_key(),
            found.session_token(),
        );
        Ok(sigv4::msk_token(&region, keys, (self.clock)()))
    }

    async fn environment(&self) -> &SdkConfig {
        let load = async || {
            let client = Builder::new().tls_provider(Provider::Rustls(CryptoMode::AwsLc));
            let loader =
                aws_config::defaults(BehaviorVersion::latest()).http_client(client.build_https());
            match &self.region {
                // It is also that of STS, if the credentials come from there.
                Some(region) => loader.region(Region::new(region.clone())).load().await,
                None => loader.load().await,
            }
        };
        self.environment.get_or_init(load).await
    }

    async fn credentials(&self) -> Result<Credentials, String> {
        const NONE: &str = "there are no credentials for AWS";
        if let Some(keys) = &self.keys {
            return Ok(crate::client::credentials(keys));
        }
        let mut cache = self.credentials.lock().await;
        let now = (self.clock)();
        if let Some((result, _)) = cache.as_ref().filter(|(_, until)| now < *until) {
            return result.clone();
        }
        let provider = self
            .environment()
            .await
            .credentials_provider()
            .ok_or(NONE)?;
        let result = provider.provide_credentials().await.map_err(|error| {
            let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |cause| {
                cause.source()
            });
            format!("{NONE}: {}", causes.last().unwrap_or(&error))
        });
        let until = match &result {
            Ok(credentials) => {
                let expiry = credentials
                    .expiry()
                    .map(|at| at.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO));
                let expiry = expiry.and_then(|since| since.as_millis().try_into().ok());
                Timestamp(expiry.unwrap_or(i64::MAX)).min(now.plus_millis(CREDENTIALS_MS))
            }
            Err(_) => (self.clock)().plus_millis(FAILURE_MS),
        };
        cache.insert((result, until)).0.clone()
    }
}
