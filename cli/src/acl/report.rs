//! `klamm acl report`: sums up what brokers have refused, or would refuse, from their audit logs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use klamm_admin_api::access::{AuditEntry, AuditOmission};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::binding::{Operation, Resource, label};
use crate::error::CliError;
use crate::output::{Column, Printer, agreeing, note, quoted};
use crate::{files, text};

/// `klamm acl report`.
#[derive(Debug, Args)]
pub(super) struct Report {
    /// The audit log of a broker (`klamm.audit.log`), or its normal log without one; '-' for standard
    /// input
    #[arg(required = true, value_name = "FILE")]
    logs: Vec<PathBuf>,
}

const COLUMNS: &[Column] = &[
    ("COUNT", "count"),
    ("PRINCIPAL", "principal"),
    ("OPERATION", "operation"),
    ("RESOURCE", "resource"),
    ("NAME", "name"),
    ("RULE", "rule"),
    ("TO ALLOW IT", "command"),
];

/// A refused operation, and the reason.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Refusal {
    principal: String,
    /// Such as `Topic:orders`.
    resource: String,
    operation: String,
    rule: String,
}

/// How often an operation was refused, and when last.
#[derive(Debug, Default)]
struct Occurrences {
    count: u64,
    last: Option<String>,
}

#[derive(Debug, Default)]
struct Refusals {
    found: BTreeMap<Refusal, Occurrences>,
    omitted: u64,
}

impl Report {
    pub(super) fn run(&self, printer: &mut Printer) -> Result<(), CliError> {
        let mut refusals = Refusals::default();
        for log in &self.logs {
            refusals.read(log)?;
        }
        let rows: Vec<_> = refusals.found.iter().map(row).collect();
        printer.rows(COLUMNS, &rows, "these logs show no refusal")?;
        if refusals.omitted > 0 {
            let omitted = refusals.omitted;
            note(&format!(
                "there were too many refusals to log them all, {omitted} {} missing here",
                agreeing(omitted, "is", "are")
            ));
        }
        Ok(())
    }
}

impl Refusals {
    fn read(&mut self, log: &Path) -> Result<(), CliError> {
        for line in text::Lines::new(text::open(files::open(log)?)?) {
            self.add(&text::decode_line(line?));
        }
        Ok(())
    }

    /// Adds a line. In the normal log, other text comes before the object, and most lines have none.
    fn add(&mut self, line: &str) {
        let object = line.find('{').map(|start| &line[start..]);
        let Some(line) = object.and_then(|text| serde_json::from_str::<Value>(text).ok()) else {
            return;
        };
        self.omitted += AuditOmission::deserialize(&line).map_or(0, |omission| omission.omitted);
        // A failed login has no resource.
        let Ok(AuditEntry {
            allowed: Some(false),
            principal: Some(principal),
            resource: Some(resource),
            operation: Some(operation),
            rule,
            count,
            time,
            ..
        }) = AuditEntry::deserialize(&line)
        else {
            return;
        };
        let refusal = Refusal {
            principal,
            resource,
            operation,
            rule,
        };
        let occurrences = self.found.entry(refusal).or_default();
        occurrences.count += count.unwrap_or(1);
        occurrences.last = time.max(occurrences.last.take());
    }
}

fn row((refusal, occurrences): (&Refusal, &Occurrences)) -> Value {
    let (kind, name) = refusal
        .resource
        .split_once(':')
        .unwrap_or(("", &refusal.resource));
    let resource = from_audit_name::<Resource>(kind);
    let operation = from_audit_name::<Operation>(&refusal.operation);
    json!({
        "count": occurrences.count,
        "last": occurrences.last,
        "principal": refusal.principal,
        "operation": operation.map_or_else(|| refusal.operation.clone(), label),
        "resource": resource.map_or_else(|| kind.to_owned(), label),
        "name": name,
        "rule": refusal.rule,
        "command": command(refusal, resource, name, operation),
    })
}

/// The command that would allow a refused operation. `None` if an ACL denies the operation, or if `klamm acl add`
/// does not know the kind of resource.
fn command(
    refusal: &Refusal,
    resource: Option<Resource>,
    name: &str,
    operation: Option<Operation>,
) -> Option<String> {
    let user = refusal.principal.strip_prefix("User:")?;
    let resource = match resource? {
        Resource::Cluster => "--cluster".to_owned(),
        other => format!("--{} {}", label(other), quoted(name)),
    };
    let user = quoted(user);
    let operation = label(operation?);
    (refusal.rule == NO_ACL)
        .then(|| format!("klamm acl add --user {user} {resource} --allow {operation}"))
}

/// The rule in the audit log if no ACL has decided.
const NO_ACL: &str = "no ACL applies";

/// Finds a value by its name in the audit log: `TransactionalId` for `transactional-id`.
fn from_audit_name<T: ValueEnum>(name: &str) -> Option<T> {
    let is_named = |value: &&T| {
        let own = value
            .to_possible_value()
            .map(|value| value.get_name().replace('-', ""));
        own.is_some_and(|own| own.eq_ignore_ascii_case(name))
    };
    T::value_variants().iter().find(is_named).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(log: &str) -> Vec<Value> {
        let mut refusals = Refusals::default();
        log.lines().for_each(|line| refusals.add(line));
        refusals.found.iter().map(row).collect()
    }

    fn line(principal: &str, operation: &str, resource: &str, rule: &str) -> String {
        json!({
            "time": "2026-12-21T10:00:00.000Z", "principal": principal, "operation": operation,
            "resource": resource, "rule": rule, "allowed": false, "mode": "report", "count": 2,
        })
        .to_string()
    }

    #[test]
    fn equal_refusals_are_one_row_with_the_command_that_allows_them() {
        let check = |line: &str, expected: Option<&str>| {
            let log = format!("{line}\n2026-12-21 WARN klamm_audit: {line}\nother {{line}}\n");
            let rows = rows(&log);
            assert_eq!(rows.len(), 1, "{log}");
            assert_eq!(rows[0]["count"], 4);
            assert_eq!(rows[0]["command"].as_str(), expected, "{log}");
        };
        let refused = |principal, operation, resource| line(principal, operation, resource, NO_ACL);
        check(
            &refused("User:bob", "DescribeConfigs", "Topic:orders"),
            Some("klamm acl add --user bob --topic orders --allow describe-configs"),
        );
        check(
            &refused("User:CN=it's me", "Write", "TransactionalId:a:b"),
            Some(r"klamm acl add --user 'CN=it'\''s me' --transactional-id 'a:b' --allow write"),
        );
        check(
            &refused("User:bob", "IdempotentWrite", "Cluster:kafka-cluster"),
            Some("klamm acl add --user bob --cluster --allow idempotent-write"),
        );
        check(&refused("User:bob", "Describe", "DelegationToken:x"), None);
        check(
            &line("User:bob", "Read", "Topic:orders", "Deny User:*"),
            None,
        );
    }

    #[test]
    fn other_lines_are_ignored() {
        let changed =
            r#"{"principal":"User:a","operation":"Alter","resource":"Topic:t","allowed":true}"#;
        let login = r#"{"principal":null,"rule":"wrong password","allowed":false,"count":1}"#;
        assert!(rows(&format!("{changed}\n{login}\n[]\n{{\n\n")).is_empty());
    }
}
