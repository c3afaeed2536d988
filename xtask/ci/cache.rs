//! The folder that outlives runs and clones: a copy of the sources with its build, and the ledger.
//!
//! All steps run in that copy. A fresh clone therefore compiles only what has changed since the last run on this
//! machine, and a developer can go on editing during a run.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use klamm_xtask::Sources;

/// A larger build is discarded, since cargo never deletes what it has replaced. A fresh one has less than 20 GiB.
const BUILD_GIB_MAX: u64 = 40;
/// The folders of `target` that do not depend on the compiler: tools, and the binaries of earlier releases.
const LASTING: [&str; 3] = ["ci", "test-tools", "upgrade"];

/// The user's folder for caches. If it cannot be written, a folder in the checkout stands in for it.
pub(crate) static HOME: LazyLock<PathBuf> = LazyLock::new(|| {
    let named = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let usual = || Some(std::env::home_dir()?.join(".cache"));
    let home = named.filter(|home| home.is_absolute()).or_else(usual);
    let writable = home.filter(|home| open_lock(home).is_ok());
    writable.unwrap_or_else(|| checkout().join("target/cache"))
});

/// The version of the compiler, which is an input of every step.
pub(crate) static COMPILER: LazyLock<String> = LazyLock::new(|| {
    let output = Command::new("rustc").arg("-vV").output();
    let output = output.expect("the compiler has just built this program");
    String::from_utf8_lossy(&output.stdout).into_owned()
});

/// The checkout in which `cargo ci` was called.
pub(crate) fn checkout() -> &'static Path {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest_dir
        .parent()
        .expect("xtask/ lies inside the workspace")
}

/// The copy of the sources, in which all commands run.
pub(crate) fn tree() -> PathBuf {
    HOME.join("klamm-tests/tree")
}

/// The file of the [`Ledger`](crate::ledger::Ledger).
pub(crate) fn ledger_path() -> PathBuf {
    HOME.join("klamm-tests/ledger.tsv")
}

/// The right to use the [`tree`]. The kernel releases it when this process ends, even by a kill.
pub(crate) struct Lease {
    _lock: File,
    /// The sources that the tree contains.
    pub(crate) sources: Sources,
}

impl Lease {
    /// Waits for other runs, updates the tree, and prints whether its build can be used.
    pub(crate) fn take() -> io::Result<Self> {
        if checkout().starts_with(tree()) {
            return Err(io::Error::other("run this command in your own checkout"));
        }
        let lock = lock()?;
        // After the wait, so that the run checks the newest state.
        let sources = Sources::read(checkout())?;
        sources.copy_to(&tree())?;
        let build = prepare_build(&tree().join("target"), &COMPILER, BUILD_GIB_MAX)?;
        let place = match HOME.starts_with(checkout()) {
            true => ", because the user's cache cannot be written",
            false => "",
        };
        println!("{build}, in {}{place}", tree().display());
        Ok(Self {
            _lock: lock,
            sources,
        })
    }
}

fn open_lock(home: &Path) -> io::Result<File> {
    fs::create_dir_all(home.join("klamm-tests"))?;
    let mut options = File::options();
    options.read(true).append(true).create(true);
    options.open(home.join("klamm-tests/lock"))
}

fn lock() -> io::Result<File> {
    let mut lock = open_lock(&HOME)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            println!("waiting for {}", io::read_to_string(&lock)?);
            lock.lock()?;
        }
        Err(TryLockError::Error(error)) => return Err(error),
    }
    let arguments = Vec::from_iter(std::env::args().skip(1)).join(" ");
    let command = format!("cargo ci {arguments}");
    lock.set_len(0)?;
    write!(
        lock,
        "`{}` in {}, process {}",
        command.trim_end(),
        checkout().display(),
        std::process::id()
    )?;
    Ok(lock)
}

/// Discards a build that is of no use, or too large. Returns a description of what the run starts with.
fn prepare_build(target: &Path, compiler: &str, gib_max: u64) -> io::Result<&'static str> {
    let stamp = target.join("compiler");
    fs::create_dir_all(target)?;
    let mut builds = Vec::new();
    for entry in fs::read_dir(target)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() && !LASTING.iter().any(|name| entry.file_name() == *name) {
            builds.push(entry.path());
        }
    }
    let description = if builds.is_empty() {
        "cold build"
    } else if fs::read_to_string(&stamp).ok().as_deref() != Some(compiler) {
        "cold build, because the compiler has changed"
    } else if gib_of(&builds) > gib_max {
        "cold build, because the last one has grown too large"
    } else {
        return Ok("reusing the last build");
    };
    for build in builds {
        fs::remove_dir_all(build)?;
    }
    fs::write(stamp, compiler)?;
    Ok(description)
}

/// The disk space of these folders, rounded up; 0 if it cannot be measured.
fn gib_of(folders: &[PathBuf]) -> u64 {
    let mut du = Command::new("du");
    du.args(["--summarize", "--total", "--block-size=1G"]);
    let output = du.args(folders).output().map(|output| output.stdout);
    let text = String::from_utf8(output.unwrap_or_default()).unwrap_or_default();
    let total = text.lines().last().and_then(|line| line.split('\t').next());
    total.and_then(|gib| gib.parse().ok()).unwrap_or(0)
}

#[test]
fn another_compiler_or_too_much_growth_discards_the_build_but_not_the_tools() {
    let target = tempfile::TempDir::new().unwrap();
    let target = target.path();
    let is_kept = |compiler, gib_max| {
        for folder in ["debug", "test-tools"] {
            fs::create_dir_all(target.join(folder)).unwrap();
        }
        fs::write(target.join("debug/klamm"), [1; 8192]).unwrap();
        prepare_build(target, compiler, gib_max).unwrap();
        assert!(target.join("test-tools").exists());
        target.join("debug").exists()
    };
    assert_eq!(prepare_build(target, "1.95", 1).unwrap(), "cold build");
    assert!(is_kept("1.95", 1));
    assert!(!is_kept("1.96", 1));
    assert!(is_kept("1.96", 1));
    assert!(!is_kept("1.96", 0));
}
