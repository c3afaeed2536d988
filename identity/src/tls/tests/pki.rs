//! Certificates, clients and handshakes in memory.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    IsCa, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivatePkcs8KeyDer, ServerName, UnixTime,
};
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::{
    CipherSuite, ClientConfig, ClientConnection, DigitallySignedStruct, Error, ServerConfig,
    ServerConnection, SignatureScheme, SupportedProtocolVersion,
};

use crate::certificate;
use crate::keystore::KeyEntry;
use crate::tls::{ServerTls, describe};

/// A moment in 2030, in seconds.
pub(super) const NOW: u64 = 1_900_000_000;

#[derive(Debug)]
struct Clock(u64);

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(self.0)))
    }
}

pub(super) fn clock(now: u64) -> Arc<dyn TimeProvider> {
    Arc::new(Clock(now))
}

/// Issues certificates.
pub(super) struct Ca(CertifiedIssuer<'static, KeyPair>);

impl Ca {
    pub(super) fn new(name: &str) -> Self {
        Self::named(&format!("CN={name}"))
    }

    /// A CA with a subject such as `O=Acme,CN=ca`.
    pub(super) fn named(subject: &str) -> Self {
        Self::with(subject, IsCa::Ca(BasicConstraints::Unconstrained))
    }

    /// A client that behaves like a CA with its own certificate.
    pub(super) fn of_client(name: &str) -> Self {
        Self::with(&format!("CN={name}"), IsCa::NoCa)
    }

    fn with(subject: &str, is_ca: IsCa) -> Self {
        let mut params = params(subject);
        params.is_ca = is_ca;
        Self(CertifiedIssuer::self_signed(params, new_key()).expect("the parameters are valid"))
    }

    pub(super) fn certificate(&self) -> CertificateDer<'static> {
        self.0.der().clone()
    }

    pub(super) fn issue(&self, name: &str) -> KeyEntry {
        self.issue_with(name, |_| {})
    }

    pub(super) fn issue_with(
        &self,
        name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> KeyEntry {
        let mut params = params(&format!("CN={name}"));
        change(&mut params);
        let key = new_key();
        let certificate = params.signed_by(&key, &self.0);
        entry(
            name,
            certificate.expect("the parameters are valid").der(),
            &key,
        )
    }

    pub(super) fn revoke(&self, keys: &[&KeyEntry]) -> CertificateRevocationListDer<'static> {
        let revoked = keys.iter().map(|key| {
            let certificate = certificate::parse(&key.chain[0]).expect("it was just issued");
            RevokedCertParams {
                serial_number: SerialNumber::from_slice(certificate.raw_serial()),
                revocation_time: date_time_ymd(2029, 1, 1),
                reason_code: None,
                invalidity_date: None,
            }
        });
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2029, 1, 1),
            next_update: date_time_ymd(2050, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0)
            .expect("the parameters are valid")
            .der()
            .clone()
    }
}

/// A key as `keytool -genkeypair` creates it.
pub(super) fn self_signed(name: &str) -> KeyEntry {
    self_signed_with(name, |_| {})
}

pub(super) fn self_signed_with(
    name: &str,
    change: impl FnOnce(&mut CertificateParams),
) -> KeyEntry {
    let mut params = params(&format!("CN={name}"));
    change(&mut params);
    let key = new_key();
    let certificate = params.self_signed(&key).expect("the parameters are valid");
    entry(name, certificate.der(), &key)
}

/// Lets a certificate end before [`NOW`].
pub(super) fn expired(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2029, 1, 1);
}

fn params(subject: &str) -> CertificateParams {
    let (_, name) = subject
        .split_once("CN=")
        .expect("all subjects have a common name");
    let mut params = CertificateParams::new([name.to_owned()]).expect("the name is valid");
    params.distinguished_name = Default::default();
    if subject.starts_with("O=Acme") {
        params
            .distinguished_name
            .push(DnType::OrganizationName, "Acme");
    }
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("random numbers are available")
}

fn entry(alias: &str, certificate: &CertificateDer<'static>, key: &KeyPair) -> KeyEntry {
    KeyEntry {
        alias: alias.to_owned(),
        chain: vec![certificate.clone()],
        key: PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
    }
}

/// A client that accepts any broker.
#[derive(Clone, Copy)]
pub(super) struct Client<'a> {
    version: &'static SupportedProtocolVersion,
    suite: Option<CipherSuite>,
    key: Option<&'a KeyEntry>,
    server_name: Option<&'static str>,
    pub(super) now: u64,
}

impl<'a> Client<'a> {
    pub(super) fn new(version: &'static SupportedProtocolVersion) -> Self {
        Self {
            version,
            suite: None,
            key: None,
            server_name: None,
            now: NOW,
        }
    }

    pub(super) fn with_key(self, key: &'a KeyEntry) -> Self {
        Self {
            key: Some(key),
            ..self
        }
    }

    /// Knows only this cipher suite.
    pub(super) fn with_suite(self, suite: CipherSuite) -> Self {
        Self {
            suite: Some(suite),
            ..self
        }
    }

    /// Tells the broker which name it connects to.
    pub(super) fn to(self, server_name: &'static str) -> Self {
        Self {
            server_name: Some(server_name),
            ..self
        }
    }

    /// Connects at another time.
    pub(super) fn at(self, now: u64) -> Self {
        Self { now, ..self }
    }

    pub(super) fn config(&self) -> Arc<ClientConfig> {
        let mut provider = aws_lc_rs::default_provider();
        let suites = &mut provider.cipher_suites;
        suites.retain(|supported| self.suite.is_none_or(|suite| suite == supported.suite()));
        let config = ClientConfig::builder_with_provider(provider.into())
            .with_protocol_versions(&[self.version])
            .expect("the suite fits the version")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyBroker));
        let mut config = match self.key {
            None => config.with_no_client_auth(),
            Some(key) => config.with_client_cert_resolver(Arc::new(Identity::of(key))),
        };
        config.enable_sni = self.server_name.is_some();
        Arc::new(config)
    }

    /// Connects and returns the broker's certificate.
    pub(super) fn seen_certificate(&self, listener: &ServerTls) -> CertificateDer<'static> {
        let (server, _) = listener
            .build(clock(self.now))
            .expect("the settings are valid");
        let (_, client) = self
            .exchange(&server, &self.config())
            .expect("the client is accepted");
        let chain = client
            .peer_certificates()
            .expect("the handshake is complete");
        chain[0].clone()
    }

    /// Performs a handshake, and returns both ends.
    pub(super) fn exchange(
        &self,
        server: &Arc<ServerConfig>,
        client: &Arc<ClientConfig>,
    ) -> Result<(ServerConnection, ClientConnection), String> {
        let name = ServerName::try_from(self.server_name.unwrap_or("broker"));
        let name = name.expect("the name is valid");
        let mut server = ServerConnection::new(server.clone()).expect("the settings are valid");
        let mut client = ClientConnection::new(client.clone(), name).expect("they are valid");
        // The last round transports session tickets.
        while client.wants_write() || server.wants_write() {
            let mut sent = Vec::new();
            while client.wants_write() {
                client.write_tls(&mut sent).expect("memory can be written");
            }
            let mut sent = sent.as_slice();
            while !sent.is_empty() {
                server.read_tls(&mut sent).expect("memory can be read");
                server
                    .process_new_packets()
                    .map_err(|error| describe(&error))?;
            }
            let mut sent = Vec::new();
            while server.wants_write() {
                server.write_tls(&mut sent).expect("memory can be written");
            }
            let mut sent = sent.as_slice();
            while !sent.is_empty() {
                client.read_tls(&mut sent).expect("memory can be read");
                client
                    .process_new_packets()
                    .map_err(|error| error.to_string())?;
            }
        }
        Ok((server, client))
    }
}

/// Shows its certificate even if the broker names other issuers, as misconfigured clients do.
#[derive(Debug)]
struct Identity(Arc<CertifiedKey>);

impl Identity {
    fn of(key: &KeyEntry) -> Self {
        let signer = aws_lc_rs::sign::any_supported_type(&key.key).expect("the key is valid");
        Self(Arc::new(CertifiedKey::new(key.chain.clone(), signer)))
    }
}

impl ResolvesClientCert for Identity {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[derive(Debug)]
struct AnyBroker;

impl ServerCertVerifier for AnyBroker {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let provider = aws_lc_rs::default_provider();
        provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
