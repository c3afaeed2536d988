//! A row in the table of steps.

use crate::job::Job;
use crate::outcome::Outcome;
use crate::packages::Package;

/// A step of `cargo ci`.
pub(crate) struct Step {
    /// The step's name on the command line.
    pub(crate) name: &'static str,
    /// A one-line description for the log.
    pub(crate) what: &'static str,
    pub(crate) scope: Scope,
    pub(crate) lane: Lane,
    /// Earlier steps that have to pass first.
    pub(crate) after: &'static [&'static str],
    /// Packages without which the step is skipped.
    pub(crate) needs: &'static [Package],
    /// Packages without which some of its tests skip themselves.
    pub(crate) uses: &'static [Package],
    /// A command that downloads the step's tools while the tests are compiled.
    pub(crate) download: Option<&'static str>,
    /// Whether the suite has a list of tests that it skips on every machine, which `--install` allows.
    pub(crate) has_exclusions: bool,
    pub(crate) work: Work,
}

/// A step without description and dependencies.
pub(crate) const fn step(name: &'static str, scope: Scope, lane: Lane, work: Work) -> Step {
    Step {
        name,
        what: "",
        scope,
        lane,
        after: &[],
        needs: &[],
        uses: &[],
        download: None,
        has_exclusions: false,
        work,
    }
}

impl Step {
    pub(crate) const fn what(mut self, what: &'static str) -> Self {
        self.what = what;
        self
    }

    pub(crate) const fn after(mut self, after: &'static [&'static str]) -> Self {
        self.after = after;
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

    pub(crate) fn packages(&self) -> impl Iterator<Item = &'static Package> {
        self.needs.iter().chain(self.uses)
    }
}

/// The runs that contain a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Always,
    /// Only the default run: the step is a part of a step of the full run.
    Short,
    Full,
    /// Only a run that names the step.
    Named,
}

impl Scope {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Short => "default",
            Self::Full => "--full",
            Self::Named => "by name",
        }
    }
}

/// Steps of one lane run one after another, and lanes side by side.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Steps with many processes and timeouts. Two of them would starve each other on two cores.
    Main,
    /// Downloads, and small steps.
    Side,
    /// Steps that only compute. They have the lowest priority, and get the time in which the others
    /// wait.
    Background,
    /// Steps that measure. They start when the other lanes have finished.
    Alone,
}

/// The action of a step.
pub(crate) enum Work {
    /// A command line that counts as one check.
    Check(&'static str),
    /// The command line of a test runner.
    Tests(&'static str),
    /// A test target that the step `build` has compiled, and its arguments.
    Target(&'static str, &'static str),
    Function(fn(&Job) -> Outcome),
}
