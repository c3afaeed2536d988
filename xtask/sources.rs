//! The source files of a checkout: copies them to a folder with a lasting build, and hashes them.
//!
//! Cargo judges sources by their modification times. It therefore compiles a fresh clone again, and can take an older
//! checkout for already built. In a copy, a file gets a new time exactly when its content changes.
#![forbid(unsafe_code)]
#![expect(clippy::disallowed_methods, reason = "it reads and writes files")]

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The entries at the top of a checkout or a copy that are not sources.
const NOT_SOURCES: [&str; 2] = [".git", "target"];

/// The files of a checkout at one moment.
pub struct Sources {
    /// By their paths below the checkout.
    files: BTreeMap<PathBuf, SourceFile>,
    /// Git's folder for the checkout; `None` if it is not a repository.
    repository: Option<String>,
}

struct SourceFile {
    content: Content,
    hash: u64,
}

#[derive(Hash, PartialEq, Eq)]
enum Content {
    File { bytes: Vec<u8>, is_executable: bool },
    Link(PathBuf),
}

impl Sources {
    /// Reads the tracked and the new files, but not those that Git ignores. Without a repository, reads all files.
    pub fn read(checkout: &Path) -> io::Result<Self> {
        let repository = match checkout.join(".git").exists() {
            true => git(checkout, "rev-parse --absolute-git-dir"),
            false => None,
        };
        let listing = repository
            .as_ref()
            .and_then(|_| git(checkout, "ls-files -z --cached --others --exclude-standard"));
        let paths = match listing {
            Some(listing) => listing.split_terminator('\0').map(PathBuf::from).collect(),
            None => files_below(checkout, Path::new(""))?,
        };
        let mut files = BTreeMap::new();
        for path in paths {
            // Git also lists deleted files until the deletion is committed.
            if let Some(content) = Content::read(&checkout.join(&path))? {
                let hash = hash_of((&path, &content));
                files.insert(path, SourceFile { content, hash });
            }
        }
        Ok(Self { files, repository })
    }

    /// Makes `copy` equal to these sources, apart from its folder `target`.
    ///
    /// Nothing is remembered between calls, so the next one repairs a copy that was interrupted.
    pub fn copy_to(&self, copy: &Path) -> io::Result<()> {
        fs::create_dir_all(copy)?;
        // Delete first, because a file may have become a folder, or a folder a file.
        for path in files_below(copy, Path::new(""))? {
            if !self.files.contains_key(&path) {
                remove_with_empty_folders(copy, &path)?;
            }
        }
        for (path, file) in &self.files {
            let path = copy.join(path);
            if Content::read(&path)?.as_ref() != Some(&file.content) {
                file.content.write(&path)?;
            }
        }
        // Some tests call Git.
        let pointer = copy.join(".git");
        match &self.repository {
            Some(repository) => fs::write(pointer, format!("gitdir: {repository}\n")),
            None => remove_if_present(&pointer),
        }
    }

    /// A hash of the paths and contents of the selected files.
    pub fn hash(&self, is_selected: impl Fn(&Path) -> bool) -> u64 {
        let selected = self.files.iter().filter(|(path, _)| is_selected(path));
        hash_of(Vec::from_iter(selected.map(|(_, file)| file.hash)))
    }
}

/// A hash that is the same in every run with one version of Rust.
pub fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The output of a Git command whose arguments are separated by spaces; `None` if it fails.
pub fn git(checkout: &Path, arguments: &str) -> Option<String> {
    let mut command = Command::new("git");
    command.args(arguments.split(' ')).current_dir(checkout);
    let output = command.output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim_end().to_owned())
}

impl Content {
    /// `None` if there is neither a file nor a link.
    fn read(path: &Path) -> io::Result<Option<Self>> {
        let Ok(metadata) = fs::symlink_metadata(path) else {
            return Ok(None);
        };
        if metadata.is_symlink() {
            return Ok(Some(Self::Link(fs::read_link(path)?)));
        }
        if !metadata.is_file() {
            return Ok(None);
        }
        Ok(Some(Self::File {
            bytes: fs::read(path)?,
            is_executable: metadata.permissions().mode() & 0o100 != 0,
        }))
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        // An interrupted copy can have left an empty folder here. A link must be replaced, not followed.
        fs::remove_dir_all(path).or_else(|_| remove_if_present(path))?;
        fs::create_dir_all(path.parent().expect("a file lies in a folder"))?;
        match self {
            Self::Link(target) => symlink(target, path),
            Self::File {
                bytes,
                is_executable,
            } => {
                fs::write(path, bytes)?;
                let mode = if *is_executable { 0o755 } else { 0o644 };
                fs::set_permissions(path, Permissions::from_mode(mode))
            }
        }
    }
}

/// The files and links in a folder of `root`, with their paths below `root`.
fn files_below(root: &Path, folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if NOT_SOURCES.iter().any(|name| path == Path::new(name)) {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => paths.extend(files_below(root, &path)?),
            false => paths.push(path),
        }
    }
    Ok(paths)
}

fn remove_with_empty_folders(root: &Path, path: &Path) -> io::Result<()> {
    fs::remove_file(root.join(path))?;
    for folder in path.ancestors().skip(1) {
        if folder == Path::new("") || fs::remove_dir(root.join(folder)).is_err() {
            break;
        }
    }
    Ok(())
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use tempfile::TempDir;

    use super::*;

    /// A checkout and its copy.
    struct Bed {
        checkout: TempDir,
        copy: TempDir,
    }

    impl Bed {
        /// Copies a checkout in which each of these files contains its path. All files of the copy then look old.
        fn with(paths: &[&str]) -> Self {
            let bed = Self {
                checkout: TempDir::new().unwrap(),
                copy: TempDir::new().unwrap(),
            };
            for path in paths {
                write(&bed.checkout, path, path);
            }
            bed.update();
            for path in paths {
                make_old(&bed.copy, path);
            }
            bed
        }

        /// Updates the copy, and checks that it equals the checkout.
        fn update(&self) {
            let sources = Sources::read(self.checkout.path()).unwrap();
            sources.copy_to(self.copy.path()).unwrap();
            assert_eq!(hash_of_all(&self.copy), hash_of_all(&self.checkout));
        }

        fn looks_old(&self, path: &str) -> bool {
            let metadata = fs::metadata(self.copy.path().join(path)).unwrap();
            metadata.modified().unwrap() == SystemTime::UNIX_EPOCH
        }
    }

    fn write(folder: &TempDir, path: &str, text: &str) {
        let path = folder.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn make_old(folder: &TempDir, path: &str) {
        let file = File::open(folder.path().join(path)).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }

    fn hash_of_all(folder: &TempDir) -> u64 {
        Sources::read(folder.path()).unwrap().hash(|_| true)
    }

    #[test]
    fn only_a_changed_file_gets_a_new_time_even_if_the_change_looks_older() {
        let bed = Bed::with(&["a.rs", "b.rs"]);
        let before = hash_of_all(&bed.checkout);
        write(&bed.checkout, "a.rs", "x.rs");
        make_old(&bed.checkout, "a.rs");
        assert_ne!(hash_of_all(&bed.checkout), before);
        bed.update();
        assert!(!bed.looks_old("a.rs"));
        assert!(bed.looks_old("b.rs"));
    }

    #[test]
    fn deleted_files_disappear_and_the_build_stays() {
        let bed = Bed::with(&["a.rs", "gone/deep/b.rs", "folder/c.rs"]);
        write(&bed.copy, "target/debug/klamm", "built");
        fs::remove_dir_all(bed.checkout.path().join("gone")).unwrap();
        fs::remove_dir_all(bed.checkout.path().join("folder")).unwrap();
        write(&bed.checkout, "folder", "now a file");
        bed.update();
        assert!(!bed.copy.path().join("gone").exists());
        assert!(bed.copy.path().join("target/debug/klamm").exists());
    }

    #[test]
    fn a_copy_that_was_killed_halfway_is_repaired() {
        let bed = Bed::with(&["cut.rs", "missing.rs", "was_a_folder", "whole.rs"]);
        write(&bed.copy, "cut.rs", "cu");
        fs::remove_file(bed.copy.path().join("missing.rs")).unwrap();
        fs::remove_file(bed.copy.path().join("was_a_folder")).unwrap();
        fs::create_dir(bed.copy.path().join("was_a_folder")).unwrap();
        bed.update();
        assert!(bed.looks_old("whole.rs"));
    }

    #[test]
    fn modes_and_links_are_copied() {
        let bed = Bed::with(&["script", "link"]);
        let script = bed.checkout.path().join("script");
        fs::set_permissions(script, Permissions::from_mode(0o755)).unwrap();
        fs::remove_file(bed.checkout.path().join("link")).unwrap();
        symlink("script", bed.checkout.path().join("link")).unwrap();
        bed.update();
        let script = fs::metadata(bed.copy.path().join("script")).unwrap();
        assert_eq!(script.permissions().mode() & 0o777, 0o755);
        let target = fs::read_link(bed.copy.path().join("link")).unwrap();
        assert_eq!(target, Path::new("script"));
    }

    #[test]
    fn ignored_files_are_left_out_and_git_works_in_the_copy() {
        let bed = Bed::with(&[]);
        git(bed.checkout.path(), "init --quiet").expect("Git is installed");
        write(&bed.checkout, ".gitignore", "ignored\n");
        write(&bed.checkout, "ignored", "");
        bed.update();
        assert!(!bed.copy.path().join("ignored").exists());
        let listing = git(bed.copy.path(), "ls-files --others");
        assert_eq!(listing.as_deref(), Some(".gitignore"));
    }
}
