//! `klamm replay run`: copies records in this process.

use clap::Args;
use klamm_admin_api::to_json;
use klamm_model::wording::{counted, counted_were};
use klamm_replay::{Copies, Gaps, NextCopy, Window};
use pollster::block_on;
use serde_json::json;

use super::client::ReplayClient;
use super::heartbeat;
use super::options::Options;
use super::progress::{self, Progress};
use super::reading::{check_gaps, for_each_record, warn_about};
use super::target::Target;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::isolation::Isolation;
use crate::output::{Column, Printer};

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
        // 1. Watch the heartbeats before anything that can block. This process has to end before another broker
        //    takes over the replay.
        let login = match self.led {
            true => heartbeat::watch()?,
            false => Vec::new(),
        };
        let source = self.connection.with_overrides(None, &login);
        let client = ReplayClient::connect(source.clone())?;
        // 2. Fix the offset ranges. Records that arrive later are not part of this run.
        options
            .selection
            .check_offsets(&client.cluster, &options.topic)?;
        let selection = options.selection.to_selection();
        let window = block_on(Window::find(&client, &options.topic, &selection))?;
        let whole = window.spans.clone();
        let warning = warn_about(&source, &options.topic, &window);
        let interrupt = Interrupt::catch()?;
        if self.dry_run {
            return self.count(window, &interrupt);
        }
        let connection = match &options.target_bootstrap {
            None => source.with_overrides(None, &self.target_property),
            // The login is valid only in the cluster that started this process.
            other => self
                .connection
                .with_overrides(other.as_deref(), &self.target_property),
        };
        let mut target = ReplayClient::connect(Isolation::ReadUncommitted.apply(&connection))?;
        // 3. Skip what earlier processes have copied, and copy the rest.
        let replay = options.to_replay(
            options.target_bootstrap.is_none() || client.may_share_cluster_with(&target),
        );
        let mut copies = block_on(Copies::resume(&replay, window, &mut target))?;
        // Only now, because the time of the search must not count towards the rate. The copies would begin with a burst.
        let target = Target::open(target.cluster, &copies.target_settings, copies.earlier)?;
        let progress = match self.led {
            true => Progress::for_broker(&whole, &copies.remaining, &target),
            false => Progress::with_bar(&whole, &copies.remaining),
        };
        let delivered = self.copy(&mut copies, &target, progress, &interrupt)?;
        self.report(&target, delivered, warning, &copies.into_gaps())
    }

    /// Counts the records that a replay would copy.
    fn count(
        &self,
        window: Window<'_, ReplayClient>,
        interrupt: &Interrupt,
    ) -> Result<(), CliError> {
        let spans = window.spans.clone();
        let mut counts = vec![(0_u64, 0_u64); spans.len()];
        let progress = Progress::with_bar(&spans, &spans);
        // A dry run does not connect to the target.
        let is_same_cluster =
            self.options.target_bootstrap.is_none() || self.options.allow_same_topic;
        let scan = match self.options.to_replay(is_same_cluster).is_within_topic {
            true => window.scan_originals()?,
            false => window.scan()?,
        };
        let gaps = for_each_record(scan, progress, interrupt, |index, record| {
            let (records, bytes) = &mut counts[index];
            *records += 1;
            *bytes += record.size();
            Ok(())
        })?;
        if interrupt.is_requested() {
            return Err(CliError::Interrupted(
                "not all records were counted".to_owned(),
            ));
        }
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
        check_gaps(&gaps, &self.options.topic)
    }

    /// Returns the number of copies that this process has made.
    fn copy(
        &self,
        copies: &mut Copies<'_, ReplayClient>,
        target: &Target,
        mut progress: Progress<'_>,
        interrupt: &Interrupt,
    ) -> Result<u64, CliError> {
        let sent: Result<(), CliError> = block_on(async {
            while !interrupt.is_requested() {
                match copies.next().await? {
                    NextCopy::Copy(original, lineage) => {
                        target.send(&self.options, &original, &lineage, interrupt)?;
                    }
                    NextCopy::Nothing => {}
                    NextCopy::End => break,
                }
                progress.update(copies.passed())?;
            }
            progress.finish();
            Ok(())
        });
        // Wait for the copies in flight even if reading has failed, so that the next run finds all of them.
        let delivered = target.finish()?;
        sent?;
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
        Ok(delivered)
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
        check_gaps(gaps, topic)
    }
}
