//! New ACLs that no client would match. Clusters accept them, so a rule that is meant to deny something
//! would silently deny nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::binding::{Binding, Resource, label};
use crate::error::CliError;
use crate::output::printable;

const NAME_LENGTH_MAX: usize = 249;

/// Refuses ACLs that can never match, and returns warnings for those that are unlikely to.
pub(super) fn check(acls: &[Binding]) -> Result<BTreeSet<String>, CliError> {
    let mut warnings = BTreeSet::new();
    for acl in acls {
        if let Some(host) = acl.host.as_deref().filter(|host| !is_host(host)) {
            return Err(CliError::Usage(format!(
                "--host '{}' matches no client: names are not resolved, so give an address, or a range such as 10.0.0.0/8",
                printable(host)
            )));
        }
        let user = acl
            .principal
            .as_deref()
            .and_then(|principal| principal.strip_prefix("User:"));
        warnings
            .extend(user.and_then(|user| Some(literal_warning("user", user, user_advice(user)?))));
        let (Some(resource), Some(name)) = (acl.resource, acl.name.as_deref()) else {
            continue;
        };
        if resource == Resource::Topic && !is_topic(name) {
            let advice = name_advice(name)
                .unwrap_or("their names have up to 249 letters, digits, '.', '_' and '-'");
            return Err(CliError::Usage(format!(
                "--topic '{}' matches no topic: {advice}",
                printable(name)
            )));
        }
        warnings.extend(
            name_advice(name).map(|advice| literal_warning(&label(resource), name, advice)),
        );
    }
    Ok(warnings)
}

fn literal_warning(option: &str, name: &str, advice: &str) -> String {
    format!(
        "--{option} '{}' is taken literally: {advice}",
        printable(name)
    )
}

/// Checks only the address. The cluster checks the prefix length of a range.
fn is_host(host: &str) -> bool {
    let address = host.split('/').next().unwrap_or_default();
    host == "*" || address.parse::<IpAddr>().is_ok()
}

fn is_topic(name: &str) -> bool {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    name == "*" || (name.len() <= NAME_LENGTH_MAX && name.chars().all(is_legal))
}

/// Advice if a name looks like a pattern or a list.
fn name_advice(name: &str) -> Option<&'static str> {
    match name {
        "*" => None,
        _ if name.contains('*') => {
            Some("'*' is a wildcard only on its own; use --prefix for names that begin alike")
        }
        _ if name.contains(',') => Some("repeat the option for several names"),
        _ if name != name.trim() => Some("it begins or ends with a space"),
        _ => None,
    }
}

fn user_advice(user: &str) -> Option<&'static str> {
    let kind = user.split_once(':').map(|(kind, _)| kind.to_lowercase());
    // The subject of a certificate may contain commas, and a wildcard host.
    let is_subject = user.contains('=');
    let has_spaces =
        user.replace("\\,", "").contains(", ") || user.contains(" = ") || user.starts_with('/');
    match kind.as_deref() {
        Some("user" | "group") => Some("give only the user's name; there are no groups of users"),
        _ if is_subject => {
            has_spaces.then_some("write the subject of a certificate as CN=alice,O=Acme")
        }
        _ if user != "*" && user.contains('*') => Some("'*' is a wildcard only on its own"),
        _ => name_advice(user),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_rules_are_refused_and_unlikely_ones_named() {
        let check = |user: &str, resource, name: &str, host: &str, expected: Result<&str, &str>| {
            let acl = Binding {
                principal: Some(format!("User:{user}")),
                resource: Some(resource),
                name: Some(name.to_owned()),
                host: Some(host.to_owned()),
                ..Binding::default()
            };
            let found = check(&[acl])
                .map(String::from_iter)
                .map_err(|error| error.to_string());
            let fits = match (&found, expected) {
                (Ok(found), Ok("")) => found.is_empty(),
                (Ok(found), Ok(expected)) | (Err(found), Err(expected)) => found.contains(expected),
                _ => false,
            };
            assert!(fits, "{user} {name} {host}: {found:?}");
        };
        let topic = Resource::Topic;
        let group = Resource::Group;
        check("*", topic, "*", "*", Ok(""));
        check(
            "CN=*.acme.test,O=Acme\\, Inc.",
            topic,
            "a.b_c-",
            "::1",
            Ok(""),
        );
        check("arn:aws:iam::1:role/a", group, "a b", "10.0.0.0/8", Ok(""));
        check("a", topic, "secret*", "*", Err("--prefix"));
        check("a", topic, "a,b", "*", Err("repeat the option"));
        check("a", topic, "a b", "*", Err("letters, digits"));
        for host in [
            "localhost",
            "127.0.0.*",
            "10.0.0.1:9092",
            "10.0.0.1,10.0.0.2",
        ] {
            check("a", topic, "t", host, Err("matches no client"));
        }
        check(
            "a",
            group,
            "billing*",
            "*",
            Ok("--group 'billing*' is taken literally"),
        );
        check("a,b", topic, "t", "*", Ok("repeat the option"));
        check("app-*", topic, "t", "*", Ok("only on its own"));
        check("Group:ops", topic, "t", "*", Ok("no groups"));
        check("CN=alice, O=Acme", topic, "t", "*", Ok("CN=alice,O=Acme"));
    }
}
