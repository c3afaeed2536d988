//! A copy of the sources in which a guard can be removed.

use std::fs;
use std::path::{Path, PathBuf};

use klamm_xtask::Sources;

use crate::guards::Guard;

/// The copy's folder is below `target`. It is kept, so that the next run need not build everything.
pub(crate) struct Tree {
    root: PathBuf,
}

impl Tree {
    /// Copies all tracked and all new files of the workspace. It does not write files that are
    /// already equal, so that Cargo does not rebuild them.
    pub(crate) fn copy() -> Self {
        let root = workspace().join("target/mutations/sources");
        let sources = Sources::read(&workspace()).expect("the sources can be read");
        sources.copy_to(&root).expect("target can be written");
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
        fs::write(&path, mutated).expect("target can be written");
        let result = act(self);
        fs::write(&path, whole).expect("target can be written");
        result
    }
}

/// The root of the workspace.
pub(crate) fn workspace() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = manifest_dir.parent();
    root.expect("tests/ lies inside the workspace").to_owned()
}
