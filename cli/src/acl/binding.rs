//! An ACL as Kafka's protocol has it: who may do what with which resource.

use std::fmt;

use clap::ValueEnum;
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::printable;

/// The name of the only resource of the kind cluster.
pub(super) const CLUSTER_NAME: &str = "kafka-cluster";

/// An ACL, or a filter for ACLs. `None` matches everything in a filter. In an ACL, it is a kind of
/// resource or an operation that librdkafka does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Binding {
    /// Such as `User:alice`, or `User:*` for everybody.
    pub(crate) principal: Option<String>,
    pub(crate) resource: Option<Resource>,
    pub(crate) name: Option<String>,
    pub(crate) pattern: Option<Pattern>,
    pub(crate) permission: Option<Permission>,
    pub(crate) operation: Option<Operation>,
    /// The client's address, a range of addresses, or `*`.
    pub(crate) host: Option<String>,
}

/// A kind of resource. Delegation tokens and users are resources, too, but librdkafka does not know
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Resource {
    Topic,
    Group,
    TransactionalId,
    Cluster,
}

/// What the name of a resource means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Pattern {
    /// One resource, or all for the name `*`.
    Literal,
    /// All resources whose names begin with this one.
    Prefixed,
    /// In a filter: every pattern that includes the resource with this name.
    Match,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Permission {
    Allow,
    Deny,
}

/// An operation. The aliases are the names in `kafka-acls.sh`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Operation {
    All,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    #[value(alias = "ClusterAction")]
    ClusterAction,
    #[value(alias = "DescribeConfigs")]
    DescribeConfigs,
    #[value(alias = "AlterConfigs")]
    AlterConfigs,
    #[value(alias = "IdempotentWrite")]
    IdempotentWrite,
}

impl Resource {
    /// Checks that the operation exists for this kind of resource.
    pub(super) fn check_operation(self, operation: Operation) -> Result<(), CliError> {
        if self.operations().contains(&operation) {
            return Ok(());
        }
        let operations = self.operations().iter().copied().map(label);
        Err(CliError::Usage(format!(
            "the resource {} has no operation {}, only {}",
            label(self),
            label(operation),
            operations.collect::<Vec<_>>().join(", ")
        )))
    }

    /// The operations that clusters ask for. An ACL for another one would have no effect.
    pub(super) fn operations(self) -> &'static [Operation] {
        use Operation as Op;
        match self {
            Self::Topic => &[
                Op::All,
                Op::Read,
                Op::Write,
                Op::Create,
                Op::Delete,
                Op::Alter,
                Op::Describe,
                Op::DescribeConfigs,
                Op::AlterConfigs,
            ],
            Self::Group => &[
                Op::All,
                Op::Read,
                Op::Delete,
                Op::Describe,
                Op::DescribeConfigs,
                Op::AlterConfigs,
            ],
            Self::TransactionalId => &[Op::All, Op::Write, Op::Describe],
            Self::Cluster => &[
                Op::All,
                Op::Create,
                Op::Alter,
                Op::Describe,
                Op::ClusterAction,
                Op::DescribeConfigs,
                Op::AlterConfigs,
                Op::IdempotentWrite,
            ],
        }
    }
}

impl Binding {
    /// Whether librdkafka knows every part, and can therefore create the same ACL elsewhere.
    pub(super) fn is_known(&self) -> bool {
        self.resource.is_some() && self.pattern.is_some() && self.operation.is_some()
    }

    /// The ACL as a JSON object, which is also a row of the table.
    pub(super) fn row(&self) -> Value {
        json!({
            "principal": self.principal,
            "permission": self.permission.map(label),
            "operation": self.operation.map(label),
            "resource": self.resource.map(label),
            "name": self.name,
            "pattern": self.pattern.map(label),
            "host": self.host,
        })
    }
}

/// The word for a value, on the command line and in JSON.
pub(super) fn label(value: impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

/// `allow User:alice read on topic orders`
impl fmt::Display for Binding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNKNOWN: &str = "unknown";
        let or_unknown = |label: Option<String>| label.unwrap_or_else(|| UNKNOWN.to_owned());
        let text =
            |text: &Option<String>| text.as_deref().map_or_else(|| UNKNOWN.into(), printable);
        let permission = or_unknown(self.permission.map(label));
        let operation = or_unknown(self.operation.map(label));
        let resource = or_unknown(self.resource.map(label));
        let principal = text(&self.principal);
        let name = text(&self.name);
        write!(
            f,
            "{permission} {principal} {operation} on {resource} {name}"
        )?;
        if self.pattern == Some(Pattern::Prefixed) {
            write!(f, " (prefix)")?;
        }
        match self.host.as_deref() {
            None | Some("*") => Ok(()),
            Some(host) => write!(f, " from {}", printable(host)),
        }
    }
}
