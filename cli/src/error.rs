//! Errors of commands, and their exit codes.

use std::path::PathBuf;
use std::process::ExitCode;

use rdkafka::error::{KafkaError, RDKafkaErrorCode};

use crate::secure::SecureError;

/// The reason why a command fails or is only partly done.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The arguments are invalid, or invalid together. Exit code 2, as for clap's own errors.
    #[error("{0}")]
    Usage(String),
    /// No broker answered. Exit code 3.
    #[error("no broker answers at {bootstrap}: {why}")]
    Unreachable { bootstrap: String, why: String },
    /// A broker is reachable, but did not answer in time. Exit code 3.
    #[error("no answer within {seconds} s to: {what}; use --timeout to wait longer")]
    TimedOut { what: String, seconds: u64 },
    /// The broker responsible for the answer is unreachable, though others answer. Exit code 3.
    #[error("{who} does not respond: {why}")]
    Silent { who: String, why: String },
    /// The cluster refused the request. Exit code 1.
    #[error("{what}: {why}")]
    Refused { what: String, why: String },
    /// The brokers have rejected a command or have not finished it, or the cluster is unhealthy.
    /// There is one line for each reason.
    #[error("{}", lines.replace('\n', "\nklamm: "))]
    Rejected { lines: String, code: u8 },
    /// Part of the work was done and the rest refused. Each refusal has been reported already. Exit
    /// code 4.
    #[error("{failed} of {total} {what}")]
    Partly {
        failed: u64,
        total: u64,
        what: &'static str,
    },
    /// One of several processes failed. The exit code is that of the process, or 3 if it cannot be
    /// reached.
    #[error("{part}: {why}")]
    Part { part: String, why: String, code: u8 },
    /// A file cannot be read or written. Exit code 1.
    #[error("{}: {error}", path.display())]
    File {
        path: PathBuf,
        error: std::io::Error,
    },
    /// The files of a secured cluster were not created. Exit code 1.
    #[error(transparent)]
    Secure(#[from] SecureError),
    /// Standard output or input failed. Exit code 1, or 0 if the reader of the output has closed
    /// it.
    #[error("standard output or input: {0}")]
    Stream(#[from] std::io::Error),
    /// Ctrl-C or SIGTERM ended the command early. Exit code 130.
    #[error("interrupted: {0}")]
    Interrupted(String),
}

/// The request was refused or failed.
pub(crate) const FAILED: u8 = 1;
/// The arguments are invalid.
const USAGE: u8 = 2;
/// No broker answered.
pub(crate) const UNREACHABLE: u8 = 3;
/// The command was partly done.
pub(crate) const PARTLY: u8 = 4;
/// The code that shells use for a command ended by Ctrl-C.
const INTERRUPTED: u8 = 130;

impl CliError {
    /// Converts an error of the request `what`, which had a timeout of `seconds`.
    pub(crate) fn of_cluster(what: impl Into<String>, error: &KafkaError, seconds: u64) -> Self {
        let what = what.into();
        match code(error) {
            Some(RDKafkaErrorCode::OperationTimedOut | RDKafkaErrorCode::MessageTimedOut) => {
                Self::TimedOut { what, seconds }
            }
            Some(code) if is_unreachable(code) => Self::Silent {
                who: "a broker".to_owned(),
                why: format!("{what}: {}", reason(code)),
            },
            Some(code) => Self::of_code(what, code),
            None => Self::Refused {
                what,
                why: error.to_string(),
            },
        }
    }

    /// An error with these lines, and this exit code.
    pub(crate) fn rejected(code: u8, lines: String) -> Self {
        Self::Rejected { lines, code }
    }

    /// A refusal for which only an error code is known.
    pub(crate) fn of_code(what: impl Into<String>, code: RDKafkaErrorCode) -> Self {
        Self::Refused {
            what: what.into(),
            why: reason(code),
        }
    }

    /// Whether the reader of the output has closed it, as `head` does. That is not worth a message.
    pub(crate) fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Stream(error) if error.kind() == std::io::ErrorKind::BrokenPipe)
    }

    /// The exit code of the process.
    pub(crate) fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.code())
    }

    /// The exit code as a number.
    pub(crate) fn code(&self) -> u8 {
        match self {
            Self::Part { code, .. } | Self::Rejected { code, .. } => *code,
            Self::Stream(_) if self.is_closed_pipe() => 0,
            Self::Refused { .. } | Self::File { .. } | Self::Secure(_) | Self::Stream(_) => FAILED,
            Self::Usage(_) => USAGE,
            Self::Unreachable { .. } | Self::TimedOut { .. } | Self::Silent { .. } => UNREACHABLE,
            Self::Partly { .. } => PARTLY,
            Self::Interrupted(_) => INTERRUPTED,
        }
    }
}

/// Whether the code means that a broker is unreachable, as opposed to refusing a request.
fn is_unreachable(code: RDKafkaErrorCode) -> bool {
    use RDKafkaErrorCode as Code;
    matches!(
        code,
        Code::BrokerTransportFailure
            | Code::CoordinatorLoadInProgress
            | Code::CoordinatorNotAvailable
            // librdkafka forgets its brokers once it has lost all of them, and starts again with the first addresses.
            | Code::DestroyBroker
            | Code::Partial
            | Code::WaitingForCoordinator
    )
}

/// The error code, including those of admin requests.
pub(crate) fn code(error: &KafkaError) -> Option<RDKafkaErrorCode> {
    match error {
        KafkaError::AdminOp(code) => Some(*code),
        error => error.rdkafka_error_code(),
    }
}

/// librdkafka's text for an error.
pub(crate) fn error_text(error: &KafkaError) -> String {
    code(error).map_or_else(|| error.to_string(), reason)
}

/// librdkafka's text for a code, without the prefix that says where it occurred.
pub(crate) fn reason(code: RDKafkaErrorCode) -> String {
    let text = code.to_string();
    // `InvalidTopic (Broker: Invalid topic)`: the text in brackets is meant for people.
    let text = text.split_once('(').map_or(text.as_str(), |(_, inside)| {
        inside.strip_suffix(')').unwrap_or(inside)
    });
    text.strip_prefix("Broker: ")
        .or_else(|| text.strip_prefix("Local: "))
        .unwrap_or(text)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_codes_are_described_in_words() {
        let check = |code, expected: &str| assert_eq!(reason(code), expected);
        check(RDKafkaErrorCode::TopicAlreadyExists, "Topic already exists");
        check(RDKafkaErrorCode::OperationTimedOut, "Timed out");
    }

    #[test]
    fn a_closed_output_is_not_a_failure() {
        let closed = std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert!(CliError::from(closed).is_closed_pipe());
        let full = std::io::Error::from(std::io::ErrorKind::StorageFull);
        assert!(!CliError::from(full).is_closed_pipe());
    }
}
