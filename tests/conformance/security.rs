//! How client programs connect to the broker under test: the protocol of their listener, the
//! certificates and the login.
//!
//! The test runner itself always uses a plaintext listener.

use std::path::Path;

use klamm_test_support::cluster::LISTENER_PROTOCOLS;

use crate::args::Args;
use crate::certificates::{Certificates, STORE_PASSWORD};
use crate::identity_provider::IdentityProvider;

/// The user of the client programs.
pub(crate) const USER: &str = "tester";
pub(crate) const PASSWORD: &str = "open sesame";

/// The modules that check passwords.
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const OAUTHBEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearer";
pub(crate) const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
pub(crate) const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The security protocol of a listener, which also has its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Plaintext,
    /// TLS, with certificates for clients as well.
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl Protocol {
    const ALL: [Self; 4] = [
        Self::Plaintext,
        Self::Ssl,
        Self::SaslPlaintext,
        Self::SaslSsl,
    ];

    /// Kafka's name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let named = |known: &Self| known.name().eq_ignore_ascii_case(text);
        Self::ALL.into_iter().find(named).ok_or_else(|| {
            format!(
                "unknown protocol, plaintext, ssl, sasl_ssl or sasl_plaintext expected \
                 protocol={text}"
            )
        })
    }

    pub(crate) fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    pub(crate) fn has_login(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// The mechanism of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

impl Mechanism {
    const ALL: [Self; 3] = [Self::Plain, Self::ScramSha256, Self::ScramSha512];

    /// Kafka's name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let named = |known: &Self| known.name().eq_ignore_ascii_case(text);
        Self::ALL.into_iter().find(named).ok_or_else(|| {
            format!(
                "unknown mechanism, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512 expected mechanism={text}"
            )
        })
    }
}

/// What the clients' listener and the client programs need to know.
pub(crate) struct Security {
    pub(crate) protocol: Protocol,
    mechanism: Mechanism,
    /// `None` without TLS.
    certificates: Option<Certificates>,
    /// Whether the broker checks permissions.
    authorizer: bool,
    /// `None` if nobody logs in with tokens.
    identity_provider: Option<IdentityProvider>,
}

impl Security {
    /// Creates the certificates in `dir`, if the protocol needs any.
    pub(crate) fn prepare(args: &Args, dir: &Path, authorizer: bool) -> Result<Self, String> {
        let certificates = match args.security.has_tls() {
            true => Some(Certificates::make(dir)?),
            false => None,
        };
        let has_tokens = authorizer && args.security.has_login();
        Ok(Self {
            protocol: args.security,
            mechanism: args.mechanism,
            certificates,
            authorizer,
            identity_provider: has_tokens
                .then(|| IdentityProvider::make(dir))
                .transpose()?,
        })
    }

    /// The broker's settings for the clients' listener, besides its address.
    pub(crate) fn settings(&self) -> Vec<(String, String)> {
        if self.protocol == Protocol::Plaintext {
            return Vec::new();
        }
        let mut settings = vec![(
            "listener.security.protocol.map".to_owned(),
            LISTENER_PROTOCOLS.to_owned(),
        )];
        if let Some(certificates) = &self.certificates {
            settings.extend(tls_settings(certificates));
        }
        if self.protocol == Protocol::Ssl {
            settings.push(("ssl.client.auth".to_owned(), "required".to_owned()));
        }
        if self.protocol.has_login() {
            let provider = self.identity_provider.as_ref();
            let tokens = provider.map(|_| "OAUTHBEARER");
            settings.extend(login_settings(self.protocol, tokens));
            if let Some(provider) = provider {
                settings.extend(token_settings(self.protocol, provider));
            }
        }
        if self.authorizer {
            // The test runner, and Kafka's controller, connect without a login.
            let users = format!("User:ANONYMOUS;User:{USER}");
            settings.push(("authorizer.class.name".to_owned(), AUTHORIZER.to_owned()));
            settings.push(("super.users".to_owned(), users));
        }
        settings
    }

    /// Whether the user has to be created while the broker runs. The users of PLAIN are in its
    /// settings.
    pub(crate) fn creates_user(&self) -> bool {
        self.protocol.has_login() && self.mechanism != Mechanism::Plain
    }

    /// The variables that tell client programs how to connect. The README describes them.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = vec![("KLAMM_SECURITY", self.protocol.name().to_owned())];
        if let Some(certificates) = &self.certificates {
            let path = |path: std::path::PathBuf| path.display().to_string();
            variables.push(("KLAMM_CA", path(certificates.authority())));
            variables.push(("KLAMM_TRUSTSTORE", path(certificates.trust_store())));
            variables.push(("KLAMM_STORE_PASSWORD", STORE_PASSWORD.to_owned()));
            if self.protocol == Protocol::Ssl {
                let (certificate, key) = certificates.client();
                variables.push(("KLAMM_CERTIFICATE", path(certificate)));
                variables.push(("KLAMM_KEY", path(key)));
                variables.push(("KLAMM_KEYSTORE", path(certificates.client_store())));
            }
        }
        if self.protocol.has_login() {
            variables.push(("KLAMM_MECHANISM", self.mechanism.name().to_owned()));
            variables.push(("KLAMM_USER", USER.to_owned()));
            variables.push(("KLAMM_PASSWORD", PASSWORD.to_owned()));
        }
        if let Some(provider) = &self.identity_provider {
            variables.extend(provider.variables());
        }
        variables
    }

    /// The option with which Kafka's JVM may read the keys of the identity provider.
    pub(crate) fn java_options(&self) -> Option<String> {
        let provider = self.identity_provider.as_ref();
        let option = |provider: &IdentityProvider| {
            let url = provider.url();
            format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")
        };
        provider.map(option)
    }
}

/// The broker's own certificate, and the authority of its clients' certificates.
pub(crate) fn tls_settings(certificates: &Certificates) -> Vec<(String, String)> {
    let store = certificates.server_store().display().to_string();
    let authority = certificates.authority().display().to_string();
    vec![
        ("ssl.keystore.type".to_owned(), "PEM".to_owned()),
        ("ssl.keystore.location".to_owned(), store),
        ("ssl.truststore.type".to_owned(), "PEM".to_owned()),
        ("ssl.truststore.location".to_owned(), authority),
    ]
}

/// A listener for logins with every mechanism that uses passwords, and one `other`. Only PLAIN has its
/// users here.
pub(crate) fn login_settings(protocol: Protocol, other: Option<&str>) -> Vec<(String, String)> {
    let listener = format!("listener.name.{}", protocol.name().to_lowercase());
    let mechanisms = Mechanism::ALL.map(Mechanism::name).into_iter().chain(other);
    let mechanisms: Vec<_> = mechanisms.collect();
    let mut settings = vec![("sasl.enabled.mechanisms".to_owned(), mechanisms.join(","))];
    settings.extend(Mechanism::ALL.map(|mechanism| {
        let checks = match mechanism {
            Mechanism::Plain => format!("{PLAIN} required user_{USER}=\"{PASSWORD}\";"),
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => format!("{SCRAM} required;"),
        };
        let mechanism = mechanism.name().to_lowercase();
        (format!("{listener}.{mechanism}.sasl.jaas.config"), checks)
    }));
    settings
}

/// The checks of tokens, in addition to [`login_settings`].
fn token_settings(protocol: Protocol, provider: &IdentityProvider) -> Vec<(String, String)> {
    let listener = format!("listener.name.{}", protocol.name().to_lowercase());
    let mut settings = vec![
        (
            format!("{listener}.oauthbearer.sasl.jaas.config"),
            format!("{OAUTHBEARER}LoginModule required;"),
        ),
        (
            format!("{listener}.oauthbearer.sasl.server.callback.handler.class"),
            format!("{OAUTHBEARER}ValidatorCallbackHandler"),
        ),
        (
            "delegation.token.secret.key".to_owned(),
            "a secret for delegation tokens".to_owned(),
        ),
    ];
    settings.extend(
        provider
            .settings()
            .map(|(key, value)| (key.to_owned(), value)),
    );
    settings
}
