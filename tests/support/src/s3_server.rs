//! A real S3 server: versitygw, with its data in a directory.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The server's bucket.
pub(crate) const BUCKET: &str = "logs";
/// Credentials with full access.
pub(crate) const ACCESS_KEY: &str = "someone";
pub(crate) const SECRET_KEY: &str = "a-secret";

/// Number of attempts to find a free port, because another process may take it first.
const PORTS_MAX: usize = 10;
/// Time limit for the server's first response.
const START_LIMIT: Duration = Duration::from_secs(30);

/// A running server. It ends when dropped; its data stays in the directory.
pub(crate) struct S3Server {
    child: Child,
    pub(crate) address: SocketAddr,
    directory: PathBuf,
    arguments: Vec<String>,
}

impl S3Server {
    /// Starts a server on a free port, with an empty bucket in the directory.
    pub(crate) fn start(directory: &Path, arguments: &[&str]) -> Self {
        std::fs::create_dir(directory.join(BUCKET)).expect("a new directory");
        let arguments: Vec<_> = arguments.iter().map(|text| (*text).to_owned()).collect();
        (0..PORTS_MAX)
            .find_map(|_| Self::try_start(free_address(), directory, &arguments))
            .expect("some port stays free until the server has it")
    }

    /// Broker settings to archive into this server.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn settings(&self) -> [(&'static str, String); 4] {
        settings_at(self.address)
    }

    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Kills the server: nothing listens on its port any more.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("it is a child of ours");
        self.child.wait().expect("it is a child of ours");
    }

    /// Starts the server again with the same port and data.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn restart(&mut self) {
        self.kill();
        let again = Self::try_start(self.address, &self.directory, &self.arguments);
        *self = again.expect("its port is still free");
    }

    /// Starts the server. Returns `None` if it ended, as it does when its port is taken.
    fn try_start(address: SocketAddr, directory: &Path, arguments: &[String]) -> Option<Self> {
        // The server ends with the thread that started it, even if the test crashes.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program());
        command.args(["--access", ACCESS_KEY, "--secret", SECRET_KEY]);
        command.arg("--port").arg(address.to_string());
        command.args(arguments).arg("posix").arg(directory);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        command.stderr(Stdio::null());
        let mut child = command.spawn().expect("setpriv can be started");
        // The server prints this line just before it listens. It also prints requests, so keep
        // reading.
        let output = child.stdout.take().expect("it is piped");
        let mut lines = BufReader::new(output).lines();
        let said = lines.by_ref().map_while(Result::ok);
        let is_ready = said.into_iter().any(|line| line.contains("listening on"));
        std::thread::spawn(move || lines.for_each(drop));
        let server = Self {
            child,
            address,
            directory: directory.to_owned(),
            arguments: arguments.to_vec(),
        };
        server.answers().filter(|_| is_ready)
    }

    fn answers(mut self) -> Option<Self> {
        let started = Instant::now();
        while started.elapsed() < START_LIMIT {
            let ended = self.child.try_wait().expect("it is a child of ours");
            if ended.is_some() {
                return None;
            }
            if TcpStream::connect(self.address).is_ok() {
                return Some(self);
            }
            std::thread::park_timeout(Duration::from_millis(5));
        }
        panic!("versitygw does not answer address={}", self.address);
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Like [`S3Server::settings`], for a broker that reaches the server at another address.
#[allow(dead_code, reason = "not every test needs it")]
pub(crate) fn settings_at(address: SocketAddr) -> [(&'static str, String); 4] {
    [
        ("klamm.archive.url", format!("s3://{BUCKET}/klamm")),
        ("klamm.archive.s3.endpoint", format!("http://{address}")),
        ("klamm.archive.s3.access.key.id", ACCESS_KEY.to_owned()),
        ("klamm.archive.s3.secret.access.key", SECRET_KEY.to_owned()),
    ]
}

fn free_address() -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("some port is free");
    listener.local_addr().expect("it is bound")
}

/// Path of versitygw: where `cargo ci prerequisites` installs it, or from `PATH`.
fn program() -> PathBuf {
    let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let ours = above.map(|folder| folder.join("target/ci/go/bin/versitygw"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let elsewhere = std::env::split_paths(&path).map(|folder| folder.join("versitygw"));
    let mut places = ours.chain(elsewhere);
    let found = places.find(|file| file.is_file());
    found.expect("versitygw is not installed: run `cargo ci prerequisites` first")
}
