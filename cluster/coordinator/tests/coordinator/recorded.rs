//! Runs scripts, and compares their output with the recorded one.
//!
//! A script consists of blocks. Each block has a few commands, `---`, and the output up to an empty
//! line. `UPDATE_SCRIPTS=1` records the output again.
#![expect(
    clippy::disallowed_methods,
    reason = "scripts are files, and recording is asked for"
)]

use std::path::Path;

/// Checks all scripts in a folder of this crate. `start` begins a session, and `perform` executes
/// one command in it and returns the lines to show.
pub(crate) fn check_scripts<S>(
    folder: &str,
    start: impl Fn() -> S,
    perform: impl Fn(&mut S, &str) -> Vec<String>,
) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let update = std::env::var("UPDATE_SCRIPTS").is_ok();
    let mut count = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            continue;
        }
        eprintln!("{}", path.display());
        let recorded = std::fs::read_to_string(&path).unwrap();
        let mut session = start();
        let actual = run(&recorded, |command| perform(&mut session, command));
        if update {
            std::fs::write(&path, actual).unwrap();
        } else {
            assert_eq!(recorded, actual, "{}", path.display());
        }
        count += 1;
    }
    assert!(count > 0, "there are scripts");
}

/// The script with its current output.
fn run(script: &str, mut perform: impl FnMut(&str) -> Vec<String>) -> String {
    let blocks = script.trim_end().split("\n\n").map(|block| {
        let commands = block.split("\n---").next().unwrap_or(block);
        let mut output = Vec::new();
        for command in commands.lines().filter(|line| !line.starts_with('#')) {
            output.extend(perform(command));
        }
        if output.is_empty() && !commands.lines().any(|line| !line.starts_with('#')) {
            commands.to_owned()
        } else {
            let output = output.join("\n");
            format!(
                "{commands}\n---\n{}",
                if output.is_empty() {
                    "(nothing)"
                } else {
                    &output
                }
            )
        }
    });
    blocks.collect::<Vec<_>>().join("\n\n") + "\n"
}
