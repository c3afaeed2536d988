//! `klamm replay export`: writes the records of a time range as lines of JSON.

use std::path::PathBuf;

use clap::Args;
use klamm_replay::Window;
use pollster::block_on;

use super::client::ReplayClient;
use super::progress::Progress;
use super::reading::{check_gaps, for_each_record, warn_about};
use super::selection::SelectionOptions;
use crate::connection::Connection;
use crate::error::CliError;
use crate::files;
use crate::interrupt::Interrupt;
use crate::output::{Output, Printer};
use crate::record;

/// See the [module](self).
#[derive(Debug, Args)]
pub(super) struct Export {
    /// The topic to read from
    topic: String,
    /// The file to write to, instead of standard output
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    selection: SelectionOptions,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

impl Export {
    pub(super) fn run(self) -> Result<(), CliError> {
        self.selection.check()?;
        let client = ReplayClient::connect(self.connection.clone())?;
        self.selection.check_offsets(&client.cluster, &self.topic)?;
        let selection = self.selection.to_selection();
        let window = block_on(Window::find(&client, &self.topic, &selection))?;
        warn_about(&self.connection, &self.topic, &window);
        let interrupt = Interrupt::catch()?;
        let mut printer = match &self.file {
            Some(path) => Printer::to(files::create(path)?),
            None => Printer::new(Output::Json),
        };
        let progress = Progress::with_bar(&window.spans, &window.spans);
        let gaps = for_each_record(window.scan()?, progress, &interrupt, |_, record| {
            printer.raw(&record::json_line(&record.0))
        })?;
        printer.flush()?;
        match interrupt.is_requested() {
            true => Err(CliError::Interrupted(
                "not all records were written".to_owned(),
            )),
            false => check_gaps(&gaps, &self.topic),
        }
    }
}
