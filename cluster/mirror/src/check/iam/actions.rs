//! The `kafka-cluster` actions, from "Semantics of IAM authorization policy actions and resources"
//! in the developer guide of Amazon MSK.

use super::names;

/// A type of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Cluster,
    Topic,
    Group,
    TransactionalId,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [
        Self::Cluster,
        Self::Topic,
        Self::Group,
        Self::TransactionalId,
    ];

    /// The type's name in an ARN, which is also its option in `klamm acl add`.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Topic => "topic",
            Self::Group => "group",
            Self::TransactionalId => "transactional-id",
        }
    }
}

/// An action, with the ACL operation that AWS calls its equivalent.
pub(super) struct Action {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// The operation as `klamm acl add` spells it; empty for [`CONNECT`].
    pub(super) operation: &'static str,
}

/// The permission to log in. Every other action requires it, and no ACL expresses it.
pub(super) const CONNECT: Action = action("Connect", Kind::Cluster, "");

/// The actions that correspond to ACLs.
#[rustfmt::skip]
pub(super) const ACTIONS: &[Action] = &[
    action("DescribeCluster", Kind::Cluster, "describe"),
    action("AlterCluster", Kind::Cluster, "alter"),
    action("DescribeClusterDynamicConfiguration", Kind::Cluster, "describe-configs"),
    action("AlterClusterDynamicConfiguration", Kind::Cluster, "alter-configs"),
    action("WriteDataIdempotently", Kind::Cluster, "idempotent-write"),
    action("DescribeTopic", Kind::Topic, "describe"),
    action("ReadData", Kind::Topic, "read"),
    action("WriteData", Kind::Topic, "write"),
    action("CreateTopic", Kind::Topic, "create"),
    action("AlterTopic", Kind::Topic, "alter"),
    action("DeleteTopic", Kind::Topic, "delete"),
    action("DescribeTopicDynamicConfiguration", Kind::Topic, "describe-configs"),
    action("AlterTopicDynamicConfiguration", Kind::Topic, "alter-configs"),
    action("DescribeGroup", Kind::Group, "describe"),
    action("AlterGroup", Kind::Group, "read"),
    action("DeleteGroup", Kind::Group, "delete"),
    action("DescribeTransactionalId", Kind::TransactionalId, "describe"),
    action("AlterTransactionalId", Kind::TransactionalId, "write"),
];

const fn action(name: &'static str, kind: Kind, operation: &'static str) -> Action {
    Action {
        name,
        kind,
        operation,
    }
}

/// All actions, including [`CONNECT`].
pub(super) fn all() -> impl Iterator<Item = &'static Action> {
    ACTIONS.iter().chain([&CONNECT])
}

impl Action {
    /// Whether an entry of `Action` or `NotAction` means this action. IAM ignores case here.
    pub(super) fn matches(&self, pattern: &str) -> bool {
        let name = format!("kafka-cluster:{}", self.name);
        names::matches(&pattern.to_ascii_lowercase(), &name.to_ascii_lowercase())
    }

    /// The action that AWS requires on the same resource. An ACL implies it instead.
    pub(super) fn prerequisite(&self) -> Option<&'static Action> {
        let operation = match self.operation {
            "read" | "write" | "alter" | "delete" => "describe",
            "alter-configs" => "describe-configs",
            _ => return None,
        };
        ACTIONS
            .iter()
            .find(|action| action.kind == self.kind && action.operation == operation)
    }
}
