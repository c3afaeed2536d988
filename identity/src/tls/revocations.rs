//! Revocation lists, for the chains that webpki cannot verify.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateRevocationListDer;
use x509_parser::extensions::{DistributionPointName, ParsedExtension};
use x509_parser::prelude::{CertificateRevocationList, FromDer, X509Certificate};

/// One list. Its signature is verified later, when the key of its issuer is known.
#[derive(Debug)]
pub(super) struct RevocationList {
    pub(super) der: CertificateRevocationListDer<'static>,
    /// The issuer's name in DER.
    pub(super) issuer: Vec<u8>,
    serials: BTreeSet<Vec<u8>>,
    /// `Some(true)` if the list covers only CAs, `Some(false)` if it covers only end certificates, `None` for both.
    is_for_authorities: Option<bool>,
    /// If the issuer has several lists: the addresses of this one.
    addresses: Vec<String>,
}

impl RevocationList {
    /// `None` if the list is damaged.
    pub(super) fn parse(der: &CertificateRevocationListDer<'static>) -> Option<Self> {
        let (_, list) = CertificateRevocationList::from_der(der).ok()?;
        let scope =
            list.extensions()
                .iter()
                .find_map(|extension| match extension.parsed_extension() {
                    ParsedExtension::IssuingDistributionPoint(scope) => Some(scope),
                    _ => None,
                });
        let revoked = list.iter_revoked_certificates();
        Some(Self {
            der: der.clone(),
            issuer: list.issuer().as_raw().to_vec(),
            serials: revoked.map(|entry| entry.raw_serial().to_vec()).collect(),
            is_for_authorities: scope
                .filter(|scope| scope.only_contains_ca_certs || scope.only_contains_user_certs)
                .map(|scope| scope.only_contains_ca_certs),
            addresses: addresses(scope.and_then(|scope| scope.distribution_point.as_ref())),
        })
    }

    pub(super) fn contains(&self, certificate: &X509Certificate<'_>) -> bool {
        self.serials.contains(certificate.raw_serial())
    }

    /// Whether the issuer would add the certificate to this list.
    pub(super) fn covers(&self, certificate: &X509Certificate<'_>) -> bool {
        let points = certificate.iter_extensions().flat_map(|extension| {
            match extension.parsed_extension() {
                ParsedExtension::CRLDistributionPoints(points) => points.points.as_slice(),
                _ => &[],
            }
        });
        let named = points.flat_map(|point| addresses(point.distribution_point.as_ref()));
        let named: Vec<_> = named.collect();
        let is_named = self.addresses.is_empty()
            || named.is_empty()
            || named.iter().any(|address| self.addresses.contains(address));
        is_named
            && self
                .is_for_authorities
                .is_none_or(|is_for_authorities| is_for_authorities == certificate.is_ca())
    }
}

fn addresses(point: Option<&DistributionPointName<'_>>) -> Vec<String> {
    match point {
        Some(DistributionPointName::FullName(names)) => {
            names.iter().map(ToString::to_string).collect()
        }
        Some(relative) => vec![format!("{relative:?}")],
        None => Vec::new(),
    }
}
