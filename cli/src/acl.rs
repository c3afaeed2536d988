//! `klamm acl`: lists, changes and checks access control lists, copies them from another cluster,
//! and shows which ones are missing.

pub(crate) mod binding;
mod check;
mod copy;
mod mistakes;
mod report;
mod terms;

use clap::{Args, Subcommand};
use rdkafka::types::RDKafkaErrorCode;
use serde_json::Value;

use self::binding::{Binding, Pattern, Permission};
use self::check::Check;
use self::copy::Copy;
use self::report::Report;
use self::terms::Terms;
use crate::cluster::Cluster;
use crate::config::{self, Resource};
use crate::connection::Connection;
use crate::error::CliError;
use crate::native::{acls, users};
use crate::output::{Column, Printer, note, printable};
use crate::topic::report_refusals;

/// `klamm acl`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Acl {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm acl list --topic orders\n  \
    klamm acl add --user alice --topic orders --producer\n  \
    klamm acl add --user billing --topic orders --group billing --consumer\n  \
    klamm acl add --user alice --topic orders- --prefix --allow read,write\n  \
    klamm acl add --user monitoring --cluster --allow describe --host 10.0.0.0/8\n  \
    klamm acl remove --user alice --dry-run\n  \
    klamm acl check --user alice --operation write --topic orders\n  \
    klamm acl copy --from kafka1:9092 --from-config old.properties --dry-run\n  \
    klamm acl report /var/log/klamm/audit.log\n\n\
    Without a matching ACL, only super users are allowed anything. Deny overrides allow.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists all ACLs, or those that match all options.
    ///
    /// With the name of a topic, group or transactional id, all ACLs that affect it are listed,
    /// including those for prefixes and '*'.
    List(Terms),
    /// Adds ACLs that allow or deny operations.
    Add(Terms),
    /// Removes all ACLs that match all options, and shows them.
    ///
    /// The options of `klamm acl add` remove what that command has added.
    Remove {
        #[command(flatten)]
        terms: Terms,
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
    },
    /// Shows whether a user may do something, and by which rule (Klamm only).
    ///
    /// The exit code is 1 if the operation is not allowed.
    Check(Check),
    /// Copies all ACLs from another cluster.
    ///
    /// Nothing is removed or changed in the target, so the command can be repeated.
    Copy(Copy),
    /// Sums up what brokers have refused, and shows the commands that would allow it.
    ///
    /// With klamm.authorizer.mode=report, brokers only write to their audit logs what they would
    /// refuse. No cluster is contacted.
    Report(Report),
}

const COLUMNS: &[Column] = &[
    ("PRINCIPAL", "principal"),
    ("PERMISSION", "permission"),
    ("OPERATION", "operation"),
    ("RESOURCE", "resource"),
    ("NAME", "name"),
    ("PATTERN", "pattern"),
    ("HOST", "host"),
];

impl Acl {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let connection = &self.connection;
        let mut printer = Printer::new(connection.output);
        match self.action {
            Action::List(terms) => {
                let filters = terms.filters(Pattern::Match)?;
                let found = find(&Cluster::connect(connection)?, &filters)?;
                printer.rows(COLUMNS, &rows(&found), "there are no such ACLs")
            }
            Action::Add(terms) => {
                let acls = terms.acls()?;
                mistakes::check(&acls)?
                    .iter()
                    .for_each(|warning| note(warning));
                let cluster = Cluster::connect(connection)?;
                check_denials(&cluster, &acls)?;
                add(&cluster, &acls, &mut printer)
            }
            Action::Remove { terms, .. } if terms.are_empty() => Err(CliError::Usage(
                "which ACLs? Add --user, --topic or another option; `klamm acl list` shows all"
                    .to_owned(),
            )),
            Action::Remove { terms, dry_run } => {
                let filters = terms.filters(Pattern::Literal)?;
                let cluster = Cluster::connect(connection)?;
                match dry_run {
                    true => {
                        let found = find(&cluster, &filters)?;
                        printer.rows(COLUMNS, &rows(&found), "there are no such ACLs")
                    }
                    false => remove(&cluster, &filters, &mut printer),
                }
            }
            Action::Check(check) => check.run(connection, &mut printer),
            Action::Copy(copy) => copy.run(connection, &mut printer),
            Action::Report(report) => report.run(&mut printer),
        }
    }
}

/// The ACLs that match one of the filters, sorted by user.
fn find(cluster: &Cluster, filters: &[Binding]) -> Result<Vec<Binding>, CliError> {
    let mut found = Vec::new();
    for filter in filters {
        found.extend(acls::describe(cluster, filter)?);
    }
    if found.is_empty() {
        check_that_acls_are_visible(cluster)?;
    }
    found.sort();
    // Filters may overlap.
    found.dedup();
    Ok(found)
}

/// Finds out whether an empty list of ACLs is a refusal, which librdkafka does not report.
fn check_that_acls_are_visible(cluster: &Cluster) -> Result<(), CliError> {
    let refused = |why: &str| {
        Err(CliError::Refused {
            what: "listing ACLs".to_owned(),
            why: why.to_owned(),
        })
    };
    // The list of users takes the same permission.
    if users::refusal(cluster)? == Some(RDKafkaErrorCode::ClusterAuthorizationFailed) {
        return refused("this user needs the permission describe on the cluster");
    }
    match broker_setting(cluster, "authorizer.class.name").as_deref() {
        Some("") => {
            refused("the cluster has no authorizer (authorizer.class.name), so ACLs have no effect")
        }
        // If the user may not read the settings, accept the empty list of ACLs as it is.
        _ => Ok(()),
    }
}

/// Names the super users that are denied something, because brokers check no ACLs for those. The command is refused if it
/// has no other ACL.
fn check_denials(cluster: &Cluster, acls: &[Binding]) -> Result<(), CliError> {
    let denials = acls
        .iter()
        .filter(|acl| acl.permission == Some(Permission::Deny));
    let denied = Vec::from_iter(denials.filter_map(|acl| acl.principal.as_deref()));
    if denied.is_empty() {
        return Ok(());
    }
    let super_users = broker_setting(cluster, "super.users").unwrap_or_default();
    let is_super_user = |user: &&str| super_users.split(';').any(|other| other.trim() == *user);
    let without_effect = Vec::from_iter(denied.into_iter().filter(is_super_user));
    let Some(user) = without_effect.first() else {
        return Ok(());
    };
    let why = format!(
        "{} may do everything, whatever ACLs deny: remove it from super.users first",
        printable(user)
    );
    if without_effect.len() < acls.len() {
        note(&why);
        return Ok(());
    }
    Err(CliError::Refused {
        what: "no ACL was added".to_owned(),
        why,
    })
}

/// A setting of one of the brokers; empty if it has no value, and `None` if it cannot be read.
fn broker_setting(cluster: &Cluster, name: &str) -> Option<String> {
    let broker = cluster.metadata.brokers().first()?;
    let settings = config::entries(cluster, &Resource::Broker(broker.id())).ok()?;
    let setting = settings.into_iter().find(|setting| setting.name == name)?;
    Some(setting.value.unwrap_or_default())
}

fn rows(acls: &[Binding]) -> Vec<Value> {
    acls.iter().map(Binding::row).collect()
}

fn add(cluster: &Cluster, acls: &[Binding], printer: &mut Printer) -> Result<(), CliError> {
    let mut added = Vec::new();
    let mut refusals = Vec::new();
    for (acl, result) in acls.iter().zip(acls::create(cluster, acls)?) {
        match result {
            Ok(()) => added.push(acl.row()),
            Err(refusal) => refusals.push(refusal),
        }
    }
    if !added.is_empty() {
        printer.rows(COLUMNS, &added, "")?;
    }
    report_refusals("ACL", acls.len(), refusals)
}

fn remove(cluster: &Cluster, filters: &[Binding], printer: &mut Printer) -> Result<(), CliError> {
    let mut removed = Vec::new();
    let mut refusals = Vec::new();
    for result in acls::delete(cluster, filters)? {
        match result {
            Ok(acl) => removed.push(acl),
            Err(refusal) => refusals.push(refusal),
        }
    }
    removed.sort();
    removed.dedup();
    printer.rows(COLUMNS, &rows(&removed), "there are no such ACLs")?;
    report_refusals("ACL", removed.len() + refusals.len(), refusals)
}
