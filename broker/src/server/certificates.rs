//! The keys and certificates of TLS listeners: loaded at start, and again when a file changes.
//!
//! A new file takes effect for new connections, and only if everything in it is valid, including the dates of new
//! certificates. Otherwise the listener keeps the old certificate, and its status reports the problem.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::net::handshakes::{Identify, TlsListener};
use klamm_identity::certificate::{self, Certificate};
use klamm_identity::keystore;
use klamm_identity::mapping::MappingRules;
use klamm_identity::stores::{self, StoreError, TrustSource};
use klamm_identity::tls::{ClientAuth, ClientTlsError, ServerTls, TlsError};
use klamm_maintenance::operations::CertificateState;
use klamm_model::{Principal, Timestamp};
use klamm_settings::{BrokerConfig, Listener, OWN_PORTS, TlsConfig, read_store};
use rustls::ServerConfig;
use rustls::time_provider::DefaultTimeProvider;

use super::ServeError;
use crate::broker::Broker;

/// How often to check whether a file has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Why a listener has no certificate.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A keystore, truststore or revocation list cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Key, certificates and settings do not work together.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A new certificate has expired, or is not valid yet.
    #[error(transparent)]
    Dates(#[from] certificate::CertificateError),
    /// Clients that accept the certificate in use would refuse the new one.
    #[error(
        "unlike the one in use, the certificate is not for the advertised host: restart the broker if that is intended host={0}"
    )]
    Host(String),
    /// The stores for the identity provider cannot be used.
    #[error("{0} in=oauthbearer.sasl.jaas.config")]
    OfProvider(#[from] ClientTlsError),
}

const REVOCATIONS: &str = "klamm.ssl.crl.location";

/// A TLS listener whose files are watched.
struct WatchedListener {
    state: CertificateState,
    config: TlsConfig,
    listener: Arc<TlsListener>,
    stamps: Vec<Stamp>,
    /// The certificates in use.
    own: Vec<Certificate>,
    /// The advertised host, if the certificate in use is for it.
    host: Option<String>,
    /// When to read the files again, because their certificate is not valid yet.
    retry_at: Option<Timestamp>,
}

/// The TLS configurations of the listeners that have one.
pub(super) struct TlsListeners {
    /// In the order of the listeners for clients.
    pub(super) of_clients: Vec<Option<Arc<TlsListener>>>,
    /// In the order of [`OWN_PORTS`].
    of_ports: Vec<Option<Arc<TlsListener>>>,
}

impl TlsListeners {
    /// The configuration of one of [`OWN_PORTS`].
    pub(super) fn of_port(&self, name: &str) -> Option<Arc<TlsListener>> {
        let index = OWN_PORTS.iter().position(|port| *port == name)?;
        self.of_ports[index].clone()
    }
}

/// The certificates of all listeners.
pub(super) struct Certificates(Vec<WatchedListener>);

impl Certificates {
    /// Loads the certificates of all listeners that have TLS.
    pub(super) fn load(config: &BrokerConfig) -> Result<(Self, TlsListeners), ServeError> {
        for listener in &config.listeners {
            check_provider(listener).map_err(|error| ServeError::Certificate {
                listener: listener.name.clone(),
                error,
            })?;
        }
        let mut watched = Vec::new();
        let mut open = |name: &str, host: Option<&str>, tls: Option<&TlsConfig>, has_logins| {
            let opened = tls.map(|tls| WatchedListener::open(name, host, tls.clone(), has_logins));
            let opened = opened.transpose();
            let opened = opened.map_err(|error| ServeError::Certificate {
                listener: name.to_owned(),
                error,
            })?;
            let listener = opened.as_ref().map(|opened| opened.listener.clone());
            watched.extend(opened);
            Ok::<_, ServeError>(listener)
        };
        let of_clients = config.listeners.iter().map(
            |Listener {
                 name,
                 advertised_host,
                 security,
                 ..
             }| {
                open(
                    name,
                    Some(advertised_host),
                    security.tls.as_ref(),
                    security.sasl.is_some(),
                )
            },
        );
        let of_clients = of_clients.collect::<Result<_, _>>()?;
        let of_ports = OWN_PORTS
            .iter()
            .map(|port| open(port, None, config.tls_of_port(port), false));
        let of_ports = of_ports.collect::<Result<_, _>>()?;
        Ok((
            Self(watched),
            TlsListeners {
                of_clients,
                of_ports,
            },
        ))
    }

    /// Checks the files for changes periodically.
    pub(super) async fn watch(mut self, broker: Rc<Broker>) {
        for watched in &self.0 {
            let now = broker.shard.clock.wall();
            if let Err(error) = watched.own.iter().try_for_each(|own| own.check_dates(now)) {
                tracing::error!(listener = watched.state.listener, %error, "clients will refuse the certificate");
            }
        }
        while !self.0.is_empty() {
            let states = self.0.iter().map(|watched| watched.state.clone());
            broker.operations.certificates.replace(states.collect());
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.follow(&broker.shard.config());
            let now = broker.shard.clock.wall();
            let check = move || {
                self.0.iter_mut().for_each(|watched| watched.refresh(now));
                self
            };
            self = broker.shard.background.run(check).await;
        }
    }
}

impl Certificates {
    /// Applies the changes made by `AlterConfigs`, such as a new path of a keystore.
    fn follow(&mut self, config: &BrokerConfig) {
        for watched in &mut self.0 {
            let mut listeners = config.listeners.iter();
            let own = listeners.find(|listener| listener.name == watched.state.listener);
            let tls = match own {
                Some(listener) => listener.security.tls.as_ref(),
                None => config.tls_of_port(&watched.state.listener),
            };
            if let Some(tls) = tls.filter(|tls| **tls != watched.config) {
                watched.config = tls.clone();
                watched.stamps.clear();
            }
        }
    }
}

impl WatchedListener {
    /// `has_logins` says that clients get their name when they log in, and not from a certificate.
    fn open(
        listener: &str,
        host: Option<&str>,
        config: TlsConfig,
        has_logins: bool,
    ) -> Result<Self, CertificateError> {
        let stamps = stamps(&config);
        let LoadedTls {
            tls,
            own,
            is_for_host,
        } = build(listener, host, &config)?;
        let identify: Identify = match has_logins {
            true => Box::new(|_| Ok(Principal::anonymous())),
            false => {
                let rules = MappingRules::parse(&config.mapping_rules);
                let rules = rules.expect("the settings have been checked");
                Box::new(move |chain| rules.principal(chain).map_err(|error| error.to_string()))
            }
        };
        Ok(Self {
            state: state_of(listener, &own),
            config,
            listener: Arc::new(TlsListener::new(tls, identify)),
            stamps,
            own,
            host: host.filter(|_| is_for_host).map(str::to_owned),
            retry_at: None,
        })
    }

    /// Loads the files again if one of them has changed.
    fn refresh(&mut self, now: Timestamp) {
        let stamps = stamps(&self.config);
        if stamps == self.stamps && self.retry_at.is_none_or(|at| now < at) {
            return;
        }
        // A failed load is not retried until a file changes again, so the error is not logged repeatedly.
        self.stamps = stamps;
        self.retry_at = None;
        let result = self.replace(now);
        self.state.is_outdated = result.is_err();
        let listener = &self.state.listener;
        match result {
            Ok(()) => tracing::info!(listener, "new connections use the changed certificates"),
            Err(error) => {
                tracing::error!(listener, %error, "the changed certificates cannot be used; the listener keeps the old ones");
            }
        }
    }

    fn replace(&mut self, now: Timestamp) -> Result<(), CertificateError> {
        let LoadedTls {
            tls,
            own,
            is_for_host,
        } = build(&self.state.listener, self.host.as_deref(), &self.config)?;
        if let Some(host) = self.host.clone().filter(|_| !is_for_host) {
            return Err(CertificateError::Host(host));
        }
        // A certificate that has expired while in use must not prevent loading a new truststore.
        for new in own
            .iter()
            .filter(|certificate| !self.own.contains(certificate))
        {
            self.retry_at = Some(new.not_before).filter(|at| now < *at);
            new.check_dates(now)?;
        }
        self.listener.replace(tls);
        self.state = state_of(&self.state.listener, &own);
        self.own = own;
        Ok(())
    }
}

/// The state of a listener, by the first of its certificates that expires.
fn state_of(listener: &str, own: &[Certificate]) -> CertificateState {
    let first = own.iter().min_by_key(|certificate| certificate.not_after);
    let first = first.expect("a listener has a certificate, which was parsed before");
    CertificateState::new(listener, first)
}

/// A listener's TLS configuration, and facts about its keystore.
struct LoadedTls {
    tls: Arc<ServerConfig>,
    /// The certificates of the keys and of their issuers. Those further up do not count: chains often end
    /// with an old one for old clients.
    own: Vec<Certificate>,
    /// Whether a key has a certificate for the given host.
    is_for_host: bool,
}

/// Reads all files and builds the TLS configuration.
fn build(
    listener: &str,
    host: Option<&str>,
    config: &TlsConfig,
) -> Result<LoadedTls, CertificateError> {
    let server = ServerTls {
        keys: config
            .keystore
            .read(config.key_password.as_ref(), read_store)?,
        trusted: match &config.truststore {
            // Files written for Kafka often name a truststore that nothing needs.
            Some(truststore) if config.client_auth != ClientAuth::None => {
                truststore.read(read_store)?
            }
            _ => Vec::new(),
        },
        client_auth: config.client_auth,
        protocols: config.protocols.clone(),
        cipher_suites: config.cipher_suites.clone(),
        revocation_lists: match &config.revocations {
            Some(path) => stores::read_file(
                REVOCATIONS,
                path,
                read_store,
                keystore::read_revocation_lists,
            )?,
            None => Vec::new(),
        },
        allow_v1_certificates: config.allows_v1_certificates,
    };
    let (tls, warnings) = server.build(Arc::new(DefaultTimeProvider))?;
    for warning in warnings {
        tracing::warn!(listener, "{warning}");
    }
    let own = server
        .keys
        .iter()
        .flat_map(|entry| entry.chain.iter().take(2));
    let mut first = server.keys.iter().filter_map(|entry| entry.chain.first());
    Ok(LoadedTls {
        tls,
        own: own.filter_map(|der| Certificate::parse(der).ok()).collect(),
        is_for_host: host.is_some_and(|host| first.any(|der| certificate::is_for_host(der, host))),
    })
}

/// Checks how the keys of a listener's identity provider are fetched.
fn check_provider(listener: &Listener) -> Result<(), CertificateError> {
    let sasl = listener.security.sasl.as_ref();
    let Some(provider) = sasl.and_then(|sasl| sasl.identity_provider.as_ref()) else {
        return Ok(());
    };
    if provider.keys_url.starts_with("http:") {
        tracing::warn!(
            listener = listener.name,
            "whoever can change the traffic to the identity provider can forge tokens: use an https: URL"
        );
    }
    if provider.keys_url.starts_with("https:") {
        provider
            .tls
            .build(read_store, Vec::new, Arc::new(DefaultTimeProvider))?;
    }
    Ok(())
}

/// Identifies the state of a file. Kubernetes replaces a file by changing a link to its directory, so
/// the inode counts as well.
#[derive(Debug, PartialEq, Eq)]
struct Stamp(Option<[i64; 4]>);

/// The state of all files of a listener.
fn stamps(config: &TlsConfig) -> Vec<Stamp> {
    let truststore = match &config.truststore {
        Some(TrustSource::File(path, _)) => Some(path),
        Some(TrustSource::Inline(_)) | None => None,
    };
    let mut files = config.keystore.files();
    files.extend(truststore.into_iter().chain(&config.revocations));
    let stamp = |path: &PathBuf| {
        let metadata = std::fs::metadata(path).ok()?;
        let inode = i64::from_ne_bytes(metadata.ino().to_ne_bytes());
        let size = i64::from_ne_bytes(metadata.size().to_ne_bytes());
        Some([inode, size, metadata.mtime(), metadata.mtime_nsec()])
    };
    files.into_iter().map(|path| Stamp(stamp(path))).collect()
}
