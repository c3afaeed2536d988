//! Starting, stopping and killing a broker under test.

use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::client::Client;
use crate::process::{Process, binary, command};
use crate::support::TempDir;
use crate::support::settings::{Settings, has_registry};

/// Time limit for an orderly stop.
pub(crate) const STOP_LIMIT: Duration = Duration::from_secs(5);
const REFUSAL_LIMIT: Duration = Duration::from_secs(10);

/// A running broker that has reported that it is ready.
pub(crate) struct Broker {
    pub(crate) process: Process,
    port: u16,
}

/// The settings of a broker on a free port, with its data in the directory's subdirectory `data`.
/// `settings` come last and override them.
pub(crate) fn usual_settings(dir: &TempDir, settings: &[(&str, &str)]) -> Settings {
    let mut usual = Settings::new("PLAINTEXT://127.0.0.1:0", &dir.data());
    usual.extend(&[
        ("klamm.admin.listener", ""),
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.num.partitions", "2"),
    ]);
    usual.extend(settings);
    usual
}

/// `klamm serve` in the directory, with the [`usual_settings`].
pub(crate) fn serve(dir: &TempDir, settings: &[(&str, &str)]) -> Command {
    serve_with(dir, &usual_settings(dir, settings))
}

/// `klamm serve` in the directory, without the ports of console and registry unless the settings name them.
pub(crate) fn serve_with(dir: &TempDir, settings: &Settings) -> Command {
    static HAS_REGISTRY: LazyLock<bool> = LazyLock::new(|| has_registry(&binary()));
    let mut command = command(binary());
    command.current_dir(dir.path()).arg("serve");
    // Not among the usual settings, which are also used for releases without a console.
    command.args(["--set", "klamm.http.listeners="]);
    if *HAS_REGISTRY {
        command.args(["--set", "klamm.registry.listeners="]);
    }
    settings.add_to(&mut command);
    command
}

impl Broker {
    /// Starts a broker with [`serve`].
    pub(crate) fn start(dir: &TempDir, settings: &[(&str, &str)]) -> Self {
        Self::run(serve(dir, settings))
    }

    /// Starts a broker and waits until it reports that it is ready.
    pub(crate) fn run(command: Command) -> Self {
        Self::that_is_ready(Process::start(command))
    }

    /// Waits until a process reports that it is ready.
    pub(crate) fn that_is_ready(process: Process) -> Self {
        let listening = process.says("listening: ");
        process.says("is ready");
        let port = bound_port(&listening);
        Self { process, port }
    }

    /// Wraps a broker that has already reported that it is ready, with its port.
    pub(crate) fn that_runs(process: Process, port: u16) -> Self {
        Self { process, port }
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The port of the listener with this name.
    pub(crate) fn port_of(&self, listener: &str) -> u16 {
        bound_port(&self.says(&format!("listening: {listener}://")))
    }

    /// The admin port, which a setting has to enable.
    pub(crate) fn admin_port(&self) -> u16 {
        bound_port(&self.says("admin port: http://"))
    }

    /// Waits for a line that contains `text`, and returns it.
    pub(crate) fn says(&self, text: &str) -> String {
        self.process.says(text)
    }

    pub(crate) fn client(&self) -> Client {
        Client::connect(self.port)
    }

    /// Sends SIGTERM and checks that the broker exits with 0 in time. Returns its log.
    pub(crate) fn stop(self) -> Vec<String> {
        self.stop_with(Signal::TERM)
    }

    pub(crate) fn stop_with(mut self, signal: Signal) -> Vec<String> {
        let started = Instant::now();
        self.process.signal(signal);
        let status = self.process.wait(2 * STOP_LIMIT);
        assert_eq!(status.code(), Some(0), "{:?}", self.process.lines());
        let took = started.elapsed();
        assert!(took < STOP_LIMIT, "stopping took {took:?}");
        self.process.lines()
    }

    /// SIGKILL.
    pub(crate) fn kill(mut self) {
        self.process.kill();
    }

    /// Fails if the broker has logged errors.
    pub(crate) fn assert_no_errors(&self) {
        let lines = self.process.lines();
        let errors: Vec<_> = lines.iter().filter(|line| line.contains("ERROR")).collect();
        assert!(errors.is_empty(), "{errors:#?}");
    }
}

/// The port in the log line about a listener.
fn bound_port(line: &str) -> u16 {
    let bound = line.trim().split(',').next();
    let port = bound.and_then(|bound| bound.rsplit_once(':')?.1.parse().ok());
    port.expect("the address that is bound ends with the port")
}

/// The exit code of a broker that its cluster has removed or refuses.
pub(crate) const REJECTED: i32 = 78;

/// Runs a broker that must refuse to start, and returns its output.
pub(crate) fn refusal(command: Command) -> String {
    ends_with(command, 1, &[])
}

/// Runs a broker that must refuse to start, and checks that its output contains each text.
pub(crate) fn refuses(command: Command, texts: &[&str]) {
    ends_with(command, 1, texts);
}

/// Like [`refuses`], for a broker that its cluster will never accept.
pub(crate) fn is_rejected(command: Command, texts: &[&str]) {
    ends_with(command, REJECTED, texts);
}

fn ends_with(command: Command, code: i32, texts: &[&str]) -> String {
    let mut process = Process::start(command);
    let status = process.wait(REFUSAL_LIMIT);
    let said = process.lines().join("\n");
    assert_eq!(status.code(), Some(code), "{said}");
    for text in texts {
        assert!(said.contains(text), "missing: {text}\n{said}");
    }
    assert!(!said.contains("panicked"), "{said}");
    said
}

pub(crate) fn read(path: &Path) -> Vec<u8> {
    std::fs::read(path).unwrap_or_else(|error| panic!("{} {error}", path.display()))
}
