//! A copy of the sources in which a guard can be removed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::guards::Guard;

/// The copy's folder is below `target`. It is kept, so that the next run need not build everything.
pub(crate) struct Tree {
    root: PathBuf,
}

impl Tree {
    /// Copies all tracked and all new files of the workspace. It does not write files that are
    /// already equal, so that Cargo does not rebuild them.
    pub(crate) fn copy() -> Self {
        let sources = workspace();
        let root = sources.join("target/mutations/sources");
        let known = Command::new("git")
            .args([
                "ls-files",
                "-z",
                "--cached",
                "--others",
                "--exclude-standard",
            ])
            .current_dir(&sources)
            .output()
            .expect("git is needed");
        assert!(known.status.success(), "git lists the sources");
        let names = String::from_utf8(known.stdout).expect("names are UTF-8");
        for name in names.split_terminator('\0') {
            let Ok(content) = fs::read(sources.join(name)) else {
                // Deleted, but not committed yet.
                continue;
            };
            let copy = root.join(name);
            if fs::read(&copy).ok().as_ref() != Some(&content) {
                write(&copy, &content);
            }
        }
        Self { root }
    }

    /// Root folder of the copy.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Calls `act` while the guard is missing.
    pub(crate) fn without<T>(&self, guard: &Guard, act: impl FnOnce(&Self) -> T) -> T {
        let path = self.root.join(guard.file);
        let whole = fs::read_to_string(&path).expect("the guard's file exists");
        let mutated = guard.left_out_of(&whole);
        write(&path, mutated.as_bytes());
        let result = act(self);
        write(&path, whole.as_bytes());
        result
    }
}

/// The root of the workspace.
pub(crate) fn workspace() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = manifest_dir.parent();
    root.expect("tests/ lies inside the workspace").to_owned()
}

fn write(path: &Path, content: &[u8]) {
    let directory = path.parent().expect("a file lies in a directory");
    fs::create_dir_all(directory).expect("target can be written");
    fs::write(path, content).expect("target can be written");
}
