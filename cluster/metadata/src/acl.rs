//! Access control lists: which clients may do what (KIP-11, KIP-290, KIP-1276).
//!
//! - An [`Acl`] allows or denies clients an operation on the resources with a certain name or
//!   prefix.
//! - [`AclImage`] holds all ACLs of the cluster. [`AclFilter`] finds some of them.
//! - [`Authorizer`] decides whether a client may perform an operation, as Kafka's
//!   `StandardAuthorizer` does.
//!
//! Not here: who a client is, and which permissions a request needs.

mod authorizer;
mod filter;
mod host;
mod image;

#[cfg(test)]
mod tests;

use std::fmt;
use std::net::IpAddr;

use klamm_model::Principal;

pub use authorizer::{Authorizer, AuthorizerSettings, InvalidSuperUser, Rule, Verdict};
pub use filter::AclFilter;
pub use host::{Host, InvalidHost};
pub use image::AclImage;

/// The types of resources (`ResourceType`; the numbers are Kafka's).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceType {
    /// A topic, by name.
    Topic = 2,
    /// A consumer group.
    Group = 3,
    /// The cluster, whose only name is [`CLUSTER_NAME`].
    Cluster = 4,
    /// A transactional id.
    TransactionalId = 5,
    /// A delegation token, by id.
    DelegationToken = 6,
    /// A user that tokens are created for, such as `User:alice`.
    User = 7,
}

/// How an ACL names its resources (`PatternType`; the numbers are Kafka's).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PatternType {
    /// The resource with exactly this name, or all resources if the name is `*`.
    Literal = 3,
    /// All resources whose names start with this one.
    Prefixed = 4,
}

/// The operations on resources (`AclOperation`; the numbers are Kafka's).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    missing_docs,
    reason = "Kafka's documentation lists what each one allows"
)]
pub enum Operation {
    /// Every operation. Only ACLs use it.
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
    CreateTokens = 13,
    DescribeTokens = 14,
    TwoPhaseCommit = 15,
}

/// Whether an ACL allows or denies (`AclPermissionType`; the numbers are Kafka's).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// Refuses the operation, whatever other ACLs allow.
    Deny = 2,
    /// Allows the operation.
    Allow = 3,
}

/// An entry of an access control list. It has no id: two with the same content are the same.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// How `name` is compared.
    pub pattern_type: PatternType,
    /// The name or prefix of the resources; never empty.
    pub name: String,
    /// The client's identity. `User:*` stands for all clients.
    pub principal: Principal,
    /// The client's address.
    pub host: Host,
    /// The operation.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

/// A resource that a client wants to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a> {
    /// The type of the resource.
    pub resource_type: ResourceType,
    /// The name of the resource.
    pub name: &'a str,
}

/// The name of the resource with the type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// Stands for all names of resources, all hosts and all users.
const WILDCARD: &str = "*";

impl ResourceType {
    /// All types, in the order of their numbers.
    pub const ALL: [Self; 6] = [
        Self::Topic,
        Self::Group,
        Self::Cluster,
        Self::TransactionalId,
        Self::DelegationToken,
        Self::User,
    ];

    /// The type with this number, if there is one.
    pub fn from_wire(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|variant| *variant as i8 == code)
    }

    /// The position of the type in [`ALL`](Self::ALL).
    const fn index(self) -> usize {
        self as usize - Self::Topic as usize
    }

    /// The bit field of all [`operations`](Self::operations), which clients without an authorizer
    /// may perform.
    pub const fn all_operations(self) -> i32 {
        let operations = self.operations();
        let mut bits = 0;
        let mut next = 0;
        while next < operations.len() {
            bits |= operations[next].bit();
            next += 1;
        }
        bits
    }

    /// The operations that exist for resources of this type (`AclEntry.supportedOperations`).
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic => &[
                Read,
                Write,
                Create,
                Delete,
                Alter,
                Describe,
                DescribeConfigs,
                AlterConfigs,
            ],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

impl PatternType {
    /// All types, in the order of their numbers.
    pub const ALL: [Self; 2] = [Self::Literal, Self::Prefixed];

    /// The type with this number, if there is one.
    pub fn from_wire(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|variant| *variant as i8 == code)
    }
}

impl Operation {
    /// All operations, in the order of their numbers.
    pub const ALL: [Self; 14] = [
        Self::All,
        Self::Read,
        Self::Write,
        Self::Create,
        Self::Delete,
        Self::Alter,
        Self::Describe,
        Self::ClusterAction,
        Self::DescribeConfigs,
        Self::AlterConfigs,
        Self::IdempotentWrite,
        Self::CreateTokens,
        Self::DescribeTokens,
        Self::TwoPhaseCommit,
    ];

    /// The operation with this number, if there is one.
    pub fn from_wire(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|variant| *variant as i8 == code)
    }

    /// The operation's bit in a field of operations (KIP-430).
    const fn bit(self) -> i32 {
        1 << self as i32
    }

    /// Whether a client that is allowed this operation is also allowed `other`.
    fn implies(self, other: Self) -> bool {
        match other {
            _ if self == other => true,
            Self::Describe => {
                matches!(self, Self::Read | Self::Write | Self::Delete | Self::Alter)
            }
            Self::DescribeConfigs => self == Self::AlterConfigs,
            _ => false,
        }
    }
}

impl Permission {
    /// Both, in the order of their numbers.
    pub const ALL: [Self; 2] = [Self::Deny, Self::Allow];

    /// The permission with this number, if there is one.
    pub fn from_wire(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|variant| *variant as i8 == code)
    }
}

impl Acl {
    /// Whether the ACL applies to this client.
    fn concerns(&self, principal: &Principal, address: IpAddr) -> bool {
        let is_for_all = self.principal.kind() == "User" && self.principal.name() == WILDCARD;
        (is_for_all || self.principal == *principal) && self.host.matches(address)
    }

    /// Whether the ACL applies to this operation. Only permissions to do something imply others.
    fn covers(&self, operation: Operation) -> bool {
        match self.permission {
            _ if self.operation == Operation::All => true,
            Permission::Allow => self.operation.implies(operation),
            Permission::Deny => self.operation == operation,
        }
    }
}

/// A sentence for the audit log: `Allow User:alice from * to Read Topic:orders`.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            resource_type,
            pattern_type,
            name,
            principal,
            host,
            operation,
            permission,
        } = self;
        let host = host.as_str();
        write!(
            f,
            "{permission:?} {principal} from {host} to {operation:?} "
        )?;
        write!(f, "{resource_type:?}:{name}")?;
        match pattern_type {
            PatternType::Literal => Ok(()),
            PatternType::Prefixed => f.write_str(" (prefixed)"),
        }
    }
}

/// The type and the name: `Topic:orders`.
impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}:{}", self.resource_type, self.name)
    }
}

impl<'a> Resource<'a> {
    /// The cluster.
    pub const CLUSTER: Self = Self {
        resource_type: ResourceType::Cluster,
        name: CLUSTER_NAME,
    };

    /// The topic with this name. It need not exist.
    pub const fn topic(name: &'a str) -> Self {
        Self {
            resource_type: ResourceType::Topic,
            name,
        }
    }

    /// The group with this id. It need not exist.
    pub const fn group(name: &'a str) -> Self {
        Self {
            resource_type: ResourceType::Group,
            name,
        }
    }

    /// This transactional id.
    pub const fn transactional_id(name: &'a str) -> Self {
        Self {
            resource_type: ResourceType::TransactionalId,
            name,
        }
    }
}
