//! Builds the static binaries. Each result is named after the product's hash, so it is built once for these sources.

use std::path::Path;
use std::process::Command;

use crate::command::words;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::step::Binary;

const SCRIPT: &str = "deploy/packages/static-binary";
const PROFILE: &str = "klamm.profdata";

/// Links the release build statically.
pub(crate) fn relink(job: &Job) -> Outcome {
    let command = words(&format!("{SCRIPT} --relink"));
    build_once(job, command, &job.path_of(Binary::Static))
}

/// The first build for packages, which records a profile.
pub(crate) fn record_profile(job: &Job) -> Outcome {
    let command = words(&format!("{SCRIPT} --record-profile"));
    let profile = job.path_of(Binary::Packaged).with_file_name(PROFILE);
    build_once(job, command, &profile)
}

/// The second build for packages, which the profile optimises.
pub(crate) fn build_packaged(job: &Job) -> Outcome {
    let binary = job.path_of(Binary::Packaged);
    let mut command = words(&format!("{SCRIPT} --profile"));
    command.arg(binary.with_file_name(PROFILE));
    build_once(job, command, &binary)
}

/// Runs a command that takes its output file as the last argument, unless this file exists.
fn build_once(job: &Job, mut command: Command, output: &Path) -> Outcome {
    if output.exists() {
        return Outcome::passed();
    }
    // A file that an interrupted command has left must not count as the result.
    let unfinished = output.with_extension("unfinished");
    command.arg(&unfinished);
    let finished = job.run(command);
    let has_succeeded = finished.success;
    let mut outcome = job.outcome_of_check(finished);
    if has_succeeded && let Err(error) = std::fs::rename(&unfinished, output) {
        outcome += Outcome::failed(format!("{} cannot be written: {error}", output.display()));
    }
    outcome
}
