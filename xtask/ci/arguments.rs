//! The command line of `cargo ci`.

use crate::step::{Scope, Step};
use crate::steps::{PREREQUISITES, STEPS};

const USAGE: &str = "\
usage: cargo ci [--full] [--install] [--list] [STEP…]
  STEP       run only these steps, and those that they depend on
  --full     run all suites in full length, instead of short cases
  --install  install missing Debian packages, as root; a skipped test counts as failed
  --list     print the steps";

/// The requested action.
pub(crate) enum Action {
    /// Print the table of steps.
    List,
    Run(Plan),
}

/// A run of `cargo ci`.
pub(crate) struct Plan {
    /// The steps, in the order of the table.
    pub(crate) steps: Vec<&'static Step>,
    /// Whether system packages are installed, and skipped tests count as failed.
    pub(crate) install: bool,
}

/// Parses the arguments. The error is the text to print.
pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> Result<Action, String> {
    let mut names = Vec::new();
    let mut scope = Scope::Short;
    let mut install = false;
    for argument in arguments {
        match argument.as_str() {
            "--list" => return Ok(Action::List),
            "--help" | "-h" => return Err(USAGE.to_owned()),
            "--full" => scope = Scope::Full,
            "--install" => install = true,
            name => match STEPS.iter().find(|step| step.name == name) {
                Some(step) => names.push(step.name),
                None => {
                    return Err(format!(
                        "no such step: {name} (see `cargo ci --list`)\n{USAGE}"
                    ));
                }
            },
        }
    }
    if names.is_empty() {
        let steps = STEPS.iter();
        let steps = steps.filter(|step| step.scope == Scope::Always || step.scope == scope);
        names.extend(steps.map(|step| step.name));
    }
    // A step depends only on earlier ones.
    for step in STEPS.iter().rev() {
        if names.contains(&step.name) {
            names.extend(step.after);
            names.extend(step.packages().next().map(|_| PREREQUISITES));
        }
    }
    let steps = STEPS.iter().filter(|step| names.contains(&step.name));
    let steps = steps.collect();
    Ok(Action::Run(Plan { steps, install }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(line: &str) -> Vec<&'static str> {
        match parse(line.split_whitespace().map(str::to_owned)) {
            Ok(Action::Run(plan)) => plan.steps.iter().map(|step| step.name).collect(),
            Ok(Action::List) => vec!["--list"],
            Err(problem) => panic!("{problem}"),
        }
    }

    #[test]
    fn named_steps_run_in_the_order_of_the_table_with_their_dependencies() {
        assert_eq!(names("clippy fmt"), ["fmt", "clippy"]);
        assert_eq!(names("tidy"), ["prerequisites", "build", "tidy"]);
    }

    #[test]
    fn the_full_run_has_whole_suites_instead_of_short_cases() {
        let short = names("");
        let full = names("--full");
        assert!(!short.contains(&"console") && !full.contains(&"sizes"));
        for name in short {
            let whole = name.strip_suffix("-short").unwrap_or(name);
            assert!(full.contains(&whole), "{name}");
        }
    }

    #[test]
    fn an_unknown_step_is_refused() {
        assert!(parse(["fnt".to_owned()].into_iter()).is_err());
    }
}
