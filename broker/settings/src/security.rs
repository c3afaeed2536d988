//! The security settings of a listener: who may connect, and how connections are encrypted.

use std::path::PathBuf;
use std::time::Duration;

use klamm_identity::oauth::TokenRules;
use klamm_identity::plain::PlainUsers;
use klamm_identity::sasl::Mechanism;
use klamm_identity::secret::Secret;
use klamm_identity::stores::{KeySource, TrustSource};
use klamm_identity::tls::{ClientAuth, ClientTls};
use klamm_metadata::acl::AuthorizerSettings;
use klamm_metadata::controller::TokenLifetimes;

/// The security settings of a listener.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct SecurityConfig {
    /// Encryption, and client certificates; `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// Logins; `None` if clients do not log in.
    pub sasl: Option<SaslConfig>,
}

/// The TLS settings of a listener.
#[derive(Clone, Debug, PartialEq)]
pub struct TlsConfig {
    /// The broker's private key and certificate.
    pub keystore: KeySource,
    /// `ssl.key.password`.
    pub key_password: Option<Secret>,
    /// The certificates that sign those of clients; `None` if no client has one.
    pub truststore: Option<TrustSource>,
    /// `ssl.client.auth`.
    pub client_auth: ClientAuth,
    /// `ssl.principal.mapping.rules`, which are valid.
    pub mapping_rules: String,
    /// `ssl.enabled.protocols`.
    pub protocols: Vec<String>,
    /// `ssl.cipher.suites`; all if empty.
    pub cipher_suites: Vec<String>,
    /// `klamm.ssl.crl.location`.
    pub revocations: Option<PathBuf>,
    /// `klamm.tls.v1.certificates`.
    pub allows_v1_certificates: bool,
}

/// The login settings of a listener.
#[derive(Clone, Debug, PartialEq)]
pub struct SaslConfig {
    /// `sasl.enabled.mechanisms`; at least one.
    pub mechanisms: Vec<Mechanism>,
    /// The users for PLAIN in the settings.
    pub plain_users: PlainUsers,
    /// The identity provider for OAUTHBEARER, if that is enabled.
    pub identity_provider: Option<IdentityProvider>,
    /// `connections.max.reauth.ms` of each mechanism after which clients have to log in again.
    pub reauthentication: Vec<(Mechanism, Duration)>,
    /// `sasl.server.max.receive.size`: the size of requests before a login.
    pub request_max_bytes: usize,
}

impl SaslConfig {
    /// How long a login with this mechanism lasts; `None` if clients need not log in again.
    pub fn login_lasts(&self, mechanism: Mechanism) -> Option<Duration> {
        let mut limits = self.reauthentication.iter();
        let found = limits.find(|(limited, _)| *limited == mechanism);
        found.map(|(_, duration)| *duration)
    }
}

/// The identity provider whose tokens are accepted.
#[derive(Clone, Debug, PartialEq)]
pub struct IdentityProvider {
    /// `sasl.oauthbearer.jwks.endpoint.url`.
    pub keys_url: String,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
    pub refresh_interval: Duration,
    /// `sasl.oauthbearer.jwks.endpoint.retry.backoff.ms`: the first pause after a failed fetch.
    pub retry_pause: Duration,
    /// `sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms`: how long a fetch is retried.
    pub retry_time: Duration,
    /// The options `ssl.*` of the login module.
    pub tls: ClientTls,
    /// The rules for tokens.
    pub rules: TokenRules,
}

/// The settings of the authorizer.
#[derive(Clone, Debug, PartialEq)]
pub struct AuthorizerConfig {
    /// `super.users` and `allow.everyone.if.no.acl.found`.
    pub settings: AuthorizerSettings,
    /// Whether refusals apply, and are not only logged (`klamm.authorizer.mode`).
    pub enforces: bool,
}

/// The settings of delegation tokens.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenConfig {
    /// `delegation.token.secret.key`.
    pub secret: Secret,
    /// `delegation.token.max.lifetime.ms` and `delegation.token.expiry.time.ms`.
    pub lifetimes: TokenLifetimes,
    /// `delegation.token.expiry.check.interval.ms`.
    pub check_interval: Duration,
}
