//! `klamm user`: users that log in with SCRAM, and their passwords.

mod password;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::native::topics::Answer;
use crate::native::users;
use crate::output::{Column, Printer, note, printable};
use crate::topic::{print_answers, report_refusals};

/// `klamm user`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct User {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm user list\n  \
    klamm user set alice\n  \
    klamm user set alice --password-file alice.password\n  \
    openssl rand -base64 24 | tee alice.password | klamm user set alice\n  \
    klamm user delete alice\n\n\
    The cluster stores no passwords, only keys derived from them (SCRAM).";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists all users with the mechanisms that they can log in with.
    List,
    /// Creates a user, or changes the password.
    Set(Set),
    /// Deletes users. Their ACLs stay.
    ///
    /// Klamm also ends their sessions and removes their delegation tokens. It refuses to delete the last
    /// administrator.
    Delete {
        /// The users to delete
        #[arg(required = true)]
        users: Vec<String>,
    },
}

#[derive(Debug, Args)]
struct Set {
    /// Name of the user
    user: String,
    /// Read the password from this file, or from standard input for -. By default the command asks
    /// for it, or reads standard input if that is no terminal
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Only change the password for this mechanism; repeatable
    #[arg(long, ignore_case = true)]
    mechanism: Vec<Mechanism>,
    /// How often the password is hashed: more make guessing and each login slower
    #[arg(long, value_name = "N", default_value = "4096", value_parser = clap::value_parser!(i32).range(4096..=16384))]
    iterations: i32,
}

/// A mechanism to log in with. The cluster has a separate password for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Mechanism {
    #[value(name = "SCRAM-SHA-256")]
    ScramSha256,
    #[value(name = "SCRAM-SHA-512")]
    ScramSha512,
}

const COLUMNS: &[Column] = &[
    ("USER", "user"),
    ("MECHANISM", "mechanism"),
    ("ITERATIONS", "iterations"),
];

impl User {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let mut printer = Printer::new(self.connection.output);
        match self.action {
            Action::List => list(&Cluster::connect(&self.connection)?, &mut printer),
            Action::Set(set) => set.run(&self.connection, &mut printer),
            Action::Delete { users } => {
                delete(&Cluster::connect(&self.connection)?, &users, &mut printer)
            }
        }
    }
}

fn list(cluster: &Cluster, printer: &mut Printer) -> Result<(), CliError> {
    let mut rows = Vec::new();
    let mut refusals = Vec::new();
    let users = users::describe(cluster, &[])?;
    let total = users.len();
    for user in users {
        match user {
            Ok(user) => rows.extend(user.credentials.iter().map(|(mechanism, iterations)| {
                let mechanism = mechanism.and_then(|mechanism| mechanism.to_possible_value());
                json!({
                    "user": user.name,
                    "mechanism": mechanism.map(|value| value.get_name().to_owned()),
                    "iterations": iterations,
                })
            })),
            Err(refusal) => refusals.push(refusal),
        }
    }
    rows.sort_by_key(|row| ["user", "mechanism"].map(|field| row[field].to_string()));
    printer.rows(COLUMNS, &rows, "there are no users with SCRAM passwords")?;
    report_refusals("user", total, refusals)
}

/// Points out a name in the form that ACLs have, such as `User:alice`. No client would log in with it.
pub(crate) fn note_if_prefixed(user: &str) {
    if user.starts_with("User:") {
        let user = printable(user);
        note(&format!(
            "'{user}' is taken literally: give only the user's name"
        ));
    }
}

impl Set {
    fn run(self, connection: &Connection, printer: &mut Printer) -> Result<(), CliError> {
        note_if_prefixed(&self.user);
        let password = password::read(&self.user, self.password_file.as_deref())?;
        let mechanisms = match self.mechanism.as_slice() {
            [] => Mechanism::value_variants(),
            chosen => chosen,
        };
        let cluster = Cluster::connect(connection)?;
        let mut answers = Vec::new();
        for mechanism in mechanisms {
            let iterations = self.iterations;
            answers.extend(users::set(
                &cluster, &self.user, *mechanism, iterations, &password,
            )?);
        }
        print_answers(
            printer,
            "user",
            merge_by_user(answers),
            "has a new password",
            None,
        )
    }
}

fn delete(cluster: &Cluster, users: &[String], printer: &mut Printer) -> Result<(), CliError> {
    let users: BTreeSet<_> = users.iter().map(String::as_str).collect();
    let mut found = Vec::new();
    let mut answers = Vec::new();
    for user in users::describe(cluster, &users.into_iter().collect::<Vec<_>>())? {
        match user {
            Ok(user) => found.push(user),
            Err(refusal) => answers.push(Err(refusal)),
        }
    }
    for mechanism in Mechanism::value_variants() {
        let has_mechanism = |user: &&users::User| {
            let mut credentials = user.credentials.iter();
            credentials.any(|(stored, _)| *stored == Some(*mechanism))
        };
        let users: Vec<_> = found
            .iter()
            .filter(has_mechanism)
            .map(|user| user.name.as_str())
            .collect();
        if !users.is_empty() {
            answers.extend(users::delete(cluster, &users, *mechanism)?);
        }
    }
    print_answers(printer, "user", merge_by_user(answers), "deleted", None)
}

/// Merges the answers for the mechanisms into one for each user. A refusal overrides a success.
fn merge_by_user(answers: Vec<Answer>) -> Vec<Answer> {
    let mut merged = BTreeMap::new();
    for answer in answers {
        let name = match &answer {
            Ok(name) => name.clone(),
            Err(refusal) => refusal.name.clone(),
        };
        if answer.is_err() || !merged.contains_key(&name) {
            merged.insert(name, answer);
        }
    }
    merged.into_values().collect()
}
