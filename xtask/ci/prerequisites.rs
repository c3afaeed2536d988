//! Installs the tools that the steps need: libraries and programs from package registries for the
//! user, and with `--install` also system packages.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::cache::tree;
use crate::command::words;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::packages;
use crate::step::Step;

/// The module of the S3 server, and its version. Debian has no package of it.
const VERSITYGW: (&str, &str) = ("github.com/versity/versitygw", "v1.8.0");

/// Installs the packages of all steps in the plan, and runs their downloads.
pub(crate) fn install(job: &Job) -> Outcome {
    let steps = || job.run.tasks.iter().map(|planned| planned.task.step);
    let mut outcome = Outcome::default();
    if job.run.request.install {
        let wanted = || steps().flat_map(|step| step.packages());
        let commands = packages::install(wanted());
        outcome.cpu_time = commands.iter().map(|finished| finished.cpu_time).sum();
        let missing = packages::missing(wanted()).join(" ");
        if !missing.is_empty() {
            outcome += Outcome::failed(format!("still missing (installing needs root): {missing}"));
        }
    }
    let missing = packages::missing(steps().flat_map(|step| step.needs));
    let possible = steps().filter(|step| {
        !step
            .needs
            .iter()
            .any(|package| missing.contains(&package.name()))
    });
    for line in BTreeSet::from_iter(possible.filter_map(Step::download_command)) {
        // The console's runner installs its tools before it lists its tests.
        let mut quiet = words("sh -c");
        quiet.arg(format!("{line} >/dev/null"));
        outcome += Outcome::of_check(job.run(quiet));
    }
    outcome
}

/// Builds the S3 server under `target/`, unless it is there.
pub(crate) fn versitygw(job: &Job) -> Outcome {
    let (module, version) = VERSITYGW;
    let folder = tree().join("target/ci/go/bin");
    if is_of_version(&folder.join("versitygw"), module, version) {
        return Outcome::passed();
    }
    // Linking takes half the time without debug information.
    let mut install = words("go install -ldflags=-s");
    install.arg(format!("{module}/cmd/versitygw@{version}"));
    install.env("GOBIN", &folder);
    job.check(install)
}

/// Whether a Go program was built from this version of its module.
fn is_of_version(binary: &Path, module: &str, version: &str) -> bool {
    let said = Command::new("go")
        .args(["version", "-m"])
        .arg(binary)
        .output();
    said.is_ok_and(|said| {
        let said = String::from_utf8_lossy(&said.stdout);
        said.contains(&format!("mod\t{module}\t{version}\t"))
    })
}
