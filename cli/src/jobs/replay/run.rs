//! `klamm replay run`: copies records in this process.

use clap::Args;
use klamm_admin_api::to_json;
use klamm_model::wording::{counted, counted_were};
use rdkafka::message::BorrowedMessage;
use serde_json::json;

use super::heartbeat;
use super::options::Options;
use super::progress::{self, Progress};
use super::resume;
use super::source::{ReadPlan, Span, cut_short};
use super::target::Target;
use crate::cluster::Cluster;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::output::{Column, Printer, note};

/// See the [module](self).
#[derive(Debug, Args)]
pub(super) struct Run {
    #[command(flatten)]
    options: Options,
    /// Only count the matching records and their bytes
    #[arg(long)]
    dry_run: bool,
    /// A client property for the target only, with librdkafka's name; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    target_property: Vec<(String, String)>,
    /// Report the progress on standard output, and end when the broker's heartbeats on standard
    /// input stop
    #[arg(long, hide = true)]
    led: bool,
    // Must come last: its help heading applies to all arguments after it.
    #[command(flatten)]
    connection: Connection,
}

const COLUMNS: &[Column] = &[
    ("PARTITION", "partition"),
    ("FROM OFFSET", "from"),
    ("TO OFFSET", "to"),
    ("RECORDS", "records"),
    ("BYTES", "bytes"),
];

impl Run {
    pub(super) fn run(self) -> Result<(), CliError> {
        let options = &self.options;
        options.check()?;
        let login = match self.led {
            true => heartbeat::watch()?,
            false => Vec::new(),
        };
        let source = self.connection.to(None, &login);
        let cluster = Cluster::connect(&source)?;
        let partitions = options.selection.partitions(&cluster, &options.topic)?;
        let whole = options
            .selection
            .spans(&cluster, &options.topic, &partitions)?;
        let trouble = cut_short(&source, &options.topic, &whole).inspect(|text| note(text));
        let interrupt = Interrupt::catch()?;
        if self.dry_run {
            return self.count(&cluster, &whole, &interrupt);
        }
        let connection = match &options.target_bootstrap {
            None => source.to(None, &self.target_property),
            // The login is for the brokers that started this process.
            other => self.connection.to(other.as_deref(), &self.target_property),
        };
        let width = Cluster::partitions(cluster.topic(&options.topic)?).len();
        let mut target = Target::open(&connection, options, width)?;
        let left = self.left(&mut target, &whole)?;
        let progress = Progress::new(&whole, &left, self.led.then_some(&target));
        let delivered = self.copy(&cluster, &target, &left, progress, &interrupt)?;
        self.report(&target, delivered, trouble)
    }

    /// The part of `whole` that earlier processes with the same name have not copied.
    fn left(&self, target: &mut Target, whole: &[Span]) -> Result<Vec<Span>, CliError> {
        let done = resume::find(&target.cluster, &self.options, whole)?;
        target.continue_after(&done);
        if !done.is_empty() {
            let name = &self.options.name;
            note(&format!("continuing {name} where it was interrupted"));
        }
        let left = whole.iter().map(|span| {
            let next = done
                .get(&span.partition)
                .map_or(span.from, |last| last.offset + 1);
            Span {
                from: span.from.max(next),
                ..*span
            }
        });
        Ok(left.collect())
    }

    /// Counts the records that a replay would copy.
    fn count(
        &self,
        cluster: &Cluster,
        spans: &[Span],
        interrupt: &Interrupt,
    ) -> Result<(), CliError> {
        let mut counts = vec![(0_u64, 0_u64); spans.len()];
        let progress = Progress::new(spans, spans, None);
        self.reading(cluster, spans)
            .each(progress, interrupt, |index, message| {
                let (records, bytes) = &mut counts[index];
                *records += 1;
                *bytes += size(message);
                Ok(())
            })?;
        let rows = spans.iter().zip(counts).map(|(span, (records, bytes))| {
            json!({
                "partition": span.partition,
                "from": span.from,
                "to": span.to,
                "records": records,
                "bytes": bytes,
            })
        });
        let rows: Vec<_> = rows.collect();
        Printer::new(self.connection.output).rows(COLUMNS, &rows, "the topic has no such partition")
    }

    fn copy(
        &self,
        cluster: &Cluster,
        target: &Target,
        spans: &[Span],
        progress: Progress<'_>,
        interrupt: &Interrupt,
    ) -> Result<u64, CliError> {
        let reading = self.reading(cluster, spans);
        let copied = reading.each(progress, interrupt, |_, message| {
            target.send(&self.options, message, interrupt)
        });
        let delivered = target.finish()?;
        copied?;
        if interrupt.asked() {
            let window = self.options.selection.window();
            let window = if window.is_empty() {
                window
            } else {
                format!(", with{window}")
            };
            return Err(CliError::Interrupted(format!(
                "{} copied; run the same command to continue{window}",
                counted_were(delivered, "record")
            )));
        }
        Ok(delivered)
    }

    /// Prints the result of a replay of which this process has `delivered` the last copies.
    fn report(
        &self,
        target: &Target,
        delivered: u64,
        trouble: Option<String>,
    ) -> Result<(), CliError> {
        let Options {
            name, topic, to, ..
        } = &self.options;
        let (mut printer, mut in_all) = (
            Printer::new(self.connection.output),
            progress::copies(target),
        );
        if self.led {
            in_all.trouble = Some(trouble);
            return printer.say(&to_json(&in_all), "");
        }
        let mut sentence = format!("{} of {topic} copied to {to}", counted(delivered, "record"));
        if let Some(all) = progress::records(&in_all).filter(|_| in_all.copied != Some(delivered)) {
            sentence += &format!("; {all} with those of earlier runs");
        }
        let object = json!({"name": name, "topic": topic, "to": to, "copied": delivered});
        printer.say(&object, &sentence)
    }

    fn reading<'a>(&'a self, cluster: &'a Cluster, spans: &'a [Span]) -> ReadPlan<'a> {
        ReadPlan {
            cluster,
            topic: &self.options.topic,
            selection: &self.options.selection,
            spans,
            skips_copies: self.options.to == self.options.topic,
        }
    }
}

/// Size of a record's key and value in bytes.
pub(super) fn size(message: &BorrowedMessage<'_>) -> u64 {
    (message.key_len() + message.payload_len()) as u64
}
