//! The name under which a client acts.

use std::fmt;

/// The identity of an authenticated client (Kafka's `KafkaPrincipal`), written `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    kind: Box<str>,
    name: Box<str>,
}

/// The kind of every authenticated client.
const USER: &str = "User";
/// The kind of a broker that acts for itself.
const BROKER: &str = "Klamm";
/// The name of a client that has not authenticated, on a listener that does not ask for it.
const ANONYMOUS: &str = "ANONYMOUS";

impl Principal {
    /// A user with this name.
    pub fn user(name: &str) -> Self {
        Self {
            kind: USER.into(),
            name: name.into(),
        }
    }

    /// `User:ANONYMOUS`.
    pub fn anonymous() -> Self {
        Self::user(ANONYMOUS)
    }

    /// A broker that acts for itself. No login gives a client this kind.
    pub fn broker() -> Self {
        Self {
            kind: BROKER.into(),
            name: "broker".into(),
        }
    }

    /// Whether this is [`broker`](Self::broker).
    pub fn is_broker(&self) -> bool {
        *self.kind == *BROKER
    }

    /// Splits `kind:name` at the first colon, as `SecurityUtils.parseKafkaPrincipal` does. `None`
    /// if there is no colon or no kind.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once(':')?;
        (!kind.is_empty()).then(|| Self {
            kind: kind.into(),
            name: name.into(),
        })
    }

    /// `User` for every authenticated client. Access control lists may name others.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// The name without its kind.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principals_are_parsed_at_the_first_colon() {
        let check = |text: &str, expected: Option<(&str, &str)>| {
            let parsed = Principal::parse(text);
            let found = parsed.as_ref().map(|one| (one.kind(), one.name()));
            assert_eq!(found, expected, "{text}");
            if let Some(parsed) = &parsed {
                assert_eq!(parsed.to_string(), text);
            }
        };
        check("User:alice", Some(("User", "alice")));
        check("User:a:b", Some(("User", "a:b")));
        check("Group:ops", Some(("Group", "ops")));
        check("User:", Some(("User", "")));
        check("alice", None);
        check(":alice", None);
        assert_eq!(Principal::anonymous(), Principal::user("ANONYMOUS"));
    }
}
