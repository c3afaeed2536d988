//! Decisions of the authorizer: in the audit log, and in responses.

use serde::{Deserialize, Serialize};

/// `GET /acls/check`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AclDecision {
    pub allowed: bool,
    pub rule: String,
}

/// A line of the audit log. Its fields are written in this order.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditEntry {
    /// As in RFC 3339.
    pub time: Option<String>,
    pub principal: Option<String>,
    pub address: String,
    pub listener: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
    pub operation: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    pub allowed: Option<bool>,
    pub rule: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
    /// How many equal entries the line stands for.
    pub count: Option<u64>,
}

/// A line of the audit log that stands for entries without one.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditOmission {
    pub time: String,
    pub omitted: u64,
}
