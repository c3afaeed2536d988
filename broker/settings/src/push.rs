//! Which destinations push delivery may call.

use klamm_push::AllowList;

/// The settings `klamm.push.*`.
#[derive(Clone, Debug, PartialEq)]
pub struct PushConfig {
    /// `klamm.push.allow`.
    pub allow: AllowList,
    /// The same, as it was given.
    pub allow_entries: Vec<String>,
    /// `klamm.push.lambda.endpoint`.
    pub lambda_endpoint: Option<String>,
}
