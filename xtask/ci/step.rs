//! A row in the table of steps.

use std::path::PathBuf;
use std::time::Duration;

use crate::cache::tree;
use crate::job::Job;
use crate::outcome::Outcome;
use crate::packages::Package;
use crate::steps::{BUILD, PREREQUISITES};

/// A step of `cargo ci`.
pub(crate) struct Step {
    /// The step's name on the command line.
    pub(crate) name: &'static str,
    /// A one-line description for the log.
    pub(crate) what: &'static str,
    pub(crate) scope: Scope,
    pub(crate) work: Work,
    /// The step's command runs once with each of these endings. A part takes at most ten minutes, and has its own result
    /// in the ledger. It may set variables, such as `KLAMM_ACCIDENTS=Older`.
    pub(crate) parts: &'static [&'static str],
    pub(crate) load: Load,
    /// The usual run time of all parts together.
    pub(crate) run_time: Duration,
    /// The usual CPU time of all parts together, and so the step's budget.
    pub(crate) cpu_time: Duration,
    /// Earlier steps that have to pass first, besides those that build the binary.
    pub(crate) after: &'static [&'static str],
    /// The files that the step reads besides the product and the shared test code; `None` if it may read any file.
    pub(crate) reads: Option<&'static [&'static str]>,
    /// The parts of the product that the step is about. If they have changed, it runs before other stale steps.
    pub(crate) watches: &'static [&'static str],
    /// Packages without which the step is skipped.
    pub(crate) needs: &'static [Package],
    /// Packages without which some of its tests skip themselves.
    pub(crate) uses: &'static [Package],
    /// A command that downloads the step's tools while the tests are compiled. Suites in Python have a default.
    pub(crate) download: Option<&'static str>,
    /// Whether the suite has a list of tests that it skips on every machine. These do not count against it.
    pub(crate) has_exclusions: bool,
}

/// A step without description and dependencies.
pub(crate) const fn step(name: &'static str, scope: Scope, work: Work) -> Step {
    Step {
        name,
        what: "",
        scope,
        work,
        parts: &[""],
        load: Load::Shared,
        run_time: Duration::from_secs(1),
        cpu_time: Duration::from_secs(1),
        after: &[],
        reads: None,
        watches: &[],
        needs: &[],
        uses: &[],
        download: None,
        has_exclusions: false,
    }
}

impl Step {
    pub(crate) const fn what(mut self, what: &'static str) -> Self {
        self.what = what;
        self
    }

    pub(crate) const fn parts(mut self, parts: &'static [&'static str]) -> Self {
        self.parts = parts;
        self
    }

    /// Takes the columns "run" and "CPU" of the summary, in seconds.
    pub(crate) const fn takes(mut self, run_seconds: u64, cpu_seconds: u64) -> Self {
        self.run_time = Duration::from_secs(run_seconds);
        self.cpu_time = Duration::from_secs(cpu_seconds);
        self
    }

    pub(crate) const fn compiles(mut self) -> Self {
        self.load = Load::Compiler;
        self
    }

    pub(crate) const fn alone(mut self) -> Self {
        self.load = Load::Alone;
        self
    }

    pub(crate) const fn after(mut self, after: &'static [&'static str]) -> Self {
        self.after = after;
        self
    }

    pub(crate) const fn reads(mut self, reads: &'static [&'static str]) -> Self {
        self.reads = Some(reads);
        self
    }

    pub(crate) const fn watches(mut self, watches: &'static [&'static str]) -> Self {
        self.watches = watches;
        self
    }

    pub(crate) const fn needs(mut self, needs: &'static [Package]) -> Self {
        self.needs = needs;
        self
    }

    pub(crate) const fn uses(mut self, uses: &'static [Package]) -> Self {
        self.uses = uses;
        self
    }

    pub(crate) const fn download(mut self, download: &'static str) -> Self {
        self.download = Some(download);
        self
    }

    pub(crate) const fn with_exclusions(mut self) -> Self {
        self.has_exclusions = true;
        self
    }

    pub(crate) fn packages(&self) -> impl Iterator<Item = &'static Package> {
        self.needs.iter().chain(self.uses)
    }

    /// The steps that have to end before this one starts.
    pub(crate) fn dependencies(&self) -> Vec<&'static str> {
        let mut names = self.after.to_vec();
        names.extend(self.packages().next().map(|_| PREREQUISITES));
        if let Work::Tests(binary, _) = self.work {
            names.push(BUILD);
            names.extend(Binary::given().is_none().then_some(binary.step()));
        }
        names
    }

    /// The command line of each part; none unless the step runs tests.
    pub(crate) fn test_commands(&self) -> Vec<String> {
        match self.work {
            Work::Tests(_, line) => {
                Vec::from_iter(self.parts.iter().map(|part| format!("{line} {part}")))
            }
            Work::Check(_) | Work::Function(_) => Vec::new(),
        }
    }

    /// The command that installs the step's tools.
    pub(crate) fn download_command(&self) -> Option<String> {
        if let Some(line) = self.download {
            return Some(line.to_owned());
        }
        let commands = self.test_commands();
        let folder = commands
            .first()?
            .strip_prefix("python3 ")?
            .split(' ')
            .next()?;
        Some(format!("python3 {folder} --install"))
    }
}

/// The runs that contain a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The step compiles or installs something, and runs whenever another one depends on it. The ledger ignores it.
    Needed,
    /// `cargo ci`, and the full run.
    Quick,
    Full,
    /// Only a run that names the step. A release needs it, so `--status` shows it.
    Release,
    /// Only a run that names the step.
    Named,
}

impl Scope {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Needed => "needed",
            Self::Quick => "default",
            Self::Full => "--full",
            Self::Release => "release",
            Self::Named => "by name",
        }
    }

    pub(crate) fn is_in_full_run(self) -> bool {
        matches!(self, Self::Quick | Self::Full)
    }
}

/// How a step shares the machine with others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Load {
    /// It keeps as many cores busy as its CPU time is a multiple of its run time.
    Shared,
    /// It keeps all cores busy. It has no time limit, because a slow machine is not a failure.
    Compiler,
    /// Nothing runs beside it, because it measures, or because it would starve others.
    Alone,
}

/// The action of a step.
pub(crate) enum Work {
    /// A command line that counts as one check.
    Check(&'static str),
    /// The command line of a test runner, and the binary that it gets. Its first word is a program, or the name of a test
    /// target such as `process`.
    Tests(Binary, &'static str),
    Function(fn(&Job) -> Outcome),
}

/// A build of `klamm`.
#[derive(Clone, Copy, Hash)]
pub(crate) enum Binary {
    /// With overflow checks.
    Development,
    Optimised,
    /// The optimised binary, linked statically.
    Static,
    /// The binary that users get.
    Packaged,
}

impl Binary {
    /// The variable with the path of the binary to test.
    pub(crate) const VARIABLE: &str = "KLAMM_BINARY";

    /// The binary that the user wants all steps to test instead of their own.
    pub(crate) fn given() -> Option<PathBuf> {
        let path = std::env::var_os(Self::VARIABLE)?;
        // Commands run in another folder.
        Some(std::path::absolute(&path).unwrap_or_else(|_| path.into()))
    }

    /// Where its step leaves the binary. Cargo knows nothing of the static ones, so their folders are named after the hash
    /// of the product's sources.
    pub(crate) fn path(self, product_hash: u64) -> PathBuf {
        let folder = match self {
            Self::Development => "debug".to_owned(),
            Self::Optimised => "release".to_owned(),
            Self::Static => format!("static/{product_hash:016x}"),
            Self::Packaged => format!("packaged/{product_hash:016x}"),
        };
        tree().join("target").join(folder).join("klamm")
    }

    fn step(self) -> &'static str {
        match self {
            Self::Development => BUILD,
            Self::Optimised => "release",
            Self::Static => "static",
            Self::Packaged => "dist-build",
        }
    }
}
