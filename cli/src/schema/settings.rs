//! `klamm schema compatibility` and `mode`. Both print the value that applies afterwards.

use clap::Args;
use klamm_registry_state::Subject;
use serde_json::{Map, Value, json};

use crate::error::CliError;
use crate::output::{Printer, note, printable};
use crate::registry::{RegistryClient, Visibility, parse_subject, setting_path};

/// The name of the level in responses, and in requests.
pub(super) const STORED_LEVEL: &str = "compatibilityLevel";
pub(super) const REQUESTED_LEVEL: &str = "compatibility";

const LEVELS: [&str; 7] = [
    "none",
    "backward",
    "backward_transitive",
    "forward",
    "forward_transitive",
    "full",
    "full_transitive",
];

#[derive(Debug, Args)]
struct Scope {
    /// A subject, or a context as :.NAME: [default: the default context]
    #[arg(value_parser = parse_subject)]
    subject: Option<Subject>,
    /// Go back to the inherited value
    #[arg(long, conflicts_with = "set")]
    unset: bool,
}

#[derive(Debug, Args)]
pub(super) struct Compatibility {
    #[command(flatten)]
    scope: Scope,
    /// The new level
    #[arg(long, value_name = "LEVEL", value_parser = LEVELS, ignore_case = true)]
    set: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Mode {
    #[command(flatten)]
    scope: Scope,
    /// The new mode
    // Not IMPORT, which permanently deletes the soft-deleted versions. `copy` enters it safely.
    #[arg(long, value_name = "MODE", value_parser = ["readwrite", "readonly", "readonly_override"], ignore_case = true)]
    set: Option<String>,
}

impl Compatibility {
    pub(super) fn run(
        &self,
        registry: &RegistryClient,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        let path = self.scope.path("config");
        if let Some(level) = &self.set {
            registry.put(&path, &json!({REQUESTED_LEVEL: level.to_uppercase()}))?;
            self.scope.note_unless_exists(registry);
        }
        if self.scope.unset
            && let Some(own) = registry.find::<Map<String, Value>>(&path)?
        {
            // A deletion would also remove the other settings, such as rules for encryption.
            if own.keys().all(|key| key == STORED_LEVEL) {
                registry.delete::<Value>(&path)?;
            } else {
                registry.put(&path, &json!({REQUESTED_LEVEL: null}))?;
            }
        }
        let config: Value = registry.get(&format!("{path}?defaultToGlobal=true"))?;
        self.scope
            .print(printer, "compatibility", &config[STORED_LEVEL])
    }
}

impl Mode {
    pub(super) fn run(
        &self,
        registry: &RegistryClient,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        let path = self.scope.path("mode");
        if let Some(mode) = &self.set {
            registry.put(&path, &json!({"mode": mode.to_uppercase()}))?;
            self.scope.note_unless_exists(registry);
        }
        if self.scope.unset && registry.find::<Value>(&path)?.is_some() {
            registry.delete::<Value>(&path)?;
        }
        let mode: Value = registry.get(&format!("{path}?defaultToGlobal=true"))?;
        self.scope.print(printer, "mode", &mode["mode"])
    }
}

impl Scope {
    fn path(&self, setting: &str) -> String {
        setting_path(setting, &self.subject.clone().unwrap_or_default())
    }

    /// Points out a subject without versions. It may be prepared for its first one, or misspelt.
    fn note_unless_exists(&self, registry: &RegistryClient) {
        if let Some(subject) = &self.subject
            && !subject.name().is_empty()
            && let Ok(versions) = registry.version_numbers(subject, Visibility::Live)
            && versions.is_empty()
        {
            let subject = printable(&subject.to_string());
            note(&format!(
                "there is no subject {subject} yet: see `klamm schema list`"
            ));
        }
    }

    fn print(&self, printer: &mut Printer, name: &str, value: &Value) -> Result<(), CliError> {
        printer.say(
            &json!({"subject": self.subject, name: value}),
            &printable(value.as_str().unwrap_or("-")),
        )
    }
}
