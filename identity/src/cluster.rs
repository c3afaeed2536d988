//! Trust between the brokers of a cluster, derived from a secret that all of them have.
//!
//! ```text
//! klamm.cluster.secret ── HKDF ──► key of a CA ── signs ──► certificate of a broker
//! ```
//!
//! Each broker signs its own certificate and accepts those that the same CA has signed, so nothing
//! has to be distributed. Whoever knows the secret can act as any broker.
//!
//! A broker also signs certificates for its own processes, which act for one user ([`user_of`]).

mod client;
mod sealing;
mod secret;
mod verifier;

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hkdf;
use klamm_model::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
};
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs as provider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::NoServerSessionStorage;
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use zeroize::Zeroizing;

pub use self::client::{ClientCertificate, user_of};
pub use self::secret::{ClusterSecrets, SecretError};
pub use self::verifier::Mistrust;
use self::verifier::{OwnCertificates, PeerVerifier};
use crate::authority::params;

/// The purpose in a broker's certificate.
const BROKER: &str = "klamm-peer";
/// How long a certificate is valid.
const VALIDITY: Duration = Duration::from_secs(30 * 24 * 3600);
/// After this time, a new certificate is signed for new connections, so that clocks that are wrong by
/// weeks do no harm.
const RENEW_AFTER: Duration = Duration::from_secs(12 * 3600);

/// The CAs of a cluster: one for each secret.
pub struct ClusterAuthorities(Vec<CertifiedIssuer<'static, KeyPair>>);

/// The TLS configurations of a broker for connections to others and from others.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// For connections from other brokers.
    pub server: Arc<ServerConfig>,
    /// For connections to other brokers.
    pub client: Arc<ClientConfig>,
    issued_at: Timestamp,
}

impl ClusterAuthorities {
    /// Derives the CAs from the secrets.
    pub fn new(secrets: &ClusterSecrets) -> Self {
        Self(secrets.iter().map(derive_authority).collect())
    }

    /// Signs a certificate for this broker. `cluster_id` is empty if it belongs to no cluster yet.
    /// `key_seed` is random, and `time` decides whether certificates of other brokers are valid.
    pub fn issue(
        &self,
        cluster_id: &str,
        key_seed: &[u8; 32],
        now: Timestamp,
        time: Arc<dyn TimeProvider>,
    ) -> PeerTls {
        let mut roots = RootCertStore::empty();
        for authority in &self.0 {
            let added = roots.add(authority.der().clone());
            added.expect("the certificate of a CA can be parsed");
        }
        let key = key_of(key_seed);
        let signer = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
        let signer = provider::sign::any_supported_type(&signer).expect("Ed25519 is supported");
        let params = params_of(BROKER, cluster_id, now);
        let own = self.0.iter().map(|authority| {
            let certificate = params.signed_by(&key, authority);
            let certificate = certificate.expect("the CA's key can sign").into();
            Arc::new(CertifiedKey::new(vec![certificate], signer.clone()))
        });
        let own = Arc::new(OwnCertificates::new(roots.subjects(), own.collect()));

        let provider = Arc::new(provider::default_provider());
        let verifier = Arc::new(PeerVerifier::new(cluster_id, roots, &provider));
        let mut server = ServerConfig::builder_with_details(provider.clone(), time.clone())
            .with_protocol_versions(&[&TLS13])
            .expect("the provider has cipher suites for TLS 1.3")
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(own.clone());
        // Resumed sessions would not be verified again.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_details(provider, time)
            .with_protocol_versions(&[&TLS13])
            .expect("the provider has cipher suites for TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_cert_resolver(own);
        client.resumption = Resumption::disabled();
        client.enable_sni = false;
        PeerTls {
            server: Arc::new(server),
            client: Arc::new(client),
            issued_at: now,
        }
    }
}

impl std::fmt::Debug for ClusterAuthorities {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterAuthorities").finish_non_exhaustive()
    }
}

impl PeerTls {
    /// Whether new connections can use this certificate, or need a new one. A clock that was set back
    /// needs one, too.
    pub fn is_fresh(&self, now: Timestamp) -> bool {
        let age = now.millis().abs_diff(self.issued_at.millis());
        Duration::from_millis(age) < RENEW_AFTER
    }
}

/// The CA that all brokers with this secret derive. Its name contains a part of its public key, by
/// which brokers recognise it.
fn derive_authority(secret: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut seed = Zeroizing::new([0; 32]);
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, b"klamm.cluster.secret");
    extracted
        .extract(secret.as_bytes())
        .expand(&[BROKER.as_bytes()], hkdf::HKDF_SHA256)
        .and_then(|derived| derived.fill(seed.as_mut()))
        .expect("HKDF-SHA-256 provides 32 bytes");
    let key = key_of(&seed);
    let mut params = CertificateParams::default();
    let name: String = params.key_identifier(&key)[..8]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    CertifiedIssuer::self_signed(params, key).expect("the parameters are valid")
}

fn params_of(purpose: &str, cluster_id: &str, now: Timestamp) -> CertificateParams {
    let mut params = params(purpose, now, VALIDITY);
    if !cluster_id.is_empty() {
        let name = &mut params.distinguished_name;
        name.push(DnType::OrganizationName, cluster_id);
    }
    params
}

/// The Ed25519 key with this seed.
fn key_of(seed: &[u8; 32]) -> KeyPair {
    /// The DER of a PKCS#8 key up to the seed (RFC 8410).
    const HEAD: [u8; 16] = [
        0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04,
        0x20,
    ];
    let der = Zeroizing::new([&HEAD[..], seed].concat());
    let key = KeyPair::try_from(der.as_slice());
    key.expect("every seed makes a key")
}

#[cfg(test)]
mod tests;
