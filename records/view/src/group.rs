//! A group of any type, as the command line and the HTTP API show it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The state that brokers report for a group that does not exist.
const DEAD: &str = "Dead";

/// A group with its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The group id.
    pub name: String,
    /// The state, such as `Stable`.
    pub state: String,
    /// The protocol type of a classic group, such as `consumer` or `connect`. For other groups, `klamm:`
    /// and their type.
    pub protocol_type: String,
    /// The assignor in use.
    pub assignor: String,
    /// The members.
    pub members: Vec<Member>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member id.
    pub id: String,
    /// The client id.
    pub client_id: String,
    /// The address, as brokers report it.
    pub host: String,
    /// The assigned partitions; `None` if the assignment is not in the format of consumers.
    pub partitions: Option<Vec<(String, i32)>>,
}

impl Description {
    /// Whether the coordinator knows the group.
    pub fn exists(&self) -> bool {
        self.state != DEAD
    }

    /// The fields of the group in a list.
    pub fn summary(&self) -> Value {
        let modern = self.protocol_type.strip_prefix("klamm:");
        json!({
            "group": self.name,
            "type": modern.unwrap_or("classic"),
            "state": self.state,
            "kind": modern.unwrap_or(&self.protocol_type),
            "assignor": self.assignor,
            "members": self.members.len(),
        })
    }

    /// The members, each as an object.
    pub fn member_rows(&self) -> Vec<Value> {
        let rows = self.members.iter().map(|member| {
            let partitions = member.partitions.as_ref().map(|all| {
                let names = all.iter().map(|(topic, index)| format!("{topic}-{index}"));
                names.collect::<Vec<_>>()
            });
            json!({
                "member": member.id,
                "client_id": member.client_id,
                "host": member.host.trim_start_matches('/'),
                "partitions": partitions,
            })
        });
        rows.collect()
    }

    /// The member that reads each partition; one of them in a share group.
    pub fn owners(&self) -> BTreeMap<(String, i32), String> {
        let owners = self.members.iter().flat_map(|member| {
            let partitions = member.partitions.iter().flatten();
            partitions.map(|partition| (partition.clone(), member.id.clone()))
        });
        owners.collect()
    }
}
