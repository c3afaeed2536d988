//! Decides which brokers are trusted, and which certificate they get to see.

use std::sync::Arc;

use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{
    AlertDescription, CertificateError, DistinguishedName, Error, InvalidMessage, OtherError,
    RootCertStore, SignatureScheme,
};

use super::BROKER;
use super::client::{CLIENT, purpose_of, text_of};
use crate::certificate;
use crate::signature_methods::signature_methods;

/// Why two brokers do not trust each other. Each text fits the log of either broker.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Mistrust {
    /// The other end does not use TLS.
    #[error(
        "one of the two brokers does not encrypt connections between brokers: set \
         klamm.cluster.secret to the same value on all, and klamm.peer.security=accept until all \
         have it"
    )]
    Unencrypted,
    /// No common secret.
    #[error(
        "the two brokers have different secrets: set klamm.cluster.secret to the same value on all"
    )]
    Secret,
    /// A common secret, but different clusters.
    #[error(
        "the two brokers belong to different clusters: klamm.seed.brokers or log.dirs of one of \
         them belong to the other's"
    )]
    Cluster,
    /// The certificate is not valid at this time.
    #[error("the clocks of the two brokers differ by more than a day: correct them")]
    Clock,
    /// Damaged data, or an attack.
    #[error("the encrypted connection failed: {0}")]
    Tls(Error),
}

impl From<Error> for Mistrust {
    fn from(error: Error) -> Self {
        use CertificateError as Reason;
        match &error {
            Error::InvalidMessage(InvalidMessage::InvalidContentType) => Self::Unencrypted,
            Error::InvalidCertificate(Reason::UnknownIssuer)
            | Error::AlertReceived(AlertDescription::UnknownCA) => Self::Secret,
            Error::InvalidCertificate(Reason::Other(_))
            | Error::AlertReceived(AlertDescription::CertificateUnknown) => Self::Cluster,
            Error::InvalidCertificate(
                Reason::Expired
                | Reason::ExpiredContext { .. }
                | Reason::NotValidYet
                | Reason::NotValidYetContext { .. },
            )
            | Error::AlertReceived(AlertDescription::CertificateExpired) => Self::Clock,
            _ => Self::Tls(error),
        }
    }
}

/// Verifies the certificates of other brokers, whichever end has connected, and those of their
/// processes, which only connect.
#[derive(Debug)]
pub(super) struct PeerVerifier {
    /// Empty if this broker belongs to no cluster yet.
    cluster_id: String,
    roots: RootCertStore,
    root_names: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The certificate comes from another cluster with the same secret.
#[derive(Debug, thiserror::Error)]
#[error("the broker belongs to another cluster")]
struct OtherCluster;

impl PeerVerifier {
    pub(super) fn new(cluster_id: &str, roots: RootCertStore, provider: &CryptoProvider) -> Self {
        Self {
            cluster_id: cluster_id.to_owned(),
            root_names: roots.subjects(),
            roots,
            algorithms: provider.signature_verification_algorithms,
        }
    }

    /// Fails unless the certificate is for one of these purposes, and for this cluster.
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        now: UnixTime,
        purposes: &[&str],
    ) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, &[], now, algorithms)?;
        let parsed = certificate::parse(certificate).map_err(|_| CertificateError::BadEncoding)?;
        let subject = parsed.subject();
        if !purpose_of(subject).is_some_and(|purpose| purposes.contains(&purpose.as_str())) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        let cluster_id = subject.iter_organization().next().map(text_of);
        match cluster_id {
            // A broker that is still looking for its cluster has no id to compare.
            None => Ok(()),
            Some(_) if self.cluster_id.is_empty() => Ok(()),
            Some(other) if other == self.cluster_id => Ok(()),
            Some(_) => {
                let reason = OtherError(Arc::new(OtherCluster));
                Err(CertificateError::Other(reason).into())
            }
        }
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(certificate, now, &[BROKER])?;
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!(verify_tls12_signature, verify_tls13_signature);

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        Some(&self.root_names)
    }
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.root_names
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(certificate, now, &[BROKER, CLIENT])?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!(verify_tls12_signature, verify_tls13_signature);
}

/// This broker's certificates: one from each CA, and the names of the CAs in the same order.
///
/// Both ends of a connection name the CAs that they trust. So a broker with a new and an old secret
/// can connect to one that has only the old.
#[derive(Debug)]
pub(super) struct OwnCertificates {
    issuers: Vec<DistinguishedName>,
    certificates: Vec<Arc<CertifiedKey>>,
}

impl OwnCertificates {
    pub(super) fn new(
        issuers: Vec<DistinguishedName>,
        certificates: Vec<Arc<CertifiedKey>>,
    ) -> Self {
        Self {
            issuers,
            certificates,
        }
    }

    /// The first certificate that the other end trusts. If it trusts none, it gets the first one anyway, so that it
    /// can report the unknown issuer.
    fn choose(&self, is_trusted: impl Fn(&[u8]) -> bool) -> Option<Arc<CertifiedKey>> {
        let mut issuers = self.issuers.iter();
        let trusted = issuers.position(|issuer| is_trusted(issuer.as_ref()));
        self.certificates.get(trusted.unwrap_or(0)).cloned()
    }
}

impl ResolvesServerCert for OwnCertificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let trusted = hello.certificate_authorities().unwrap_or_default();
        self.choose(|issuer| trusted.iter().any(|name| name.as_ref() == issuer))
    }
}

impl ResolvesClientCert for OwnCertificates {
    fn resolve(&self, trusted: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.choose(|issuer| trusted.contains(&issuer))
    }

    fn has_certs(&self) -> bool {
        true
    }
}
