//! `klamm replay export`: writes the records of a time range as lines of JSON.

use std::path::PathBuf;

use clap::Args;

use super::gaps::Gaps;
use super::progress::Progress;
use super::selection::Selection;
use super::source::{ReadPlan, open_transaction_warning};
use super::topic_settings::TopicSettings;
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::files;
use crate::interrupt::Interrupt;
use crate::output::{Output, Printer, note};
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
    selection: Selection,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

impl Export {
    pub(super) fn run(self) -> Result<(), CliError> {
        self.selection.check()?;
        let cluster = Cluster::connect(&self.connection)?;
        let partitions = self.selection.partitions(&cluster, &self.topic)?;
        let settings = TopicSettings::read(&cluster, &self.topic)?;
        let spans = self
            .selection
            .spans(&cluster, &self.topic, &settings, &partitions)?;
        open_transaction_warning(&self.connection, &self.topic, &spans).inspect(|text| note(text));
        let mut gaps = Gaps::at_start(&cluster, &self.topic, &settings, &self.selection, &spans)?;
        let interrupt = Interrupt::catch()?;
        let mut printer = match &self.file {
            Some(path) => Printer::to(files::create(path)?),
            None => Printer::new(Output::Json),
        };
        let read_plan = ReadPlan {
            cluster: &cluster,
            topic: &self.topic,
            selection: &self.selection,
            spans: &spans,
            skips_copies: false,
        };
        let progress = Progress::with_bar(&spans, &spans);
        let overtaken = read_plan.for_each_record(progress, &interrupt, |_, message| {
            printer.raw(&record::json_line(message))
        })?;
        gaps.merge(overtaken);
        printer.flush()?;
        match interrupt.is_requested() {
            true => Err(CliError::Interrupted(
                "not all records were written".to_owned(),
            )),
            false => gaps.check(&self.topic),
        }
    }
}
