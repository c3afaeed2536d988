//! The command line of `cargo ci`.

use crate::step::Step;
use crate::steps;

const USAGE: &str = "\
usage: cargo ci [--full] [--install] [STEP…]
       cargo ci --list
       cargo ci exec COMMAND…

  STEP        run only these steps, and what they need
  --full      also run the long suites
  --install   install missing Debian packages, as root; a skipped test counts as failed
  --list      print the steps
  exec        run a command in the copy of the sources that has the build";

/// The requested action.
pub(crate) enum Action {
    List,
    /// A program, and its arguments.
    Exec(Vec<String>),
    Run(Request),
}

/// The options of a run.
#[derive(Default)]
pub(crate) struct Request {
    /// The steps on the command line.
    pub(crate) named: Vec<&'static Step>,
    /// Whether long steps are included.
    pub(crate) is_full: bool,
    /// Whether system packages are installed, and skipped tests count as failed.
    pub(crate) install: bool,
}

/// Parses the arguments. The error is the text to print.
pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> Result<Action, String> {
    let mut arguments = arguments.peekable();
    let refusal = |problem: &str| format!("{problem}\n{USAGE}");
    if arguments.next_if_eq("exec").is_some() {
        return match arguments.peek() {
            Some(_) => Ok(Action::Exec(arguments.collect())),
            None => Err(refusal("exec needs a command")),
        };
    }
    let mut request = Request::default();
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--list" => return Ok(Action::List),
            "--help" | "-h" => return Err(USAGE.to_owned()),
            "--full" => request.is_full = true,
            "--install" => request.install = true,
            name => match steps::find(name) {
                Some(step) => request.named.push(step),
                None => {
                    return Err(refusal(&format!(
                        "no such step: {name} (see `cargo ci --list`)"
                    )));
                }
            },
        }
    }
    Ok(Action::Run(request))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn request(line: &str) -> Request {
        match parse(line.split_whitespace().map(str::to_owned)) {
            Ok(Action::Run(request)) => request,
            _ => panic!("{line} is not a run"),
        }
    }

    #[test]
    fn wrong_arguments_are_refused() {
        for line in ["fnt", "exec"] {
            let words = line.split(' ').map(str::to_owned);
            assert!(parse(words).is_err(), "{line}");
        }
    }
}
