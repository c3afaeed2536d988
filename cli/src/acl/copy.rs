//! `klamm acl copy`: copies ACLs from another cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use super::binding::Binding;
use super::{COLUMNS, find};
use crate::cluster::Cluster;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::native::acls;
use crate::output::{Printer, agreeing, note};

/// ACLs in one request. Kafka refuses requests that take more than 10,000 records.
const REQUEST_ACLS_MAX: usize = 1000;

/// See the [module](self).
#[derive(Debug, Args)]
pub(super) struct Copy {
    /// Address of a broker to copy from as HOST:PORT, or several separated by commas
    #[arg(
        long,
        value_name = "HOST:PORT",
        required_unless_present = "from_config"
    )]
    from: Option<String>,
    /// A file of client properties for the cluster to copy from, like --client-config
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// A client property for the cluster to copy from, with librdkafka's name; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    from_property: Vec<(String, String)>,
    /// Only show what would be copied
    #[arg(long)]
    dry_run: bool,
}

/// What happened to an ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    /// It has been copied, or would be.
    New,
    /// The target has it already.
    Exists,
    /// Only the target has it. It stays.
    TargetOnly,
    /// The target cannot store it, for this reason.
    Refused(String),
}

/// The ACLs of both clusters.
type Outcomes = BTreeMap<Binding, Outcome>;

impl Copy {
    pub(super) fn run(self, target: &Connection, printer: &mut Printer) -> Result<(), CliError> {
        let source = target.for_other_cluster(self.from, self.from_config, self.from_property);
        let all = [Binding::default()];
        let wanted = find(&Cluster::connect(&source)?, &all)?;
        let target = Cluster::connect(target)?;
        let mut outcomes = compare(wanted, find(&target, &all)?);
        if !self.dry_run {
            create(&target, &mut outcomes)?;
        }
        report(&outcomes, self.dry_run, printer)
    }
}

fn compare(wanted: Vec<Binding>, existing: Vec<Binding>) -> Outcomes {
    let existing = existing.into_iter().map(|acl| (acl, Outcome::TargetOnly));
    let mut outcomes: Outcomes = existing.collect();
    for acl in wanted {
        let outcome = match outcomes.contains_key(&acl) {
            true => Outcome::Exists,
            false if acl.is_known() => Outcome::New,
            false => Outcome::Refused(
                "librdkafka cannot create it; use kafka-acls.sh for delegation tokens, users and \
                 TwoPhaseCommit"
                    .to_owned(),
            ),
        };
        outcomes.insert(acl, outcome);
    }
    outcomes
}

/// Creates the new ACLs, and marks those that the target refuses.
fn create(target: &Cluster, outcomes: &mut Outcomes) -> Result<(), CliError> {
    let new = outcomes.iter_mut();
    let mut new: Vec<_> = new
        .filter(|(_, outcome)| **outcome == Outcome::New)
        .collect();
    for part in new.chunks_mut(REQUEST_ACLS_MAX) {
        let acls: Vec<_> = part.iter().map(|(acl, _)| (*acl).clone()).collect();
        let results = acls::create(target, &acls)?;
        for ((_, outcome), result) in part.iter_mut().zip(results) {
            if let Err(refusal) = result {
                **outcome = Outcome::Refused(refusal.explanation());
            }
        }
    }
    Ok(())
}

/// Prints all ACLs with their outcomes. Refusals go to standard error, too, with their reasons.
fn report(outcomes: &Outcomes, dry_run: bool, printer: &mut Printer) -> Result<(), CliError> {
    let row = |(acl, outcome): (&Binding, &Outcome)| {
        let (result, error) = match outcome {
            Outcome::New => ("new", None),
            Outcome::Exists => ("exists", None),
            Outcome::TargetOnly => ("target only", None),
            Outcome::Refused(why) => ("refused", Some(why)),
        };
        let mut row = acl.row();
        row["result"] = json!(result);
        row["error"] = json!(error);
        row
    };
    let columns = [&[("RESULT", "result")], COLUMNS].concat();
    let rows: Vec<_> = outcomes.iter().map(row).collect();
    printer.rows(&columns, &rows, "neither cluster has ACLs")?;

    let count = |outcome| outcomes.values().filter(|found| **found == outcome).count();
    let new = count(Outcome::New);
    let exist = count(Outcome::Exists);
    let only = count(Outcome::TargetOnly);
    let done = if dry_run { "to copy" } else { "copied" };
    note(&format!(
        "{new} {done}, {exist} {} already, {only} only in the target",
        agreeing(exist, "exists", "exist")
    ));
    let mut refused = 0;
    for (acl, outcome) in outcomes {
        if let Outcome::Refused(why) = outcome {
            note(&format!("ACL {acl}: {why}"));
            refused += 1;
        }
    }
    match refused {
        0 => Ok(()),
        failed => Err(CliError::Partly {
            failed,
            total: failed + (new + exist) as u64,
            what: "ACLs were refused",
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::super::binding::{Operation, Pattern, Permission, Resource};
    use super::*;

    #[test]
    fn acls_are_compared_with_those_of_the_target() {
        let acl = |user: &str, operation: Option<Operation>| Binding {
            principal: Some(format!("User:{user}")),
            resource: Some(Resource::Topic),
            name: Some("orders".to_owned()),
            pattern: Some(Pattern::Literal),
            permission: Some(Permission::Allow),
            operation,
            host: Some("*".to_owned()),
        };
        let read = |user| acl(user, Some(Operation::Read));
        let outcomes = compare(
            vec![read("both"), read("new"), acl("odd", None)],
            vec![read("both"), read("old")],
        );
        let outcomes: Vec<_> = outcomes.into_values().collect();
        assert!(
            matches!(
                outcomes.as_slice(),
                [
                    Outcome::Exists,
                    Outcome::New,
                    Outcome::Refused(_),
                    Outcome::TargetOnly
                ]
            ),
            "{outcomes:?}"
        );
    }
}
