//! Counters of the schema registry.

use super::count::Count;

/// The registry's thread changes these, except for `denied`.
#[derive(Debug, Default)]
pub struct RegistryCounters {
    /// The requests of clients.
    pub requests: Count,
    /// Those of them that got the status 500.
    pub failed_requests: Count,
    /// Operations that the authorizer did not allow.
    pub denied: Count,
    /// The ids that have a schema.
    pub schemas: Count,
    /// The records of `_schemas` that could not be applied.
    pub skipped_records: Count,
}
