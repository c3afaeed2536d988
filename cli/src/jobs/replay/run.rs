//! `klamm replay run`: copies records in this process.

use std::collections::BTreeMap;

use clap::Args;
use klamm_admin_api::to_json;
use klamm_model::wording::{counted, counted_were};
use rdkafka::message::BorrowedMessage;
use serde_json::json;

use super::gaps::{Gaps, log_starts};
use super::heartbeat;
use super::lineage::Lineage;
use super::options::Options;
use super::progress::{self, Progress};
use super::resume;
use super::scope::Scope;
use super::source::{ReadPlan, Span, open_transaction_warning};
use super::target::Target;
use super::topic_settings::TopicSettings;
use crate::cluster::Cluster;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::native::topics;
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

/// The result of this process.
struct RunResult {
    delivered: u64,
    gaps: Gaps,
}

impl Run {
    pub(super) fn run(self) -> Result<(), CliError> {
        let options = &self.options;
        options.check()?;
        // 1. Watch the heartbeats before anything that can block. This process has to end before another broker
        //    takes over the replay.
        let login = match self.led {
            true => heartbeat::watch()?,
            false => Vec::new(),
        };
        let source = self.connection.with_overrides(None, &login);
        let cluster = Cluster::connect(&source)?;
        let settings = TopicSettings::read(&cluster, &options.topic)?;
        // 2. Fix the offset ranges. Records that arrive later are not part of this run.
        let partitions = options.selection.partitions(&cluster, &options.topic)?;
        let whole = options
            .selection
            .spans(&cluster, &options.topic, &settings, &partitions)?;
        let warning =
            open_transaction_warning(&source, &options.topic, &whole).inspect(|text| note(text));
        let mut gaps = Gaps::at_start(
            &cluster,
            &options.topic,
            &settings,
            &options.selection,
            &whole,
        )?;
        let interrupt = Interrupt::catch()?;
        if self.dry_run {
            gaps.merge(self.count(&cluster, &whole, &interrupt)?);
            return gaps.check(&options.topic);
        }
        let connection = match &options.target_bootstrap {
            None => source.with_overrides(None, &self.target_property),
            // The login is valid only in the cluster that started this process.
            other => self
                .connection
                .with_overrides(other.as_deref(), &self.target_property),
        };
        let partition_count = Cluster::partitions(cluster.topic(&options.topic)?).len();
        let mut target = Target::open(&connection, options, &settings, partition_count)?;
        // 3. Skip what earlier processes have copied, and copy the rest.
        let topic_id = topics::id(&cluster, &options.topic)?;
        let scope_of = |span: &Span| options.selection.scope(topic_id.clone(), span.partition);
        let scopes = Vec::from_iter(whole.iter().map(scope_of));
        let copies = resume::last_copies(&connection, options, &whole)?;
        for (span, scope) in whole.iter().zip(&scopes) {
            if let Some(last) = copies.get(&span.partition) {
                resume::check_continuation(&last.lineage, scope)?;
            }
        }
        resume::check_originals(&cluster, options, &copies)?;
        let last_copies = copies
            .into_iter()
            .map(|(partition, copy)| (partition, copy.lineage))
            .collect();
        let remaining = self.remaining_spans(&last_copies, &whole);
        gaps.merge(self.gaps_after(&cluster, &last_copies, &whole)?);
        target.continue_after(&last_copies);
        let progress = match self.led {
            true => Progress::for_broker(&whole, &remaining, &target),
            false => Progress::with_bar(&whole, &remaining),
        };
        let copied = self.copy(&cluster, &target, &remaining, &scopes, progress, &interrupt)?;
        gaps.merge(copied.gaps);
        self.report(&target, copied.delivered, warning, &gaps)
    }

    /// Finds the partitions whose next records were deleted while the replay was interrupted.
    fn gaps_after(
        &self,
        cluster: &Cluster,
        last_copies: &BTreeMap<i32, Lineage>,
        whole: &[Span],
    ) -> Result<Gaps, CliError> {
        let selection = &self.options.selection;
        let mut gaps = Gaps::default();
        for (span, log_start) in whole
            .iter()
            .zip(log_starts(cluster, &self.options.topic, whole)?)
        {
            let Some(last) = last_copies.get(&span.partition) else {
                continue;
            };
            let next = last.offset + 1;
            // With a later start, the records before it are not selected.
            let has_later_start =
                span.from > log_start || selection.first_offset(span.partition) >= Some(log_start);
            if next < log_start && !has_later_start && selection.may_reach(span.partition, next) {
                gaps.note(span.partition, log_start);
            }
        }
        Ok(gaps)
    }

    /// The part of `whole` that earlier processes with the same name have not copied.
    fn remaining_spans(&self, last_copies: &BTreeMap<i32, Lineage>, whole: &[Span]) -> Vec<Span> {
        if !last_copies.is_empty() {
            let name = &self.options.name;
            note(&format!("continuing {name} where it was interrupted"));
        }
        let remaining = whole.iter().map(|span| {
            let next = last_copies
                .get(&span.partition)
                .map_or(span.from, |last| last.offset + 1);
            Span {
                from: span.from.max(next),
                ..*span
            }
        });
        remaining.collect()
    }

    /// Counts the records that a replay would copy.
    fn count(
        &self,
        cluster: &Cluster,
        spans: &[Span],
        interrupt: &Interrupt,
    ) -> Result<Gaps, CliError> {
        let mut counts = vec![(0_u64, 0_u64); spans.len()];
        let progress = Progress::with_bar(spans, spans);
        let gaps = self.read_plan(cluster, spans).for_each_record(
            progress,
            interrupt,
            |index, message| {
                let (records, bytes) = &mut counts[index];
                *records += 1;
                *bytes += size(message);
                Ok(())
            },
        )?;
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
        Printer::new(self.connection.output).rows(
            COLUMNS,
            &rows,
            "the topic has no such partition",
        )?;
        Ok(gaps)
    }

    fn copy(
        &self,
        cluster: &Cluster,
        target: &Target,
        spans: &[Span],
        scopes: &[Scope],
        progress: Progress<'_>,
        interrupt: &Interrupt,
    ) -> Result<RunResult, CliError> {
        let read_plan = self.read_plan(cluster, spans);
        let copied = read_plan.for_each_record(progress, interrupt, |index, message| {
            target.send(&self.options, &scopes[index], message, interrupt)
        });
        // Wait for the copies in flight even if reading has failed, so that the next run finds all of them.
        let delivered = target.finish()?;
        let gaps = copied?;
        if interrupt.is_requested() {
            let time_arguments = self.options.selection.time_arguments();
            let time_arguments = if time_arguments.is_empty() {
                time_arguments
            } else {
                format!(", with{time_arguments}")
            };
            return Err(CliError::Interrupted(format!(
                "{} copied; run the same command to continue{time_arguments}",
                counted_were(delivered, "record")
            )));
        }
        Ok(RunResult { delivered, gaps })
    }

    /// Prints the result. `delivered` counts only the copies that this process has made.
    fn report(
        &self,
        target: &Target,
        delivered: u64,
        warning: Option<String>,
        gaps: &Gaps,
    ) -> Result<(), CliError> {
        let Options {
            name, topic, to, ..
        } = &self.options;
        let mut printer = Printer::new(self.connection.output);
        let mut overall = target.copy_count();
        if self.led {
            // With an exit code, the broker would try again, and the next process could not see all gaps.
            let missing = gaps.describe(topic);
            overall.is_incomplete = missing.is_some();
            overall.trouble = Some(missing.or(warning));
            return printer.say(&to_json(&overall), "");
        }
        let mut sentence = format!("{} of {topic} copied to {to}", counted(delivered, "record"));
        if let Some(total) =
            progress::describe_copies(&overall).filter(|_| overall.copied != Some(delivered))
        {
            sentence += &format!("; {total} with those of earlier runs");
        }
        let object = json!({"name": name, "topic": topic, "to": to, "copied": delivered});
        printer.say(&object, &sentence)?;
        gaps.check(topic)
    }

    fn read_plan<'a>(&'a self, cluster: &'a Cluster, spans: &'a [Span]) -> ReadPlan<'a> {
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
