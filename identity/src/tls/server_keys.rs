//! Chooses the key and certificate that a client gets to see.

use std::sync::Arc;

use rustls::SupportedCipherSuite;
use rustls::client::verify_server_name;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

use super::TlsError;
use crate::certificate;
use crate::keystore::KeyEntry;

/// The broker's keys, in the order of the keystore.
#[derive(Debug)]
pub(super) struct ServerKeys(Vec<Arc<CertifiedKey>>);

impl ServerKeys {
    /// Fails if there is no key, or if one does not belong to its certificate.
    pub(super) fn load(entries: &[KeyEntry]) -> Result<Self, TlsError> {
        match entries.is_empty() {
            true => Err(TlsError::NoKey),
            false => entries.iter().map(load).collect::<Result<_, _>>().map(Self),
        }
    }

    /// Whether a key can be used with this cipher suite.
    pub(super) fn can_sign_for(&self, suite: &SupportedCipherSuite) -> bool {
        let mut keys = self.0.iter();
        keys.any(|key| suite.usable_for_signature_algorithm(key.key.algorithm()))
    }
}

impl ResolvesServerCert for ServerKeys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let schemes = hello.signature_schemes();
        let mut usable = self
            .0
            .iter()
            .filter(|key| key.key.choose_scheme(schemes).is_some());
        let named = hello.server_name().and_then(|name| {
            let name = ServerName::try_from(name).ok()?;
            usable.clone().find(|key| is_issued_for(key, &name))
        });
        named.or_else(|| usable.next()).cloned()
    }
}

fn is_issued_for(key: &CertifiedKey, name: &ServerName<'_>) -> bool {
    let certificate = key.cert.first().map(ParsedCertificate::try_from);
    certificate
        .is_some_and(|parsed| parsed.is_ok_and(|parsed| verify_server_name(&parsed, name).is_ok()))
}

/// Does what `CertifiedKey::from_der` does, but also for X.509 v1 certificates. Many guides to Kafka
/// create them for brokers, and clients accept them.
pub(super) fn load(entry: &KeyEntry) -> Result<Arc<CertifiedKey>, TlsError> {
    let alias = entry.alias.clone();
    let Ok(key) = any_supported_type(&entry.key) else {
        return Err(TlsError::UnusableKey { alias });
    };
    let certificate = entry
        .chain
        .first()
        .and_then(|first| certificate::parse(first).ok());
    let Some(certificate) = certificate else {
        return Err(TlsError::DamagedCertificate { alias });
    };
    let public_key = key.public_key();
    let public_key = public_key
        .as_deref()
        .and_then(|key| SubjectPublicKeyInfo::from_der(key).ok());
    // Compare only the key bits, because the same algorithm can be encoded in several ways.
    let matches = public_key.is_some_and(|(_, key)| {
        key.subject_public_key.data == certificate.public_key().subject_public_key.data
    });
    if !matches {
        let subject = certificate::rfc2253(certificate.subject());
        return Err(TlsError::KeyMismatch { alias, subject });
    }
    Ok(Arc::new(CertifiedKey::new(entry.chain.clone(), key)))
}
