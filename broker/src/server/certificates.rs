//! The keys and certificates of TLS listeners: loaded at start, and again when a file changes.
//!
//! A new file takes effect for new connections, and only if everything in it is valid. Otherwise the
//! listener keeps the old certificate, and a metric tells.

use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::net::handshakes::{Identify, TlsListener};
use klamm_identity::certificate::Certificate;
use klamm_identity::keystore::{self, KeyEntry, KeyStoreError, Passwords};
use klamm_identity::mapping::MappingRules;
use klamm_identity::stores::{KeySource, TrustSource};
use klamm_identity::tls::{ClientAuth, ServerTls, TlsError};
use klamm_model::{Principal, Timestamp};
use klamm_settings::{ADMIN_LISTENER, BrokerConfig, HTTP_LISTENER, Listener, TlsConfig};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::time_provider::DefaultTimeProvider;

use super::ServeError;
use crate::broker::{Broker, CertificateState};

/// How often to check whether a file has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Larger files are no keystores.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Why a listener has no certificate.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file cannot be read.
    #[error("cannot read the file: {error} {setting}={}", path.display())]
    Unreadable {
        /// The setting that names it.
        setting: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// The content of a file cannot be used.
    #[error("{error} {setting}={}", path.display())]
    Invalid {
        /// The setting that names it.
        setting: &'static str,
        /// The file.
        path: PathBuf,
        /// What is wrong.
        error: KeyStoreError,
    },
    /// Keys or certificates in the settings themselves cannot be used.
    #[error("{error} setting={setting}")]
    Inline {
        /// The setting.
        setting: &'static str,
        /// What is wrong.
        error: KeyStoreError,
    },
    /// Key, certificates and settings do not work together.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

const KEYSTORE: &str = "ssl.keystore.location";
const TRUSTSTORE: &str = "ssl.truststore.location";
const REVOCATIONS: &str = "klamm.ssl.crl.location";

/// A TLS listener whose files are watched.
struct Watched {
    state: CertificateState,
    config: TlsConfig,
    listener: Arc<TlsListener>,
    stamps: Vec<Stamp>,
}

/// The TLS configurations of the listeners that have one.
pub(super) struct TlsListeners {
    /// In the order of the listeners for clients.
    pub(super) of_clients: Vec<Option<Arc<TlsListener>>>,
    pub(super) admin: Option<Arc<TlsListener>>,
    pub(super) http: Option<Arc<TlsListener>>,
}

/// The certificates of all listeners.
pub(super) struct Certificates(Vec<Watched>);

impl Certificates {
    /// Loads the certificates of all listeners that have TLS.
    pub(super) fn load(config: &BrokerConfig) -> Result<(Self, TlsListeners), ServeError> {
        let mut watched = Vec::new();
        let mut open = |name: &str, tls: Option<&TlsConfig>, has_logins| {
            let opened = tls.map(|tls| Watched::open(name, tls.clone(), has_logins));
            let opened = opened.transpose();
            let opened = opened.map_err(|error| ServeError::Certificate {
                listener: name.to_owned(),
                error,
            })?;
            let listener = opened.as_ref().map(|opened| opened.listener.clone());
            watched.extend(opened);
            Ok::<_, ServeError>(listener)
        };
        let of_clients = config
            .listeners
            .iter()
            .map(|Listener { name, security, .. }| {
                open(name, security.tls.as_ref(), security.sasl.is_some())
            });
        let of_clients = of_clients.collect::<Result<_, _>>()?;
        let admin = config.admin.as_ref().and_then(|admin| admin.tls.as_ref());
        let admin = open(ADMIN_LISTENER, admin, false)?;
        let http = open(HTTP_LISTENER, config.http.tls.as_ref(), false)?;
        Ok((
            Self(watched),
            TlsListeners {
                of_clients,
                admin,
                http,
            },
        ))
    }

    /// Checks the files again and again.
    pub(super) async fn watch(mut self, broker: Rc<Broker>) {
        while !self.0.is_empty() {
            let states = self.0.iter().map(|watched| watched.state.clone());
            broker.certificates.replace(states.collect());
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.follow(&broker.shard.config());
            let check = move || {
                self.0.iter_mut().for_each(Watched::refresh);
                self
            };
            self = broker.shard.background.run(check).await;
        }
    }
}

impl Certificates {
    /// Takes over what `AlterConfigs` has changed, such as the path of a keystore.
    fn follow(&mut self, config: &BrokerConfig) {
        for watched in &mut self.0 {
            let mut listeners = config.listeners.iter();
            let own = listeners.find(|listener| listener.name == watched.state.listener);
            let tls = match own {
                Some(listener) => listener.security.tls.as_ref(),
                None if watched.state.listener == HTTP_LISTENER => config.http.tls.as_ref(),
                None => config.admin.as_ref().and_then(|admin| admin.tls.as_ref()),
            };
            if let Some(tls) = tls.filter(|tls| **tls != watched.config) {
                watched.config = tls.clone();
                watched.stamps.clear();
            }
        }
    }
}

impl Watched {
    /// `has_logins` says that clients get their name when they log in, and not from a certificate.
    fn open(listener: &str, config: TlsConfig, has_logins: bool) -> Result<Self, CertificateError> {
        let stamps = stamps(&config);
        let (tls, expires_at) = build(listener, &config)?;
        let identify: Identify = match has_logins {
            true => Box::new(|_| Ok(Principal::anonymous())),
            false => {
                let rules = MappingRules::parse(&config.mapping_rules);
                let rules = rules.expect("the settings have been checked");
                Box::new(move |chain| rules.principal(chain).map_err(|error| error.to_string()))
            }
        };
        Ok(Self {
            state: CertificateState {
                listener: listener.to_owned(),
                expires_at,
                is_outdated: false,
            },
            config,
            listener: Arc::new(TlsListener::new(tls, identify)),
            stamps,
        })
    }

    /// Loads the files again if one of them has changed.
    fn refresh(&mut self) {
        let stamps = stamps(&self.config);
        if stamps == self.stamps {
            return;
        }
        // Not tried again before the next change, which also limits the log.
        self.stamps = stamps;
        let listener = &self.state.listener;
        match build(listener, &self.config) {
            Ok((tls, expires_at)) => {
                self.listener.replace(tls);
                self.state.expires_at = expires_at;
                self.state.is_outdated = false;
                let listener = &self.state.listener;
                tracing::info!(listener, "new connections use the changed certificates");
            }
            Err(error) => {
                tracing::error!(listener, %error, "the changed certificates cannot be used; the listener keeps the old ones");
                self.state.is_outdated = true;
            }
        }
    }
}

/// Reads all files and builds the TLS configuration. Also returns when the first certificate expires.
fn build(
    listener: &str,
    config: &TlsConfig,
) -> Result<(Arc<ServerConfig>, Timestamp), CertificateError> {
    let server = ServerTls {
        keys: read_keys(config)?,
        trusted: read_trusted(config)?,
        client_auth: config.client_auth,
        protocols: config.protocols.clone(),
        cipher_suites: config.cipher_suites.clone(),
        revocation_lists: match &config.revocations {
            Some(path) => keystore::read_revocation_lists(&read(REVOCATIONS, path)?)
                .map_err(|error| invalid(REVOCATIONS, path, error))?,
            None => Vec::new(),
        },
        allow_v1_certificates: config.allows_v1_certificates,
    };
    let (tls, warnings) = server.build(Arc::new(DefaultTimeProvider))?;
    for warning in warnings {
        tracing::warn!(listener, "{warning}");
    }
    let own = server.keys.iter().filter_map(|entry| entry.chain.first());
    let ends = own.filter_map(|own| Some(Certificate::parse(own).ok()?.not_after));
    Ok((
        tls,
        ends.min()
            .expect("a listener has a certificate, which was parsed before"),
    ))
}

fn read_keys(config: &TlsConfig) -> Result<Vec<KeyEntry>, CertificateError> {
    let key_password = config.key_password.as_ref();
    match &config.keystore {
        KeySource::File(path, password) => {
            let passwords = Passwords {
                store: password.as_ref(),
                key: key_password,
            };
            keystore::read_keys(&read(KEYSTORE, path)?, passwords)
                .map_err(|error| invalid(KEYSTORE, path, error))
        }
        KeySource::Inline(key, chain) => keystore::read_inline_key(key, chain, key_password)
            .map(|entry| vec![entry])
            .map_err(|error| CertificateError::Inline {
                setting: "ssl.keystore.key",
                error,
            }),
    }
}

fn read_trusted(config: &TlsConfig) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    match &config.truststore {
        // Files written for Kafka often name a truststore that nothing needs.
        _ if config.client_auth == ClientAuth::None => Ok(Vec::new()),
        None => Ok(Vec::new()),
        Some(TrustSource::File(path, password)) => {
            keystore::read_trusted(&read(TRUSTSTORE, path)?, password.as_ref())
                .map_err(|error| invalid(TRUSTSTORE, path, error))
        }
        Some(TrustSource::Inline(text)) => keystore::read_trusted(text.expose().as_bytes(), None)
            .map_err(|error| CertificateError::Inline {
                setting: "ssl.truststore.certificates",
                error,
            }),
    }
}

fn invalid(setting: &'static str, path: &Path, error: KeyStoreError) -> CertificateError {
    CertificateError::Invalid {
        setting,
        path: path.to_owned(),
        error,
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "keys and certificates are read here; they are not data"
)]
fn read(setting: &'static str, path: &Path) -> Result<Vec<u8>, CertificateError> {
    let read = || {
        let mut content = Vec::new();
        let file = std::fs::File::open(path)?;
        file.take(FILE_BYTES_MAX + 1).read_to_end(&mut content)?;
        if content.len() as u64 > FILE_BYTES_MAX {
            return Err(io::Error::other("larger than 16 MiB, so it is no keystore"));
        }
        Ok(content)
    };
    read().map_err(|error| CertificateError::Unreadable {
        setting,
        path: path.to_owned(),
        error,
    })
}

/// Identifies the state of a file. Kubernetes replaces a file by changing a link to its directory, so
/// the inode counts as well.
#[derive(Debug, PartialEq, Eq)]
struct Stamp(Option<[i64; 4]>);

/// The state of all files of a listener.
fn stamps(config: &TlsConfig) -> Vec<Stamp> {
    let keystore = match &config.keystore {
        KeySource::File(path, _) => Some(path),
        KeySource::Inline(..) => None,
    };
    let truststore = match &config.truststore {
        Some(TrustSource::File(path, _)) => Some(path),
        Some(TrustSource::Inline(_)) | None => None,
    };
    let files = [keystore, truststore, config.revocations.as_ref()];
    let stamp = |path: &PathBuf| {
        let metadata = std::fs::metadata(path).ok()?;
        let inode = i64::from_ne_bytes(metadata.ino().to_ne_bytes());
        let size = i64::from_ne_bytes(metadata.size().to_ne_bytes());
        Some([inode, size, metadata.mtime(), metadata.mtime_nsec()])
    };
    files
        .into_iter()
        .flatten()
        .map(|path| Stamp(stamp(path)))
        .collect()
}
