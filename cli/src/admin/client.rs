//! The HTTP client for the admin port and the HTTP API, with its options. Both take the same logins.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use ureq::Body;
use ureq::http::header::AUTHORIZATION;
use ureq::http::{Response, StatusCode};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector as _, TcpConnector};

use super::login::Properties;
use super::tls::TlsConnector;
use crate::connection::{BOOTSTRAP_ALIASES, ClientFile, Connection, duration, pair};
use crate::error::CliError;
use crate::output::{Output, note};

/// The size of a connection's buffers, and so the limit for a line of the header.
const BUFFER_BYTES: usize = 16 << 10;
/// How a port with TLS begins its response to a request without.
const NEEDS_TLS: &str = "this port has TLS";

/// Options of every command that uses HTTP.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "The brokers")]
pub(crate) struct HttpOptions {
    /// Address of a broker for Kafka's clients as HOST:PORT, or several separated by commas. The other ports are
    /// discovered through it
    #[arg(
        short,
        long,
        aliases = BOOTSTRAP_ALIASES,
        global = true,
        value_name = "HOST:PORT",
        env = "KLAMM_BOOTSTRAP"
    )]
    pub(super) bootstrap: Option<String>,
    /// A file of client properties with user, password and certificates, with the names of librdkafka or
    /// of Kafka's Java tools
    #[arg(
        short = 'F',
        long,
        visible_alias = "command-config",
        global = true,
        value_name = "FILE",
        env = "KLAMM_CLIENT_CONFIG"
    )]
    pub(super) client_config: Option<PathBuf>,
    /// A client property; repeatable, and overrides the file
    #[arg(short = 'X', long = "command-property", global = true, value_name = "KEY=VALUE", value_parser = pair)]
    pub(super) property: Vec<(String, String)>,
    /// Longest wait for an answer, such as 10s or 2m
    #[arg(long, global = true, value_name = "TIME", default_value = "15s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Output for people (table), or one JSON object per line for programs (json)
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    pub(crate) output: Output,
}

impl HttpOptions {
    /// The same options for Kafka's protocol.
    pub(crate) fn connection(&self) -> Connection {
        let file = self.client_config.clone();
        let property = self.property.clone();
        Connection::from_properties(Vec::new(), self.timeout).for_other_cluster(
            self.bootstrap.clone(),
            file,
            property,
        )
    }
}

/// The HTTP client, with the properties for logins.
#[derive(Clone)]
pub(crate) struct Client {
    agent: ureq::Agent,
    pub(super) properties: Properties,
}

/// The response to a request, or the transport error.
pub(crate) type HttpResult = Result<Response<Body>, ureq::Error>;

impl Client {
    /// A client for these ports. `timeout` limits a whole request, including its response.
    pub(crate) fn new(
        options: &HttpOptions,
        ports: &[String],
        timeout: Option<Duration>,
    ) -> Result<Self, CliError> {
        let file = ClientFile::read(options.client_config.as_deref())?;
        let has_tls = ports.iter().any(|port| port.starts_with("https://"));
        if has_tls {
            file.check_tls()?;
        }
        // An unusable login is only a warning, because the port may not need one.
        file.errors().for_each(|error| note(error));
        let pairs = file.properties.into_iter().chain(options.property.clone());
        Self::with(Properties(pairs.collect()), has_tls, timeout)
    }

    /// A client without a login that trusts only the certificates in the file `ca`.
    pub(crate) fn trusting(ca: &Path, timeout: Duration) -> Result<Self, CliError> {
        let trust = ("ssl.ca.location".to_owned(), ca.display().to_string());
        Self::with(Properties(vec![trust]), true, Some(timeout))
    }

    /// A client with the certificates of a file that has been read already.
    pub(crate) fn of_file(
        file: &ClientFile,
        has_tls: bool,
        timeout: Duration,
    ) -> Result<Self, CliError> {
        let properties = Properties(file.properties.clone().into_iter().collect());
        Self::with(properties, has_tls, Some(timeout))
    }

    fn with(
        properties: Properties,
        has_tls: bool,
        timeout: Option<Duration>,
    ) -> Result<Self, CliError> {
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            // Each request fills new buffers with zeros. With the default of 128 KiB, a command
            // that waits takes a processor from the broker for 3 ms, five times a second.
            .input_buffer_size(BUFFER_BYTES)
            .output_buffer_size(BUFFER_BYTES)
            .timeout_global(timeout)
            .build();
        let agent = match has_tls {
            false => config.into(),
            true => {
                let connector =
                    ().chain(ConnectProxyConnector::default())
                        .chain(TcpConnector::default());
                let connector = connector.chain(TlsConnector(Arc::new(properties.tls()?)));
                ureq::Agent::with_parts(config, connector, DefaultResolver::default())
            }
        };
        Ok(Self { agent, properties })
    }

    pub(crate) fn get(&self, port: &str, path: &str) -> HttpResult {
        self.with_any_scheme(port, path, |client, url| {
            client.log_in(client.agent.get(url), url).call()
        })
    }

    pub(crate) fn get_with_token(&self, url: &str, token: &str) -> HttpResult {
        let request = self.agent.get(url);
        request
            .header(AUTHORIZATION, format!("Bearer {token}"))
            .call()
    }

    pub(super) fn post(&self, port: &str, path: &str, body: &str) -> HttpResult {
        self.with_any_scheme(port, path, |client, url| {
            client.log_in(client.agent.post(url), url).send(body)
        })
    }

    /// Sends a request. If `port` has no scheme and asks for TLS, it has done nothing, and gets the request again.
    pub(super) fn with_any_scheme(
        &self,
        port: &str,
        path: &str,
        send: impl Fn(&Self, &str) -> HttpResult,
    ) -> HttpResult {
        let response = send(self, &url(port, path))?;
        if port.contains("://") || response.status() != StatusCode::BAD_REQUEST {
            return Ok(response);
        }
        let (head, mut body) = response.into_parts();
        let text = body.read_to_vec()?;
        if !text.starts_with(NEEDS_TLS.as_bytes()) {
            return Ok(Response::from_parts(head, Body::builder().data(text)));
        }
        let timeout = self.agent.config().timeouts().global;
        let with_tls = Self::with(self.properties.clone(), true, timeout)
            .map_err(|error| std::io::Error::other(error.to_string()))?;
        send(&with_tls, &format!("https://{port}{path}"))
    }

    /// Sends a request as it is, without adding a login.
    pub(crate) fn run(
        &self,
        request: ureq::http::request::Builder,
        body: impl ureq::AsSendBody,
    ) -> HttpResult {
        self.agent.run(request.body(body)?)
    }

    /// Whether the user has a password that cannot be sent to this port.
    pub(super) fn withholds_password(&self, port: &str) -> bool {
        let has_login = |url: &str| self.properties.authorization(url).is_some();
        has_login("https://any") && !has_login(&url(port, "/"))
    }

    /// Adds name and password to a request, if there are any.
    fn log_in<B>(&self, request: ureq::RequestBuilder<B>, url: &str) -> ureq::RequestBuilder<B> {
        match self.properties.authorization(url) {
            Some(login) => request.header(AUTHORIZATION, login),
            None => request,
        }
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

/// The URL of a path on a port, which is `HOST:PORT` or a URL itself.
pub(super) fn url(port: &str, path: &str) -> String {
    match port.contains("://") {
        true => format!("{}{path}", port.trim_end_matches('/')),
        false => format!("http://{port}{path}"),
    }
}

/// A path with parameters, whose values may contain any character.
pub(crate) fn with_query<'a>(
    path: &str,
    parameters: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> String {
    let parameters = parameters.into_iter();
    let pairs = parameters.map(|(name, value)| format!("{name}={}", percent_encoded(value)));
    format!("{path}?{}", pairs.collect::<Vec<_>>().join("&"))
}

/// Percent-encodes a segment of a path, or the value of a parameter.
pub(crate) fn percent_encoded(text: &str) -> PercentEncode<'_> {
    const ENCODED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ENCODED)
}
