//! Verifies chains of certificates by Java's rules (RFC 5280, section 6), if webpki refuses them.
//!
//! webpki is made for the public web, and lacks what the CAs of companies use: X.509 v1, critical
//! policies, constraints on subjects, e-mail addresses and URIs, the extended key usage "any", and most
//! signatures with RSA-PSS. Whatever is not understood here is refused by name.
//!
//! The other end is not trusted yet. So the work is bounded, and signatures are verified from the
//! truststore downwards, never with a key that nobody has vouched for.

use std::cell::Cell;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::X509Certificate;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::X509Version;

use super::constraints;
use super::revocations::RevocationList;
use super::signatures::{RSA_BITS_MIN, is_signed_with};
use crate::certificate;

/// Limit for the intermediate certificates that the other end may send. Java allows ten certificates in all.
const ISSUERS_MAX: usize = 9;
/// Limits the issuers that are tried and the signatures that are verified for one chain.
const STEPS_MAX: u32 = 32;

/// The CAs of a truststore, with their revocation lists.
#[derive(Debug)]
pub(super) struct ChainVerifier {
    pub(super) authorities: Vec<CertificateDer<'static>>,
    /// `None` if revocations are not checked.
    lists: Option<Vec<RevocationList>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The end of the connection that shows the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Client,
    Server,
}

/// Why a certificate is rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("it is damaged")]
    Damaged,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    NotYetValid,
    #[error("its issuer is not in the truststore")]
    UnknownIssuer,
    #[error("it has been revoked")]
    Revoked,
    #[error("there is no revocation list of its issuer")]
    NoRevocationList,
    #[error("its signature is invalid, or weak like SHA-1")]
    Signature,
    #[error("its RSA key is shorter than 2048 bits")]
    ShortKey,
    #[error("X.509 v1 certificates are not allowed here")]
    Version1,
    #[error("its extended key usage lacks {0} authentication")]
    Usage(&'static str),
    #[error("its key usage lacks digital signatures")]
    KeyUsage,
    #[error("it is no CA that may sign certificates")]
    NoAuthority,
    #[error("more CAs are below it than its path length allows")]
    PathLength,
    #[error("it has a critical extension that is not supported oid={0}")]
    CriticalExtension(String),
    #[error("it requires explicit policies, which are not supported")]
    ExplicitPolicy,
    #[error("the name constraints of a CA above it do not allow {0}")]
    ForbiddenName(String),
    #[error("the name constraints of a CA above it are not supported for {0}")]
    IncomparableName(String),
    #[error("it is not issued for {0}")]
    OtherHost(String),
    #[error("its chain is too long")]
    TooLong,
    #[error("its CA {0} cannot be used: {1}")]
    OfIssuer(String, Box<Self>),
}

impl Reason {
    /// Whether the certificate or a CA above it has been revoked.
    pub(super) fn is_revocation(&self) -> bool {
        match self {
            Self::OfIssuer(_, reason) => reason.is_revocation(),
            other => matches!(other, Self::Revoked),
        }
    }
}

impl ChainVerifier {
    /// Only those of the trusted certificates that belong to CAs can vouch for others.
    pub(super) fn new(
        trusted: &[CertificateDer<'static>],
        lists: &[CertificateRevocationListDer<'static>],
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        let is_root = |der: &&CertificateDer<'_>| {
            // Java's rule: X.509 v1 has no extensions that could forbid it.
            certificate::parse(der)
                .is_ok_and(|parsed| parsed.version() == X509Version::V1 || is_authority(&parsed))
        };
        let parsed = lists.iter().filter_map(RevocationList::parse);
        Self {
            authorities: trusted.iter().filter(is_root).cloned().collect(),
            lists: (!lists.is_empty()).then(|| parsed.collect()),
            algorithms,
        }
    }

    /// Verifies a certificate. `issuers` are the others that came with it, in any order.
    pub(super) fn verify(
        &self,
        certificate: &X509Certificate<'_>,
        issuers: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Reason> {
        if issuers.len() > ISSUERS_MAX {
            return Err(Reason::TooLong);
        }
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        check_content(certificate, now)?;
        check_usage(certificate, role)?;
        let search = PathSearch {
            chain_verifier: self,
            roots: &parse_all(&self.authorities),
            issuers: &parse_all(issuers),
            now,
            steps_left: Cell::new(STEPS_MAX),
        };
        search.complete_path(&[certificate])
    }
}

fn parse_all<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<X509Certificate<'a>> {
    certificates
        .iter()
        .filter_map(|der| certificate::parse(der).ok())
        .collect()
}

/// The search for a valid path from one certificate to the truststore.
struct PathSearch<'a> {
    chain_verifier: &'a ChainVerifier,
    roots: &'a [X509Certificate<'a>],
    issuers: &'a [X509Certificate<'a>],
    /// Seconds since 1970.
    now: i64,
    steps_left: Cell<u32>,
}

impl<'a> PathSearch<'a> {
    /// Tries all issuers of the last certificate of a path.
    fn complete_path(&self, path: &[&'a X509Certificate<'a>]) -> Result<(), Reason> {
        let name = path[path.len() - 1].issuer().as_raw();
        let is_issuer = |candidate: &&X509Certificate<'_>| candidate.subject().as_raw() == name;
        let is_new = |candidate: &&X509Certificate<'_>| {
            path.iter().all(|old| old.as_raw() != candidate.as_raw())
        };
        let through_roots = self.roots.iter().filter(is_issuer);
        let through_roots = through_roots.map(|root| self.check_path(&[path, &[root]].concat()));
        let through_intermediates = self.issuers.iter().filter(is_issuer).filter(is_new);
        let through_intermediates = through_intermediates.map(|issuer| {
            self.count_step()?;
            self.complete_path(&[path, &[issuer]].concat())
        });
        let mut best_reason = Reason::UnknownIssuer;
        for result in through_roots.chain(through_intermediates) {
            match (result, &best_reason) {
                (Ok(()), _) => return Ok(()),
                (Err(Reason::UnknownIssuer), _) => {}
                // A wrong signature may only mean that two CAs have the same name.
                (Err(reason), Reason::UnknownIssuer | Reason::Signature) => best_reason = reason,
                (Err(_), _) => {}
            }
        }
        Err(best_reason)
    }

    /// Checks a path that ends with a certificate of the truststore.
    fn check_path(&self, path: &[&X509Certificate<'_>]) -> Result<(), Reason> {
        // Go from the root downwards, so that each signature is verified with a key that is already trusted.
        for index in (0..path.len() - 1).rev() {
            self.check_link(path, index).map_err(|reason| match index {
                0 => reason,
                _ => Reason::OfIssuer(
                    certificate::rfc2253(path[index].subject()),
                    Box::new(reason),
                ),
            })?;
        }
        Ok(())
    }

    /// Checks one certificate of a path. All certificates above it have been checked already.
    fn check_link(&self, path: &[&X509Certificate<'_>], index: usize) -> Result<(), Reason> {
        let certificate = path[index];
        let issuer = path[index + 1];
        self.count_step()?;
        if !self.is_signed_by(certificate.as_raw(), issuer) {
            return Err(Reason::Signature);
        }
        if index > 0 {
            check_content(certificate, self.now)?;
            check_authority(certificate, &path[1..index])?;
        }
        // A CA that changes its key signs its own name again, which constraints do not restrict.
        if index == 0 || !is_self_issued(certificate) {
            for above in &path[index + 1..] {
                if let Some(found) = above.name_constraints().map_err(|_| Reason::Damaged)? {
                    constraints::check(found.value, certificate)?;
                }
            }
        }
        self.check_revocation(certificate, issuer)
    }

    fn check_revocation(
        &self,
        certificate: &X509Certificate<'_>,
        issuer: &X509Certificate<'_>,
    ) -> Result<(), Reason> {
        let Some(lists) = &self.chain_verifier.lists else {
            return Ok(());
        };
        let lists = lists
            .iter()
            .filter(|list| list.issuer == issuer.subject().as_raw());
        let mut result = Err(Reason::NoRevocationList);
        for list in lists.filter(|list| self.is_signed_by(&list.der, issuer)) {
            if list.contains(certificate) {
                return Err(Reason::Revoked);
            }
            if list.covers(certificate) {
                result = Ok(());
            }
        }
        result
    }

    fn is_signed_by(&self, signed: &[u8], issuer: &X509Certificate<'_>) -> bool {
        is_signed_with(signed, issuer.public_key(), &self.chain_verifier.algorithms)
    }

    fn count_step(&self) -> Result<(), Reason> {
        let left = self.steps_left.get().checked_sub(1);
        self.steps_left.set(left.ok_or(Reason::TooLong)?);
        Ok(())
    }
}

/// Refuses RSA keys that can be broken.
pub(super) fn check_key(certificate: &X509Certificate<'_>) -> Result<(), Reason> {
    let Ok(PublicKey::RSA(key)) = certificate.public_key().parsed() else {
        return Ok(());
    };
    let modulus = key.modulus.iter().skip_while(|byte| **byte == 0);
    match modulus.count() * 8 < RSA_BITS_MIN {
        true => Err(Reason::ShortKey),
        false => Ok(()),
    }
}

/// Checks what all certificates of a path need: dates, key and extensions.
fn check_content(certificate: &X509Certificate<'_>, now: i64) -> Result<(), Reason> {
    if now < certificate.validity().not_before.timestamp() {
        return Err(Reason::NotYetValid);
    }
    if now > certificate.validity().not_after.timestamp() {
        return Err(Reason::Expired);
    }
    check_key(certificate)?;
    let has_duplicates = certificate.extensions_map().is_err();
    if has_duplicates || certificate.signature_algorithm != certificate.tbs_certificate.signature {
        return Err(Reason::Damaged);
    }
    for extension in certificate.iter_extensions() {
        use ParsedExtension as Extension;
        match extension.parsed_extension() {
            Extension::PolicyConstraints(policy) if policy.require_explicit_policy.is_some() => {
                return Err(Reason::ExplicitPolicy);
            }
            // Unless a CA requires explicit policies, any policy will do.
            Extension::CertificatePolicies(_)
            | Extension::PolicyConstraints(_)
            | Extension::PolicyMappings(_)
            | Extension::InhibitAnyPolicy(_)
            | Extension::BasicConstraints(_)
            | Extension::KeyUsage(_)
            | Extension::ExtendedKeyUsage(_)
            | Extension::NameConstraints(_)
            | Extension::SubjectAlternativeName(_) => {}
            _ if extension.critical => {
                return Err(Reason::CriticalExtension(extension.oid.to_id_string()));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Checks the key usage of the end certificate. As in Java, the extended key usage of its CAs is ignored.
fn check_usage(certificate: &X509Certificate<'_>, role: Role) -> Result<(), Reason> {
    let usage = certificate.key_usage().map_err(|_| Reason::Damaged)?;
    if usage.is_some_and(|usage| !usage.value.digital_signature()) {
        return Err(Reason::KeyUsage);
    }
    let extended = certificate
        .extended_key_usage()
        .map_err(|_| Reason::Damaged)?;
    match (extended.map(|extended| extended.value), role) {
        (Some(usage), Role::Client) if !usage.any && !usage.client_auth => {
            Err(Reason::Usage("client"))
        }
        (Some(usage), Role::Server) if !usage.any && !usage.server_auth => {
            Err(Reason::Usage("server"))
        }
        _ => Ok(()),
    }
}

/// Checks that a certificate may have signed others, with these CAs below it.
fn check_authority(
    certificate: &X509Certificate<'_>,
    below: &[&X509Certificate<'_>],
) -> Result<(), Reason> {
    if !is_authority(certificate) {
        return Err(Reason::NoAuthority);
    }
    let constraints = certificate.basic_constraints().ok().flatten();
    let limit = constraints.and_then(|found| found.value.path_len_constraint);
    let count = below
        .iter()
        .filter(|authority| !is_self_issued(authority))
        .count();
    match limit.is_some_and(|limit| count as u64 > u64::from(limit)) {
        true => Err(Reason::PathLength),
        false => Ok(()),
    }
}

fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    let usage = certificate.key_usage();
    certificate.is_ca()
        && usage.is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
}

fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}
