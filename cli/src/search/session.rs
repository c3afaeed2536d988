//! Handles the lines of one search: prints the records, shows the progress, and keeps the cursor.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use klamm_model::wording::{counted, counted_were};
use klamm_view::json;
use klamm_view::record::Input;
use klamm_view::search::{Event, HeldOffsets, Progress, Refusal};
use rdkafka::Timestamp;
use rdkafka::message::{Header, Message, OwnedHeaders, OwnedMessage};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use ureq::http::StatusCode;

use super::Search;
use super::stream::{Stream, StreamEvent};
use crate::clock::Deadline;
use crate::error::{CliError, FAILED, PARTLY, UNREACHABLE};
use crate::interrupt::Interrupt;
use crate::output::{Printer, agreeing, note, printable, quoted};

/// Longest wait for a line before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Number of values whose decoding problem is reported.
const DECODE_NOTES_MAX: u64 = 5;

/// The state of the command between two lines of the response.
pub(super) struct Session<'a> {
    search: &'a Search,
    printer: Printer,
    /// Hidden until the search begins, and whenever standard error is not a terminal.
    bar: ProgressBar,
    /// The cursor in the last event, from which another search can continue. `None` before the first event, and
    /// when nothing is left to search.
    cursor: Option<String>,
    /// Whether records were printed after the last event. The cursor would repeat them.
    is_past_cursor: bool,
    /// Number of partitions that could not be read.
    failed_partitions: u64,
    /// Number of printed values that could not be decoded.
    undecoded: u64,
    /// The partition and first offset of each open transaction that was last reported.
    reported_transactions: Vec<(i32, i64)>,
    has_ended: bool,
}

/// The fields of a line that [`Input`] does not read. Only events have `event`.
#[derive(Deserialize)]
struct LineDetails {
    event: Option<IgnoredAny>,
    offset: Option<i64>,
    decoded: Option<String>,
    problem: Option<String>,
}

impl<'a> Session<'a> {
    pub(super) fn new(search: &'a Search, printer: Printer) -> Self {
        Self {
            search,
            printer,
            bar: ProgressBar::hidden(),
            cursor: None,
            is_past_cursor: false,
            failed_partitions: 0,
            undecoded: 0,
            reported_transactions: Vec::new(),
            has_ended: false,
        }
    }

    pub(super) fn run(mut self, stream: &Stream, interrupt: &Interrupt) -> Result<(), CliError> {
        let read = self.read(stream, interrupt);
        self.bar.finish_and_clear();
        // If the output has failed, do not print the cursor: it would skip records that the user has not seen.
        if matches!(read, Err(CliError::Stream(_))) {
            return read;
        }
        self.printer.flush()?;
        if let Some(cursor) = &self.cursor {
            note(&format!(
                "to continue, repeat the command with --cursor {}",
                quoted(cursor)
            ));
        }
        read.and_then(|()| self.check_complete())
    }

    fn read(&mut self, stream: &Stream, interrupt: &Interrupt) -> Result<(), CliError> {
        let timeout = self.search.options.timeout;
        let mut deadline = Deadline::after(timeout);
        // If records were printed since the last cursor, read on even after an interrupt. The next event is at most
        // a second away, and its cursor does not repeat them.
        while !self.has_ended && (self.is_past_cursor || !interrupt.is_requested()) {
            match self.next(stream)? {
                Some(received) => {
                    self.handle(received)?;
                    deadline = Deadline::after(timeout);
                }
                None if deadline.has_passed() => {
                    let what = format!("the search at {}", self.search.port());
                    let seconds = timeout.as_secs();
                    return Err(CliError::TimedOut { what, seconds });
                }
                None => {}
            }
        }
        Ok(())
    }

    /// The next part of the response. Flushes the output before waiting for one.
    fn next(&mut self, stream: &Stream) -> Result<Option<StreamEvent>, CliError> {
        if let Some(received) = stream.next(Duration::ZERO) {
            return Ok(Some(received));
        }
        self.printer.flush()?;
        Ok(stream.next(INTERRUPT_CHECK_INTERVAL))
    }

    fn handle(&mut self, received: StreamEvent) -> Result<(), CliError> {
        let line = match received {
            StreamEvent::Line(line) => line,
            StreamEvent::Refused(status, body) => return Err(refusal(self.search, status, &body)),
            StreamEvent::Closed(why) => {
                let bootstrap = format!("the HTTP port {}", self.search.port());
                return Err(CliError::Unreachable { bootstrap, why });
            }
        };
        let details: LineDetails = parse(&line)?;
        match details.event {
            Some(_) => self.handle_event(parse(&line)?),
            None => self.print(&line, &details),
        }
    }

    fn handle_event(&mut self, event: Event) -> Result<(), CliError> {
        // The bar is drawn on a line of its own, so no record may be half written.
        self.printer.flush()?;
        match event {
            Event::Plan(plan) => {
                if let Some(estimate) = archive_cost_note(plan.archived, plan.archive_requests) {
                    note(&estimate);
                }
                self.bar = bar();
                self.set_cursor(plan.cursor);
            }
            Event::Progress(progress) => {
                self.bar.set_message(summary(&progress));
                self.set_cursor(progress.cursor);
            }
            Event::Problem(problem) => {
                self.failed_partitions += 1;
                let why = printable(&problem.error);
                self.note(&format!("partition {}: {why}", problem.partition));
            }
            Event::Held(held) => self.note_open_transactions(held),
            Event::End(end) => {
                if let deleted @ 1.. = end.deleted {
                    self.note(&format!(
                        "{} deleted before {} could be searched",
                        counted_were(deleted, "offset"),
                        agreeing(deleted, "it", "they")
                    ));
                }
                if let undecoded @ 1.. = end.undecoded {
                    self.note(&format!(
                        "about {} could not be decoded, and might match; a search \
                         with --decode and without conditions says why",
                        counted(undecoded, "record")
                    ));
                }
                self.has_ended = true;
                self.set_cursor(end.cursor);
            }
            Event::Unknown => {}
        }
        Ok(())
    }

    fn set_cursor(&mut self, cursor: Option<String>) {
        self.cursor = cursor;
        self.is_past_cursor = false;
    }

    /// Reports open transactions. With `--follow` the broker repeats them, so they are printed only when they
    /// change.
    fn note_open_transactions(&mut self, held: HeldOffsets) {
        let offsets = held.offsets;
        let starts = held
            .transactions
            .iter()
            .map(|transaction| (transaction.partition, transaction.first_offset));
        let previous = std::mem::replace(&mut self.reported_transactions, starts.collect());
        if offsets == 0 || (!previous.is_empty() && previous == self.reported_transactions) {
            return;
        }
        self.note(&format!(
            "{} {} behind open transactions; --isolation read_uncommitted includes {}",
            counted(offsets, "offset"),
            agreeing(
                offsets,
                "is not searched, because it waits",
                "are not searched, because they wait"
            ),
            agreeing(offsets, "it", "them")
        ));
        for transaction in held.transactions {
            let name = match &transaction.transactional_id {
                Some(id) => format!("the transaction {}", printable(id)),
                None => "a transaction".to_owned(),
            };
            let age = transaction
                .seconds
                .map(|seconds| format!(" for {seconds} s"));
            let age = age.unwrap_or_default();
            let partition = transaction.partition;
            let offset = transaction.first_offset;
            self.note(&format!(
                "partition {partition}, from offset {offset}: {name} has been open{age}"
            ));
        }
    }

    fn print(&mut self, line: &[u8], details: &LineDetails) -> Result<(), CliError> {
        if !self.is_past_cursor {
            // The next event draws the bar again, below the records.
            self.bar.finish_and_clear();
            self.bar = bar();
            self.is_past_cursor = true;
        }
        if self.printer.is_json() {
            return self.printer.raw(line);
        }
        let message = parse_record(&self.search.topic, line, details).map_err(not_understood)?;
        if let Some(problem) = &details.problem {
            self.undecoded += 1;
            if self.undecoded <= DECODE_NOTES_MAX {
                let partition = message.partition();
                let offset = message.offset();
                self.printer.flush()?;
                self.note(&format!(
                    "partition {partition}, offset {offset}: {}",
                    printable(problem)
                ));
            }
        }
        self.printer.raw(&self.search.format.fill(&message))
    }

    fn note(&self, text: &str) {
        self.bar.suspend(|| note(text));
    }

    fn check_complete(&self) -> Result<(), CliError> {
        if self.failed_partitions > 0 {
            let why = "the search is incomplete: not all partitions could be read";
            return Err(CliError::rejected(PARTLY, why.to_owned()));
        }
        // With `--follow`, Ctrl-C is the normal way to end the search.
        if self.has_ended || self.search.follow {
            Ok(())
        } else {
            Err(CliError::Interrupted(
                "not all records were searched".to_owned(),
            ))
        }
    }
}

fn parse<T: DeserializeOwned>(line: &[u8]) -> Result<T, CliError> {
    serde_json::from_slice(line)
        .map_err(|error| not_understood(json::fields(line).err().unwrap_or(error.to_string())))
}

/// The record in a line, with its decoded value if it has one.
fn parse_record(topic: &str, line: &[u8], details: &LineDetails) -> Result<OwnedMessage, String> {
    let record = Input::parse(line)?;
    let place = record.partition.zip(details.offset);
    let (partition, offset) = place.ok_or("a record has no partition or no offset")?;
    let headers = record
        .headers
        .iter()
        .fold(OwnedHeaders::new(), |headers, (key, value)| {
            let value = value.as_deref();
            headers.insert(Header { key, value })
        });
    Ok(OwnedMessage::new(
        details
            .decoded
            .clone()
            .map(String::into_bytes)
            .or(record.value),
        record.key,
        topic.to_owned(),
        record
            .timestamp
            .map_or(Timestamp::NotAvailable, Timestamp::CreateTime),
        partition,
        offset,
        Some(headers),
    ))
}

/// A status line, which stays invisible until it gets a message.
fn bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{wide_msg}").expect("the template is valid");
    ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_style(style)
}

fn summary(progress: &Progress) -> String {
    let searched = progress.searched;
    let matched = progress.matched;
    // With `--follow`, the search goes beyond the planned total.
    let total = progress.total.max(searched);
    format!("{searched} of {total} offsets searched, {matched} found")
}

fn archive_cost_note(archived: u64, requests: u64) -> Option<String> {
    (archived > 0).then(|| {
        format!(
            "{} {} only in the archive; searching {} takes about {}, \
             or more if its objects are small",
            counted(archived, "offset"),
            agreeing(archived, "is", "are"),
            agreeing(archived, "it", "them"),
            counted(requests, "request")
        )
    })
}

fn not_understood(why: String) -> CliError {
    CliError::Refused {
        what: "the response is not that of a search; is this the HTTP port of a broker".to_owned(),
        why,
    }
}

fn refusal(search: &Search, status: StatusCode, body: &str) -> CliError {
    let Ok(body) = serde_json::from_str::<Refusal>(body) else {
        return not_understood(format!("status {status}"));
    };
    let error = printable(&body.error);
    // Position and length are both 0 if the error is not about the filter.
    let place = body
        .position
        .zip(body.length)
        .filter(|place| *place != (0, 0));
    match (status, search.filter.as_deref().zip(place)) {
        (StatusCode::BAD_REQUEST, Some((filter, (position, length)))) => CliError::Usage(format!(
            "{error}\n{}",
            underline_mistake(filter, position, length)
        )),
        (StatusCode::BAD_REQUEST, None) => CliError::Usage(error),
        (StatusCode::UNAUTHORIZED, _) => {
            let hint = "set sasl.username and sasl.password with --client-config or -X; passwords for \
                        other machines need https://";
            CliError::rejected(FAILED, format!("{error}\n{hint}"))
        }
        (StatusCode::SERVICE_UNAVAILABLE, _) => CliError::rejected(UNREACHABLE, error),
        _ => CliError::rejected(FAILED, error),
    }
}

/// The filter on one line, and carets under its mistake.
fn underline_mistake(filter: &str, position: usize, length: usize) -> String {
    let filter = filter.replace(char::is_control, " ");
    let characters = filter.chars().count();
    let position = position.min(characters);
    let carets = "^".repeat(length.min(characters - position).max(1));
    format!("  {filter}\n  {}{carets}", " ".repeat(position))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Output;
    use crate::search::tests::search;

    #[test]
    fn the_mistake_in_a_filter_is_underlined() {
        let check = |filter: &str, place: &str, expected: &str| {
            let body = format!(r#"{{"error": "wrong", {place}}}"#);
            let error = refusal(
                &search(&["--filter", filter]),
                StatusCode::BAD_REQUEST,
                &body,
            );
            assert_eq!((error.code(), error.to_string().as_str()), (2, expected));
        };
        check(
            "\u{fc}\nand",
            r#""position": 2, "length": 3"#,
            "wrong\n  \u{fc} and\n    ^^^",
        );
        check(
            "key",
            r#""position": 3, "length": 0"#,
            "wrong\n  key\n     ^",
        );
        check("key", r#""position": 0, "length": 0"#, "wrong");
    }

    #[test]
    fn the_status_of_a_refusal_selects_the_exit_code() {
        let check = |status: StatusCode, body: &str, code: u8, expected: &str| {
            let error = refusal(&search(&[]), status, body);
            assert_eq!(error.code(), code, "{status}");
            assert!(error.to_string().contains(expected), "{error}");
        };
        let body = r#"{"error": "no"}"#;
        check(StatusCode::NOT_FOUND, body, 1, "no");
        check(StatusCode::UNAUTHORIZED, body, 1, "sasl.username");
        check(StatusCode::SERVICE_UNAVAILABLE, body, 3, "no");
        check(StatusCode::NOT_FOUND, "<html>", 1, "is this the HTTP port");
    }

    #[test]
    fn events_decide_the_cursor_and_the_exit_code() {
        let check = |words: &[&str], events: &[&str], cursor: Option<&str>, code: u8| {
            let search = search(words);
            let mut session = Session::new(&search, Printer::new(Output::Json));
            for event in events {
                session
                    .handle(StreamEvent::Line(event.as_bytes().to_vec()))
                    .expect("valid");
            }
            let found = session
                .check_complete()
                .map_or_else(|error| error.code(), |()| 0);
            assert_eq!(
                (session.cursor.as_deref(), found),
                (cursor, code),
                "{events:?}"
            );
        };
        let plan = r#"{"event": "plan", "cursor": "a"}"#;
        let problem = r#"{"event": "problem", "partition": 1, "error": "offline"}"#;
        let end = r#"{"event": "end", "cursor": null}"#;
        check(&[], &[plan, r#"{"event": "new"}"#, end], None, 0);
        check(&[], &[plan], Some("a"), 130);
        check(&["--follow"], &[plan], Some("a"), 0);
        check(
            &[],
            &[plan, problem, r#"{"event": "end", "cursor": "b"}"#],
            Some("b"),
            4,
        );
    }

    #[test]
    fn a_decoded_value_is_printed_instead_of_its_bytes() {
        let line = br#"{"headers": [{"key": "h", "value": "1"}], "key": "k", "offset": 9,
            "partition": 3, "timestamp": null, "value_base64": "/w==", "decoded": "{\"a\":1}"}"#;
        let message = parse_record("t", line, &parse(line).expect("valid")).expect("valid");
        let printed = search(&["--format", "%t-%p:%o %T %h %k %s"])
            .format
            .fill(&message);
        assert_eq!(
            String::from_utf8_lossy(&printed),
            r#"t-3:9 - h=1 k {"a":1}"#
        );
    }
}
