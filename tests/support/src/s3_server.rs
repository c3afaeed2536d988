//! A real S3 server: versitygw, with its data in a directory.

use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use crate::process::command;
use crate::{needs, root};

/// The server's bucket.
pub const BUCKET: &str = "logs";
/// Credentials with full access.
pub const ACCESS_KEY: &str = "someone";
pub const SECRET_KEY: &str = "a-secret";

/// Number of attempts to find a free port, because another process may take it first.
const PORTS_MAX: usize = 10;
/// Time limit for the server's first response.
const START_LIMIT: Duration = Duration::from_secs(30);

/// A running server. It ends when dropped; its data stays in the directory.
pub struct S3Server {
    child: Child,
    pub address: SocketAddr,
    directory: PathBuf,
    arguments: Vec<String>,
}

impl S3Server {
    /// Starts a server on a free port, with an empty bucket in the directory.
    pub fn start(directory: &Path, arguments: &[&str]) -> Self {
        std::fs::create_dir(directory.join(BUCKET)).expect("a new directory");
        let arguments: Vec<_> = arguments.iter().map(|text| (*text).to_owned()).collect();
        (0..PORTS_MAX)
            .find_map(|_| Self::try_start(free_address(), directory, &arguments))
            .expect("some port stays free until the server has it")
    }

    /// Broker settings to archive into this server.
    pub fn settings(&self) -> [(&'static str, String); 4] {
        settings_at(self.address)
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Kills the server: nothing listens on its port any more.
    pub fn kill(&mut self) {
        self.child.kill().expect("it is a child of ours");
        self.child.wait().expect("it is a child of ours");
    }

    /// Starts the server again with the same port and data.
    pub fn restart(&mut self) {
        self.kill();
        let again = Self::try_start(self.address, &self.directory, &self.arguments);
        *self = again.expect("its port is still free");
    }

    /// Starts the server. Returns `None` if it ended, as it does when its port is taken.
    fn try_start(address: SocketAddr, directory: &Path, arguments: &[String]) -> Option<Self> {
        // The server ends with the thread that started it, even if the test crashes.
        let mut command = command(program());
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
pub fn settings_at(address: SocketAddr) -> [(&'static str, String); 4] {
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

/// Path of versitygw: where `cargo ci` installs it, or from `PATH`. Skips the test without it.
fn program() -> PathBuf {
    let ours = Some(root().join("target/ci/go/bin/versitygw")).filter(|file| file.is_file());
    ours.or_else(|| needs::find("versitygw"))
        .unwrap_or_else(|| {
            needs::skip(
                "needs an S3 server, which `cargo ci versitygw` installs for `cargo ci exec`",
            )
        })
}
