//! The command line of `cargo ci`.

use std::time::Duration;

use crate::step::Step;
use crate::steps;

const USAGE: &str = "\
usage: cargo ci [--full] [--for TIME] [--install] [STEP…]
       cargo ci --status | --list
       cargo ci exec COMMAND…

  STEP        run only these steps, and what they need
  --full      run all steps that have not passed with the current sources, the most urgent first
  --for TIME  with --full: start only what ends within this time, such as 90m or 2h
  --install   install missing Debian packages, as root; a skipped test counts as failed
  --status    show what has passed with the current sources, and the time still needed
  --list      print the steps
  exec        run a command in the copy of the sources that has the build";

/// The requested action.
pub(crate) enum Action {
    List,
    Status,
    /// A program, and its arguments.
    Exec(Vec<String>),
    Run(Request),
}

/// The options of a run.
#[derive(Default)]
pub(crate) struct Request {
    /// The steps on the command line.
    pub(crate) named: Vec<&'static Step>,
    /// Whether long steps are included, and current ones left out.
    pub(crate) is_full: bool,
    pub(crate) time_limit: Option<Duration>,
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
            "--status" => return Ok(Action::Status),
            "--help" | "-h" => return Err(USAGE.to_owned()),
            "--full" => request.is_full = true,
            "--install" => request.install = true,
            "--for" => match arguments.next().as_deref().and_then(duration) {
                Some(limit) => request.time_limit = Some(limit),
                None => return Err(refusal("--for needs a time such as 90m or 2h")),
            },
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
    if request.time_limit.is_some() && !request.is_full {
        return Err(refusal("--for needs --full: other runs leave nothing out"));
    }
    Ok(Action::Run(request))
}

fn duration(text: &str) -> Option<Duration> {
    let units = [("s", 1), ("m", 60), ("h", 60 * 60)];
    units.into_iter().find_map(|(unit, seconds)| {
        let count: u32 = text.strip_suffix(unit)?.parse().ok()?;
        Some(Duration::from_secs(seconds) * count)
    })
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
    fn a_time_has_a_unit() {
        let seconds = |line| request(line).time_limit.unwrap().as_secs();
        assert_eq!(seconds("--full --for 90m"), 5400);
        assert_eq!(seconds("--for 2h --full"), 7200);
    }

    #[test]
    fn wrong_arguments_are_refused() {
        for line in [
            "fnt",
            "exec",
            "--for 90m",
            "--full --for 90",
            "--full --for",
        ] {
            let words = line.split(' ').map(str::to_owned);
            assert!(parse(words).is_err(), "{line}");
        }
    }
}
