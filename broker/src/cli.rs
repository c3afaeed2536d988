//! The command line.
//!
//! `klamm` alone runs a broker with default settings, `klamm serve` accepts settings, and `klamm
//! settings` prints the table of all settings. The crate `klamm-cli` contains all other commands.
//!
//! Part of the binary, because the library does not depend on librdkafka.

mod help;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use klamm_broker::server::{self, BinaryHooks, ServeError};
use klamm_cli::EXIT_CODES;
use klamm_settings::logging;
use klamm_settings::{BrokerConfig, SettingsError, Sources, process_environment, settings_page};
use klamm_supervisor::replays::{ReplayProgram, run_process};
use klamm_table::FirehoseImport;
use rustix::process::Signal;

use crate::{bucket, catalog_client, first_process, https};

/// The parsed command line of the process.
#[derive(Debug, Parser)]
#[command(
    name = "klamm",
    version,
    about = "A self-hosted replacement for a Kafka cluster.",
    long_about = "A self-hosted replacement for a Kafka cluster.\n\n\
        Without a command, Klamm runs a broker on 127.0.0.1:9092. It keeps its data in \
        ./klamm-data and creates topics when they are first used. Most other commands work with \
        any Kafka-compatible cluster.",
    after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"),
    args_conflicts_with_subcommands = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: Serve,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs the broker until SIGTERM or Ctrl-C.
    #[command(after_help = EXAMPLES)]
    Serve(Serve),
    /// Prints all settings with their defaults, ranges and descriptions, in Markdown.
    Settings,
    /// Delivers the push subscriptions of the broker that has started it.
    #[command(hide = true)]
    PushWorker,
    #[command(flatten)]
    Client(Box<klamm_cli::Command>),
}

#[derive(Debug, Args)]
struct Serve {
    /// Settings file, in the format of Kafka's server.properties
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A setting, which overrides the settings file and the environment; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// If the cluster has removed this broker and it holds no replicas, exit with 1 instead of 78; the
    /// next start then clears log.dirs, and joins as a new broker
    #[arg(long)]
    rejoin: bool,
    /// Ends the broker when this process ends, which must be its parent.
    #[arg(long, hide = true, value_name = "PID")]
    with_parent: Option<u32>,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm\n  \
    klamm serve --config server.properties\n  \
    klamm serve --set listeners=PLAINTEXT://:9092 --set log.dirs=/var/lib/klamm\n  \
    KLAMM_LOG_DIRS=/var/lib/klamm klamm\n  \
    klamm topic list --bootstrap broker1:9092\n\n\
    Settings come from a file, from variables that begin with KLAMM_ (KLAMM_LOG_DIRS is\n\
    log.dirs), or from --set; later ones override earlier ones. `klamm settings` lists them all.";

/// The exit code of a broker that its cluster has removed or refuses (`EX_CONFIG`). It tells
/// supervisors not to start the broker again.
const REJECTED: u8 = 78;

/// An error that ends the process.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The settings are invalid, or their file cannot be read.
    #[error("invalid settings: {0}")]
    Settings(#[from] SettingsError),
    /// The broker could not start, or was not stopped cleanly.
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// The output could not be written.
    #[error("cannot write to standard output: {0}")]
    Output(std::io::Error),
    /// The process for push delivery cannot talk to its broker.
    #[error("push delivery has failed: {0}")]
    Push(std::io::Error),
    /// The first process of a container cannot start or signal its child.
    #[error("cannot run the command in a child process: {0}")]
    Child(std::io::Error),
    /// `--with-parent` failed: the process has ended or is not the parent.
    #[error("cannot end together with the process {parent}: {error}")]
    Parent {
        /// Id of the parent process.
        parent: u32,
        /// The system's error.
        error: std::io::Error,
    },
}

impl Cli {
    /// Parses the arguments of the process. Exits after printing the help or a usage error.
    pub(crate) fn from_arguments() -> Self {
        let mut command_line = Self::command_line();
        let mut matches = command_line.get_matches_mut();
        let with_profile =
            klamm_cli::with_selected_profile(Self::command_line, &command_line, &matches);
        if let Some(with_profile) = with_profile.unwrap_or_else(|error| error.exit()) {
            matches = with_profile.get_matches();
        }
        Self::from_arg_matches_mut(&mut matches)
            .unwrap_or_else(|error| error.format(&mut command_line).exit())
    }

    fn command_line() -> clap::Command {
        let root = klamm_cli::with_profile_option(Self::command());
        let template = help::template(&root);
        root.help_template(template)
    }

    /// Runs the command; `serve` runs until the broker is told to stop. Errors are printed to
    /// standard error and set the exit code.
    pub(crate) fn run(self) -> ExitCode {
        let done = match self.command {
            None => serve(self.serve),
            Some(Command::Serve(arguments)) => serve(arguments),
            Some(Command::Settings) => print(&settings_page()),
            Some(Command::PushWorker) => klamm_push_worker::run().map_err(CliError::Push),
            Some(Command::Client(_)) if std::process::id() == 1 => {
                match first_process::run_as_child() {
                    Ok(code) => return code,
                    Err(error) => Err(CliError::Child(error)),
                }
            }
            Some(Command::Client(command)) => {
                return command.run(klamm_cli::BinaryHooks {
                    command_line: Self::command_line(),
                    import_firehose,
                    glue_schema: catalog_client::glue_schema,
                    connect_broker: |access, secrets, address| {
                        klamm_mirror_client::connect_blocking(
                            access,
                            secrets,
                            address,
                            crate::tokens::issue,
                        )
                    },
                    check_source: |request| {
                        klamm_mirror_client::check(request, crate::tokens::issue)
                    },
                    unfence_source: |request| {
                        klamm_mirror_client::unfence(request, crate::tokens::issue)
                    },
                });
            }
        };
        match done {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("klamm: {error}");
                if let CliError::Serve(error) = &error
                    && let Some(remedy) = error.remedy()
                {
                    eprintln!("klamm: {remedy}");
                }
                match error {
                    CliError::Serve(error) if error.is_permanent() => ExitCode::from(REJECTED),
                    _ => ExitCode::FAILURE,
                }
            }
        }
    }
}

/// Functions that the binary provides to the library.
const OUTSIDE: BinaryHooks = BinaryHooks {
    open_bucket: bucket::open,
    get: https::get,
    connect_catalog: catalog_client::connect,
    replay: ReplayProgram {
        arguments: klamm_cli::replay_arguments,
        run: run_process,
    },
    push: klamm_supervisor::push::run_process,
    issue_token: crate::tokens::issue,
    release_memory: crate::allocator::release_unused_memory,
};

fn import_firehose(stream: &str, table: Option<&str>) -> Result<String, String> {
    match FirehoseImport::read(stream, table) {
        Ok(import) => Ok(import.to_string()),
        Err(error) => Err(error.to_string()),
    }
}

fn print(text: &str) -> Result<(), CliError> {
    let written = std::io::stdout().lock().write_all(text.as_bytes());
    written.map_err(CliError::Output)
}

fn serve(arguments: Serve) -> Result<(), CliError> {
    let Serve {
        config: file,
        set,
        rejoin,
        with_parent,
    } = arguments;
    if let Some(parent) = with_parent {
        end_with(parent).map_err(|error| CliError::Parent { parent, error })?;
    }
    let config = BrokerConfig::load(&Sources {
        file,
        environment: process_environment(),
        set,
    })?;
    crate::allocator::fit_to(config.memory);
    let log = logging::start(&config.diagnostics);
    for (name, value, source) in config.effective() {
        if config.settings.given().contains_key(name) {
            tracing::info!("setting {name}={value}");
        } else {
            tracing::debug!("setting {name}={value} ({source:?})");
        }
    }
    match rejoin {
        true => Ok(server::run_or_rejoin(config, log, OUTSIDE)?),
        false => Ok(server::run(config, log, OUTSIDE)?),
    }
}

/// Makes the kernel kill this process when its parent ends for any reason.
fn end_with(parent: u32) -> std::io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    // If the parent ended before that call, this process already has another parent.
    let now = rustix::process::getppid().map(|pid| pid.as_raw_pid());
    match now == i32::try_from(parent).ok() {
        true => Ok(()),
        false => Err(std::io::Error::other(
            "the parent process has already ended",
        )),
    }
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write it as NAME=VALUE")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command_line().debug_assert();
    }

    #[test]
    fn settings_can_be_set_with_and_without_the_serve_command() {
        for words in [
            vec!["klamm", "--set", "a=b=c"],
            vec!["klamm", "serve", "--set", "a=b=c"],
        ] {
            let cli = Cli::try_parse_from(&words).expect("valid");
            let serve = match cli.command {
                Some(Command::Serve(serve)) => serve,
                _ => cli.serve,
            };
            assert_eq!(serve.set, [("a".to_owned(), "b=c".to_owned())], "{words:?}");
        }
    }

    #[test]
    fn a_setting_without_a_value_is_refused() {
        assert!(Cli::try_parse_from(["klamm", "--set", "a"]).is_err());
    }
}
