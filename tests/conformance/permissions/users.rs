//! The users and their permissions.

use serde_json::{Value, json};

/// Besides the users of [`WORLDS`]: may do everything, and prepares both brokers.
pub(super) const ADMIN: &str = "admin";

/// The permissions on a pair of brokers.
pub(super) struct World {
    /// `allow.everyone.if.no.acl.found`.
    pub(super) is_open: bool,
    of_everyone: Acls,
    pub(super) users: &'static [Acls],
}

/// The permission, the operation, the type and the name of the resource, and perhaps the client's
/// address. The name ends with `*` if it is a prefix, and `~` is the user.
pub(super) type Acls = &'static [&'static str];

pub(super) const WORLDS: [World; 2] = [
    World {
        is_open: false,
        of_everyone: OF_EVERYONE,
        users: &USERS,
    },
    World {
        is_open: true,
        of_everyone: &[],
        users: &OPEN_USERS,
    },
];

/// Only these topics and groups have ACLs. Everyone may do everything with all others.
const OPEN_USERS: [Acls; 3] = [
    &[],
    &["Allow Read topic orders", "Allow Read group shop"],
    &["Deny Write topic bills", "Allow Alter topic ~*"],
];

/// What everyone may or may not do.
const OF_EVERYONE: Acls = &[
    "Allow Read topic open",
    "Deny Write topic open",
    "Allow Describe group open",
];

const USERS: [Acls; 40] = [
    &[],
    // Everything, but as permissions instead of as a super user.
    &[
        "Allow All cluster kafka-cluster",
        "Allow All topic *",
        "Allow All group *",
        "Allow All transaction *",
        "Allow All token *",
        "Allow All user *",
    ],
    // Each operation alone. Some of them imply others.
    &["Allow Describe topic orders", "Allow Describe topic ~*"],
    &["Allow Read topic orders", "Allow Read topic ~*"],
    &["Allow Write topic orders", "Allow Write topic ~*"],
    &["Allow Create topic orders", "Allow Create topic ~*"],
    &["Allow Delete topic orders", "Allow Delete topic ~*"],
    &["Allow Alter topic orders", "Allow Alter topic ~*"],
    &[
        "Allow DescribeConfigs topic orders",
        "Allow DescribeConfigs topic ~*",
    ],
    &[
        "Allow AlterConfigs topic orders",
        "Allow AlterConfigs topic ~*",
    ],
    &["Allow Describe group shop"],
    &["Allow Read group shop"],
    &["Allow Delete group shop"],
    &["Allow DescribeConfigs group shop"],
    &["Allow AlterConfigs group shop"],
    &["Allow Describe cluster kafka-cluster"],
    &[
        "Allow Create cluster kafka-cluster",
        "Allow Describe topic ~*",
    ],
    &["Allow Delete cluster kafka-cluster"],
    &["Allow Alter cluster kafka-cluster"],
    &["Allow DescribeConfigs cluster kafka-cluster"],
    &["Allow AlterConfigs cluster kafka-cluster"],
    &["Allow IdempotentWrite cluster kafka-cluster"],
    &["Allow ClusterAction cluster kafka-cluster"],
    &["Allow Describe transaction pay"],
    &["Allow Write transaction pay*", "Allow Write topic orders"],
    // Applications.
    &["Allow Read topic orders*", "Allow Read group shop*"],
    &[
        "Allow Describe topic *",
        "Allow Read topic orders",
        "Allow Read group *",
        "Allow Delete group shop",
    ],
    &[
        "Allow Create topic ~*",
        "Allow DescribeConfigs topic ~-valid",
        "Allow Describe topic ~-auto",
    ],
    // Refusals take precedence, however general they are, and imply nothing.
    &["Allow All topic *", "Deny Read topic orders"],
    &[
        "Allow Read topic *",
        "Deny Describe topic orders",
        "Deny All topic bills",
    ],
    &["Allow Write topic orders", "Deny All topic *"],
    &["Allow Write topic orders*", "Deny Write topic ord*"],
    &["Allow Write topic ord*", "Deny Write topic orders*"],
    &[
        "Allow All group *",
        "Deny Read group shop*",
        "Deny Describe group audit",
        "Allow All topic *",
    ],
    &[
        "Allow All cluster kafka-cluster",
        "Deny Alter cluster kafka-cluster",
        "Deny Describe cluster kafka-cluster",
    ],
    // Addresses. All clients are at 127.0.0.1.
    &[
        "Allow Read topic orders 127.0.0.1",
        "Allow Read topic bills 10.0.0.1",
        "Allow Read group shop 10.0.0.1",
    ],
    &[
        "Allow Write topic orders 127.0.0.0/8",
        "Allow Write topic bills 10.0.0.0/8",
    ],
    &[
        "Allow All topic *",
        "Deny All topic orders 127.0.0.1",
        "Deny All topic bills 10.0.0.1",
        "Deny Write topic orders-eu 126.0.0.0/7",
    ],
    // Delegation tokens.
    &["Allow CreateTokens user User:u01"],
    &[
        "Allow DescribeTokens user User:u38",
        "Allow Describe token *",
    ],
];

/// The names of all users, with [`ADMIN`].
pub(super) fn names() -> impl Iterator<Item = String> {
    (0..USERS.len()).map(name).chain([ADMIN.to_owned()])
}

pub(super) fn name(number: usize) -> String {
    format!("u{number:02}")
}

impl World {
    /// The ACLs of all users, for a CreateAcls request.
    pub(super) fn acls(&self) -> Value {
        let everyone = self.of_everyone.iter().map(|acl| creation(acl, "*"));
        let users = self.users.iter().enumerate().flat_map(|(number, acls)| {
            let name = name(number);
            acls.iter().map(move |acl| creation(acl, &name))
        });
        everyone.chain(users).collect()
    }
}

fn creation(acl: &str, user: &str) -> Value {
    let mut words = acl.split(' ');
    let mut word = || words.next().expect("an ACL has at least four words");
    let permission = word();
    let operation = word();
    let kind = word();
    let name = word();
    let number = |names: &[&str], name| {
        let position = names.iter().position(|known| *known == name);
        position.unwrap_or_else(|| panic!("unknown word in \"{acl}\""))
    };
    let (name, pattern) = match name.strip_suffix('*') {
        Some(prefix) if !prefix.is_empty() => (prefix, PREFIXED),
        _ => (name, LITERAL),
    };
    json!({
        "resourceType": number(&RESOURCES, kind),
        "resourceName": name.replace('~', user),
        "resourcePatternType": pattern,
        "principal": format!("User:{user}"),
        "host": words.next().unwrap_or("*"),
        "operation": number(&OPERATIONS, operation),
        "permissionType": number(&PERMISSIONS, permission),
    })
}

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

// In these lists, the position of a name is its number in Kafka's protocol.

const PERMISSIONS: [&str; 4] = ["", "", "Deny", "Allow"];

const RESOURCES: [&str; 8] = [
    "",
    "",
    "topic",
    "group",
    "cluster",
    "transaction",
    "token",
    "user",
];

const OPERATIONS: [&str; 15] = [
    "",
    "",
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
];
