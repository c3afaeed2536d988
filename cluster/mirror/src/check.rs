//! Finds the differences that a move from another cluster to Klamm would make, from a [`Survey`] of that cluster.
//!
//! The rules for settings and requests come from Klamm's own tables.

mod clients;
pub mod iam;
mod open_default;
mod sample;
mod services;
mod throttling;
mod topics;

use std::collections::BTreeSet;

use klamm_admin_api::mirror::{Finding, Verdict};

use crate::acls::AclEntry;
use crate::copying::{SourceQuota, SourceSettings};
use crate::first_names;
use crate::handover::GroupSide;

pub use open_default::{OPEN_DEFAULT_SETTING, PROBE_TOPIC};
pub use sample::Content;

/// A part of a survey, or the reason why it is missing.
pub type Answer<T> = Result<T, String>;

/// The facts that were read from a cluster.
#[derive(Clone, Debug)]
pub struct Survey {
    /// The login of the check, which the mirror is expected to use too.
    pub login: Login,
    /// The client id of mirrors.
    pub client_id: &'static str,
    /// The address of each broker, and whether a login has succeeded there.
    pub brokers: Vec<(String, Answer<()>)>,
    /// Whether single settings can be changed, as from Kafka 2.3 on.
    pub can_fence: bool,
    /// The settings of one broker.
    pub broker_settings: Answer<SourceSettings>,
    /// The settings that this broker lists without their values.
    pub hidden_settings: Answer<BTreeSet<String>>,
    /// Whether the user is authorized for [`PROBE_TOPIC`]; `None` without a clear answer.
    pub is_probe_allowed: Option<bool>,
    /// The topics that the user may see, but that are not selected.
    pub unselected_topics: Vec<String>,
    /// The selected topics.
    pub topics: Vec<TopicSurvey>,
    /// All groups.
    pub groups: Answer<Vec<GroupSurvey>>,
    /// All transactional ids.
    pub transactional_ids: Answer<Vec<String>>,
    /// All ACLs; `None` if the source does not support them.
    pub acls: Answer<Option<Vec<AclEntry>>>,
    /// The number of users with a password.
    pub users: Answer<usize>,
    /// All quotas.
    pub quotas: Answer<Vec<SourceQuota>>,
    /// A scrape of the brokers' metrics.
    pub metrics: Option<String>,
}

/// The identity of the check at the source. Kafka has no request that returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Login {
    /// The user of a password, or `ANONYMOUS`.
    User(String),
    /// An identity of AWS, to which MSK applies IAM policies instead of ACLs.
    Iam,
    /// The source derives the user from a certificate or a token.
    Derived,
}

impl Survey {
    fn is_on_aws(&self) -> bool {
        self.login == Login::Iam
            || self
                .brokers
                .iter()
                .any(|(address, _)| address.contains(".amazonaws.com"))
    }
}

/// Whether an `authorizer.class.name` is one of Kafka's, which decide by ACLs alone.
fn is_kafka_authorizer(class: &str) -> bool {
    class.starts_with("kafka.security.") || class.starts_with("org.apache.kafka.")
}

/// A topic of a [`Survey`].
#[derive(Clone, Debug)]
pub struct TopicSurvey {
    /// The name of the topic.
    pub name: String,
    /// The number of replicas of its first partition.
    pub replicas: usize,
    /// The operations that the user may perform, as a field of bits, if the source tells them.
    pub operations: Option<i32>,
    /// Its effective settings.
    pub settings: Answer<SourceSettings>,
    /// Whether a partition begins with format 0 or 1.
    pub has_old_format: Answer<bool>,
    /// The kinds of records that were recognized in the first batches of its partitions.
    pub contents: BTreeSet<Content>,
    /// The size of one replica of each partition.
    pub bytes: Answer<u64>,
    /// The number of records that are written per second.
    pub rate: Answer<f64>,
    /// The partitions with a transaction that has been open for long.
    pub hanging: Answer<Vec<i32>>,
}

/// A group of a [`Survey`].
#[derive(Clone, Debug)]
pub struct GroupSurvey {
    /// The id of the group.
    pub id: String,
    /// Its type, such as `classic` or `share`, in lower case.
    pub kind: String,
    /// Its protocol, such as `consumer` or `connect`.
    pub protocol: String,
    /// Its members and offsets.
    pub side: Answer<GroupSide>,
}

#[derive(Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn add(&mut self, verdict: Verdict, subject: &'static str, finding: String, remedy: &str) {
        let remedy = remedy.to_owned();
        self.0.push(Finding {
            verdict,
            subject,
            finding,
            remedy,
            commands: Vec::new(),
        });
    }

    /// Adds one finding that lists `names`, unless there are none.
    fn add_for_names<'a>(
        &mut self,
        verdict: Verdict,
        subject: &'static str,
        names: impl Iterator<Item = &'a str>,
        finding: &str,
        remedy: &str,
    ) {
        let names = BTreeSet::from_iter(names);
        if !names.is_empty() {
            self.add(
                verdict,
                subject,
                format!("{finding}: {}", first_names(names)),
                remedy,
            );
        }
    }

    /// Returns the value of an answer, or adds a finding that it could not be read.
    fn value_or_report<'a, T>(
        &mut self,
        subject: &'static str,
        description: &str,
        answer: &'a Answer<T>,
        remedy: &str,
    ) -> Option<&'a T> {
        if let Err(reason) = answer {
            self.add(
                Verdict::Unknown,
                subject,
                format!("{description} could not be read: {reason}"),
                remedy,
            );
        }
        answer.as_ref().ok()
    }
}

const SUBJECTS: [&str; 9] = [
    "access", "topics", "groups", "logins", "quotas", "schemas", "connect", "clients", "capacity",
];

/// The findings about a cluster, the most serious first. A subject without any is `ok`.
pub fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings = Findings::default();
    topics::access(survey, &mut findings);
    topics::settings(survey, &mut findings);
    topics::capacity(survey, &mut findings);
    clients::groups(survey, &mut findings);
    clients::logins(survey, &mut findings);
    open_default::report(survey, &mut findings);
    clients::quotas(survey, &mut findings);
    throttling::report(survey, &mut findings);
    services::schema_registries(survey, &mut findings);
    services::connect_workers(survey, &mut findings);
    clients::versions(survey, &mut findings);
    for subject in SUBJECTS {
        if findings.0.iter().all(|finding| finding.subject != subject) {
            let finding = match subject {
                // These services can run without leaving a trace that the check can see.
                "schemas" | "connect" => {
                    "no sign in the names and first batches that could be read"
                }
                _ => "nothing differs",
            };
            findings.add(Verdict::Ok, subject, finding.to_owned(), "");
        }
    }
    findings.0.sort_by_key(|finding| {
        (
            finding.verdict,
            SUBJECTS
                .iter()
                .position(|subject| *subject == finding.subject),
        )
    });
    findings.0
}

#[cfg(test)]
mod tests;
