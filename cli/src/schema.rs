//! `klamm schema`: the subjects and versions of any registry with Confluent's API.

mod compare;
mod copy;
mod delete;
mod diff;
mod pretty;
mod read;
mod register;
mod settings;

use clap::{Args, Subcommand};

use crate::connection::Connection;
use crate::error::CliError;
use crate::output::Printer;
use crate::registry::RegistryOptions;

/// `klamm schema`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Schema {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    registry: RegistryOptions,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm schema register orders-value order.avsc\n  \
    klamm schema check orders-value order.avsc\n  \
    klamm schema compare orders-value 1 2\n  \
    klamm schema compatibility orders-value --set full_transitive\n  \
    klamm schema copy --from https://old-registry:8081 --from-config old.properties\n\n\
    The subjects of a topic are TOPIC-value and TOPIC-key. In a context, write :.CONTEXT:SUBJECT.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists the subjects with their latest versions, or the versions of one subject.
    List(read::List),
    /// Prints a schema.
    Show(read::Show),
    /// Adds the schema in a file to a subject, unless the subject has it.
    Register(register::SchemaFile),
    /// Checks whether the schema in a file is compatible with a subject. Exit code 1 if it is not.
    Check(register::Check),
    /// Shows the lines that differ between two versions.
    Compare(compare::Compare),
    /// Deletes a subject, or one of its versions.
    Delete(delete::Delete),
    /// Shows or sets the compatibility level of a subject, or the default.
    Compatibility(settings::Compatibility),
    /// Shows or sets whether a subject or the registry accepts changes.
    Mode(settings::Mode),
    /// Copies all schemas of another registry, with their ids and versions.
    Copy(copy::CopyRegistry),
}

impl Schema {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let registry = &self.registry.connect(&self.connection)?;
        let printer = &mut Printer::new(self.connection.output);
        match self.action {
            Action::List(list) => list.run(registry, printer),
            Action::Show(show) => show.run(registry, printer),
            Action::Register(file) => file.register(registry, printer),
            Action::Check(check) => check.run(registry, printer),
            Action::Compare(compare) => compare.run(registry, printer),
            Action::Delete(delete) => delete.run(registry, printer),
            Action::Compatibility(compatibility) => compatibility.run(registry, printer),
            Action::Mode(mode) => mode.run(registry, printer),
            Action::Copy(copy) => copy.run(registry, self.connection.timeout, printer),
        }
    }
}
