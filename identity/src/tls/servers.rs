//! The TLS side of an HTTP client, from the settings of Kafka's clients. It trusts the servers that
//! they would trust.

use std::net::IpAddr;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, Error, RootCertStore};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::X509Certificate;

use super::chain::{ChainVerifier, Reason, Role};
use super::{TlsError, constraints, server_keys, signatures};
use crate::certificate;
use crate::secret::Secret;
use crate::signature_methods::signature_methods;
use crate::stores::{Contradiction, KeySource, Lookup, ReadFile, StoreError, TrustSource};

/// The TLS settings of a client. By default, it trusts the system's CAs and has no certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientTls {
    /// The certificates to trust instead of the system's.
    pub truststore: Option<TrustSource>,
    /// The client's own key and certificate.
    pub keystore: Option<KeySource>,
    /// `ssl.key.password`.
    pub key_password: Option<Secret>,
    /// Whether a trusted certificate may be for any host, because
    /// `ssl.endpoint.identification.algorithm` is empty.
    pub accepts_any_host: bool,
}

/// Why a client cannot use its TLS settings.
#[derive(Debug, thiserror::Error)]
pub enum ClientTlsError {
    /// A store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The key cannot be used with its certificate.
    #[error(transparent)]
    Key(#[from] TlsError),
}

impl ClientTls {
    /// Reads Kafka's settings `ssl.*`. `get` also returns empty values.
    pub fn from_settings(get: Lookup<'_>) -> Result<Self, Contradiction> {
        let trimmed = |name: &str| get(name).map(|value| value.trim().to_owned());
        let text = |name: &str| trimmed(name).filter(|value| !value.is_empty());
        let algorithm = trimmed("ssl.endpoint.identification.algorithm");
        Ok(Self {
            truststore: TrustSource::from_settings(&text)?,
            keystore: KeySource::from_settings(&text)?,
            key_password: text("ssl.key.password").map(Secret::new),
            accepts_any_host: algorithm.is_some_and(|algorithm| algorithm.is_empty()),
        })
    }

    /// Reads the stores and builds rustls' configuration. `system` returns the system's CAs.
    pub fn build(
        &self,
        read: ReadFile,
        system: fn() -> Vec<CertificateDer<'static>>,
        time: Arc<dyn TimeProvider>,
    ) -> Result<ClientConfig, ClientTlsError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_details(provider.clone(), time)
            .with_safe_default_protocol_versions()
            .expect("the provider supports them");
        let trusted = match &self.truststore {
            Some(truststore) => truststore.read(read)?,
            None => system(),
        };
        // Public CAs follow the rules of webpki.
        let config = match self.truststore.is_none() && !self.accepts_any_host {
            true => config.with_root_certificates(roots(&trusted)),
            false => {
                let verifier = ServerCertificates::new(trusted, self.accepts_any_host, provider);
                config
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(verifier))
            }
        };
        let Some(keystore) = &self.keystore else {
            return Ok(config.with_no_client_auth());
        };
        let keys = keystore.read(self.key_password.as_ref(), read)?;
        let key = SingleCertAndKey::from(server_keys::load(&keys[0])?);
        Ok(config.with_client_cert_resolver(Arc::new(key)))
    }
}

fn roots(certificates: &[CertificateDer<'static>]) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned());
    roots
}

/// Verifies the certificates of servers, by the rules in [`super::clients`].
#[derive(Debug)]
struct ServerCertificates {
    trusted: Vec<CertificateDer<'static>>,
    /// `None` if the truststore contains no CA.
    webpki: Option<Arc<WebPkiServerVerifier>>,
    chain_verifier: ChainVerifier,
    accepts_any_host: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertificates {
    fn new(
        trusted: Vec<CertificateDer<'static>>,
        accepts_any_host: bool,
        provider: Arc<CryptoProvider>,
    ) -> Self {
        let algorithms = provider.signature_verification_algorithms;
        let chain_verifier = ChainVerifier::new(&trusted, &[], algorithms);
        let roots = Arc::new(roots(&chain_verifier.authorities));
        Self {
            trusted,
            webpki: WebPkiServerVerifier::builder_with_provider(roots, provider)
                .build()
                .ok(),
            chain_verifier,
            accepts_any_host,
            algorithms,
        }
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Reason> {
        let mut webpki = self.webpki.iter();
        if webpki.any(|webpki| {
            webpki
                .verify_server_cert(certificate, issuers, host, &[], now)
                .is_ok()
        }) {
            return Ok(());
        }
        let parsed = certificate::parse(certificate).map_err(|_| Reason::Damaged)?;
        if !self.trusted.contains(certificate) {
            self.chain_verifier
                .verify(&parsed, issuers, Role::Server, now)?;
        }
        match self.accepts_any_host || is_issued_for(&parsed, host) {
            true => Ok(()),
            false => Err(Reason::OtherHost(host.to_str().into_owned())),
        }
    }
}

/// As in Java, the common name counts if the certificate has no other name of a host.
fn is_issued_for(certificate: &X509Certificate<'_>, host: &ServerName<'_>) -> bool {
    let Ok(names) = certificate.subject_alternative_name() else {
        return false;
    };
    let names = names.map_or(&[][..], |names| &names.value.general_names);
    if let ServerName::IpAddress(address) = host {
        let bytes = match IpAddr::from(*address) {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        };
        return names
            .iter()
            .any(|name| matches!(name, GeneralName::IPAddress(address) if *address == bytes));
    }
    let patterns = names.iter().filter_map(|name| match name {
        GeneralName::DNSName(pattern) => Some(*pattern),
        _ => None,
    });
    let mut patterns: Vec<_> = patterns.collect();
    if patterns.is_empty() {
        patterns.extend(constraints::common_name(certificate.subject()));
    }
    let host = host.to_str();
    let wildcard = host
        .split_once('.')
        .map(|(_, domain)| format!("*.{domain}"));
    let mut matching = [&*host].into_iter().chain(wildcard.as_deref());
    matching.any(|name| {
        patterns
            .iter()
            .any(|pattern| pattern.eq_ignore_ascii_case(name))
    })
}

impl ServerCertVerifier for ServerCertificates {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.verify(certificate, issuers, host, now);
        verified.map_err(|reason| {
            Error::General(format!("the server's certificate was rejected: {reason}"))
        })?;
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!(signatures::verify_tls12, signatures::verify_tls13);
}
