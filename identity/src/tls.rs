//! Turns TLS settings, keystores and truststores into configurations for rustls: [`ServerTls`] for a
//! listener, [`ClientTls`] for requests to HTTP servers.
//!
//! Clients that work with Kafka have to work here with the certificates they have, so the rules are
//! Java's wherever rustls is stricter without a gain in security.

mod chain;
mod clients;
mod constraints;
mod revocations;
mod server_keys;
mod servers;
mod signatures;

use std::sync::Arc;

use rustls::crypto::aws_lc_rs::{self, kx_group};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoClientAuth, NoServerSessionStorage};
use rustls::time_provider::TimeProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, Error, OtherError, ServerConfig, SupportedCipherSuite,
    SupportedProtocolVersion,
};

use self::clients::ClientCertificates;
use self::server_keys::ServerKeys;
pub use self::servers::{ClientTls, ClientTlsError};
use crate::keystore::KeyEntry;

/// What a listener needs to accept TLS connections.
#[derive(Debug)]
pub struct ServerTls {
    /// The broker's own keys. With several, the client's signature algorithms and server name
    /// decide; the first one wins if both fit.
    pub keys: Vec<KeyEntry>,
    /// The truststore. Only used if clients are asked for a certificate.
    pub trusted: Vec<CertificateDer<'static>>,
    /// `ssl.client.auth`.
    pub client_auth: ClientAuth,
    /// `ssl.enabled.protocols`; empty for all supported ones.
    pub protocols: Vec<String>,
    /// `ssl.cipher.suites`, most preferred first; empty for all supported ones.
    pub cipher_suites: Vec<String>,
    /// Lists of revoked client certificates. If there is one, every issuer needs one.
    pub revocation_lists: Vec<CertificateRevocationListDer<'static>>,
    /// Whether to accept X.509 v1 client certificates, which `openssl x509 -req` creates if it gets
    /// no extensions.
    pub allow_v1_certificates: bool,
}

/// Whether clients have to show a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// Clients are not asked.
    None,
    /// Clients may connect without one, but not with an invalid one.
    Requested,
    /// Clients without a valid one are rejected.
    Required,
}

/// Why a listener cannot use its TLS settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// No keystore.
    #[error("a TLS listener needs a private key: set ssl.keystore.location")]
    NoKey,
    /// The key cannot sign handshakes.
    #[error(
        "the private key cannot be used: create an RSA key with 2048 bits or more, or an EC key \
         alias={alias}"
    )]
    UnusableKey {
        /// The key's entry in the keystore.
        alias: String,
    },
    /// The key's certificate is damaged.
    #[error("the certificate of the private key is damaged: import it again alias={alias}")]
    DamagedCertificate {
        /// The key's entry in the keystore.
        alias: String,
    },
    /// The certificate was issued for another key, or is not the first one.
    #[error(
        "the private key does not belong to the first certificate of its chain: put the broker's \
         own certificate first alias={alias} subject={subject}"
    )]
    KeyMismatch {
        /// The key's entry in the keystore.
        alias: String,
        /// The subject of the first certificate.
        subject: String,
    },
    /// No protocol remains.
    #[error("ssl.enabled.protocols contains no supported protocol: add TLSv1.2 or TLSv1.3")]
    NoProtocol,
    /// No cipher suite remains that the protocols and keys can use.
    #[error(
        "no cipher suite in ssl.cipher.suites can be used with the listener's protocols and keys: \
         remove the setting"
    )]
    NoCipherSuite,
    /// Client certificates cannot be verified without a truststore.
    #[error("client certificates need a truststore: set ssl.truststore.location")]
    NoTruststore,
    /// A revocation list is damaged, or of a kind that is not supported.
    #[error(
        "a revocation list is damaged, indirect, a delta, or of version 1; for version 2, give `openssl ca` \
         a crlnumber file"
    )]
    DamagedRevocationList,
}

/// A part of the settings that was ignored, because the rest is enough.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsWarning {
    /// An entry of `ssl.enabled.protocols`.
    #[error("ignored a protocol that is not supported name={0}")]
    Protocol(String),
    /// An entry of `ssl.cipher.suites`.
    #[error("ignored a cipher suite that is not supported name={0}")]
    CipherSuite(String),
    /// Certificates in the truststore that cannot be read.
    #[error("ignored damaged certificates in the truststore count={0}")]
    DamagedTrust(usize),
}

impl ServerTls {
    /// Checks the settings and builds rustls' configuration. `time` decides whether client
    /// certificates are valid.
    pub fn build(
        &self,
        time: Arc<dyn TimeProvider>,
    ) -> Result<(Arc<ServerConfig>, Vec<TlsWarning>), TlsError> {
        let mut warnings = Vec::new();
        let keys = ServerKeys::load(&self.keys)?;
        let versions = choose_versions(&self.protocols, &mut warnings)?;
        let mut provider = aws_lc_rs::default_provider();
        // The client's preference selects the group. Many clients send a key share only for their first choice, and
        // would need another round trip if that group were missing here.
        provider.kx_groups = vec![
            kx_group::X25519MLKEM768,
            kx_group::X25519,
            kx_group::SECP256R1,
            kx_group::SECP384R1,
        ];
        provider.cipher_suites = choose_suites(&self.cipher_suites, &mut warnings);
        provider
            .cipher_suites
            .retain(|suite| versions.contains(&suite.version()) && keys.can_sign_for(suite));
        if provider.cipher_suites.is_empty() {
            return Err(TlsError::NoCipherSuite);
        }
        let provider = Arc::new(provider);

        let asks_clients = self.client_auth != ClientAuth::None;
        let verifier: Arc<dyn ClientCertVerifier> = match asks_clients {
            true => Arc::new(ClientCertificates::new(self, &provider, &mut warnings)?),
            false => Arc::new(NoClientAuth),
        };
        let mut config = ServerConfig::builder_with_details(provider, time)
            .with_protocol_versions(&versions)
            .expect("there is a cipher suite for these versions")
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(keys));
        // As in Java, the order in the settings counts, not the client's.
        config.ignore_client_order = true;
        config.send_tls13_tickets = 1;
        if asks_clients {
            // A resumed session keeps the client's certificate without verifying it again. It could
            // have expired since, or been revoked.
            config.session_storage = Arc::new(NoServerSessionStorage {});
        } else {
            config.ticketer = aws_lc_rs::Ticketer::new().expect("random numbers are available");
        }
        Ok((Arc::new(config), warnings))
    }
}

/// Describes why a handshake failed, for the log. Texts of rustls about client certificates lack the
/// subject, which operators need to find the client.
pub fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::Other(OtherError(reason))) => {
            reason.to_string()
        }
        Error::NoCertificatesPresented => "the client sent no certificate".to_owned(),
        _ => error.to_string(),
    }
}

fn choose_versions(
    names: &[String],
    warnings: &mut Vec<TlsWarning>,
) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    if names.is_empty() {
        return Ok(vec![&TLS13, &TLS12]);
    }
    let mut versions = Vec::new();
    for name in names {
        match name.as_str() {
            "TLSv1.3" => versions.push(&TLS13),
            "TLSv1.2" => versions.push(&TLS12),
            _ => warnings.push(TlsWarning::Protocol(name.clone())),
        }
    }
    match versions.is_empty() {
        true => Err(TlsError::NoProtocol),
        false => Ok(versions),
    }
}

fn choose_suites(names: &[String], warnings: &mut Vec<TlsWarning>) -> Vec<SupportedCipherSuite> {
    let supported = aws_lc_rs::DEFAULT_CIPHER_SUITES;
    if names.is_empty() {
        // AES-128 is secure, and its handshakes and records cost less CPU time.
        let mut suites = supported.to_vec();
        suites.sort_by_key(|suite| !java_name(suite).contains("AES_128"));
        return suites;
    }
    let mut suites = Vec::new();
    for name in names {
        match supported.iter().find(|suite| java_name(suite) == *name) {
            Some(suite) => suites.push(*suite),
            None => warnings.push(TlsWarning::CipherSuite(name.clone())),
        }
    }
    suites
}

/// The standard's name of a suite, which Java also uses. rustls inserts the version.
fn java_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

#[cfg(test)]
mod tests;
