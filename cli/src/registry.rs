//! A client for schema registries with Confluent's API: the one in Klamm's brokers, or any other.
//!
//! [`RegistryOptions`] finds the registry, [`server`] has its addresses and logins, and [`schemas`] and [`subjects`]
//! read from it.
//!
//! Invariant: no message contains a password, even one that is part of a URL.

mod options;
mod schemas;
mod server;
mod subjects;

use std::cell::Cell;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::header::{AUTHORIZATION, CONTENT_TYPE};
use ureq::http::{Method, Request, StatusCode};

pub(crate) use self::options::RegistryOptions;
pub(crate) use self::schemas::{SchemaBody, subject_path, version_path};
use self::server::Server;
pub(crate) use self::subjects::{
    StoredVersion, Visibility, parse_subject, parse_subject_version, parse_version, setting_path,
};
use crate::admin::{Client, describe_http_error};
use crate::clock::{self, Deadline};
use crate::error::{CliError, FAILED, UNREACHABLE};
use crate::output::printable;

/// Limit for the size of a response.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
/// The pause before a busy registry is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The servers of one registry.
pub(crate) struct RegistryClient {
    http: Client,
    /// At least one.
    servers: Vec<Server>,
    /// The index of the server that answered last.
    current: Cell<usize>,
    timeout: Duration,
    /// What to do if the registry asks for a login.
    login_hint: &'static str,
}

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("no schema registry answers at {url}: {why}")]
    Unreachable { url: String, why: String },
    /// A leader is missing, or a rate limit is reached.
    #[error("the schema registry at {url} cannot answer now: {why}")]
    Busy { url: String, why: String },
    #[error("the schema registry at {url} refuses: {message}")]
    Refused {
        url: String,
        status: StatusCode,
        /// The API's `error_code`; `None` if the response has none, like that of a proxy.
        code: Option<u32>,
        message: String,
    },
    #[error("{url} does not answer like a schema registry: {why}")]
    Malformed { url: String, why: String },
}

impl RegistryError {
    /// Whether the registry says that a subject, version, schema or setting does not exist. The status does not tell:
    /// any web server answers 404.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(
            self,
            Self::Refused {
                code: Some(40401..=40403 | 40408 | 40409),
                ..
            }
        )
    }

    /// Whether the server lacks the route, as older and other registries do.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(self, Self::Refused { status, .. } if matches!(status.as_u16(), 404 | 405 | 501))
    }
}

impl From<RegistryError> for CliError {
    fn from(error: RegistryError) -> Self {
        let code = match error {
            RegistryError::Unreachable { .. } | RegistryError::Busy { .. } => UNREACHABLE,
            RegistryError::Refused { .. } | RegistryError::Malformed { .. } => FAILED,
        };
        Self::rejected(code, error.to_string())
    }
}

#[derive(Default, Deserialize)]
struct ErrorBody {
    error_code: Option<u32>,
    message: Option<String>,
}

impl RegistryClient {
    /// The address of the server that answered last, without a login.
    pub(crate) fn url(&self) -> &str {
        &self.servers[self.current.get()].url
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        self.request(&Method::GET, path, None)
    }

    /// Like [`get`](Self::get), but `None` if the registry says that nothing is there.
    pub(crate) fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, RegistryError> {
        match self.get(path) {
            Err(error) if error.is_not_found() => Ok(None),
            response => response.map(Some),
        }
    }

    pub(crate) fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &Value,
    ) -> Result<T, RegistryError> {
        self.request(&Method::POST, path, Some(body))
    }

    pub(crate) fn put(&self, path: &str, body: &Value) -> Result<(), RegistryError> {
        self.request::<Value>(&Method::PUT, path, Some(body))
            .map(drop)
    }

    pub(crate) fn delete<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        self.request(&Method::DELETE, path, None)
    }

    /// Tries the servers in turn, and again until the timeout while one of them is busy. So a request must do no harm
    /// if it arrives twice.
    fn request<T: DeserializeOwned>(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, RegistryError> {
        let deadline = Deadline::after(self.timeout);
        loop {
            let mut busy = None;
            let mut unreachable = None;
            for _ in &self.servers {
                match self.request_once(method, path, body) {
                    Ok(body) => {
                        return serde_json::from_slice(&body)
                            .map_err(|error| self.malformed(&error.to_string()));
                    }
                    Err(error @ RegistryError::Busy { .. }) => busy = Some(error),
                    Err(error @ RegistryError::Unreachable { .. }) => unreachable = Some(error),
                    Err(error) => return Err(error),
                }
                self.current
                    .set((self.current.get() + 1) % self.servers.len());
            }
            if busy.is_none() || deadline.has_passed() {
                return Err(busy.or(unreachable).expect("there is a server"));
            }
            clock::sleep(RETRY_INTERVAL);
        }
    }

    fn request_once(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Vec<u8>, RegistryError> {
        let server = &self.servers[self.current.get()];
        let unreachable = |error: ureq::Error| RegistryError::Unreachable {
            url: server.url.clone(),
            why: describe_http_error(&error),
        };
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", server.url));
        if let Some(authorization) = &server.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let response = match body {
            Some(body) => {
                let request =
                    request.header(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json");
                self.http.run(request, body.to_string())
            }
            None => self.http.run(request, ()),
        };
        let mut response = response.map_err(unreachable)?;
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX);
        let body = body.read_to_vec().map_err(unreachable)?;
        match response.status() {
            status if status.is_success() => Ok(body),
            status => Err(self.refusal(status, &body)),
        }
    }

    fn refusal(&self, status: StatusCode, body: &[u8]) -> RegistryError {
        let url = self.url().to_owned();
        let body: ErrorBody = serde_json::from_slice(body).unwrap_or_default();
        let message = match (status, body.message) {
            // The server's own text could repeat the login.
            (StatusCode::UNAUTHORIZED, _) => {
                format!("the login is missing or wrong\n{}", self.login_hint)
            }
            (_, Some(message)) => printable(&message),
            (StatusCode::NOT_FOUND, None) => {
                format!("status {status}; is this the registry's port?")
            }
            (_, None) => format!("status {status}"),
        };
        let code = body.error_code;
        if matches!(status.as_u16(), 429 | 502..=504) || matches!(code, Some(50001..=50005)) {
            return RegistryError::Busy { url, why: message };
        }
        RegistryError::Refused {
            url,
            status,
            code,
            message,
        }
    }

    fn malformed(&self, why: &str) -> RegistryError {
        RegistryError::Malformed {
            url: self.url().to_owned(),
            why: printable(why),
        }
    }
}
