//! Handles Ctrl-C and SIGTERM: the first signal asks the command to finish cleanly, the second ends
//! it at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use signal_hook::consts::{SIGINT, SIGTERM};

use crate::error::CliError;

/// Whether the user has asked the command to end. The default one catches no signals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Catches the signals from now on. Commands that end soon anyway do not need this.
    pub(crate) fn catch() -> Result<Self, CliError> {
        let is_requested = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM] {
            // The order matters: the first handler must not see the flag set by the first signal.
            signal_hook::flag::register_conditional_shutdown(
                signal,
                130,
                Arc::clone(&is_requested),
            )?;
            signal_hook::flag::register(signal, Arc::clone(&is_requested))?;
        }
        Ok(Self(is_requested))
    }

    /// Acts as if the user had pressed Ctrl-C, because the parent process wants this one to end.
    pub(crate) fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
