//! The files of the source tree, read as text.

use std::path::{Path, PathBuf};

/// One text file of the repository.
pub(crate) struct SourceFile {
    /// Path relative to the root, with `/`.
    pub(crate) path: String,
    pub(crate) text: String,
}

impl SourceFile {
    /// Returns `path:line`, which editors and terminals can open.
    pub(crate) fn at(&self, line_index: usize) -> String {
        format!("{}:{}", self.path, line_index + 1)
    }

    pub(crate) fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    pub(crate) fn is_markdown(&self) -> bool {
        self.path.ends_with(".md")
    }
}

/// The root of the workspace.
pub(crate) fn root() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest_dir
        .parent()
        .expect("xtask/ lies inside the workspace")
        .to_owned()
}

/// Returns all files with one of these endings that are tracked or new in git, sorted by path.
pub(crate) fn files(endings: &[&str]) -> Vec<SourceFile> {
    let listing = klamm_xtask::git(&root(), "ls-files -z --cached --others --exclude-standard");
    let listing = listing.expect("git is installed, for the sources came with it");
    let mut paths: Vec<_> = listing.split_terminator('\0').collect();
    paths.sort_unstable();
    paths.dedup();
    paths
        .into_iter()
        .filter(|path| endings.iter().any(|ending| path.ends_with(ending)))
        // Git also lists deleted files until the deletion is committed.
        .filter_map(|path| {
            let text = std::fs::read_to_string(root().join(path)).ok()?;
            Some(SourceFile {
                path: path.to_owned(),
                text,
            })
        })
        .collect()
}

/// Fails if there are findings, and prints them below the rule that they break.
pub(crate) fn assert_none(findings: &[String], rule: &str) {
    assert!(findings.is_empty(), "{rule}\n  {}", findings.join("\n  "));
}
