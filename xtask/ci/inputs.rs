//! Everything on which the result of a task depends. A result counts only while its inputs stay the same.

use std::path::Path;

use klamm_xtask::{Sources, hash_of};

use crate::step::Work;
use crate::task::Task;

/// Every other file belongs to the product, and is an input of every task: faults lie where features meet.
const OUTSIDE_PRODUCT: &[&str] = &["README.md", "benches", "docs", "fuzz", "tests", "xtask"];
/// The test code and data that any suite may use.
const SHARED_TEST_CODE: &[&str] = &[
    "tests/Cargo.toml",
    "tests/conformance/clients",
    "tests/harness",
    "tests/released",
    "tests/runner",
    "tests/simulation/tools",
    "tests/support",
];
/// The beginnings of the variables that change what is built or tested.
const OVERRIDES: &[&str] = &[
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_PROFILE_",
    "COMPARISON_",
    "CONSOLE_",
    "KLAMM_",
    "RUSTFLAGS",
    "SEED",
];
/// Seeds stay below this number, so that they are easy to type.
const SEED_LIMIT: u64 = 1_000_000;

/// The inputs of one task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Inputs {
    /// A hash of the compiler's version, the task's command, and all files that it can depend on.
    pub(crate) all: u64,
    /// A hash of the files that the task is about. It only decides how urgent the task is.
    pub(crate) watched: u64,
}

impl Inputs {
    pub(crate) fn of(task: Task, sources: &Sources, compiler: &str) -> Self {
        let step = task.step;
        let own = step.reads.unwrap_or_default();
        let files = sources.hash(|path| {
            step.reads.is_none()
                || is_product(path)
                || is_in(path, SHARED_TEST_CODE)
                || is_in(path, own)
        });
        let command = match step.work {
            Work::Check(line) => hash_of(line),
            Work::Tests(binary, line) => hash_of((binary, line)),
            Work::Function(_) => 0,
        };
        Self {
            all: hash_of((compiler, command, files)),
            watched: sources.hash(|path| is_in(path, own) || is_in(path, step.watches)),
        }
    }
}

/// A hash of the product's sources.
pub(crate) fn product_hash(sources: &Sources) -> u64 {
    sources.hash(is_product)
}

/// The seed for all suites. Every run of one product chooses the same cases, and the next change tries others.
pub(crate) fn seed(product_hash: u64) -> u64 {
    let given = std::env::var("SEED").ok();
    let given = given.and_then(|text| text.parse().ok());
    given.unwrap_or(product_hash % SEED_LIMIT)
}

/// A variable with which the user has changed the run, so that its results say nothing about the sources.
pub(crate) fn overriding_variable() -> Option<String> {
    let mut names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.find(|name| OVERRIDES.iter().any(|start| name.starts_with(start)))
}

fn is_product(path: &Path) -> bool {
    !is_in(path, OUTSIDE_PRODUCT)
}

fn is_in(path: &Path, places: &[&str]) -> bool {
    places.iter().any(|place| path.starts_with(place))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::checkout;
    use crate::steps::{STEPS, find};

    /// The inputs of a step in a checkout that has only this file.
    fn inputs_with(name: &str, path: &str, compiler: &str) -> Inputs {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "").unwrap();
        let task = Task::all_of(find(name).unwrap()).next().unwrap();
        Inputs::of(task, &Sources::read(folder.path()).unwrap(), compiler)
    }

    #[test]
    fn a_suite_depends_on_the_product_and_its_own_files_but_not_on_other_suites() {
        let check = |name, path, expected| {
            let before = inputs_with(name, "target/none", "1.95");
            let after = inputs_with(name, path, "1.95");
            let effect = match (after.all == before.all, after.watched == before.watched) {
                (true, _) => "current",
                (false, true) => "stale",
                (false, false) => "affected",
            };
            assert_eq!(effect, expected, "{name}: {path}");
        };
        check("mirror", "storage/src/lib.rs", "stale");
        check("mirror", "new-crate/lib.rs", "stale");
        check("mirror", "tests/harness/cluster.py", "stale");
        check("mirror", "cluster/mirror/src/lib.rs", "affected");
        check("mirror", "tests/mirror/checks/fences.py", "affected");
        check("mirror", "docs/standby.md", "affected");
        check("mirror", "tests/archive/checks/kills.py", "current");
        check("mirror", "docs/push.md", "current");
        check("tidy", "docs/push.md", "stale");
    }

    #[test]
    fn another_compiler_changes_all_inputs() {
        let with = |compiler| inputs_with("mirror", "a", compiler).all;
        assert_ne!(with("1.95"), with("1.96"));
    }

    #[test]
    fn all_named_files_and_folders_exist() {
        let of_steps = STEPS
            .iter()
            .flat_map(|step| step.reads.unwrap_or_default().iter().chain(step.watches));
        for path in of_steps.chain(SHARED_TEST_CODE).chain(OUTSIDE_PRODUCT) {
            assert!(checkout().join(path).exists(), "{path}");
        }
    }
}
