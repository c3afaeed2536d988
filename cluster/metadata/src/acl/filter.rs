//! Finds ACLs for DescribeAcls and DeleteAcls (`AclBindingFilter`).

use super::{Acl, Operation, PatternType, Permission, ResourceType, WILDCARD};
use crate::refusal::Refusal;

/// A filter for ACLs, as received: with Kafka's numbers. An unknown number matches nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of the resources; 1 for any.
    pub resource_type: i8,
    /// The type of the pattern; 1 for any, and 2 for all patterns that match the name.
    pub pattern_type: i8,
    /// The name in the pattern; `None` for any.
    pub name: Option<String>,
    /// The principal; `None` for any.
    pub principal: Option<String>,
    /// The host; `None` for any.
    pub host: Option<String>,
    /// The operation; 1 for any.
    pub operation: i8,
    /// Whether the ACL allows or denies; 1 for any.
    pub permission: i8,
}

/// Kafka's number for any type, operation or permission.
const ANY: i8 = 1;
/// Kafka's number for all patterns that match a name.
const MATCH: i8 = 2;

impl AclFilter {
    /// Refuses unknown numbers (`AclControlManager.validateFilter`).
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        let knows_pattern =
            self.pattern_type == MATCH || is_known(self.pattern_type, PatternType::from_wire);
        if !knows_pattern || !is_known(self.resource_type, ResourceType::from_wire) {
            return Err(Refusal::UnknownAclFilter("patternFilter"));
        }
        let knows_operation = is_known(self.operation, Operation::from_wire);
        if !knows_operation || !is_known(self.permission, Permission::from_wire) {
            return Err(Refusal::UnknownAclFilter("entryFilter"));
        }
        Ok(())
    }

    /// Whether the filter matches an ACL.
    pub fn matches(&self, acl: &Acl) -> bool {
        let is = |wanted: i8, code: i8| wanted == ANY || wanted == code;
        is(self.resource_type, acl.resource_type as i8)
            && is(self.operation, acl.operation as i8)
            && is(self.permission, acl.permission as i8)
            && self.matches_pattern(acl)
            && self
                .host
                .as_ref()
                .is_none_or(|host| *host == acl.host.as_str())
            && self
                .principal
                .as_ref()
                .is_none_or(|text| *text == acl.principal.to_string())
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        let name = self.name.as_deref();
        match (self.pattern_type, acl.pattern_type) {
            (MATCH, PatternType::Literal) => {
                acl.name == WILDCARD || name.is_none_or(|name| name == acl.name)
            }
            (MATCH, PatternType::Prefixed) => name.is_none_or(|name| name.starts_with(&acl.name)),
            (wanted, of_acl) => {
                (wanted == ANY || wanted == of_acl as i8)
                    && name.is_none_or(|name| name == acl.name)
            }
        }
    }
}

fn is_known<T>(code: i8, from_wire: fn(i8) -> Option<T>) -> bool {
    code == ANY || from_wire(code).is_some()
}
