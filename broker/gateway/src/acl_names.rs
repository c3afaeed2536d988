//! The names of the parts of an ACL, as in the output of `klamm acl list`.

use klamm_metadata::acl::{Operation, PatternType, Permission, ResourceType};

/// A part of an ACL.
pub trait AclTerm: Copy + std::fmt::Debug + 'static {
    /// All values.
    const VALUES: &[Self];

    /// The name in kebab case, such as `describe-configs`.
    fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_ascii_uppercase() && !name.is_empty() {
                name.push('-');
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }

    /// The value with this name. The error lists the valid names of the field.
    fn parse(field: &str, name: &str) -> Result<Self, String> {
        let found = Self::VALUES.iter().find(|value| value.name() == name);
        found.copied().ok_or_else(|| {
            let names: Vec<_> = Self::VALUES.iter().map(|value| value.name()).collect();
            format!("{field} must be one of {}", names.join(", "))
        })
    }
}

impl AclTerm for Operation {
    const VALUES: &[Self] = &Self::ALL;
}

impl AclTerm for PatternType {
    const VALUES: &[Self] = &Self::ALL;
}

impl AclTerm for Permission {
    const VALUES: &[Self] = &Self::ALL;
}

impl AclTerm for ResourceType {
    const VALUES: &[Self] = &Self::ALL;
}

/// Refuses an operation that clients never request on this type of resource.
pub fn check_operation(resource: ResourceType, operation: Operation) -> Result<(), String> {
    if resource.operations().contains(&operation) {
        return Ok(());
    }
    let resource = resource.name();
    let operation = operation.name();
    Err(format!(
        "the resource {resource} has no operation {operation}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_command_line() {
        assert_eq!(Operation::DescribeConfigs.name(), "describe-configs");
        let parsed = ResourceType::parse("resource", "transactional-id");
        assert_eq!(parsed, Ok(ResourceType::TransactionalId));
        let refused = Permission::parse("permission", "grant");
        assert_eq!(
            refused.unwrap_err(),
            "permission must be one of deny, allow"
        );
    }
}
