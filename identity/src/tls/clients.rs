//! Decides which client certificates are accepted.
//!
//! Java's rules differ from webpki's in three points, each of which matters for clients that worked
//! with Kafka:
//!
//! 1. A certificate that is itself in the truststore is accepted without further checks, even after
//!    it has expired. `keytool -genkeypair` creates such certificates.
//! 2. A certificate in the truststore that is not a CA's cannot vouch for others. webpki would let
//!    each client of the first kind issue certificates with any name.
//! 3. Java understands more of X.509: see [`chain`].

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{CertificateError, DistinguishedName, Error, OtherError, RootCertStore};
use x509_parser::x509::X509Version;

use super::chain::{self, ChainVerifier, Reason, Role};
use super::{ClientAuth, ServerTls, TlsError, TlsWarning, signatures};
use crate::certificate::{self, Certificate};
use crate::signature_methods::signature_methods;

/// The names of trusted issuers help clients to choose a certificate. TLS has a 16-bit length for
/// all of them together; with more, clients choose without help.
const ISSUER_NAMES_MAX: usize = u16::MAX as usize;

/// Verifies client certificates.
#[derive(Debug)]
pub(super) struct ClientCertificates {
    are_required: bool,
    trusted: Vec<CertificateDer<'static>>,
    trusted_names: Vec<DistinguishedName>,
    /// Verifies chains up to a CA. `None` if the truststore contains no CA.
    webpki: Option<Arc<dyn ClientCertVerifier>>,
    chain_verifier: ChainVerifier,
    allows_v1: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertificates {
    pub(super) fn new(
        tls: &ServerTls,
        provider: &Arc<CryptoProvider>,
        warnings: &mut Vec<TlsWarning>,
    ) -> Result<Self, TlsError> {
        let mut all = RootCertStore::empty();
        let (_, damaged) = all.add_parsable_certificates(tls.trusted.iter().cloned());
        if all.is_empty() {
            return Err(TlsError::NoTruststore);
        }
        if damaged > 0 {
            warnings.push(TlsWarning::DamagedTrust(damaged));
        }
        let names = all.subjects();
        let length: usize = names.iter().map(|name| name.as_ref().len() + 2).sum();

        let algorithms = provider.signature_verification_algorithms;
        let chain_verifier = ChainVerifier::new(&tls.trusted, &tls.revocation_lists, algorithms);
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(chain_verifier.authorities.iter().cloned());
        let webpki = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone())
            .with_crls(tls.revocation_lists.iter().cloned());
        let webpki = match webpki.build() {
            Ok(webpki) => Some(webpki),
            Err(VerifierBuilderError::NoRootAnchors) => None,
            Err(_) => return Err(TlsError::DamagedRevocationList),
        };
        Ok(Self {
            are_required: tls.client_auth == ClientAuth::Required,
            trusted: tls.trusted.clone(),
            trusted_names: if length > ISSUER_NAMES_MAX {
                Vec::new()
            } else {
                names
            },
            webpki,
            chain_verifier,
            allows_v1: tls.allow_v1_certificates,
            algorithms,
        })
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Reason> {
        let parsed = certificate::parse(certificate).map_err(|_| Reason::Damaged)?;
        // 1. These rules apply even to a certificate that is itself in the truststore.
        chain::check_key(&parsed)?;
        if parsed.version() == X509Version::V1 && !self.allows_v1 {
            return Err(Reason::Version1);
        }
        // 2. Ask webpki. Acceptance and revocation are final. Other errors may only mean that it is stricter than
        //    Java.
        let webpki = self.webpki.as_ref();
        match webpki.map(|webpki| webpki.verify_client_cert(certificate, issuers, now)) {
            Some(Ok(_)) => return Ok(()),
            Some(Err(Error::InvalidCertificate(CertificateError::Revoked))) => {
                return Err(Reason::Revoked);
            }
            _ => {}
        }
        // 3. Apply Java's rules. The chain of a certificate in the truststore is verified too, to notice a
        //    revocation.
        match self
            .chain_verifier
            .verify(&parsed, issuers, Role::Client, now)
        {
            Err(reason) if !reason.is_revocation() && self.trusted.contains(certificate) => Ok(()),
            verified => verified,
        }
    }
}

impl ClientCertVerifier for ClientCertificates {
    fn client_auth_mandatory(&self) -> bool {
        self.are_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trusted_names
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.verify(certificate, issuers, now);
        verified.map_err(|reason| {
            let subject = Certificate::parse(certificate).map(|parsed| parsed.subject);
            let rejected = RejectedClient {
                reason,
                subject: subject.unwrap_or_default(),
            };
            // Clients get the alert `certificate_unknown`, as from Kafka.
            CertificateError::Other(OtherError(Arc::new(rejected)))
        })?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!(signatures::verify_tls12, signatures::verify_tls13);
}

/// A rejected client, for the log.
#[derive(Debug, thiserror::Error)]
#[error("the client's certificate was rejected: {reason} subject={subject}")]
struct RejectedClient {
    reason: Reason,
    subject: String,
}
