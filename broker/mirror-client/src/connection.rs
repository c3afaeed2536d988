//! One connection to a broker of the source: TLS, versions, login, and the id of its cluster.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use klamm_identity::secret::Secret;
use klamm_identity::stores::{KeySource, TrustSource};
use klamm_identity::tls::ClientTls;
use klamm_protocol::ApiKey;
use klamm_protocol::foreign::ForeignRequest;
use klamm_protocol::foreign::api_versions_request::ApiVersionsRequest;
use rustls::ClientConfig;
use rustls::time_provider::DefaultTimeProvider;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout};

use crate::error::printable;
use crate::login::Login;
use crate::metadata::{Operations, metadata_request};
use crate::socket::{Socket, on_socket_thread};
use crate::{Address, Environment, SourceError};

/// The client id of mirrors, which appears in the source's logs and quotas.
pub const CLIENT_ID: &str = "klamm-mirror";
/// How long connecting may take, with the login.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a response may take. A broker that throttles keeps it back for a while.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens connections.
pub(crate) struct Dialer {
    tls: Option<ClientTls>,
    /// Built from `tls` for the first connection.
    tls_config: OnceCell<Arc<ClientConfig>>,
    login: Option<Login>,
    cluster_id: Option<String>,
    opened_count: Cell<u64>,
}

impl Dialer {
    pub(crate) fn new(
        access: &SourceAccess,
        secrets: &SourceSecrets,
        cluster_id: Option<String>,
        environment: Environment,
    ) -> Result<Self, String> {
        let secret = |text: &Option<String>| text.clone().map(Secret::new);
        let keystore = match (secret(&secrets.key), secret(&access.certificate)) {
            (Some(key), Some(chain)) => Some(KeySource::Inline(key, chain)),
            (None, None) => None,
            _ => {
                return Err(
                    "a client certificate needs its key, and a key its certificate".to_owned(),
                );
            }
        };
        let tls = ClientTls {
            truststore: secret(&access.trusted).map(TrustSource::Inline),
            keystore,
            key_password: secret(&secrets.key_password),
            accepts_any_host: access.accepts_any_host,
        };
        Ok(Self {
            tls: access.tls.then_some(tls),
            tls_config: OnceCell::new(),
            login: Login::of(access, secrets, environment)?,
            cluster_id,
            opened_count: Cell::new(0),
        })
    }

    pub(crate) async fn connect(&self, address: &Address) -> Result<Connection, SourceError> {
        let timed_out = || {
            SourceError::Unreachable(
                address.clone(),
                format!("no answer within {CONNECT_TIMEOUT:?}"),
            )
        };
        match timeout(CONNECT_TIMEOUT, self.open(address))
            .await
            .map_err(|_| timed_out())?
        {
            Err(SourceError::Interrupted(address, reason)) => {
                let reason = format!(
                    "{reason}; are security.protocol and the login those of this listener?"
                );
                Err(SourceError::Unreachable(address, reason))
            }
            opened => opened,
        }
    }

    async fn open(&self, address: &Address) -> Result<Connection, SourceError> {
        let connecting = async { Socket::connect(address, self.tls_config().await?).await };
        let socket = connecting
            .await
            .map_err(|error| SourceError::Unreachable(address.clone(), error.to_string()))?;
        self.opened_count.set(self.opened_count.get() + 1);
        let mut connection = Connection {
            socket: Some(socket),
            address: address.clone(),
            number: self.opened_count.get(),
            versions: BTreeMap::from([(ApiVersionsRequest::API.code(), 0..=0)]),
            correlation_id: 0,
            expires: None,
        };
        let supported = connection.call(|_| ApiVersionsRequest::default()).await?;
        SourceError::check(supported.error_code, None)?;
        connection.versions.extend(
            supported
                .api_keys
                .iter()
                .map(|api| (api.api_key, api.min_version..=api.max_version)),
        );
        if let Some(login) = &self.login {
            let started_at = Instant::now();
            // A new connection replaces this one before the broker would close it.
            connection.expires = login
                .perform(&mut connection)
                .await?
                .map(|lifetime| started_at + lifetime.mul_f64(0.8));
        }
        self.check_cluster_id(&mut connection).await?;
        Ok(connection)
    }

    /// Refuses a broker of another cluster, which may have taken over the address.
    async fn check_cluster_id(&self, connection: &mut Connection) -> Result<(), SourceError> {
        let metadata = connection
            .call(|version| metadata_request(Some(&[]), version, Operations::Omit))
            .await?;
        let found = metadata.cluster_id.as_deref().unwrap_or_default();
        match &self.cluster_id {
            Some(expected) if *expected != printable(found) => Err(SourceError::OtherCluster(
                connection.address.clone(),
                printable(found),
            )),
            _ => Ok(()),
        }
    }

    /// Reading the system's certificates takes long, so it happens once, and on the sockets' thread.
    async fn tls_config(&self) -> io::Result<Option<Arc<ClientConfig>>> {
        let Some(tls) = &self.tls else {
            return Ok(None);
        };
        let build = || {
            let tls = tls.clone();
            on_socket_thread(async move {
                let system = || rustls_native_certs::load_native_certs().certs;
                let built = tls.build(
                    |_| Err(io::ErrorKind::Unsupported.into()),
                    system,
                    Arc::new(DefaultTimeProvider),
                );
                built
                    .map(Arc::new)
                    .map_err(|error| io::Error::other(error.to_string()))
            })
        };
        Ok(Some(self.tls_config.get_or_try_init(build).await?.clone()))
    }
}

/// A connection to one broker. After an error or a cancelled request it is no longer usable.
pub struct Connection {
    socket: Option<Socket>,
    address: Address,
    number: u64,
    /// The versions that the broker serves, by API.
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    correlation_id: i32,
    expires: Option<Instant>,
}

impl Connection {
    /// The address of the broker.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Distinguishes the connections of a [`Source`](crate::Source).
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Whether the connection is open, and its login is still valid.
    pub fn is_usable(&mut self) -> bool {
        self.expires.is_none_or(|end| Instant::now() < end)
            && self.socket.as_mut().is_some_and(Socket::is_quiet)
    }

    /// The highest version that both sides have.
    pub(crate) fn version<R: ForeignRequest>(&self) -> Result<i16, SourceError> {
        let supported = self.versions(R::API);
        let common = supported
            .and_then(|supported| R::SENT.rev().find(|version| supported.contains(version)));
        common.ok_or(SourceError::Unsupported(R::API))
    }

    /// Sends the request that `build` makes for the negotiated version.
    pub(crate) async fn call<R: ForeignRequest<Response: Send>>(
        &mut self,
        build: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, SourceError> {
        self.call_and_read(&[], build, |response| response).await
    }

    /// Like [`call`](Self::call), and lets `read` work on the response on the sockets' thread. The requests
    /// in `unanswered` are sent first.
    pub(crate) async fn call_and_read<R: ForeignRequest, T: Send + 'static>(
        &mut self,
        unanswered: &[R],
        build: impl FnOnce(i16) -> R,
        read: impl FnOnce(R::Response) -> T + Send + 'static,
    ) -> Result<T, SourceError> {
        let version = self.version::<R>()?;
        let id = self.next_correlation_id();
        let request = build(version);
        let requests = unanswered.iter().chain([&request]);
        let frames = encode_all(requests.map(|request| (request, id)), version)?;
        let decode = move |response| decode::<R>(response, version, id).map(read);
        self.exchange(frames, RESPONSE_TIMEOUT, decode).await
    }

    /// Sends all requests at once, and returns a result for each. The responses must fit into the socket's buffers,
    /// because none is read until all requests are sent.
    pub(crate) async fn call_all<R: ForeignRequest<Response: Send>>(
        &mut self,
        requests: &[R],
    ) -> Result<Vec<Result<R::Response, SourceError>>, SourceError> {
        let version = self.version::<R>()?;
        let ids = Vec::from_iter(requests.iter().map(|_| self.next_correlation_id()));
        let mut unsent = encode_all(requests.iter().zip(ids.iter().copied()), version)?;
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let mut results = Vec::new();
        for id in ids {
            let time_left = deadline.saturating_duration_since(Instant::now());
            let decode = move |response| decode::<R>(response, version, id);
            // A failure closes the socket, so all later requests count as interrupted.
            results.push(
                self.exchange(std::mem::take(&mut unsent), time_left, decode)
                    .await,
            );
        }
        Ok(results)
    }

    fn next_correlation_id(&mut self) -> i32 {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        self.correlation_id
    }

    /// The versions in which the broker serves an API.
    pub(crate) fn versions(&self, api: ApiKey) -> Option<RangeInclusive<i16>> {
        self.versions.get(&api.code()).cloned()
    }

    /// Sends a frame, and lets `decode` work on the response on the sockets' thread.
    pub(crate) async fn exchange<T: Send + 'static>(
        &mut self,
        frame: Bytes,
        time_limit: Duration,
        decode: impl FnOnce(Bytes) -> Result<T, SourceError> + Send + 'static,
    ) -> Result<T, SourceError> {
        let interrupted = |reason: String| SourceError::Interrupted(self.address.clone(), reason);
        // The socket is put back only after a complete response, so no later request can read this one's.
        let socket = self
            .socket
            .take()
            .ok_or_else(|| interrupted("the connection is closed".to_owned()))?;
        let exchanged = timeout(time_limit, socket.exchange(frame, decode))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let (socket, decoded) = exchanged.map_err(|error| interrupted(error.to_string()))?;
        let response = decoded?;
        self.socket = Some(socket);
        Ok(response)
    }
}

/// Encodes requests with their correlation ids, one after the other.
fn encode_all<'a, R: ForeignRequest + 'a>(
    requests: impl Iterator<Item = (&'a R, i32)>,
    version: i16,
) -> Result<Bytes, SourceError> {
    let frames = requests.map(|(request, id)| request.frame(version, id, CLIENT_ID));
    let mut frames = frames.collect::<Result<Vec<_>, _>>().map_err(|error| {
        SourceError::Malformed(format!("it cannot be repeated in a request: {error}"))
    })?;
    Ok(match frames.len() {
        1 => frames.remove(0),
        _ => frames.concat().into(),
    })
}

fn decode<R: ForeignRequest>(
    response: Bytes,
    version: i16,
    id: i32,
) -> Result<R::Response, SourceError> {
    R::checked_response(response, version, id)
        .map_err(|error| SourceError::Malformed(format!("{} {version}: {error}", R::API)))
}
