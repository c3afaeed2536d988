//! Skips a test if the machine lacks something that the test needs.
//!
//! Skipping is a panic that the runner of `tests/process` recognises. Elsewhere, and on threads that
//! a test has started, it is a failure.

use std::cell::RefCell;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

thread_local! {
    static SKIP_REASON: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Ends the test, which counts as skipped. The reason says how to enable it.
pub fn skip(reason: &str) -> ! {
    SKIP_REASON.set(Some(reason.to_owned()));
    panic!("{reason}");
}

/// The reason for skipping the test on this thread, if it was skipped.
pub fn skip_reason() -> Option<String> {
    SKIP_REASON.with_borrow(Clone::clone)
}

/// Whether the test on this thread has failed, so that its logs and files are of interest.
pub fn is_failing() -> bool {
    std::thread::panicking() && skip_reason().is_none()
}

/// The path of a program on `PATH`.
pub fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut files = std::env::split_paths(&path).map(|folder| folder.join(name));
    files.find(|file| file.is_file())
}

/// Skips the test unless the program is on `PATH`.
pub fn program(name: &str) {
    if find(name).is_none() {
        skip(&format!(
            "needs `{name}`: install it, or run `cargo ci --install` as root"
        ));
    }
}

/// Skips the test unless it runs as root.
pub fn root() {
    if !rustix::process::geteuid().is_root() {
        skip("needs root: run the same command as root");
    }
}

/// Skips the test unless `unshare --map-root-user` gives the right to mount.
pub fn user_namespaces() {
    static ARE_ALLOWED: LazyLock<bool> = LazyLock::new(|| {
        let mut unshare = Command::new("unshare");
        unshare.args("--net --mount --map-root-user mount -t tmpfs tmpfs /tmp".split(' '));
        unshare.output().is_ok_and(|output| output.status.success())
    });
    program("unshare");
    if !*ARE_ALLOWED {
        skip("needs user namespaces: allow them, or run the same command as root");
    }
}

/// Skips the test unless `strace` may attach to a process that it has not started.
pub fn tracing() {
    program("strace");
    let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope");
    if scope.is_ok_and(|scope| scope.trim() != "0") {
        root();
    }
}
