//! Mirrors: the requests that create and move them, their status, and the findings about a source.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::UnreachableBroker;

/// How to reach a source. It has values only, never the names of files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SourceAccess {
    pub bootstrap: Vec<String>,
    pub tls: bool,
    /// PEM. Without it, the system's certificates are trusted.
    pub trusted: Option<String>,
    /// PEM.
    pub certificate: Option<String>,
    pub accepts_any_host: bool,
    /// PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM.
    pub mechanism: Option<String>,
    /// A user, the id of an OAuth client, or an access key of AWS.
    pub user: Option<String>,
    pub is_delegation_token: bool,
    pub token_url: Option<String>,
    pub scope: Option<String>,
    pub region: Option<String>,
}

/// The parts of a login that no response contains.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SourceSecrets {
    /// A password, the secret of an OAuth client, or a secret key of AWS.
    pub password: Option<String>,
    /// PEM.
    pub key: Option<String>,
    pub key_password: Option<String>,
}

impl std::fmt::Debug for SourceSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SourceSecrets").finish_non_exhaustive()
    }
}

/// The body of `POST /mirrors` and `POST /mirrors/NAME/set`. What is missing keeps its value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MirrorOptions {
    pub name: Option<String>,
    pub source: Option<SourceAccess>,
    /// They belong to `source`, and are replaced with it.
    pub secrets: SourceSecrets,
    pub topics: Option<Vec<String>>,
    pub exclude: Option<Vec<String>>,
    pub groups: Option<Vec<String>>,
    pub since: Option<i64>,
    pub forward: Option<bool>,
    pub acls: Option<bool>,
    pub quotas: Option<bool>,
    /// Whether topics that exist here are left for `resync`, instead of being an error.
    pub skip_existing: bool,
    /// Null removes a setting.
    pub settings: BTreeMap<String, Option<String>>,
}

/// The body of the other requests under `/mirrors/NAME`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MirrorCommand {
    pub topics: Vec<String>,
    pub groups: Vec<String>,
    pub dry_run: bool,
    pub force: bool,
    /// `size`, `acl`, `switch` or `none`.
    pub fence: Option<String>,
    pub quiet_ms: Option<u64>,
    pub hold_ms: Option<u64>,
    pub translate: bool,
    pub accept_gap: bool,
}

/// The response to a request that changes a mirror.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MirrorChange {
    pub name: String,
    /// The topics that the request has applied to.
    pub topics: Vec<String>,
    /// What the operator should know.
    pub notes: Vec<String>,
}

/// The options of `klamm mirror unfence` without a cluster.
#[derive(Clone, Debug, Default)]
pub struct UnfenceRequest {
    pub source: SourceAccess,
    pub secrets: SourceSecrets,
    /// Regular expressions for whole names.
    pub topics: Vec<String>,
    pub dry_run: bool,
}

/// One line of its output.
#[derive(Clone, Debug, Serialize)]
pub struct LiftedFence {
    pub topic: String,
    /// `size`, `acl` or `switch`.
    pub fence: &'static str,
    /// The change at the source, as a sentence.
    pub change: String,
}

/// Why it has failed.
#[derive(Clone, Debug)]
pub enum UnfenceError {
    Request(String),
    Unreachable(String),
    Refused(String),
}

/// The response to `GET /mirrors`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Mirrors {
    pub mirrors: Vec<MirrorStatus>,
    pub unreachable: Vec<UnreachableBroker>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MirrorStatus {
    pub name: String,
    pub source: Vec<String>,
    pub source_cluster_id: String,
    pub patterns: Vec<String>,
    pub forward: bool,
    pub is_paused: bool,
    pub settings: BTreeMap<String, String>,
    /// What cannot be copied at the moment, apart from records.
    pub problems: Vec<String>,
    /// What a Klamm source has and this cluster lacks, because mirrors do not copy it.
    pub uncopied: Vec<String>,
    pub topics: Vec<TopicStatus>,
    pub groups: Vec<GroupStatus>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicStatus {
    pub name: String,
    pub state: TopicState,
    pub lag_records: Option<i64>,
    pub lag_seconds: Option<f64>,
    /// Since the leaders were elected.
    pub forwarded_records: u64,
    pub foreign_records: u64,
    /// Records that the source has after the promoted offsets.
    pub late_records: Option<i64>,
    pub fence: Option<String>,
    pub groups_at_source: Vec<String>,
    /// Why `promote` would refuse the topic.
    pub obstacles: Vec<String>,
    /// Why the topic or a partition is stopped or failing, or why the last command has failed.
    pub reason: Option<String>,
    pub partitions: Vec<PartitionStatus>,
}

names! {
    TopicState {
        Following = "following",
        Paused = "paused",
        Failing = "failing",
        Stopped = "stopped",
        Promoting = "promoting",
        Promoted = "promoted",
        Reverting = "reverting",
        Yielding = "yielding",
        Resyncing = "resyncing",
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionStatus {
    pub partition: i32,
    pub end: Option<i64>,
    pub source_end: Option<i64>,
    pub promoted_at: Option<i64>,
    /// When the partition last had everything that the source had.
    pub complete_at: Option<i64>,
    /// The transactions that were aborted here, each as its producer id and first offset.
    pub aborted: Vec<(i64, i64)>,
    pub reason: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupStatus {
    pub name: String,
    pub state: GroupPlace,
    pub topics: Vec<String>,
    pub offsets_age_seconds: Option<f64>,
    /// Why members that want to join here have to wait.
    pub reason: Option<String>,
}

names! {
    GroupPlace {
        AtSource = "at_source",
        Idle = "idle",
        Moved = "moved",
        Both = "both",
    }
}

/// The result of `POST /mirror-verification` for one partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MirrorVerification {
    pub topic: String,
    pub start: i64,
    pub end: i64,
    /// Those that both sides have.
    pub records: u64,
    /// The first difference, or why the comparison has not ended.
    pub difference: Option<String>,
}

/// A part of the work of `klamm migrate check`.
#[derive(Clone, Debug)]
pub enum CheckRequest {
    /// Surveys a cluster.
    Survey(Box<SurveyRequest>),
    /// Translates IAM policies into ACLs, without contacting a cluster.
    Iam {
        policies: Vec<IamPolicy>,
        /// The ARN of the MSK cluster. Without it, the policies may name only one.
        cluster: Option<String>,
    },
}

/// A file with an IAM policy.
#[derive(Clone, Debug)]
pub struct IamPolicy {
    /// The Klamm user that gets the permissions, if the operator has named one.
    pub user: Option<String>,
    pub path: String,
    pub text: String,
}

/// The cluster and the topics to survey.
#[derive(Clone, Debug, Default)]
pub struct SurveyRequest {
    pub source: SourceAccess,
    pub secrets: SourceSecrets,
    pub topics: Vec<String>,
    pub exclude: Vec<String>,
    /// A scrape of the source's brokers, in the text format of Prometheus.
    pub metrics: Option<String>,
}

/// One line of `klamm migrate check`.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub verdict: Verdict,
    pub subject: &'static str,
    pub finding: String,
    pub remedy: String,
    /// The words of each command that carries out the remedy. The command line quotes them.
    #[serde(skip)]
    pub commands: Vec<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Blocks,
    Unknown,
    Differs,
    Ok,
}
