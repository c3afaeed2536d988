//! The log's lines in JSON. Unlike lines of text, they name the module that has written them.

use std::fmt;

use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::{Format, Json, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::loggers::path_in_broker;

/// The usual format, except that `target` is a module's [path in the broker](path_in_broker), if it has one.
pub(super) struct JsonLines(pub(super) Format<Json>);

impl<S, N> FormatEvent<S, N> for JsonLines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let module = event.metadata().target();
        let Some(path) = path_in_broker(module) else {
            return self.0.format_event(context, writer, event);
        };
        // An event's target is a constant, so it can only be replaced in the finished line.
        let mut line = String::new();
        self.0
            .format_event(context, Writer::new(&mut line), event)?;
        let field = |target: &str| format!(r#""target":"{target}""#);
        writer.write_str(&line.replacen(&field(module), &field(&path), 1))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Seek};
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_line_names_the_path_in_the_broker() {
        let mut file = Arc::new(tempfile::tempfile().unwrap());
        let log = tracing_subscriber::fmt().json().map_event_format(JsonLines);
        tracing::subscriber::with_default(log.with_writer(file.clone()).finish(), || {
            tracing::info!(target: "klamm_control_plane::controller", "first");
            tracing::info!(target: "klamm_storage::log", "second");
        });
        let mut text = String::new();
        file.rewind().unwrap();
        file.read_to_string(&mut text).unwrap();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 2, "{text}");
        assert!(
            lines[0].contains(r#""target":"klamm_broker::controller""#),
            "{text}"
        );
        assert!(
            lines[1].contains(r#""target":"klamm_storage::log""#),
            "{text}"
        );
    }
}
