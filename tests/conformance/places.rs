//! The paths of the conformance tests: sources of the clients, the cache of installed files, and
//! the folder of the current run.

use std::path::{Path, PathBuf};

use klamm_test_support::cluster::Program;
use klamm_test_support::release_binary;

use crate::args::{Args, Target};
use crate::process::QUICK_JVM;

/// Without a configuration file, which Kafka's start scripts name, it would log only errors.
pub(crate) const KAFKA_LOGS: &str = "-Dlog4j2.level=INFO";

/// All paths that the test runner uses.
pub(crate) struct RunnerPaths {
    /// `tests/conformance/clients`.
    pub(crate) clients: PathBuf,
    /// Downloaded and compiled files, kept between runs.
    pub(crate) cache: PathBuf,
    /// Data and logs of the current run.
    pub(crate) run: PathBuf,
    /// The path of the broker under test.
    pub(crate) binary: PathBuf,
}

impl RunnerPaths {
    pub(crate) fn find(args: &Args) -> Self {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
        let run = std::env::temp_dir().join(format!("klamm-conformance-{}", std::process::id()));
        Self {
            clients: tests.join("conformance/clients"),
            cache: cache_home().join("klamm-tests"),
            run,
            binary: args.binary.clone().unwrap_or_else(release_binary),
        }
    }

    /// Fails if there is no broker to test.
    pub(crate) fn check(&self, target: Target) -> Result<(), String> {
        if target == Target::Klamm && !self.binary.is_file() {
            return Err(format!(
                "no broker to test, run `cargo build --release` first file={}",
                self.binary.display()
            ));
        }
        Ok(())
    }

    /// The program of a target. Kafka's JVM gets these options.
    pub(crate) fn program(&self, target: Target, java_options: &[&str]) -> Program {
        if target == Target::Klamm {
            return Program::Klamm(self.binary.clone());
        }
        let own = ["-Xmx512m", "-cp", &self.jars("kafka")];
        let options = [&QUICK_JVM[..], &own, java_options].concat();
        Program::Kafka(options.into_iter().map(str::to_owned).collect())
    }

    /// Removes the files of a group, unless they should be kept.
    pub(crate) fn leave(&self, dir: &Path, keep: bool) {
        if keep {
            println!("    data and logs are in {}", dir.display());
            return;
        }
        let _ = std::fs::remove_dir_all(dir);
    }

    /// Removes the folder of the run, unless it contains files to keep.
    pub(crate) fn finish(&self) {
        let _ = std::fs::remove_dir(&self.run);
    }

    /// A class path with a compiled Java program, and the jars of a Maven module.
    pub(crate) fn class_path(&self, program: &str, module: &str) -> String {
        let classes = self.cache.join("classes").join(program);
        format!("{}:{}", classes.display(), self.jars(module))
    }

    /// A class path with all jars of an installed Maven module.
    pub(crate) fn jars(&self, module: &str) -> String {
        format!("{}/*", self.cache.join("maven").join(module).display())
    }
}

fn cache_home() -> PathBuf {
    if let Some(cache) = std::env::var_os("XDG_CACHE_HOME") {
        return PathBuf::from(cache);
    }
    std::env::var_os("HOME")
        .map_or_else(std::env::temp_dir, PathBuf::from)
        .join(".cache")
}
