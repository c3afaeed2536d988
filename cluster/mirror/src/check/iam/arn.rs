//! Matches the resources of a policy against one cluster.
//!
//! ```text
//! arn:PARTITION:kafka:REGION:ACCOUNT:cluster/CLUSTER/UUID
//! arn:PARTITION:kafka:REGION:ACCOUNT:topic/CLUSTER/UUID/NAME    (also group, transactional-id)
//! ```

use std::collections::BTreeSet;
use std::fmt;

use klamm_metadata::acl::Permission;

use super::actions::Kind;
use super::document::{Owner, Statement};
use super::names::{WILDCARDS, matches, remainders};
use crate::first_names;

const ASK_FOR_CLUSTER: &str = "name the source with --iam-cluster ARN";

/// An entry of `Resource` or `NotResource`. Each field is a pattern.
pub(super) struct Arn {
    /// The entry as it was written.
    pub(super) text: String,
    /// Whether the entry has policy variables. The fields have `*` in their place, so they match
    /// more than the entry does.
    pub(super) has_variables: bool,
    partition: String,
    service: String,
    region: String,
    account: String,
    path: String,
}

impl Arn {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let pattern = without_variables(text);
        let fields: Vec<_> = pattern.splitn(6, ':').collect();
        let has_variables = pattern != text;
        // A variable or a final `*` can stand for several fields.
        let is_complete = fields.len() == 6 || pattern.ends_with('*') || has_variables;
        if !is_complete || !(fields[0] == "arn" || text == "*" || text.starts_with("${")) {
            return Err(format!(
                "a resource has to be an ARN or \"*\" found={text:?}"
            ));
        }
        let is_aligned = fields.len() == 6 || !has_variables;
        let field = |index: usize| {
            fields
                .get(index)
                .filter(|_| is_aligned)
                .unwrap_or(&"*")
                .to_string()
        };
        Ok(Self {
            text: text.to_owned(),
            has_variables,
            partition: field(1),
            service: field(2),
            region: field(3),
            account: field(4),
            path: field(5),
        })
    }

    pub(super) fn is_of_msk(&self) -> bool {
        matches(&self.service, "kafka")
    }

    /// The patterns for the cluster's name and UUID; `*` where the path does not clearly have one.
    fn cluster_name_and_uuid(&self) -> (&str, &str) {
        const UUID_LENGTH_MIN: usize = 32;
        match self.path.splitn(4, '/').collect::<Vec<_>>()[..] {
            ["cluster", name] => (name, "*"),
            ["cluster", name, uuid] => (name, uuid),
            // In `group/*/team/a`, the `*` spans the UUID, and `team` is part of a group's id.
            [_, name, uuid, _] if !name.contains('*') || uuid.len() >= UUID_LENGTH_MIN => {
                (name, uuid)
            }
            [_, name, _, ..] => (name, "*"),
            _ => ("*", "*"),
        }
    }
}

/// Replaces each `${...}` with `*`.
fn without_variables(text: &str) -> String {
    let mut pattern = String::new();
    let mut rest = text;
    while let Some((before, variable)) = rest.split_once("${") {
        pattern.extend([before, "*"]);
        rest = variable.split_once('}').map_or("", |(_, after)| after);
    }
    pattern + rest
}

/// The cluster whose permissions are translated. The fields of an inferred one can be patterns.
/// They are used as plain text, since every pattern matches its own text.
pub(super) struct Cluster {
    partition: String,
    region: String,
    account: String,
    name: String,
    uuid: String,
}

impl Cluster {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let cluster = Arn::parse(text)
            .and_then(|arn| Self::common_to(&[&arn]))
            .ok();
        let is_exact = |cluster: &Self| cluster.to_string() == text && !text.contains(WILDCARDS);
        cluster.filter(is_exact).ok_or_else(|| {
            format!(
                "--iam-cluster needs an ARN without wildcards, such as \
                 arn:aws:kafka:REGION:ACCOUNT:cluster/NAME/UUID found={text:?}"
            )
        })
    }

    /// The ARN of a role or user in the cluster's account; `None` if that is unknown.
    pub(super) fn iam_arn(&self, owner: &Owner) -> Option<String> {
        let account = format!("arn:{}:iam::{}", self.partition, self.account);
        (!account.contains(WILDCARDS)).then(|| format!("{account}:{}/{}", owner.kind, owner.name))
    }

    /// The only cluster that the statements name. Merging several would give a role its
    /// permissions for a test cluster in production.
    pub(super) fn infer(statements: &[&Statement]) -> Result<Self, String> {
        let arns = statements
            .iter()
            .flat_map(|statement| statement.msk_resources());
        let cluster = Self::common_to(&Vec::from_iter(arns))?;
        if !cluster.to_string().contains(WILDCARDS) {
            return Ok(cluster);
        }
        // A Deny that matches nothing so far may match the parts that are still unknown.
        let denials = statements
            .iter()
            .filter(|statement| statement.effect == Permission::Deny);
        match denials
            .flat_map(|statement| statement.msk_resources())
            .find(|arn| !cluster.has_match(arn))
        {
            Some(arn) => Err(format!(
                "the Deny for {} may concern another cluster: {ASK_FOR_CLUSTER}",
                arn.text
            )),
            None => Ok(cluster),
        }
    }

    fn common_to(arns: &[&Arn]) -> Result<Self, String> {
        let common = |field: fn(&Arn) -> &str| {
            let values: BTreeSet<_> = arns
                .iter()
                .map(|arn| field(arn))
                .filter(|value| *value != "*")
                .collect();
            match values.len() {
                0 | 1 => Ok(values.first().unwrap_or(&"*").to_string()),
                _ => Err(format!(
                    "the policies name several clusters ({}): {ASK_FOR_CLUSTER}",
                    first_names(values)
                )),
            }
        };
        Ok(Self {
            name: common(|arn| arn.cluster_name_and_uuid().0)?,
            uuid: common(|arn| arn.cluster_name_and_uuid().1)?,
            partition: common(|arn| &arn.partition)?,
            region: common(|arn| &arn.region)?,
            account: common(|arn| &arn.account)?,
        })
    }

    fn has_match(&self, arn: &Arn) -> bool {
        Kind::ALL
            .into_iter()
            .any(|kind| !self.patterns(arn, kind).is_empty())
    }

    /// The patterns for the names of this cluster's resources of one type that an ARN matches.
    pub(super) fn patterns<'a>(&self, arn: &'a Arn, kind: Kind) -> BTreeSet<&'a str> {
        let is_here = matches(&arn.partition, &self.partition)
            && matches(&arn.region, &self.region)
            && matches(&arn.account, &self.account);
        if !is_here {
            return BTreeSet::new();
        }
        let path = format!("{}/{}/{}", kind.label(), self.name, self.uuid);
        if kind == Kind::Cluster {
            return BTreeSet::from_iter(matches(&arn.path, &path).then_some("*"));
        }
        let mut patterns = remainders(&arn.path, &format!("{path}/"));
        if patterns.contains("*") {
            return BTreeSet::from(["*"]);
        }
        // `*-test` also leaves `-test`, which adds no match and would become a pointless ACL.
        for pattern in patterns.clone() {
            if pattern.starts_with('*') {
                patterns.remove(pattern.trim_start_matches('*'));
            }
        }
        patterns.retain(|pattern| {
            !pattern.is_empty() && (kind != Kind::Topic || can_match_topic(pattern))
        });
        patterns
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "arn:{}:kafka:{}:{}:cluster/{}/{}",
            self.partition, self.region, self.account, self.name, self.uuid
        )
    }
}

fn can_match_topic(pattern: &str) -> bool {
    const NAME_LENGTH_MAX: usize = 249;
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-?".contains(letter);
    let shortest = pattern.replace('*', "");
    shortest.len() <= NAME_LENGTH_MAX && shortest.chars().all(is_legal)
}
