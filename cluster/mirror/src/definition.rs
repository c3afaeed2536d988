//! The definition of a mirror, as the metadata stores it, and the selection of its topics and groups.

use std::collections::{BTreeMap, BTreeSet};

use klamm_admin_api::mirror::SourceAccess;
use klamm_metadata::Configs;
use regex::RegexSet;
use serde::{Deserialize, Serialize};

use crate::acls::AclEntry;
use crate::fence::RecordedFence;

/// A mirror. It is stored as JSON, so its fields keep their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Definition {
    /// How to reach the source.
    pub source: SourceAccess,
    /// The secrets of the login, encrypted with the cluster's secret; `None` if it has none.
    pub sealed: Option<String>,
    /// Whether a recovery has restored the mirror without its secrets.
    pub lacks_secrets: bool,
    /// The id of the source. A cluster with another id is not followed.
    pub cluster_id: String,
    /// Regular expressions for the whole names of topics.
    pub topics: Vec<String>,
    /// Regular expressions for the topics that are left out.
    pub exclude: Vec<String>,
    /// Regular expressions for the ids of groups.
    pub groups: Vec<String>,
    /// The time from which new topics are copied; `None` for their start.
    pub since: Option<i64>,
    /// Whether writes to mirror topics are passed on to the source.
    pub forward: bool,
    /// Whether ACLs are copied.
    pub acls: bool,
    /// Whether byte rates are copied.
    pub quotas: bool,
    /// Topic settings that differ from the source's.
    pub settings: Configs,
    /// Whether an operator has paused the mirror.
    pub is_paused: bool,
    /// Whether the source is a Klamm cluster that has taken topics over from this one.
    pub is_standby: bool,
    /// By topic, the fences that the mirror has set, and not lifted.
    pub fences: BTreeMap<String, RecordedFence>,
    /// The ACLs that both sides had in the last round. The mirror removes no others.
    pub copied_acls: BTreeSet<AclEntry>,
    /// Whether `copied_acls` were narrowed to the mirror's resources. Earlier versions copied ACLs unchanged.
    pub has_scoped_acls: bool,
    /// The settings that the source's groups had in the last round.
    pub group_settings: BTreeMap<String, Configs>,
    /// The settings of topics that `resync` has deleted, until they are created again.
    pub resynced: BTreeMap<String, Configs>,
}

impl Definition {
    /// Whether the topics have a retention of their own, and do not follow the source's log start.
    pub fn has_own_retention(&self) -> bool {
        ["retention.ms", "retention.bytes"]
            .iter()
            .any(|name| self.settings.contains_key(*name))
    }

    /// Combines the operator's options in `self` with the state that the running mirror has stored in `current`.
    #[must_use]
    pub fn with_state_of(self, current: Self) -> Self {
        Self {
            is_paused: current.is_paused,
            is_standby: current.is_standby,
            fences: current.fences,
            copied_acls: current.copied_acls,
            has_scoped_acls: current.has_scoped_acls,
            group_settings: current.group_settings,
            resynced: current.resynced,
            ..self
        }
    }

    /// Compiles the regular expressions.
    pub fn selector(&self) -> Result<Selector, String> {
        Ok(Selector {
            topics: compile(&self.topics)?,
            exclude: compile(&self.exclude)?,
            groups: compile(&self.groups)?,
            topic_prefixes: compile(&prefix_patterns(&self.topics))?,
            group_prefixes: compile(&prefix_patterns(&self.groups))?,
        })
    }
}

/// Selects the topics and groups of a mirror. By default, it selects nothing.
#[derive(Clone, Debug, Default)]
pub struct Selector {
    topics: RegexSet,
    exclude: RegexSet,
    groups: RegexSet,
    /// Matches a prefix if every name that begins with it is selected.
    topic_prefixes: RegexSet,
    group_prefixes: RegexSet,
}

/// The topics that brokers keep for themselves.
const INTERNAL_TOPIC_PREFIXES: [&str; 8] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "__cluster_metadata",
    "__remote_log_metadata",
    "__amazon_msk_canary",
    "_confluent",
    "_redpanda",
];

impl Selector {
    /// Whether a topic is mirrored. Those of brokers, of MirrorMaker and of `resync` never are.
    pub fn has_topic(&self, name: &str) -> bool {
        let belongs_to_mirror_maker = name.ends_with(".internal")
            && (name.starts_with("mm2-") || name.ends_with(".checkpoints.internal"));
        !Self::is_reserved(name)
            && !belongs_to_mirror_maker
            && self.topics.is_match(name)
            && !self.exclude.is_match(name)
    }

    /// Whether a topic belongs to the brokers, or to `resync`.
    pub(crate) fn is_reserved(name: &str) -> bool {
        INTERNAL_TOPIC_PREFIXES
            .iter()
            .any(|start| name.starts_with(start))
            || name.ends_with(".unmirrored")
    }

    /// Whether all topics with this prefix are mirrored. In doubt, they are not.
    pub(crate) fn has_all_topics(&self, prefix: &str) -> bool {
        self.exclude.is_empty() && self.topic_prefixes.is_match(prefix)
    }

    /// Whether all groups with this prefix are mirrored. In doubt, they are not.
    pub(crate) fn has_all_groups(&self, prefix: &str) -> bool {
        self.group_prefixes.is_match(prefix)
    }

    /// Whether the offsets of a group are copied.
    pub fn has_group(&self, id: &str) -> bool {
        self.groups.is_match(id)
    }
}

/// The alternatives that are a plain name followed by `.*`. Patterns with brackets are not taken apart.
fn prefix_patterns(patterns: &[String]) -> Vec<String> {
    let is_plain = |text: &str| {
        text.replace("\\.", "")
            .chars()
            .all(|letter| letter.is_alphanumeric() || "._-".contains(letter))
    };
    let simple = patterns
        .iter()
        .filter(|pattern| !pattern.contains(['(', '[']) && !pattern.contains("\\|"));
    let alternatives = simple.flat_map(|pattern| pattern.split('|'));
    alternatives
        .filter(|pattern| pattern.strip_suffix(".*").is_some_and(is_plain))
        .map(str::to_owned)
        .collect()
}

fn compile(patterns: &[String]) -> Result<RegexSet, String> {
    // Each pattern is first checked alone, because `a)|(b` would become valid inside the brackets below.
    if let Some(invalid) = patterns
        .iter()
        .find(|pattern| regex::Regex::new(pattern).is_err())
    {
        return Err(format!(
            "{invalid:?} is not a regular expression; `.*` stands for any text"
        ));
    }
    RegexSet::new(
        patterns
            .iter()
            .map(|pattern| format!("(?s)^(?:{pattern})$")),
    )
    .map_err(|error| error.to_string())
}

/// Checks the name of a mirror.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    match name.len() <= 100 && name.starts_with(char::is_alphanumeric) && name.chars().all(is_legal)
    {
        true => Ok(()),
        false => Err(
            "the name of a mirror has up to 100 letters, digits, `.`, `_` and `-`, and begins \
            with a letter or digit"
                .to_owned(),
        ),
    }
}

#[test]
fn patterns_match_whole_names_and_never_internal_topics() {
    let selector = |topics: &str| {
        let topics = vec![topics.to_owned()];
        let exclude = vec![".*-test".to_owned()];
        Definition {
            topics,
            exclude,
            ..Definition::default()
        }
        .selector()
    };
    let named = selector("orders|pay.*").unwrap();
    let all = selector(".*").unwrap();
    assert!(named.has_topic("orders") && named.has_topic("payments"));
    assert!(
        !named.has_topic("orders2") && !named.has_topic("repay") && !named.has_topic("pay-test")
    );
    assert!(all.has_topic("_schemas") && all.has_topic("orders.internal"));
    for reserved in [
        "__consumer_offsets",
        "mm2-offsets.a.internal",
        "a.checkpoints.internal",
        "a.unmirrored",
    ] {
        assert!(!all.has_topic(reserved), "{reserved}");
    }
    assert!(selector("*").is_err() && selector("a)|(b").is_err());
}
