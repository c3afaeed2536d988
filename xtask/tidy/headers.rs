//! How source files begin, and that every lint exception has a reason.

use crate::layers::is_pure;
use crate::tree::{SourceFile, assert_none, files};
use crate::workspace::members;

/// The folder that may contain unsafe code: it maps files and calls the operating system.
const UNSAFE_FOLDER: &str = "storage/src/";
/// The other modules with unsafe code: they call librdkafka and the allocator, or count a simulated broker's heap.
const UNSAFE_MODULES: [&str; 3] = [
    "cli/src/native",
    "broker/src/allocator.rs",
    "tests/simulation/heap.rs",
];
/// The roots of their crates cannot forbid unsafe code; the workspace's lints deny it there.
const UNSAFE_MODULE_ROOTS: [&str; 2] = ["cli/src/lib.rs", "broker/src/main.rs"];

#[test]
fn unsafe_code_is_forbidden_outside_its_places() {
    let sources = files(&[".rs"]);
    let mut findings = Vec::new();
    for path in members().iter().flat_map(|member| &member.crate_roots) {
        let root = sources.iter().find(|file| file.path == *path);
        let forbids = root.is_some_and(|file| file.text.contains("#![forbid(unsafe_code)]"));
        let may = path.starts_with(UNSAFE_FOLDER) || UNSAFE_MODULE_ROOTS.contains(&path.as_str());
        if !forbids && !may {
            findings.push(format!("{path} does not contain #![forbid(unsafe_code)]"));
        }
    }
    for file in sources.iter().filter(|file| {
        let mut places = UNSAFE_MODULES.iter().chain([&UNSAFE_FOLDER]);
        !places.any(|place| file.path.starts_with(place))
    }) {
        for (line_index, attribute) in exceptions(&file.text) {
            if attribute.contains("unsafe_code") {
                findings.push(format!("{} {attribute}", file.at(line_index)));
            }
        }
    }
    assert_none(
        &findings,
        "unsafe code lives in named modules of storage, and where librdkafka or an allocator is called",
    );
}

#[test]
fn every_file_begins_with_a_module_comment() {
    let findings: Vec<_> = files(&[".rs"])
        .iter()
        // `foo/tests.rs` contains the tests of `foo.rs`.
        .filter(|file| !file.path.ends_with("/tests.rs") && !file.text.starts_with("//!"))
        .map(|file| file.at(0))
        .collect();
    assert_none(
        &findings,
        "a file begins with `//!`: purpose, limits, invariants",
    );
}

#[test]
fn no_module_file_is_called_mod_rs() {
    let findings: Vec<_> = files(&["mod.rs"])
        .into_iter()
        .filter(|file| file.path.ends_with("/mod.rs"))
        .map(|file| file.path)
        .collect();
    assert_none(&findings, "`foo.rs` and `foo/bar.rs`, never `foo/mod.rs`");
}

#[test]
fn every_lint_exception_has_a_reason() {
    let mut findings = Vec::new();
    for file in files(&[".rs"]).iter().filter(|file| !is_this_folder(file)) {
        for (line_index, attribute) in exceptions(&file.text) {
            if !attribute.contains("reason =") {
                findings.push(format!("{} {attribute}", file.at(line_index)));
            }
        }
    }
    assert_none(
        &findings,
        "`expect(lint, reason = \"…\")`, so that one search prints every edge",
    );
}

#[test]
fn pure_crates_have_no_edge_files() {
    let mut findings = Vec::new();
    for file in files(&[".rs"]) {
        // Tables are pure, too, but their crate links the interface of object stores.
        if !is_pure(&file.path) && !file.path.starts_with("tiering/table/") {
            continue;
        }
        // Tests of a pure crate may use a hash set or read their test data.
        let shipped = file.text.split("#[cfg(test)]").next().unwrap_or_default();
        let is_test = file.path.contains("/tests/") || file.path.ends_with("/tests.rs");
        for (line_index, attribute) in exceptions(shipped) {
            if !is_test && attribute.contains("clippy::disallowed") {
                findings.push(format!("{} {attribute}", file.at(line_index)));
            }
        }
    }
    assert_none(
        &findings,
        "only edge files use the clock, disk, network, threads and randomness",
    );
}

/// Returns the attributes that disable a lint, each with the index of its first line.
fn exceptions(text: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for opening in ["[expect(", "[allow("] {
        for (start, _) in text.match_indices(opening) {
            let before = &text[..start];
            let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
            // Ignore attributes that a comment or string mentions.
            if !matches!(before[line_start..].trim(), "#" | "#!") {
                continue;
            }
            let end = text[start..]
                .find(")]")
                .map_or(text.len(), |length| start + length + 2);
            let attribute = text[start..end]
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ");
            found.push((before.matches('\n').count(), attribute));
        }
    }
    found
}

fn is_this_folder(file: &SourceFile) -> bool {
    file.path.starts_with("xtask/tidy/")
}

#[test]
fn an_exception_can_span_several_lines() {
    let text = "//! x\n#![expect(\n    clippy::a,\n    reason = \"b\"\n)]\n// #[allow(c)]\n";
    assert_eq!(
        exceptions(text),
        [(1, "[expect( clippy::a, reason = \"b\" )]".to_owned())]
    );
}
