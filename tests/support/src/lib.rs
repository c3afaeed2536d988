//! Helpers for tests that start processes: brokers and clusters, an S3 server, free ports, temporary
//! directories, waiting, pseudo-random numbers.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "tests from outside start processes, open sockets and files, and measure time"
)]
#![expect(missing_docs, reason = "only tests use this crate")]

pub mod cluster;
pub mod needs;
pub mod ports;
pub mod process;
pub mod s3_server;
pub mod settings;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// A test that waits for longer has failed.
pub const LIMIT: Duration = Duration::from_secs(30);

/// The root of the workspace.
pub fn root() -> &'static Path {
    let mut above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    above.nth(2).expect("this crate is in tests/support")
}

/// The broker for suites that do not build one: `KLAMM_BINARY`, or else the release build.
pub fn release_binary() -> PathBuf {
    match std::env::var_os("KLAMM_BINARY") {
        // Brokers run in their own folders, where a relative path would mean something else.
        Some(path) => std::path::absolute(&path).unwrap_or_else(|_| path.into()),
        None => root().join("target/release/klamm"),
    }
}

/// The variable `SEED`, with which `cargo ci` lets tests try other cases whenever the product changes.
pub fn run_seed() -> Option<u64> {
    let text = std::env::var("SEED").ok()?;
    Some(text.parse().expect("SEED is a number"))
}

/// A directory that is removed when the test ends.
pub struct TempDir(PathBuf);

impl TempDir {
    #[expect(clippy::new_without_default, reason = "it creates a directory")]
    pub fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("klamm-binary-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).expect("a directory for the test");
        Self(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Default data directory of the broker.
    pub fn data(&self) -> PathBuf {
        self.0.join("data")
    }

    pub fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if needs::is_failing() {
            eprintln!("left for inspection: {}", self.0.display());
        } else {
            // A failure to remove it does not matter: it is in the system's temporary directory.
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

/// Calls `found` until it returns a value; panics after the time limit.
pub fn eventually<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + LIMIT;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < deadline, "not within {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns the sorted names of the directory's files that end in `suffix`.
pub fn files(directory: &Path, suffix: &str) -> Vec<String> {
    let entries = std::fs::read_dir(directory).expect("the directory exists");
    let mut names: Vec<String> = entries
        .map(|entry| {
            let name = entry.expect("the directory can be read").file_name();
            name.to_string_lossy().into_owned()
        })
        .filter(|name| name.ends_with(suffix))
        .collect();
    names.sort();
    names
}

/// Pseudo-random numbers from a seed (splitmix64).
pub struct Draw(pub u64);

impl Draw {
    #[expect(clippy::should_implement_trait, reason = "the numbers never end")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }
}
