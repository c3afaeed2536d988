//! The fields that the broker reads from X.509 certificates: subject, serial number and dates.

mod name;

use klamm_model::Timestamp;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

pub(crate) use self::name::rfc2253;

/// The facts about a certificate that operators ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The subject as Java writes it, `CN=kafka1,O=Acme`. It is also the client's principal, unless
    /// `ssl.principal.mapping.rules` change it.
    pub subject: String,
    /// The serial number in hexadecimal digits, as in revocation lists.
    pub serial: String,
    /// The first moment at which it is valid.
    pub not_before: Timestamp,
    /// The last moment at which it is valid.
    pub not_after: Timestamp,
}

/// Why a certificate cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// The bytes are not a certificate.
    #[error("the certificate is damaged: create it again")]
    Damaged,
    /// The validity period has ended.
    #[error("the certificate has expired: renew it subject={subject}")]
    Expired {
        /// The certificate's subject.
        subject: String,
    },
    /// The validity period has not begun.
    #[error("the certificate is not valid yet: check the clock subject={subject}")]
    NotYetValid {
        /// The certificate's subject.
        subject: String,
    },
}

impl Certificate {
    /// Reads a certificate of any X.509 version, without verifying it.
    pub fn parse(der: &CertificateDer<'_>) -> Result<Self, CertificateError> {
        let certificate = parse(der)?;
        let validity = certificate.validity();
        let serial = certificate.raw_serial().iter();
        Ok(Self {
            subject: rfc2253(certificate.subject()),
            serial: serial.map(|byte| format!("{byte:02x}")).collect(),
            not_before: timestamp(validity.not_before),
            not_after: timestamp(validity.not_after),
        })
    }

    /// Fails if the certificate has expired or is not valid yet.
    pub fn check_dates(&self, now: Timestamp) -> Result<(), CertificateError> {
        let subject = || self.subject.clone();
        match now {
            _ if now < self.not_before => Err(CertificateError::NotYetValid { subject: subject() }),
            _ if now > self.not_after => Err(CertificateError::Expired { subject: subject() }),
            _ => Ok(()),
        }
    }
}

/// Whether clients accept a certificate for this host name or address, if they trust its issuer.
pub fn is_for_host(der: &CertificateDer<'_>, host: &str) -> bool {
    let parsed = ParsedCertificate::try_from(der).ok();
    let both = parsed.zip(ServerName::try_from(host).ok());
    both.is_some_and(|(parsed, name)| verify_server_name(&parsed, &name).is_ok())
}

/// The subject of a certificate's issuer, in the form of [`Certificate::subject`].
pub fn issuer_of(der: &CertificateDer<'_>) -> Result<String, CertificateError> {
    Ok(rfc2253(parse(der)?.issuer()))
}

pub(crate) fn parse<'a>(
    der: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, CertificateError> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(CertificateError::Damaged),
    }
}

fn timestamp(time: ASN1Time) -> Timestamp {
    Timestamp(time.timestamp().saturating_mul(1000))
}

#[cfg(test)]
mod tests;
