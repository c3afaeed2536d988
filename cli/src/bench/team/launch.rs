//! Determines where the parts of a load run, and the command that starts each of them.

use clap::Args;

use crate::error::CliError;
use crate::output::quoted;

/// Options for creating the load with several processes, instead of this one alone.
#[derive(Debug, Args)]
#[command(next_help_heading = "Several processes")]
pub(in crate::bench) struct Parts {
    /// Run on these hosts, over ssh; a host that is listed twice runs two processes
    #[arg(
        long,
        value_name = "HOST,HOST",
        value_delimiter = ',',
        conflicts_with_all = ["containers", "processes"]
    )]
    on: Vec<String>,
    /// Command that runs a program on a host; host and program are appended, and it is split at
    /// spaces
    #[arg(
        long,
        value_name = "COMMAND",
        default_value = "ssh -o BatchMode=yes -o ConnectTimeout=15"
    )]
    ssh_command: String,
    /// Path of klamm on the hosts
    #[arg(long, value_name = "PATH", default_value = "klamm")]
    remote_klamm: String,
    /// Run in this many containers
    #[arg(
        long,
        value_name = "N",
        requires = "image",
        conflicts_with = "processes",
        value_parser = clap::value_parser!(u32).range(1..=100)
    )]
    containers: Option<u32>,
    /// Image of the containers; its entry point must be klamm
    #[arg(long, value_name = "IMAGE", requires = "containers")]
    image: Option<String>,
    /// Command that starts a container; image and arguments are appended, and it is split at spaces
    #[arg(
        long,
        value_name = "COMMAND",
        default_value = "docker run --rm --interactive --network host"
    )]
    container_command: String,
    /// Run in this many processes on this machine
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=100)
    )]
    processes: Option<u32>,
}

/// A part of a load: its name, and the command that starts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::bench) struct Member {
    pub(super) name: String,
    pub(super) command: Vec<String>,
}

/// The arguments of every part. Everything else is sent through its standard input.
const PART_ARGUMENTS: [&str; 2] = ["bench", "part"];

impl Parts {
    /// The requested parts; `None` to use only this process.
    ///
    /// # Errors
    /// A host name or a command is invalid.
    pub(in crate::bench) fn members(&self) -> Result<Option<Vec<Member>>, CliError> {
        let members: Vec<Member> = if !self.on.is_empty() {
            let hosts = self.on.iter().enumerate();
            hosts
                .map(|(index, host)| self.on_host(index, host))
                .collect::<Result<_, _>>()?
        } else if let (Some(count), Some(image)) = (self.containers, &self.image) {
            let start = split(&self.container_command, "--container-command")?;
            let command = words(start, [image.as_str()].into_iter().chain(PART_ARGUMENTS));
            named("container", count, &command)
        } else if let Some(count) = self.processes {
            let own = std::env::current_exe()?.to_string_lossy().into_owned();
            named("process", count, &words(vec![own], PART_ARGUMENTS))
        } else {
            return Ok(None);
        };
        Ok(Some(members))
    }

    fn on_host(&self, index: usize, host: &str) -> Result<Member, CliError> {
        // ssh would interpret the name as an option, and some options run commands on this machine.
        if host.is_empty() || host.starts_with('-') || host.contains(char::is_whitespace) {
            return Err(CliError::Usage(format!("--on: {host:?} is not a host")));
        }
        let before = self.on[..index].iter().filter(|other| *other == host);
        let name = match before.count() {
            0 => host.to_owned(),
            others => format!("{host} ({})", others + 1),
        };
        // ssh joins its arguments into one line, which the shell on the host splits again.
        let remote = [
            quoted(&self.remote_klamm).as_str(),
            PART_ARGUMENTS[0],
            PART_ARGUMENTS[1],
        ]
        .join(" ");
        let start = split(&self.ssh_command, "--ssh-command")?;
        Ok(Member {
            name,
            command: words(start, [host, remote.as_str()]),
        })
    }
}

fn named(kind: &str, count: u32, command: &[String]) -> Vec<Member> {
    let members = (1..=count).map(|number| Member {
        name: format!("{kind} {number}"),
        command: command.to_vec(),
    });
    members.collect()
}

fn words<'a>(mut start: Vec<String>, more: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    start.extend(more.into_iter().map(str::to_owned));
    start
}

fn split(command: &str, option: &str) -> Result<Vec<String>, CliError> {
    let words: Vec<_> = command.split_whitespace().map(str::to_owned).collect();
    if words.is_empty() {
        return Err(CliError::Usage(format!("{option} is empty")));
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    #[command(no_binary_name = true)]
    struct PartsParser {
        #[command(flatten)]
        parts: Parts,
    }

    fn members(words: &[&str]) -> Result<Option<Vec<Member>>, CliError> {
        let alone = PartsParser::try_parse_from(words);
        let parts = alone.map_err(|error| CliError::Usage(error.to_string()))?;
        parts.parts.members()
    }

    #[test]
    fn the_commands_of_parts_do_not_contain_the_load() {
        let check = |words: &[&str], expected: &[(&str, &[&str])]| {
            let members = members(words).expect("valid").expect("several");
            let found: Vec<_> = members
                .iter()
                .map(|member| {
                    (
                        member.name.as_str(),
                        member.command.iter().map(String::as_str).collect(),
                    )
                })
                .collect();
            let expected: Vec<(&str, Vec<&str>)> = (expected.iter())
                .map(|(name, command)| (*name, command.to_vec()))
                .collect();
            assert_eq!(found, expected);
        };
        check(
            &["--on=a,b,a", "--ssh-command=ssh  -p 23"],
            &[
                ("a", &["ssh", "-p", "23", "a", "klamm bench part"]),
                ("b", &["ssh", "-p", "23", "b", "klamm bench part"]),
                ("a (2)", &["ssh", "-p", "23", "a", "klamm bench part"]),
            ],
        );
        check(
            &[
                "--on=a",
                "--ssh-command=on",
                "--remote-klamm=/opt/it's; rm -rf /klamm",
            ],
            &[(
                "a",
                &["on", "a", r"'/opt/it'\''s; rm -rf /klamm' bench part"],
            )],
        );
        check(
            &[
                "--containers=1",
                "--image=klamm:1",
                "--container-command=podman run -i",
            ],
            &[(
                "container 1",
                &["podman", "run", "-i", "klamm:1", "bench", "part"],
            )],
        );
        assert_eq!(members(&[]).expect("valid"), None);
        assert_eq!(
            members(&["--processes=3"])
                .expect("valid")
                .map(|members| members.len()),
            Some(3)
        );
    }

    #[test]
    fn invalid_hosts_are_refused() {
        let check = |words: &[&str], text: &str| {
            let refused = members(words).expect_err(text).to_string();
            assert!(refused.contains(text), "{refused}");
        };
        check(&["--on=-oProxyCommand=reboot"], "is not a host");
        check(&["--on=a,,b"], "is not a host");
        check(&["--on=a b"], "is not a host");
        check(&["--on=a", "--ssh-command= "], "--ssh-command is empty");
        check(&["--containers=1"], "--image");
        check(&["--on=a", "--processes=2"], "cannot be used with");
    }
}
