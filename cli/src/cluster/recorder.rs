//! Remembers errors that librdkafka reports in the background, to explain why a command failed.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};

/// The context of every client that the command line creates. It prints nothing, since a broker
/// that is unreachable for a moment is not worth reporting.
#[derive(Debug, Default)]
pub(crate) struct ErrorRecorder {
    last_error: Mutex<Option<String>>,
    down: AtomicBool,
    refused: AtomicBool,
    /// The reason of a failed login. Later errors are only its consequences.
    login: OnceLock<String>,
    /// The number of lines that the client has logged.
    lines: AtomicUsize,
}

/// Passes the errors that wait in a consumer's queue to its recorder.
pub(super) fn record_queued_errors(consumer: &BaseConsumer<ErrorRecorder>) {
    let lines = || consumer.context().lines.load(Ordering::Relaxed);
    loop {
        let lines_before = lines();
        // `poll` also returns nothing after a line of the log, which comes just before its error.
        if consumer.poll(Duration::ZERO).is_none() && lines() == lines_before {
            return;
        }
    }
}

impl ErrorRecorder {
    /// The last error, in librdkafka's words, with address and reason.
    pub(crate) fn last_error(&self) -> Option<String> {
        let last_error = self.last_error.lock();
        last_error.clone()
    }

    fn note(&self, reason: &str) {
        let mut last_error = self.last_error.lock();
        *last_error = Some(reason.to_owned());
    }

    /// Why a login has failed, if one has.
    pub(crate) fn failed_login(&self) -> Option<&str> {
        self.login.get().map(String::as_str)
    }

    /// Whether connecting to every address has failed.
    pub(crate) fn is_down(&self) -> bool {
        self.down.load(Ordering::Relaxed)
    }

    /// Whether retrying cannot help, because certificates or passwords are wrong.
    pub(crate) fn is_refused(&self) -> bool {
        self.refused.load(Ordering::Relaxed)
    }
}

impl ClientContext for ErrorRecorder {
    /// Some failures, such as those of TLS handshakes, are reported only through the log.
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        self.lines.fetch_add(1, Ordering::Relaxed);
        if facility == "FAIL" {
            self.note(without_thread(message));
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        match error.rdkafka_error_code() {
            Some(RDKafkaErrorCode::AllBrokersDown) => {
                self.down.store(true, Ordering::Relaxed);
                return;
            }
            Some(code @ (RDKafkaErrorCode::Authentication | RDKafkaErrorCode::SSL)) => {
                if code == RDKafkaErrorCode::Authentication {
                    self.login.get_or_init(|| reason.to_owned());
                }
                self.refused.store(true, Ordering::Relaxed);
            }
            _ => {}
        }
        self.note(reason);
    }
}

impl ConsumerContext for ErrorRecorder {}

/// Strips the thread's name: `[thrd:a/bootstrap]: a/bootstrap: Connect failed` becomes
/// `a/bootstrap: Connect failed`.
fn without_thread(message: &str) -> &str {
    let rest = message
        .strip_prefix("[thrd:")
        .and_then(|rest| rest.split_once("]: "));
    rest.map_or(message, |(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_reason_is_kept_without_its_thread_name() {
        let recorder = ErrorRecorder::default();
        let log = |facility: &str, text: &str| recorder.log(RDKafkaLogLevel::Error, facility, text);
        log("FAIL", "[thrd:a/bootstrap]: a/bootstrap: no [thrd: here]");
        log("ERROR", "2/2 brokers are down");
        assert_eq!(
            recorder.last_error().as_deref(),
            Some("a/bootstrap: no [thrd: here]")
        );
        log("FAIL", "plain");
        assert_eq!(recorder.last_error().as_deref(), Some("plain"));
    }
}
