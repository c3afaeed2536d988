//! Reads a new password: from a terminal, standard input or a file. Never from an argument, which
//! every process on the machine can see.

use std::io::{IsTerminal as _, stdin};
use std::path::Path;
use std::time::Duration;

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::lines::{LineEvent, Lines};
use crate::output::{ask, printable};
use crate::{files, text};

/// Interval for checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The password for `user`. Without a file, a person at a terminal is asked for it.
pub(super) fn read(user: &str, file: Option<&Path>) -> Result<String, CliError> {
    match file {
        None if stdin().is_terminal() => prompt_twice(user),
        file => only_line(&files::read_text(file.unwrap_or(Path::new("-")))?),
    }
}

/// Asks twice, because the password is not shown.
fn prompt_twice(user: &str) -> Result<String, CliError> {
    // Turn off the echo before the prompt, so that early keystrokes are hidden, too.
    let _hidden = EchoGuard::new()?;
    let interrupt = Interrupt::catch()?;
    let lines = Lines::of(None)?;
    ask(&format!("New password for {}", printable(user)))?;
    let password = answer(&lines, &interrupt)?;
    ask("Repeat the password")?;
    match answer(&lines, &interrupt)? == password {
        true => only_line(&password),
        false => Err(CliError::Usage("the two passwords differ".to_owned())),
    }
}

fn answer(lines: &Lines, interrupt: &Interrupt) -> Result<String, CliError> {
    while !interrupt.is_requested() {
        match lines.next(INTERRUPT_CHECK_INTERVAL)? {
            LineEvent::Line(line) => return Ok(text::decode_line(line)),
            LineEvent::Nothing => {}
            LineEvent::End => return Ok(String::new()),
        }
    }
    Err(CliError::Interrupted("nothing has changed".to_owned()))
}

/// Hides what is typed, until it is dropped. Contains the terminal's usual settings.
struct EchoGuard(Termios);

impl EchoGuard {
    fn new() -> Result<Self, CliError> {
        let usual = tcgetattr(stdin()).map_err(std::io::Error::from)?;
        let mut hidden = usual.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        // The end of the line is still shown.
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(stdin(), OptionalActions::Now, &hidden).map_err(std::io::Error::from)?;
        Ok(Self(usual))
    }
}

impl Drop for EchoGuard {
    fn drop(&mut self) {
        // If the terminal is gone, there is nothing to restore.
        let _ = tcsetattr(stdin(), OptionalActions::Now, &self.0);
    }
}

/// The text without its line ending. Everything else belongs to the password, including spaces.
fn only_line(text: &str) -> Result<String, CliError> {
    let password = text.strip_suffix('\n').unwrap_or(text);
    match password {
        "" => Err(CliError::Usage("the password is empty".to_owned())),
        line if line.contains('\n') => Err(CliError::Usage(
            "the password must be a single line, and nothing else may follow".to_owned(),
        )),
        line => Ok(line.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_one_line_with_all_its_spaces() {
        let check = |text: &str, expected: Option<&str>| {
            assert_eq!(only_line(text).ok().as_deref(), expected, "{text:?}");
        };
        check(" pass word \n", Some(" pass word "));
        check("🔑", Some("🔑"));
        check("", None);
        check("\n", None);
        check("a\nb\n", None);
    }
}
