//! `klamm.initial.users`: the first users of a new cluster, or the file that contains them.

use std::path::{Path, PathBuf};

use klamm_identity::initial_users::{InitialUser, InvalidUser, parse};
use klamm_identity::secret::Secret;

use crate::source::read_text;

/// Where the first users of a new cluster are. Read only when one is founded, so the file can be
/// deleted afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InitialUsers {
    /// In a file.
    File(PathBuf),
    /// In the setting itself.
    Inline(Secret),
}

/// Why the first users cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum InitialUsersError {
    /// The file cannot be read.
    #[error(
        "cannot read the first users of the new cluster: {error} klamm.initial.users={}",
        shown(path)
    )]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        error: std::io::Error,
    },
    /// A line is malformed.
    #[error("klamm.initial.users contains an invalid user: {0}")]
    Invalid(#[from] InvalidUser),
    /// There is no line with a user. Nobody could log in, and filling the file later would not help.
    #[error("klamm.initial.users contains no user: add one, or remove the setting")]
    Empty,
}

/// A value that does not look like a path may be a user and a password in another format, such as `alice:secret`.
fn shown(path: &Path) -> String {
    let text = path.display().to_string();
    let is_usual = |letter: char| letter.is_alphanumeric() || "/._-".contains(letter);
    match path.is_absolute() || text.chars().all(is_usual) {
        true => text,
        false => "[hidden]; expected a file, or a user such as alice=SCRAM-SHA-512=[password=...]"
            .to_owned(),
    }
}

impl InitialUsers {
    /// A value with `=` contains the users, any other one is a path.
    pub(crate) fn new(value: String) -> Self {
        match value.contains('=') {
            true => Self::Inline(Secret::new(value)),
            false => Self::File(value.into()),
        }
    }

    /// Reads the users. May wait for a disk.
    ///
    /// # Errors
    /// The file cannot be read, a line is malformed, or there is no user.
    pub fn read(&self) -> Result<Vec<InitialUser>, InitialUsersError> {
        let users = match self {
            Self::Inline(users) => parse(users.expose())?,
            Self::File(path) => {
                let users = read_text(path).map_err(|error| InitialUsersError::Unreadable {
                    path: path.clone(),
                    error,
                })?;
                parse(Secret::new(users).expose())?
            }
        };
        match users.is_empty() {
            true => Err(InitialUsersError::Empty),
            false => Ok(users),
        }
    }
}
