//! Evaluates all statements of one user, and notes where the resulting ACLs differ from them.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::acl::Permission::{self, Allow, Deny};

use super::actions::{self, ACTIONS, Action, CONNECT, Kind};
use super::arn::{Arn, Cluster};
use super::document::Statement;
use super::names::{Names, intersection};

const LIST_NAMES: &str = "list the names or prefixes in a copy of the file, and check that";

/// The ACLs of a user.
#[derive(Default)]
pub(super) struct Translation {
    /// The operations of each command.
    pub(super) acls: BTreeMap<AclTarget, Vec<&'static str>>,
    pub(super) gaps: Vec<Gap>,
}

/// The permission and the resources of one command. Denials sort first, so that a script that is
/// interrupted has not allowed too much.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AclTarget {
    pub(super) permission: Permission,
    pub(super) kind: Kind,
    pub(super) names: Names,
}

/// A part of a policy that has no equivalent.
pub(super) struct Gap {
    pub(super) finding: String,
    pub(super) remedy: &'static str,
}

impl Translation {
    pub(super) fn of(statements: &[Statement], cluster: &Cluster) -> Self {
        let mut translation = Self::default();
        for statement in statements {
            translation.note_statement(statement, cluster);
        }
        if Rights::of(&CONNECT, statements, cluster).allowed.is_empty() {
            translation.note(
                "kafka-cluster:Connect is not certainly allowed on this cluster, and every other \
                 action requires it"
                    .to_owned(),
                "add the policy that allows it, or resolve the findings above",
            );
            return translation;
        }
        for action in ACTIONS {
            translation.add_action(action, statements, cluster);
        }
        translation
    }

    fn add_action(&mut self, action: &Action, statements: &[Statement], cluster: &Cluster) {
        let mut rights = Rights::of(action, statements, cluster);
        // An ACL for Read works without Describe, and even implies it. AWS requires both actions.
        if let Some(prerequisite) = action.prerequisite() {
            let before = rights.clone();
            rights.restrict_to(&Rights::of(prerequisite, statements, cluster));
            if rights.is_less_than(&before) {
                self.note(
                    format!(
                        "{} is left out where {} is not allowed, which AWS requires for it",
                        action.name, prerequisite.name
                    ),
                    "if it is needed there, allow both in a copy of the file, and check that",
                );
            }
        }
        // MSK ignores ACLs for IAM identities, so there this action cannot raise one's own rights.
        if action.name == "AlterCluster" && !rights.allowed.is_empty() {
            rights.allowed.clear();
            self.note(
                "AlterCluster is left out, because on Klamm it lets a user give itself any \
                 permission"
                    .to_owned(),
                "for an administrator, use `klamm acl add` with --cluster --allow alter",
            );
        }
        for (permission, sets) in [(Deny, rights.denied), (Allow, rights.allowed)] {
            for names in sets {
                let target = AclTarget {
                    permission,
                    kind: action.kind,
                    names,
                };
                self.acls.entry(target).or_default().push(action.operation);
            }
        }
    }

    fn note_statement(&mut self, statement: &Statement, cluster: &Cluster) {
        let label = &statement.label;
        let patterns = statement.actions.iter().map(String::as_str);
        let foreign: Vec<_> = patterns
            .filter(|pattern| !actions::all().any(|action| action.matches(pattern)))
            .collect();
        if !foreign.is_empty() {
            self.note(
                format!("{label}: no ACL corresponds to {}", foreign.join(", ")),
                "keep the actions of other services in IAM, and check the spelling of the rest",
            );
        }
        if !actions::all().any(|action| statement.covers(action)) {
            return;
        }
        if statement.is_not_action {
            self.note(
                format!("{label}: NotAction is replaced by a list of the other known actions"),
                "review the operations in the commands",
            );
        }
        if let Some(qualifier) = &statement.qualifier {
            let result = match statement.effect {
                Allow => "the Allow is left out",
                Deny => "the Deny always applies",
            };
            self.note(
                format!("{label}: {qualifier} has no equivalent, so {result}"),
                "in a copy of the file, remove this element if it holds for the user, or else the \
                 statement; `klamm acl add --host` restricts addresses",
            );
        }
        if statement.is_not_resource {
            let result = match statement.effect {
                Allow => "the Allow is left out",
                Deny => "only the plain names and prefixes that it lists stay allowed",
            };
            return self.note(
                format!("{label}: NotResource has no equivalent, so {result}"),
                LIST_NAMES,
            );
        }
        for arn in statement.msk_resources() {
            self.note_resource(statement, arn, cluster);
        }
    }

    fn note_resource(&mut self, statement: &Statement, arn: &Arn, cluster: &Cluster) {
        let place = format!("{}: {}", statement.label, arn.text);
        let covered = actions::all().filter(|action| statement.covers(action));
        let patterns: BTreeSet<_> = covered
            .flat_map(|action| cluster.patterns(arn, action.kind))
            .collect();
        if patterns.is_empty() {
            return self.note(
                format!(
                    "{place} is left out: it matches nothing in this cluster for these actions"
                ),
                "nothing, if it is for another cluster; otherwise check the ARN and --iam-cluster",
            );
        }
        let inexact: Vec<_> = patterns
            .iter()
            .filter(|pattern| Names::exactly(pattern).is_none())
            .collect();
        // `group/prod/*/billing` is meant for `billing`, but also matches the group `a/billing`.
        let only_spans_slashes = inexact.len() < patterns.len()
            && inexact.iter().all(|pattern| pattern.starts_with("*/"));
        let (cause, remedy) = match statement.effect {
            _ if arn.has_variables => ("a policy variable", LIST_NAMES),
            _ if inexact.is_empty() => return,
            Allow if only_spans_slashes => return,
            Deny if only_spans_slashes => (
                "a wildcard that also matches into names with a slash",
                "write the cluster's name and UUID in a copy of the file, and check that",
            ),
            _ if arn.text.contains(char::is_control) => ("a control character", LIST_NAMES),
            _ => ("a wildcard other than a final *", LIST_NAMES),
        };
        let result = match statement.effect {
            Allow => "is left out",
            Deny => "is widened to the names and prefixes that could match",
        };
        self.note(format!("{place} has {cause}, and {result}"), remedy);
    }

    fn note(&mut self, finding: String, remedy: &'static str) {
        self.gaps.push(Gap { finding, remedy });
    }
}

/// The resources on which one action is allowed. As in IAM, a denial wins.
#[derive(Clone, Default)]
struct Rights {
    allowed: BTreeSet<Names>,
    denied: BTreeSet<Names>,
}

impl Rights {
    fn of(action: &Action, statements: &[Statement], cluster: &Cluster) -> Self {
        let (grants, denials): (Vec<_>, Vec<_>) = statements
            .iter()
            .filter(|statement| statement.covers(action))
            .partition(|statement| statement.effect == Allow);
        let mut rights = Self::default();
        // 1. Allow only what is certain. "All except X" cannot become an Allow with a Deny for X,
        //    because that would override the other statements that allow X.
        for grant in grants {
            if grant.qualifier.is_none() && !grant.is_not_resource {
                rights
                    .allowed
                    .extend(certain_names(grant, action.kind, cluster));
            }
        }
        // 2. Deny all that is possible: conditions count as true, and variables as `*`.
        for denial in denials {
            if denial.is_not_resource {
                let exempt = certain_names(denial, action.kind, cluster);
                rights.allowed = intersection(&rights.allowed, &exempt);
                continue;
            }
            for pattern in denial
                .msk_resources()
                .flat_map(|arn| cluster.patterns(arn, action.kind))
            {
                rights.deny(pattern);
            }
        }
        rights
            .allowed
            .retain(|names| !names.is_within(&rights.denied));
        rights
    }

    fn deny(&mut self, pattern: &str) {
        if let Some(names) = Names::exactly(pattern) {
            self.denied.insert(names);
            return;
        }
        // Widening `*-secret` to `*` would also take away names that it cannot match.
        let affected = self
            .allowed
            .iter()
            .filter_map(|names| names.enclose_matches(pattern));
        self.denied.extend(affected);
    }

    fn restrict_to(&mut self, other: &Self) {
        self.allowed = intersection(&self.allowed, &other.allowed);
        self.denied
            .extend(intersection(&self.allowed, &other.denied));
        self.allowed.retain(|names| !names.is_within(&self.denied));
    }

    fn is_less_than(&self, other: &Self) -> bool {
        other
            .allowed
            .iter()
            .any(|names| !names.is_within(&self.allowed))
            || self
                .denied
                .iter()
                .any(|names| !names.is_within(&other.denied))
    }
}

/// The names that a statement's resources certainly match, as far as ACLs can express them.
fn certain_names(statement: &Statement, kind: Kind, cluster: &Cluster) -> BTreeSet<Names> {
    let arns = statement.msk_resources().filter(|arn| !arn.has_variables);
    arns.flat_map(|arn| cluster.patterns(arn, kind))
        .filter_map(Names::exactly)
        .collect()
}
