//! The log of the process, written to standard error as text or JSON. Its level can be changed at
//! runtime.

mod json;
mod loggers;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing_subscriber::Layer;
use tracing_subscriber::Registry;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload;
use tracing_subscriber::util::SubscriberInitExt;

use self::json::JsonLines;
pub use self::loggers::LoggerError;
use crate::{DiagnosticsConfig, LogFormat, SettingsConflict, checked_log_level};

/// Changes the log level at runtime. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LogControl {
    level: Arc<Mutex<String>>,
    filter: reload::Handle<Targets, Registry>,
}

/// Why the log level was not changed.
#[derive(Debug, thiserror::Error)]
pub enum LogLevelError {
    /// The level is malformed.
    #[error(transparent)]
    Level(#[from] SettingsConflict),
    /// The logger or its level does not exist.
    #[error(transparent)]
    Logger(#[from] LoggerError),
    /// The log has been shut down.
    #[error("the log cannot be changed: {0}")]
    Log(#[from] reload::Error),
}

/// Starts the log of the process. A second call has no effect.
pub fn start(config: &DiagnosticsConfig) -> LogControl {
    let (output, control) = prepare(config);
    // Fails only if a log is installed already, as in tests.
    let _ = tracing_subscriber::registry().with(output).try_init();
    control
}

/// Builds the log's output and its control without installing them.
pub fn prepare(config: &DiagnosticsConfig) -> (Box<dyn Layer<Registry> + Send + Sync>, LogControl) {
    let filter = config.log_level.parse().unwrap_or_default();
    let (filter, handle) = reload::Layer::new(loggers::filter(filter));
    let output = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let output = match config.log_format {
        LogFormat::Json => output
            .json()
            .map_event_format(JsonLines)
            .with_filter(filter)
            .boxed(),
        LogFormat::Text => {
            let coloured = std::io::stderr().is_terminal();
            output
                .with_ansi(coloured)
                .with_target(false)
                .with_filter(filter)
                .boxed()
        }
    };
    let control = LogControl {
        level: Arc::new(Mutex::new(config.log_level.clone())),
        filter: handle,
    };
    (output, control)
}

impl LogControl {
    /// The current level, in the form of `klamm.log.level`.
    pub fn level(&self) -> String {
        self.level.lock().clone()
    }

    /// All loggers with their levels, as Kafka names them.
    pub fn loggers(&self) -> BTreeMap<String, &'static str> {
        loggers::of(&self.level())
    }

    /// Changes the levels of some loggers: all of them, or none if one is wrong. `None` removes a
    /// logger's own level. With `validate_only`, the changes are only checked.
    ///
    /// # Errors
    /// A logger or a level does not exist.
    pub fn set_loggers(
        &self,
        changes: &[(&str, Option<&str>)],
        validate_only: bool,
    ) -> Result<(), LogLevelError> {
        let level = loggers::changed(&self.level(), changes)?;
        if !validate_only {
            self.set_level(&level)?;
        }
        Ok(())
    }

    /// Changes the log level until the process ends. Returns the new level.
    ///
    /// # Errors
    /// `level` is not a valid value of `klamm.log.level`.
    pub fn set_level(&self, level: &str) -> Result<String, LogLevelError> {
        let level = checked_log_level(level)?;
        let filter: Targets = level
            .parse()
            .map_err(|_| SettingsConflict::LogLevel(level.clone()))?;
        self.filter.reload(loggers::filter(filter))?;
        self.level.lock().clone_from(&level);
        tracing::info!("the log level is now {level}");
        Ok(level)
    }
}
