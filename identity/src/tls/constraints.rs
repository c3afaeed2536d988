//! Name constraints (RFC 5280, 4.2.1.10): the names that a CA may put into certificates.

use std::mem::discriminant;

use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::prelude::{RelativeDistinguishedName, X509Certificate, X509Name};

use super::chain::Reason;

/// Checks all names of a certificate. A name that cannot be compared is refused.
pub(super) fn check(
    constraints: &NameConstraints<'_>,
    certificate: &X509Certificate<'_>,
) -> Result<(), Reason> {
    // The parser skips lists that it cannot read.
    if constraints.permitted_subtrees.is_none() && constraints.excluded_subtrees.is_none() {
        return Err(Reason::Damaged);
    }
    for name in names(certificate)? {
        let compare = |subtrees: &Option<Vec<GeneralSubtree<'_>>>| {
            let bases = subtrees.iter().flatten().map(|subtree| &subtree.base);
            let bases =
                bases.filter(|base| discriminant(*base) == discriminant(&name) || is_invalid(base));
            let results: Option<Vec<_>> = bases.map(|base| is_within(&name, base)).collect();
            results.ok_or_else(|| Reason::IncomparableName(name.to_string()))
        };
        let permitted = compare(&constraints.permitted_subtrees)?;
        let is_permitted = permitted.is_empty() || permitted.contains(&true);
        if !is_permitted || compare(&constraints.excluded_subtrees)?.contains(&true) {
            return Err(Reason::ForbiddenName(name.to_string()));
        }
    }
    Ok(())
}

/// As in Java, e-mail addresses in the subject count, and so does its common name if that may be the
/// only name of a host.
fn names<'a>(certificate: &'a X509Certificate<'a>) -> Result<Vec<GeneralName<'a>>, Reason> {
    let alternatives = certificate
        .subject_alternative_name()
        .map_err(|_| Reason::Damaged)?;
    let mut names = alternatives.map_or_else(Vec::new, |names| names.value.general_names.clone());
    if names.iter().any(is_invalid) {
        return Err(Reason::Damaged);
    }
    let subject = certificate.subject();
    if !names
        .iter()
        .any(|name| matches!(name, GeneralName::DNSName(_)))
    {
        let is_host = |name: &&str| {
            name.chars()
                .all(|c| c.is_ascii_alphanumeric() || "-.*".contains(c))
        };
        names.extend(
            common_name(subject)
                .filter(is_host)
                .map(GeneralName::DNSName),
        );
    }
    let addresses = subject.iter_email().filter_map(|email| email.as_str().ok());
    names.extend(addresses.map(GeneralName::RFC822Name));
    if subject.iter().next().is_some() {
        names.push(GeneralName::DirectoryName(subject.clone()));
    }
    Ok(names)
}

/// The most specific common name.
pub(super) fn common_name<'a>(subject: &'a X509Name<'a>) -> Option<&'a str> {
    subject.iter_common_name().last()?.as_str().ok()
}

fn is_invalid(name: &GeneralName<'_>) -> bool {
    matches!(name, GeneralName::Invalid(..))
}

/// Whether a name is within a subtree of its own kind; `None` if that cannot be decided.
fn is_within(name: &GeneralName<'_>, base: &GeneralName<'_>) -> Option<bool> {
    match (name, base) {
        (GeneralName::DirectoryName(name), GeneralName::DirectoryName(base)) => {
            let mut parts = name.iter();
            for expected in base.iter() {
                if parts.next().map_or(Some(Vec::new()), normalize)? != normalize(expected)? {
                    return Some(false);
                }
            }
            Some(true)
        }
        (GeneralName::DNSName(name), GeneralName::DNSName(base)) => {
            Some(base.is_empty() || is_host(name, base) || is_host(name, &format!(".{base}")))
        }
        (GeneralName::RFC822Name(name), GeneralName::RFC822Name(base)) => {
            match base.contains('@') {
                true => Some(name.eq_ignore_ascii_case(base)),
                false => Some(is_host(name.rsplit_once('@')?.1, base)),
            }
        }
        (GeneralName::URI(name), GeneralName::URI(base)) => {
            let authority = name.split_once("://")?.1.split(['/', '?', '#']).next()?;
            let host = authority.rsplit('@').next()?.split(':').next()?;
            Some(is_host(host, base))
        }
        (GeneralName::IPAddress(name), GeneralName::IPAddress(base)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = name.iter().zip(network).zip(mask);
            let is_equal = bytes.all(|((name, network), mask)| (name ^ network) & mask == 0);
            Some(base.len() == 2 * name.len() && is_equal)
        }
        _ => None,
    }
}

/// Whether this is the host `base`, or is below it if `base` begins with a dot.
fn is_host(host: &str, base: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let base = base.to_ascii_lowercase();
    host == base || (base.starts_with('.') && host.ends_with(&base))
}

/// Normalizes a part of a distinguished name for comparison: case, extra spaces and order are ignored.
fn normalize(part: &RelativeDistinguishedName<'_>) -> Option<Vec<(String, String)>> {
    let attributes = part.iter().map(|attribute| {
        let words: Vec<_> = attribute.as_str().ok()?.split_whitespace().collect();
        Some((
            attribute.attr_type().to_id_string(),
            words.join(" ").to_lowercase(),
        ))
    });
    let mut attributes = attributes.collect::<Option<Vec<_>>>()?;
    attributes.sort();
    Some(attributes)
}
