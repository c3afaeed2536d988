//! A certificate authority (CA) for the listeners of a new cluster.
//!
//! Keys come from the cryptography library, like those of TLS sessions. Certificates have all
//! extensions that strict clients demand, such as Python since 3.13.

use std::time::Duration;

use klamm_model::Timestamp;
use p12_keystore::{Certificate, EncryptionAlgorithm, KeyStore, KeyStoreEntry, MacAlgorithm};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, Error,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use rustls::pki_types::CertificateDer;

use crate::certificate;
use crate::secret::Secret;

/// How long all certificates are valid. Nothing renews them automatically.
const VALIDITY: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// How far other clocks may be behind.
const BACKDATED: Duration = Duration::from_secs(24 * 3600);

/// A CA with its private key.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A private key and its certificate in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedKey {
    /// The key, in PKCS#8.
    pub key: Secret,
    /// The certificate.
    pub certificate: String,
}

/// The name cannot be in a certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the certificate cannot be created, is this the name of a host? name={0}")]
pub struct InvalidName(String);

impl Authority {
    /// Creates a CA.
    pub fn new(now: Timestamp) -> Self {
        Self::with_key(new_key(), now)
    }

    /// Renews the certificate of a CA. Name and key stay the same, so a client with either certificate trusts
    /// everything that the CA issues. `None` if `key` does not belong to `old`, or if Klamm did not create `old`.
    pub fn renewed(key: &Secret, old: &CertificateDer<'_>, now: Timestamp) -> Option<Self> {
        let authority = Self::with_key(KeyPair::from_pem(key.expose()).ok()?, now);
        let identity = |der| {
            let parsed = certificate::parse(der).ok()?;
            Some((
                parsed.subject().as_raw().to_vec(),
                parsed.public_key().raw.to_vec(),
            ))
        };
        let is_same = identity(old)? == identity(authority.0.der())?;
        is_same.then_some(authority)
    }

    fn with_key(key: KeyPair, now: Timestamp) -> Self {
        let mut params = params("Klamm CA", now, VALIDITY);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Self(CertifiedIssuer::self_signed(params, key).expect("the parameters are valid"))
    }

    /// The CA's own key and certificate.
    pub fn own(&self) -> IssuedKey {
        IssuedKey {
            key: Secret::new(self.0.key().serialize_pem()),
            certificate: self.0.pem(),
        }
    }

    /// Issues a certificate for a server with these host names and addresses.
    ///
    /// # Errors
    /// One of the names cannot be in a certificate.
    pub fn issue(&self, names: &[&str], now: Timestamp) -> Result<IssuedKey, InvalidName> {
        let first = names.first().copied().unwrap_or_default();
        let invalid = |_: Error| InvalidName(first.to_owned());
        let key = new_key();
        let mut params = params(first, now, VALIDITY);
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        params.subject_alt_names = CertificateParams::new(names)
            .map_err(invalid)?
            .subject_alt_names;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(&key, &self.0).map_err(invalid)?;
        Ok(IssuedKey {
            key: Secret::new(key.serialize_pem()),
            certificate: certificate.pem(),
        })
    }

    /// The CA's certificate as a truststore for Java. Its encryption is that of Java 8, and hides
    /// nothing: the certificate is public.
    pub fn truststore(&self, password: &str) -> Vec<u8> {
        let certificate = Certificate::from_der(self.0.der()).expect("rcgen has made it");
        let mut store = KeyStore::new();
        store.add_entry("klamm-ca", KeyStoreEntry::Certificate(certificate));
        let writer = store
            .writer(password)
            .encryption_algorithm(EncryptionAlgorithm::PbeWithShaAnd3KeyTripleDesCbc)
            .mac_algorithm(MacAlgorithm::HmacSha1);
        writer.write().expect("a certificate can be stored")
    }
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("the library has random numbers")
}

/// A certificate for `name` that is valid from now on.
pub(crate) fn params(name: &str, now: Timestamp, validity: Duration) -> CertificateParams {
    let now = Duration::from_millis(u64::try_from(now.millis()).unwrap_or(0));
    let epoch = date_time_ymd(1970, 1, 1);
    let mut params = CertificateParams::default();
    params.not_before = epoch + now.saturating_sub(BACKDATED);
    params.not_after = epoch + now + validity;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::RootCertStore;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::crypto::aws_lc_rs::default_provider;
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{ServerName, UnixTime};

    use super::*;
    use crate::keystore::read_trusted;

    const NOW: Timestamp = Timestamp(1_900_000_000_000);

    #[test]
    fn clients_that_trust_the_authority_accept_its_certificates() {
        let authority = Authority::new(NOW);
        let issued = authority.issue(&["kafka1", "localhost", "127.0.0.1", "::1"], NOW);
        let certificate = CertificateDer::from_pem_slice(issued.unwrap().certificate.as_bytes());
        let certificate = certificate.unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(authority.0.der().clone()).unwrap();
        let provider = Arc::new(default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let verifier = verifier.build().unwrap();
        let check = |name: &str, days: u64, expected: bool| {
            let name = ServerName::try_from(name.to_owned()).unwrap();
            let now = Duration::from_secs(1_900_000_000 + days * 24 * 3600);
            let now = UnixTime::since_unix_epoch(now);
            let verified = verifier.verify_server_cert(&certificate, &[], &name, &[], now);
            assert_eq!(verified.is_ok(), expected, "{name:?} {verified:?}");
        };
        check("kafka1", 0, true);
        check("localhost", 3649, true);
        check("127.0.0.1", 0, true);
        check("::1", 0, true);
        check("kafka2", 0, false);
        check("kafka1", 3651, false);
        assert!(authority.issue(&["käfka"], NOW).is_err());
    }

    #[test]
    fn the_truststore_contains_the_authority() {
        let authority = Authority::new(NOW);
        let store = authority.truststore("changeit");
        let trusted = read_trusted(&store, Some(&Secret::new("changeit".to_owned())));
        assert_eq!(trusted.unwrap(), [authority.0.der().clone()]);
    }
}
