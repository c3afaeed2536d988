//! `klamm dump`: prints the files of a log directory in the format of Kafka's `kafka-dump-log`.
//!
//! It only reads, and needs no running broker. If a broker is writing meanwhile, the end of an
//! active segment may be incomplete.

mod files;
mod indexes;
mod line;
mod records;
mod transactions;

use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use files::Kind;
use line::Line;
pub(crate) use records::Batches;

/// `klamm dump`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Dump {
    /// Files to show. For a directory, all broker files in it and below.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Show each record, not only each batch
    #[arg(long)]
    deep_iteration: bool,
    /// Show each record with its key, value and headers
    #[arg(long)]
    print_data_log: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Output::Text)]
    output: Output,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm dump /var/lib/klamm/orders-0/00000000000000000000.log\n  \
    klamm dump --print-data-log /var/lib/klamm/orders-0 | less\n  \
    klamm dump --output json /var/lib/klamm | jq 'select(.problem)'\n  \
    klamm dump /var/lib/klamm/klamm.journal\n\n\
    Supported files: .log, .index, .timeindex, .txnindex, .raftindex, .snapshot and klamm.journal.\n\
    Indexes are checked against the .log file beside them. No file is changed. Exit codes: 0 no\n\
    damage, 1 damage found or a file cannot be read, 2 wrong usage.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// One line per item, with names and values.
    Text,
    /// One JSON object per item.
    Json,
}

/// The level of detail: batches, records without their data, or records with their data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Depth {
    Batches,
    Records,
    Data,
}

/// Prints lines to standard output, and counts those that report a problem.
struct Printer {
    out: BufWriter<std::io::Stdout>,
    output: Output,
    problems: u64,
}

impl Printer {
    /// Prints a line. Fails only if standard output does.
    fn print(&mut self, line: &Line) -> std::io::Result<()> {
        self.problems += u64::from(line.is_problem());
        match self.output {
            Output::Text => writeln!(self.out, "{line}"),
            Output::Json => writeln!(self.out, "{}", line.to_json()),
        }
    }
}

impl Dump {
    pub(crate) fn run(self) -> ExitCode {
        let mut printer = Printer {
            out: BufWriter::new(std::io::stdout()),
            output: self.output,
            problems: 0,
        };
        let printed = self
            .print_all(&mut printer)
            .and_then(|()| printer.out.flush());
        match printed {
            Ok(()) if printer.problems == 0 => ExitCode::SUCCESS,
            // The reader closed the output, as `head` does.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
            Ok(()) => ExitCode::FAILURE,
            Err(error) => {
                eprintln!("klamm: cannot write to standard output: {error}");
                ExitCode::FAILURE
            }
        }
    }

    fn print_all(&self, printer: &mut Printer) -> std::io::Result<()> {
        let depth = match (self.print_data_log, self.deep_iteration) {
            (true, _) => Depth::Data,
            (false, true) => Depth::Records,
            (false, false) => Depth::Batches,
        };
        for path in &self.paths {
            let found = match files::below(path) {
                Ok(found) => found,
                Err(problem) => {
                    printer.print(&Line::problem(path, problem))?;
                    continue;
                }
            };
            for (path, kind) in found {
                printer.print(&Line::of(&path).field("dumping", kind.name()))?;
                match kind {
                    Kind::Log => records::dump(&path, depth, printer)?,
                    kind => indexes::dump(&path, kind, printer)?,
                }
            }
        }
        Ok(())
    }
}
