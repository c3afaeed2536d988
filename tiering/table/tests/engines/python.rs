//! Runs Python programs with the packages of `requirements.txt`: the engine with its extension for
//! buckets, and AWS' description of its API.

use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

/// Runs a program with arguments and returns the lines of its output.
pub(crate) fn python(program: &str, arguments: &[&str]) -> Vec<String> {
    static PYTHON: LazyLock<String> = LazyLock::new(install);
    let mut command = Command::new(PYTHON.trim_end());
    let output = run(command.args(["-c", program]).args(arguments));
    output.lines().map(str::to_owned).collect()
}

fn install() -> String {
    // Packages at different depths include this file.
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .find(|folder| folder.join("Cargo.lock").exists());
    run(Command::new("python3")
        .current_dir(root.unwrap())
        .arg("tests/runner")
        .arg("tiering/table/tests/engines/requirements.txt"))
}

/// Runs a command, which must succeed, and returns its output.
pub(crate) fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}\n{errors}");
    String::from_utf8(output.stdout).unwrap()
}
