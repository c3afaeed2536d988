//! Collects what the simulated brokers log, for the trace, and which marks they reach.
//!
//! A mark is a log statement of any level.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::{fmt, io};

use tracing::field::{Field, Visit};
use tracing::subscriber::DefaultGuard;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::heap::uncounted;

/// The place of a log statement in the sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mark {
    pub(super) file: &'static str,
    pub(super) line: u32,
}

thread_local! {
    static LOGGED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static REACHED: RefCell<BTreeMap<Mark, String>> = RefCell::default();
}

struct Collector;

impl io::Write for Collector {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        uncounted(|| LOGGED.with_borrow_mut(|logged| logged.write(bytes)))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Marker;

impl<S: Subscriber> Layer<S> for Marker {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mark = Mark {
            file: event.metadata().file().unwrap_or_default(),
            line: event.metadata().line().unwrap_or_default(),
        };
        let first_message = || {
            let mut message = Message::default();
            event.record(&mut message);
            message.0
        };
        uncounted(|| {
            REACHED.with_borrow_mut(|reached| {
                reached.entry(mark).or_insert_with(first_message);
            });
        });
    }
}

#[derive(Default)]
struct Message(String);

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.0 = format!("{value:?}");
        }
    }
}

/// Collects the log of this thread until the guard is dropped.
pub(super) fn capture() -> DefaultGuard {
    LOGGED.take();
    REACHED.take();
    let format = tracing_subscriber::fmt::layer().without_time();
    let format = format.with_ansi(false).with_target(false);
    let lines = format.with_writer(|| Collector);
    let subscriber = tracing_subscriber::registry().with(Marker);
    tracing::subscriber::set_default(subscriber.with(lines.with_filter(LevelFilter::INFO)))
}

/// The lines since the last call.
pub(super) fn take() -> String {
    String::from_utf8(LOGGED.take()).expect("the log is text")
}

/// The marks that the last simulation of this thread has reached, each with its first message.
pub(super) fn reached() -> BTreeMap<Mark, String> {
    REACHED.with_borrow(Clone::clone)
}
