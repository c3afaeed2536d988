//! Finds the marks in the sources, and lists those that no run has reached. A mark is a log statement of any level.

use std::collections::BTreeSet;
use std::path::Path;

use crate::program::root;

/// The folders with the code of a broker.
const FOLDERS: [&str; 4] = ["broker", "cluster", "storage", "tiering"];
const MACROS: [&str; 5] = ["trace!(", "debug!(", "info!(", "warn!(", "error!("];

/// The beginnings of the paths that no simulation can run, each with the reason.
const NOT_SIMULATED: &[(&str, &[&str])] = &[
    (
        "the start and the end of a real process",
        &[
            "broker/src/cli.rs",
            "broker/src/server.rs",
            "broker/src/server/limits.rs",
            "broker/src/server/open_files.rs",
            "broker/src/server/reset_users.rs",
            "broker/src/server/stop.rs",
            "broker/src/server/systemd.rs",
            "broker/settings/",
        ],
    ),
    (
        "real sockets",
        &[
            "broker/src/server/admin_port.rs",
            "broker/src/server/device_ports.rs",
            "broker/src/server/http_ports.rs",
            "broker/gateway/",
            "broker/ingest/src/server.rs",
            "broker/ingest/src/upload/spool.rs",
        ],
    ),
    (
        "TLS",
        &[
            "broker/src/server/certificates.rs",
            "broker/data-plane/src/peer/encryption.rs",
        ],
    ),
    (
        "other processes",
        &["broker/supervisor/src/push/process.rs"],
    ),
];

struct Mark {
    /// `file:line`
    place: String,
    message: String,
}

pub(crate) fn print_unreached(reached: &BTreeSet<String>) -> Result<(), String> {
    let mut marks = Vec::new();
    for folder in FOLDERS {
        collect(Path::new(folder), &mut marks)
            .map_err(|error| format!("{folder} cannot be read: {error}"))?;
    }
    let is_below =
        |mark: &Mark, paths: &[&str]| paths.iter().any(|path| mark.place.starts_with(path));
    let is_simulated = |mark: &&Mark| {
        NOT_SIMULATED
            .iter()
            .all(|(_, paths)| !is_below(mark, paths))
    };
    println!("\nmarks that no seed has reached:");
    for mark in marks
        .iter()
        .filter(is_simulated)
        .filter(|mark| !reached.contains(&mark.place))
    {
        println!("    {} {}", mark.place, mark.message);
    }
    for (reason, paths) in NOT_SIMULATED {
        let count = marks.iter().filter(|mark| is_below(mark, paths)).count();
        println!("    and {count} that need {reason}");
    }
    let simulated = marks.iter().filter(is_simulated).count();
    let count = marks
        .iter()
        .filter(|mark| reached.contains(&mark.place))
        .count();
    println!(
        "\n{count} marks reached: {} % of the {simulated} in simulated code, {} % of all {}",
        100 * count / simulated,
        100 * count / marks.len(),
        marks.len()
    );
    Ok(())
}

fn collect(folder: &Path, marks: &mut Vec<Mark>) -> std::io::Result<()> {
    let entries = std::fs::read_dir(root().join(folder))?;
    let names: BTreeSet<_> = entries
        .map(|entry| Ok(entry?.file_name()))
        .collect::<std::io::Result<_>>()?;
    for name in names
        .iter()
        .filter(|name| *name != "tests" && *name != "tests.rs")
    {
        let path = folder.join(name);
        if root().join(&path).is_dir() {
            collect(&path, marks)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            marks.extend(marks_in(
                &path,
                &std::fs::read_to_string(root().join(&path))?,
            ));
        }
    }
    Ok(())
}

fn marks_in(path: &Path, source: &str) -> Vec<Mark> {
    let source = source
        .split("\n#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let lines = Vec::from_iter(source.lines());
    let is_statement = |line: &str| {
        let has_macro = |name| {
            line.split_once(name)
                .is_some_and(|(before, _)| !before.ends_with('_'))
        };
        MACROS.into_iter().any(has_macro) && !line.trim_start().starts_with("//")
    };
    let statements = (0..lines.len()).filter(|index| is_statement(lines[*index]));
    let marks = statements.map(|index| {
        // The message is the first text with several words.
        let mut texts = lines[index..]
            .iter()
            .flat_map(|line| line.split('"').skip(1).step_by(2));
        Mark {
            place: format!("{}:{}", path.display(), index + 1),
            message: texts
                .find(|text| text.contains([' ', '{']))
                .unwrap_or_default()
                .to_owned(),
        }
    });
    marks.collect()
}

#[test]
fn a_mark_is_at_the_first_line_of_its_statement() {
    let source = "// info!(\"a comment\")\ntracing::warn!(\n    kind = \"x\",\n    \"it is late\"\n);\ncompile_error!(\"no mark\");";
    let marks = marks_in(Path::new("a.rs"), source);
    let marks = Vec::from_iter(
        marks
            .iter()
            .map(|mark| format!("{} {}", mark.place, mark.message)),
    );
    assert_eq!(marks, ["a.rs:2 it is late"]);
}
