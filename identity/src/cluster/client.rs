//! Certificates with which a broker's own processes connect to all brokers of the cluster, for one
//! of its users.

use klamm_model::{Principal, Timestamp};
use rcgen::{DistinguishedName, DnType};
use rustls::pki_types::CertificateDer;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::{ClusterAuthorities, key_of, params_of};
use crate::certificate;
use crate::secret::Secret;

/// The purpose in the certificate of a broker's process. Its holder cannot act as a broker.
pub(super) const CLIENT: &str = "klamm-client";

/// Everything that a client needs for TLS, in PEM.
#[derive(Debug)]
pub struct ClientCertificate {
    /// The CAs of the brokers.
    pub authorities: String,
    /// The client's certificate.
    pub certificate: String,
    /// Its private key.
    pub key: Secret,
}

impl ClusterAuthorities {
    /// Signs a certificate for a process that acts for `user`. `key_seed` is random.
    pub fn issue_to_client(
        &self,
        cluster_id: &str,
        user: &Principal,
        key_seed: &[u8; 32],
        now: Timestamp,
    ) -> ClientCertificate {
        let key = key_of(key_seed);
        let mut params = params_of(CLIENT, cluster_id, now);
        let name: &mut DistinguishedName = &mut params.distinguished_name;
        name.push(DnType::OrganizationalUnitName, user.to_string());
        // While the secret is replaced, only the old one is known to all brokers.
        let authority = self.0.last().expect("there is a secret");
        let certificate = params.signed_by(&key, authority);
        ClientCertificate {
            authorities: self.0.iter().map(|authority| authority.pem()).collect(),
            certificate: certificate.expect("the CA's key can sign").pem(),
            key: Secret::new(key.serialize_pem()),
        }
    }
}

/// The user for whom the other end of a connection acts; `None` if it is a broker. The certificate
/// was verified in the handshake.
pub fn user_of(chain: &[CertificateDer<'_>]) -> Option<Principal> {
    let parsed = certificate::parse(chain.first()?).ok()?;
    let subject = parsed.subject();
    if purpose_of(subject).as_deref() != Some(CLIENT) {
        return None;
    }
    let user = subject.iter_organizational_unit().next().map(text_of);
    Principal::parse(&user?)
}

/// The purpose of a certificate of the cluster's CA.
pub(super) fn purpose_of(subject: &X509Name<'_>) -> Option<String> {
    subject.iter_common_name().next().map(text_of)
}

pub(super) fn text_of(attribute: &AttributeTypeAndValue<'_>) -> String {
    attribute.as_str().unwrap_or_default().to_owned()
}
