//! The gateway's thread: accepts connections, and passes each request to the service of its path.
//!
//! Invariant: the number of connections is bounded. At the limit, connections without an identified user are closed
//! first.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::TcpListener;
use std::os::fd::AsFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::server::conn::http1;
use hyper::{Method, Request, StatusCode, Version};
use hyper_util::rt::TokioTimer;
use klamm_client::Pool;
use klamm_data_plane::background;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::net::handshakes::TlsListener;
use klamm_data_plane::tasks::AbortOnDrop;
use klamm_http::login::Anonymous;
use klamm_http::response::{self, Response};
use klamm_http::{
    AcceptedConnection, ConnectionError, NEEDS_HTTPS, Peer, Rejection, Socket, WebGuard, proxy,
};
use klamm_metadata::acl;
use klamm_registry_service::RegistryHandle;
use klamm_search::Schemas;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Semaphore};
use tokio::task::LocalSet;

use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::host::Host;
use crate::{api, assets, registry, search};

/// The limit on concurrent connections to the console. A browser opens up to six.
const CONSOLE_CONNECTIONS_MAX: usize = 128;
/// The limit for the schema registry. Each producer and consumer that starts keeps one open for a while.
const REGISTRY_CONNECTIONS_MAX: usize = 2048;
/// How long the TLS handshake may take.
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);
/// How long a connection may wait for the head of its next request. Proxies have to close theirs
/// first, or a request may meet a connection that is just ending; most do so after a minute.
const IDLE_TIME: Duration = Duration::from_secs(120);
/// The longest head of a request. Hyper limits its target to 64 KiB.
const HEAD_BYTES_MAX: usize = 128 << 10;
/// How long accepting pauses when the process has no file descriptor left.
const ACCEPT_ERROR_PAUSE: Duration = Duration::from_millis(100);
/// The name of the gateway's Kafka requests in logs and quotas.
const CLIENT_ID: &str = "klamm-console";
/// Connections to one broker that are kept for later requests.
const IDLE_CONNECTIONS_MAX: usize = 4;
/// Threads that search records.
const SEARCH_THREADS: usize = 2;

/// Headers of every response. They let pages run only our own scripts, and keep other sites from
/// embedding a response.
const SECURITY_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// The configuration of the gateway.
pub struct Config {
    /// The port of the console.
    pub console_port: Port,
    /// The port of the schema registry.
    pub registry_port: Port,
    /// The names under which browsers may open the console without TLS.
    pub hosts: Vec<String>,
    /// Which clients are served without a login.
    pub anonymous: Anonymous,
    /// Whether a listener for Kafka clients has logins.
    pub has_sasl: bool,
    /// The proxies whose `X-Forwarded-` headers are trusted.
    pub trusted_proxies: Vec<acl::Host>,
    /// The schemas with which searches decode records.
    pub schemas: Arc<dyn Schemas>,
    /// The built-in schema registry.
    pub registry: RegistryHandle,
    /// The broker's clock.
    pub clock: Clock,
}

/// The sockets of a port, which has none if it is closed.
pub struct Port {
    /// The sockets, which must not block.
    pub listeners: Vec<TcpListener>,
    /// `None` for plaintext.
    pub tls: Option<Arc<TlsListener>>,
}

/// Starts the thread, which runs until the process ends. It has normal priority, because producers wait for the
/// registry's port. Searches and other slow work run on threads of low priority.
#[expect(clippy::disallowed_methods, reason = "no simulation runs the gateway")]
pub fn start(config: Config, host: Box<dyn Host>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .thread_name("klamm-search")
        .max_blocking_threads(SEARCH_THREADS)
        .on_thread_start(background::lower_priority)
        .build()?;
    let register = |listeners: Vec<TcpListener>| {
        let _runtime = runtime.enter();
        let listeners = listeners.into_iter().map(tokio::net::TcpListener::from_std);
        listeners.collect::<io::Result<Vec<_>>>()
    };
    let console_listeners = register(config.console_port.listeners)?;
    let registry_listeners = register(config.registry_port.listeners)?;
    let thread = std::thread::Builder::new().name("klamm-gateway".to_owned());
    thread.spawn(move || {
        let host: Rc<dyn Host> = host.into();
        let gateway = Rc::new(Gateway {
            pool: Rc::new(Pool::new(host.clone(), CLIENT_ID, IDLE_CONNECTIONS_MAX)),
            host,
            clock: config.clock,
            schemas: config.schemas,
            registry: config.registry,
            anonymous: config.anonymous,
            has_sasl: config.has_sasl,
            sessions: RefCell::default(),
            large_record: Mutex::default(),
            large_schemas: Semaphore::new(registry::LARGE_BODIES_MAX),
            searches: Arc::new(Semaphore::new(search::RUNNING_MAX)),
        });
        let serve = async |site, listeners: Vec<_>, tls| {
            let server = Rc::new(Server {
                site,
                gateway: gateway.clone(),
                guard: WebGuard::new(config.hosts.clone()),
                trusted_proxies: config.trusted_proxies.clone(),
                tls,
                open: RefCell::default(),
            });
            join_all(listeners.iter().map(|listener| accept(&server, listener))).await
        };
        let console = serve(Site::Console, console_listeners, config.console_port.tls);
        let registry = serve(Site::Registry, registry_listeners, config.registry_port.tls);
        LocalSet::new().block_on(&runtime, async {
            tokio::join!(console, registry, gateway.pool.close_idle())
        });
    })?;
    Ok(())
}

/// What a port serves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Site {
    Console,
    Registry,
}

/// State that all connections of a port share.
struct Server {
    site: Site,
    gateway: Rc<Gateway>,
    guard: WebGuard,
    trusted_proxies: Vec<acl::Host>,
    tls: Option<Arc<TlsListener>>,
    /// Oldest first.
    open: RefCell<Vec<Connection>>,
}

struct Connection {
    task: AbortOnDrop<()>,
    /// Whether the caller of any request on this connection has been identified.
    has_user: Rc<Cell<bool>>,
}

async fn accept(server: &Rc<Server>, listener: &tokio::net::TcpListener) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => server.admit(stream),
            Err(error) => {
                tracing::debug!(%error, "an HTTP port cannot accept connections");
                tokio::time::sleep(ACCEPT_ERROR_PAUSE).await;
            }
        }
    }
}

impl Server {
    fn admit(self: &Rc<Self>, stream: TcpStream) {
        let mut open = self.open.borrow_mut();
        open.retain(|connection| !connection.task.0.is_finished());
        let connections_max = match self.site {
            Site::Console => CONSOLE_CONNECTIONS_MAX,
            Site::Registry => REGISTRY_CONNECTIONS_MAX,
        };
        if open.len() >= connections_max {
            let unidentified = open
                .iter()
                .position(|connection| !connection.has_user.get());
            open.remove(unidentified.unwrap_or(0));
        }
        let has_user = Rc::new(Cell::new(false));
        let server = self.clone();
        let task_has_user = has_user.clone();
        // Not spawned with `tasks`: a panic here must not end the process.
        let task = AbortOnDrop(tokio::task::spawn_local(async move {
            if let Err(error) = server.serve(stream, &task_has_user).await {
                tracing::debug!(%error, "an HTTP connection has ended");
            }
        }));
        open.push(Connection { task, has_user });
    }

    async fn serve(&self, stream: TcpStream, has_user: &Cell<bool>) -> Result<(), ConnectionError> {
        let tcp = stream.as_fd().try_clone_to_owned()?;
        let tcp = SockRef::from(&tcp);
        let accepting = klamm_http::accept(stream, self.tls.as_deref());
        let accepted = tokio::time::timeout(HANDSHAKE_TIME, accepting).await;
        match accepted.map_err(io::Error::from)?? {
            AcceptedConnection::Ready(socket, peer) => {
                serve_requests(socket, |request| {
                    // In HTTP/1.0, which nginx uses by default, a stream ends when its connection closes. Only a
                    // TCP reset tells the client that the stream is incomplete. With a linger time of 0, the kernel
                    // sends a reset however the socket is closed, even if the process is killed.
                    if request.version() == Version::HTTP_10 {
                        tcp.set_linger(Some(Duration::ZERO)).ok();
                    }
                    self.respond(request, &peer, has_user)
                })
                .await?;
                // The response is complete, so close without a reset.
                Ok(tcp.set_linger(None)?)
            }
            AcceptedConnection::WithoutTls(socket) => {
                let refusal =
                    || response::whole(StatusCode::BAD_REQUEST, "text/plain", NEEDS_HTTPS);
                serve_requests(socket, async |_| refusal()).await
            }
        }
    }

    async fn respond(
        &self,
        request: Request<Incoming>,
        peer: &Peer,
        has_user: &Cell<bool>,
    ) -> Response {
        let is_browser = proxy::is_browser(request.headers());
        let mut response = match (self.route(request, peer, has_user).await, self.site) {
            (Ok(response), _) => response,
            (Err(error), Site::Console) => error.response(),
            (Err(error), Site::Registry) => registry::refusal(&error),
        };
        // Some programs send their password only when asked for it. A browser would open a
        // dialog of its own, and then add the password to all requests for this port.
        if response.status() == StatusCode::UNAUTHORIZED && !is_browser {
            response::ask_for_login(&mut response);
        }
        response
    }

    async fn route(
        &self,
        request: Request<Incoming>,
        peer: &Peer,
        has_user: &Cell<bool>,
    ) -> Result<Response, ApiError> {
        let headers = request.headers();
        let peer = proxy::client(peer, headers, &self.trusted_proxies);
        let peer = &peer.map_err(|error| ApiError::Malformed(error.to_string()))?;
        // Without TLS, check `Host` on every interface: browsers also reach ports that are not on loopback, such as
        // a container's. With TLS, the certificate decides which names are ours. Programs may call the registry by any name.
        let checks_host =
            !peer.has_tls && (self.site == Site::Console || registry::may_be_from_page(headers));
        self.guard
            .check(headers, checks_host)
            .map_err(|rejection| ApiError::Forbidden(explain(rejection)))?;
        if self.site == Site::Registry {
            return registry::respond(&self.gateway, peer, request, has_user).await;
        }
        if request.uri().path().starts_with(api::PREFIX) {
            return api::respond(&self.gateway, peer, request, has_user).await;
        }
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        match assets::serve(request.uri().path(), headers) {
            Some(file) if is_read => Ok(file),
            Some(_) => Err(ApiError::Method("GET, HEAD".to_owned())),
            None => Err(api::no_such_path()),
        }
    }
}

/// Passes each request to `respond`, and sends its response.
async fn serve_requests<F: Future<Output = Response>>(
    socket: impl Socket,
    respond: impl Fn(Request<Incoming>) -> F,
) -> Result<(), ConnectionError> {
    let mut limits = http1::Builder::new();
    limits
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIME)
        .max_buf_size(HEAD_BYTES_MAX);
    klamm_http::serve(&limits, socket, |request| {
        respond(request).map(add_security_headers)
    })
    .await
}

fn explain(rejection: Rejection) -> String {
    match rejection {
        Rejection::ForeignHost(host) => format!(
            "this broker does not know the name in the address: use its IP address, or add the name \
             to klamm.http.host.names host={host:?}"
        ),
        Rejection::ForeignOrigin(_) => {
            format!("{rejection}; a proxy has to pass the header Host on unchanged")
        }
    }
}

fn add_security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in SECURITY_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let no_store = HeaderValue::from_static("no-store");
    headers.entry(CACHE_CONTROL).or_insert(no_store);
    response
}
