//! `klamm schema copy`: gives a registry the schemas of another one, with their ids and versions.
//!
//! The command keeps no file. It reads both registries ([`snapshot`]), finds their differences ([`plan`]), and
//! removes them ([`writer`]). So a second run continues an interrupted one, and copies what is new.
//!
//! Invariants: the source gets only GET requests, and no schema of the target is replaced or permanently deleted.

mod plan;
mod reserved;
mod snapshot;
mod writer;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use klamm_model::wording::counted;
use serde_json::json;

use self::plan::{Plan, changed_guids, conflicts};
use self::snapshot::Snapshot;
use crate::error::{CliError, FAILED, PARTLY};
use crate::output::{Printer, note, printable};
use crate::registry::RegistryClient;

/// Number of conflicts or differences that are reported one by one.
const NOTES_MAX: usize = 20;

#[derive(Debug, Args)]
pub(super) struct CopyRegistry {
    /// The URL of the other registry [default: schema.registry.url of --from-config]
    #[arg(long, value_name = "URL", required_unless_present = "from_config")]
    from: Option<String>,
    /// A file of client properties for the other registry, such as basic.auth.user.info
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// Only show what would be changed
    #[arg(long)]
    dry_run: bool,
    /// Also import ids that deleted schemas had in the target. Their records would be decoded wrongly
    #[arg(long)]
    reuse_ids: bool,
}

impl CopyRegistry {
    pub(super) fn run(
        &self,
        registry: &RegistryClient,
        timeout: Duration,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        if registry.url().contains("/contexts/") {
            return Err(CliError::Usage(
                "schemas keep their contexts in a copy: remove /contexts/ and the name from the target's URL".to_owned(),
            ));
        }

        // 1. Read both sides.
        let other =
            RegistryClient::of_source(self.from.as_deref(), self.from_config.as_deref(), timeout)?;
        if other.url() == registry.url() {
            return Err(CliError::Usage(format!(
                "{} is both source and target: name the target with --registry",
                other.url()
            )));
        }
        let source = Snapshot::of_source(&other)?;
        let mut target = Snapshot::of_target(registry, &source)?;
        if source.highest_ids.is_empty() && !source.versions.is_empty() {
            note(
                "the source does not tell its highest id, so the ids of permanently deleted schemas may be used again",
            );
        }

        // 2. Stop at conflicts before anything is written. After half a copy, consumers would work until they meet
        //    such an id, and then decode wrong values.
        let outcome = "nothing was copied, because the registries conflict; copy into a registry that has never assigned ids (deleting schemas is not enough, since records keep their ids)";
        fail_if_any(&conflicts(&source, &target), FAILED, outcome)?;
        let plan = Plan::new(&source, &target);
        if let Some(stored) = plan
            .first_possible_reuse(&target)
            .filter(|_| !self.reuse_ids)
        {
            return Err(CliError::rejected(
                FAILED,
                format!(
                    "nothing was copied, because a deleted or lost schema may have had the id {} in the target, and its records \
                would be decoded wrongly; if no such records exist, add --reuse-ids",
                    stored.id
                ),
            ));
        }
        if self.dry_run {
            let changes = plan.describe();
            let rows: Vec<_> = changes
                .iter()
                .map(|change| json!({"change": change}))
                .collect();
            return printer.rows(&[("CHANGE", "change")], &rows, "nothing to copy");
        }

        // 3. Write, and read the result. A registry may accept a schema, but store another text or id.
        if !plan.describe().is_empty() {
            writer::write(registry, &plan)?;
            target = Snapshot::of_target(registry, &source)?;
        }
        let rest = Plan::new(&source, &target);
        let mut differences = conflicts(&source, &target);
        differences.extend(changed_guids(&source, &target));
        differences.extend(
            rest.describe()
                .iter()
                .map(|change| format!("not done: {change}")),
        );
        differences.extend(
            source
                .aliases
                .iter()
                .map(|alias| format!("the source hides the versions of {alias} behind an alias")),
        );

        note_surprises(&source, &target);
        let copied = plan.imports.len().saturating_sub(rest.imports.len());
        let total = source.versions.len();
        let object = json!({"versions": total, "copied": copied, "differences": differences});
        let verdict = if differences.is_empty() {
            "verified"
        } else {
            "compared"
        };
        printer.say(
            &object,
            &format!("{} copied, {total} {verdict}", counted(copied, "version")),
        )?;
        fail_if_any(&differences, PARTLY, "the copy is incomplete")
    }
}

fn note_surprises(source: &Snapshot, target: &Snapshot) {
    let mut extra = target
        .versions
        .values()
        .filter(|stored| !stored.is_deleted && !source.versions.contains_key(&stored.key()));
    if let Some(first) = extra.next() {
        note(&printable(&format!(
            "the target keeps {} that the source lacks, such as {}",
            counted(extra.count() + 1, "version"),
            first.key()
        )));
    }
    for (scope, mode) in &target.modes {
        if scope.name().is_empty() && mode != "READWRITE" {
            note(&printable(&format!(
                "the target's context {} has the mode {mode}, and accepts no new schemas; `klamm schema mode` changes that",
                scope.context_name()
            )));
        }
    }
}

fn fail_if_any(reasons: &[String], code: u8, outcome: &str) -> Result<(), CliError> {
    if reasons.is_empty() {
        return Ok(());
    }
    reasons
        .iter()
        .take(NOTES_MAX)
        .for_each(|reason| note(&printable(reason)));
    Err(CliError::rejected(
        code,
        format!("{}: {outcome}", counted(reasons.len(), "difference")),
    ))
}

/// A status line, which only a terminal shows.
fn progress(activity: String, total: usize) -> ProgressBar {
    let style =
        ProgressStyle::with_template("{msg}: {pos} of {len}").expect("the template is valid");
    ProgressBar::new(total as u64)
        .with_style(style)
        .with_message(activity)
}
