//! Brings this cluster's ACLs in line with those of a source.
//!
//! Invariant: a mirror never widens a permission, and a removal reaches the standby.
//!
//! 1. [`AclScope`] cuts the source's ACLs down to what is mirrored.
//! 2. [`AclChanges`] compares the result with the *shared* ACLs: those that both sides had in the last round,
//!    whichever side has created them. That tells an ACL that is new on one side from one that the other has
//!    removed.

mod changes;
mod scope;

use klamm_metadata::Acl;
use klamm_metadata::acl::{Operation, PatternType, Permission, ResourceType};
use klamm_metadata::controller::NewAcl;
use serde::{Deserialize, Serialize};

pub use self::changes::AclChanges;
pub use self::scope::AclScope;

const EVERYBODY: &str = "User:*";

/// An ACL, with Kafka's numbers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are those of `NewAcl`")]
pub struct AclEntry {
    pub resource_type: i8,
    pub pattern_type: i8,
    pub name: String,
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission: i8,
}

impl AclEntry {
    /// The ACL that serves as the fence of a topic.
    pub fn fence(topic: &str) -> Self {
        Self {
            resource_type: ResourceType::Topic as i8,
            pattern_type: PatternType::Literal as i8,
            name: topic.to_owned(),
            principal: EVERYBODY.to_owned(),
            host: "*".to_owned(),
            operation: Operation::Write as i8,
            permission: Permission::Deny as i8,
        }
    }

    /// Whether the ACL applies to this topic.
    pub fn covers_topic(&self, topic: &str) -> bool {
        self.has_type(ResourceType::Topic)
            && self
                .prefix()
                .map_or(self.name == topic, |prefix| topic.starts_with(prefix))
    }

    fn has_type(&self, resource_type: ResourceType) -> bool {
        self.resource_type == resource_type as i8
    }

    fn allows(&self) -> bool {
        self.permission == Permission::Allow as i8
    }

    /// The prefix of the names that the ACL applies to: empty for `*`, and `None` for a single name.
    fn prefix(&self) -> Option<&str> {
        match PatternType::from_wire(self.pattern_type) {
            Some(PatternType::Prefixed) => Some(&self.name),
            _ => (self.name == "*").then_some(""),
        }
    }

    /// Whether the ACL applies to every resource that `other` applies to.
    fn includes(&self, other: &Self) -> bool {
        let has_names = match self.prefix() {
            Some(prefix) => other.prefix().unwrap_or(&other.name).starts_with(prefix),
            None => other.prefix().is_none() && self.name == other.name,
        };
        has_names && self.resource_type == other.resource_type
    }

    /// Whether this denial takes something away from a permission.
    fn limits(&self, other: &Self) -> bool {
        let is_same_user = self.principal == other.principal
            || self.principal == EVERYBODY
            || other.principal == EVERYBODY;
        !self.allows()
            && other.allows()
            && is_same_user
            && (self.includes(other) || other.includes(self))
    }

    /// The same rule for one resource.
    #[must_use]
    pub fn narrowed_to(&self, name: &str) -> Self {
        Self {
            pattern_type: PatternType::Literal as i8,
            name: name.to_owned(),
            ..self.clone()
        }
    }

    /// The ACL as this cluster would store it.
    pub fn parse(&self) -> Result<Acl, klamm_metadata::Refusal> {
        let Self {
            resource_type,
            pattern_type,
            name,
            principal,
            host,
            operation,
            permission,
        } = self.clone();
        NewAcl {
            resource_type,
            pattern_type,
            name,
            principal,
            host,
            operation,
            permission,
        }
        .parse()
    }
}

impl From<&Acl> for AclEntry {
    fn from(acl: &Acl) -> Self {
        Self {
            resource_type: acl.resource_type as i8,
            pattern_type: acl.pattern_type as i8,
            name: acl.name.clone(),
            principal: acl.principal.to_string(),
            host: acl.host.as_str().to_owned(),
            operation: acl.operation as i8,
            permission: acl.permission as i8,
        }
    }
}

#[cfg(test)]
mod tests;
