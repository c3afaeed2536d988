//! A builder for the commands of tools and client programs.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use klamm_test_support::process::{run, supervised};

/// Options for a JVM that starts quickly.
pub(crate) const QUICK_JVM: [&str; 3] = [
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Xshare:auto",
];

/// Debian's default, which is Java 17 or 21.
const OLD_JAVA: &str = "/usr/lib/jvm/default-java/bin/java";

/// Whether these jars have the old client. Its logins call `Subject.getSubject`, which fails since Java 23.
pub(crate) fn needs_old_java(class_path: &str) -> bool {
    class_path.contains("/java-old/")
}

/// A program with its arguments, environment and working directory.
pub(crate) struct Invocation(pub(crate) Command);

impl Invocation {
    pub(crate) fn new(program: impl AsRef<OsStr>) -> Self {
        Self(supervised(program))
    }

    /// A Java program with a small heap and a quick start.
    pub(crate) fn java(class_path: &str, heap_mib: u32, main: &str) -> Self {
        let java = match needs_old_java(class_path) {
            true => OLD_JAVA,
            false => "java",
        };
        Self::new(java)
            .arg(format!("-Xmx{heap_mib}m"))
            .args(QUICK_JVM)
            .args(["-cp", class_path, main])
    }

    pub(crate) fn arg(self, arg: impl AsRef<OsStr>) -> Self {
        self.args([arg])
    }

    pub(crate) fn args(mut self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> Self {
        self.0.args(args);
        self
    }

    pub(crate) fn env(self, key: &'static str, value: impl Into<String>) -> Self {
        self.envs(vec![(key, value.into())])
    }

    pub(crate) fn envs(mut self, variables: Vec<(&'static str, String)>) -> Self {
        self.0.envs(variables);
        self
    }

    pub(crate) fn dir(mut self, dir: &Path) -> Self {
        self.0.current_dir(dir);
        self
    }

    /// Runs the program to its end, with its output in `log`.
    pub(crate) fn run(self, log: &Path, limit: Duration) -> Result<(), String> {
        run(self.0, log, limit)
    }
}
