//! Encryption of the connections between clients and brokers, with the same certificate for both
//! brokers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair,
    PKCS_ECDSA_P256_SHA256,
};
use rdkafka::ClientConfig as KafkaClientConfig;
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};

/// A certificate for 127.0.0.1 (ECDSA P-256), and the authority that has signed it.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    authority: PathBuf,
    keystore: PathBuf,
    java_client: PathBuf,
}

impl Tls {
    pub(crate) fn create(folder: &Path) -> Result<Self, String> {
        let tls = Self {
            authority: folder.join("authority.pem"),
            keystore: folder.join("keystore.pem"),
            java_client: folder.join("client.properties"),
        };
        let (authority, keystore) = certificates().map_err(|error| error.to_string())?;
        let trusted = text(&tls.authority);
        let files = [
            (&tls.authority, authority),
            (&tls.keystore, keystore),
            (
                &tls.java_client,
                format!(
                    "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={trusted}\n"
                ),
            ),
        ];
        for (path, text) in files {
            let written = std::fs::write(path, text);
            written.map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(tls)
    }

    /// The settings of a broker, with the names that both products understand.
    pub(crate) fn of_broker(&self) -> [(&str, &str); 4] {
        [
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", text(&self.keystore)),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", text(&self.authority)),
        ]
    }

    /// The file with the settings for Kafka's tools.
    pub(crate) fn java_client(&self) -> &Path {
        &self.java_client
    }

    /// Adds the settings for librdkafka.
    pub(crate) fn configure(&self, client: &mut KafkaClientConfig) {
        client.set("security.protocol", "ssl");
        client.set("ssl.ca.location", text(&self.authority));
    }

    /// The certificate that clients trust.
    pub(crate) fn authority(&self) -> &Path {
        &self.authority
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("cargo's paths are text")
}

/// A client that trusts this certificate, and performs the full handshake each time.
pub(crate) fn client_that_trusts(authority: &Path) -> Result<Arc<ClientConfig>, String> {
    let authority = CertificateDer::from_pem_file(authority);
    let mut roots = RootCertStore::empty();
    let added = roots.add(authority.map_err(|error| error.to_string())?);
    added.map_err(|error| error.to_string())?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// The authority's certificate, and the key of the server with its chain, in PEM.
fn certificates() -> Result<(String, String), rcgen::Error> {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority
        .distinguished_name
        .push(DnType::CommonName, "authority");
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let authority = CertifiedIssuer::self_signed(authority, key)?;
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let server = CertificateParams::new(vec!["127.0.0.1".to_owned()])?;
    let server = server.signed_by(&key, &authority)?;
    let keystore = [key.serialize_pem(), server.pem(), authority.pem()].concat();
    Ok((authority.pem(), keystore))
}
