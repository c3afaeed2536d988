//! Decides which profile a command uses. The profile's file becomes the default of `--client-config`.
//!
//! 1. `--profile` or `KLAMM_PROFILE` selects one. The other variables are then ignored, since they may name another cluster.
//! 2. Otherwise the current profile applies, unless an option or a variable names a cluster. So a script keeps its
//!    meaning, and the profile's password never goes to another cluster unasked.

use std::ffi::OsStr;
use std::io::IsTerminal as _;

use clap::builder::Resettable;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use super::SERVERS;
use super::store::{ProfileName, Profiles};
use crate::error::CliError;
use crate::output::note;

const PROFILE: &str = "profile";
const FILE: &str = "client_config";
const PROPERTIES: &str = "property";
/// The ids of the options that name a cluster.
const NAMING_OPTIONS: [&str; 5] = ["bootstrap", FILE, "admin", "http", "registry"];

/// Adds `--profile` to each command that has `--client-config`.
pub fn with_profile_option(command: Command) -> Command {
    let command = command.mut_subcommands(with_profile_option);
    let Some(file) = command
        .get_arguments()
        .find(|option| option.get_id() == FILE)
    else {
        return command;
    };
    let profile = Arg::new(PROFILE)
        .long(PROFILE)
        .value_name("NAME")
        .value_parser(clap::value_parser!(ProfileName))
        .env("KLAMM_PROFILE")
        .global(file.is_global_set())
        .help_heading(
            file.get_help_heading()
                .map(|heading| &*heading.to_owned().leak()),
        )
        .help("The cluster with this name in `klamm profile list` [default: the current profile]");
    command.arg(profile)
}

/// The command line with which the arguments have to be parsed again; `None` if no profile applies. `matches` are those
/// of `parsed`.
///
/// # Errors
/// The profile does not exist, or conflicts with another option.
pub fn with_selected_profile(
    command_line: impl FnOnce() -> Command,
    parsed: &Command,
    matches: &ArgMatches,
) -> Result<Option<Command>, clap::Error> {
    let mut command = parsed;
    let mut matches = matches;
    while let Some((name, inner)) = matches.subcommand() {
        command = command.find_subcommand(name).expect("it was parsed");
        matches = inner;
    }
    // The matches cannot tell this: only debug builds of clap distinguish an unknown option from an absent one.
    if !command
        .get_arguments()
        .any(|option| option.get_id() == PROFILE)
    {
        return Ok(None);
    }
    let file = selected_file(matches)
        .map_err(|error| clap::Error::raw(ErrorKind::InvalidValue, format!("{error}\n")))?;
    Ok(file.map(|file| with_default_file(command_line(), file)))
}

/// clap needs defaults that live for ever.
fn selected_file(matches: &ArgMatches) -> Result<Option<&'static OsStr>, CliError> {
    let source = |id: &str| {
        let is_given = matches.ids().any(|given| given == id);
        is_given.then(|| matches.value_source(id)).flatten()
    };
    let is_typed = |id| source(id) == Some(ValueSource::CommandLine);
    let named = matches.get_one::<ProfileName>(PROFILE);
    let name = match named {
        Some(_) if is_typed(FILE) && is_typed(PROFILE) => {
            return Err(CliError::Usage(
                "use either --profile or --client-config".to_owned(),
            ));
        }
        Some(name) => Some(name.clone()),
        None if NAMING_OPTIONS.iter().any(|id| source(id).is_some()) => None,
        None if has_servers_property(matches) => None,
        None => match Profiles::of_user() {
            Ok(profiles) => profiles.current()?,
            Err(_) => None,
        },
    };
    let Some(name) = name else {
        return Ok(None);
    };
    let file = Profiles::of_user()?.file(&name)?;
    // A person may have forgotten the current profile, and mean the broker on this machine.
    if named.is_none() && std::io::stderr().is_terminal() {
        note(&format!("using the profile {name}"));
    }
    Ok(Some(Box::leak(file.into_os_string().into_boxed_os_str())))
}

fn has_servers_property(matches: &ArgMatches) -> bool {
    let properties = matches.try_get_many::<(String, String)>(PROPERTIES);
    let mut properties = properties.into_iter().flatten().flatten();
    properties.any(|(key, _)| [SERVERS, "metadata.broker.list"].contains(&key.as_str()))
}

fn with_default_file(command: Command, file: &'static OsStr) -> Command {
    let command = command.mut_subcommands(|inner| with_default_file(inner, file));
    command.mut_args(|option| match option.get_id().as_str() {
        FILE => option.env(Resettable::Reset).default_value(file),
        id if NAMING_OPTIONS.contains(&id) => option.env(Resettable::Reset),
        _ => option,
    })
}
