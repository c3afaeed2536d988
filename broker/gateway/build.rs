//! Writes the table of the console's files, so that a new file needs no change in Rust.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "a build script reads the sources and writes to its output directory"
)]

use std::path::{Path, PathBuf};
use std::{env, fs, io};

const CONSOLE: &str = "../../console";

/// The files that are served, by their extension. Others, such as type definitions, are for tools.
const CONTENT_TYPES: [(&str, &str); 4] = [
    ("css", "text/css; charset=utf-8"),
    ("html", "text/html; charset=utf-8"),
    ("js", "text/javascript; charset=utf-8"),
    ("svg", "image/svg+xml"),
];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={CONSOLE}");
    let root = fs::canonicalize(CONSOLE)?;
    let mut files = Vec::new();
    collect(&root, &mut files)?;
    files.sort();
    let rows = files.iter().filter_map(|file| {
        let extension = file.extension()?;
        let (_, content_type) = CONTENT_TYPES
            .iter()
            .find(|(known, _)| extension == *known)?;
        let name = file.strip_prefix(&root).ok()?;
        Some(format!(
            "({name:?}, {content_type:?}, include_bytes!({file:?})),\n"
        ))
    });
    let table = format!("&[\n{}]", rows.collect::<String>());
    let out = env::var_os("OUT_DIR").expect("cargo sets it");
    fs::write(Path::new(&out).join("files.rs"), table)
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else {
            files.push(path);
        }
    }
    Ok(())
}
