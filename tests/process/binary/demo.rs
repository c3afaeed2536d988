//! `klamm demo` kills one of three brokers under load, and no record is lost.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::Signal;

use crate::process::{Process, binary, command};
use crate::support::{TempDir, eventually};

/// Time limit for starting the brokers, the load and late messages.
const LIMIT: Duration = Duration::from_secs(120);

fn demo(dir: &TempDir, words: &[&str]) -> std::process::Command {
    let mut command = command(binary());
    // The demo creates the brokers' directories in this folder.
    command.env("TMPDIR", dir.path());
    command.current_dir(dir.path()).arg("demo").args(words);
    command
}

/// Returns the names of the remaining files.
fn left(dir: &TempDir) -> Vec<String> {
    let entries = std::fs::read_dir(dir.path()).expect("the directory exists");
    entries
        .map(|entry| entry.expect("it can be read").file_name())
        .map(|name| name.to_string_lossy().into_owned())
        .collect()
}

#[test]
fn a_broker_is_killed_under_load_and_nothing_is_lost() {
    let dir = TempDir::new();
    let mut command = demo(&dir, &["--rate=300", "--seconds=9"]);
    command.stdin(Stdio::null());
    let output = command.output().expect("the program can be started");
    let said = String::from_utf8_lossy(&output.stderr);
    let table = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{said}{table}");
    let value = |what: &str| {
        let line = table.lines().find(|line| line.starts_with(what));
        let line = line.unwrap_or_else(|| panic!("no {what}\n{table}"));
        line[what.len()..].trim().to_owned()
    };
    assert_eq!(value("messages sent"), "2700", "{said}");
    assert_eq!(value("acknowledged   "), "2700", "{said}");
    assert_eq!(value("acknowledged and lost"), "0", "{said}");
    assert_eq!(value("received   "), "2700", "{said}");
    assert_eq!(value("received twice"), "0", "{said}");
    for what in [
        "longest pause of a partition led by the killed broker",
        "longest pause of another partition",
        "p99 latency, due to acknowledged, before the kill",
        "p99 latency from the kill until the broker has caught up",
        "p99 latency after that",
        "time from the broker's restart until it has caught up",
    ] {
        let ms = value(what);
        let ms = ms.strip_suffix(" ms").unwrap_or_else(|| panic!("{table}"));
        assert!(ms.parse::<f64>().is_ok_and(|ms| ms > 0.0), "{what} {table}");
    }
    for what in ["was killed", "was restarted", "has caught up"] {
        assert!(said.contains(what), "{said}");
    }
    for second in 1..=9 {
        let line = format!("{second:4} s  sent");
        assert!(said.contains(&line), "{line}\n{said}");
    }
    assert_eq!(left(&dir), [""; 0], "nothing is left behind");
}

#[test]
fn ctrl_c_ends_the_demo_and_no_files_remain() {
    let dir = TempDir::new();
    let mut process = Process::start(demo(&dir, &["--rate=300", "--seconds=600"]));
    process.says("   2 s  sent");
    let brokers = children(process.id());
    assert_eq!(brokers.len(), 3, "{brokers:?}");
    process.signal(Signal::INT);
    assert_eq!(process.wait(LIMIT).code(), Some(130));
    assert_eq!(left(&dir), [""; 0]);
    assert!(brokers.iter().all(|pid| !runs(*pid)), "{brokers:?}");
}

#[test]
fn the_brokers_end_with_the_demo_even_if_it_is_killed() {
    let dir = TempDir::new();
    let mut process = Process::start(demo(&dir, &["--rate=300", "--seconds=600"]));
    process.says("the brokers are ready");
    let brokers = children(process.id());
    assert_eq!(brokers.len(), 3, "{brokers:?}");
    process.kill();
    eventually("the brokers end", || {
        brokers.iter().all(|pid| !runs(*pid)).then_some(())
    });
}

/// Returns the child processes of a process.
fn children(pid: u32) -> Vec<u32> {
    let path = format!("/proc/{pid}/task/{pid}/children");
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path} {error}"));
    let pids = text.split_whitespace();
    pids.map(|pid| pid.parse().expect("a number")).collect()
}

/// Whether a process is running; a zombie is not.
fn runs(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(") ").map(|(_, fields)| fields);
    state.is_some_and(|fields| !fields.starts_with('Z'))
}
