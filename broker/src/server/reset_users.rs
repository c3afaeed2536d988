//! Recovers from a lockout: the file `reset-users` in a log directory sets passwords, and is then deleted.
//!
//! The file grants no new rights: anyone who can write to a log directory can change all data. A setting
//! would need a restart, and would set the passwords again at each start.

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller::requests;
use klamm_data_plane::entropy;
use klamm_data_plane::peer::Request;
use klamm_identity::initial_users;
use klamm_identity::scram::credential;
use klamm_identity::secret::Secret;
use klamm_metadata::MetadataRecord;
use klamm_model::ScramMechanism;

use crate::broker::Broker;

const FILE: &str = "reset-users";
/// How often to look for the file.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A password from the file, with the metadata record that sets it.
struct NewPassword {
    user: String,
    mechanism: ScramMechanism,
    record: MetadataRecord,
}

/// Polls the log directories for the file. Returns at once if no listener uses SASL.
pub(super) async fn watch(broker: Rc<Broker>) {
    let config = broker.shard.config();
    if config
        .listeners
        .iter()
        .all(|listener| listener.security.sasl.is_none())
    {
        return;
    }
    let files: Vec<_> = config
        .identity
        .log_dirs
        .iter()
        .map(|dir| dir.join(FILE))
        .collect();
    let mut last_error = None;
    loop {
        let files = files.clone();
        let found = broker
            .shard
            .background
            .run(move || files.into_iter().find(|file| file.exists()));
        let error = match found.await {
            Some(file) => apply(&broker, &file).await.err().map(|error| (file, error)),
            None => None,
        };
        if let Some((file, error)) = error.as_ref().filter(|_| error != last_error) {
            tracing::error!(file = %file.display(), error, "cannot reset the users in the file");
        }
        last_error = error;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Sets the passwords, and then deletes the file. After an error the file stays, and the next poll retries.
async fn apply(broker: &Broker, file: &Path) -> Result<(), String> {
    let background = &broker.shard.background;
    let path = file.to_owned();
    let passwords = background.run(move || read(&path)).await?;
    for NewPassword {
        user,
        mechanism,
        record,
    } in &passwords
    {
        let result = requests::ask(&broker.controller, Request::Register(record.clone())).await;
        result.map_err(|refusal| refusal.reason)?;
        tracing::warn!(user, mechanism = mechanism.name(), file = %file.display(), "a password was reset");
        for other in ScramMechanism::ALL {
            let is_reset = passwords
                .iter()
                .any(|password| password.user == *user && password.mechanism == other);
            if !is_reset
                && broker
                    .shard
                    .image()
                    .users()
                    .credential(user, other)
                    .is_some()
            {
                tracing::warn!(
                    user,
                    mechanism = other.name(),
                    "the user's other password is still valid, also for PLAIN"
                );
            }
        }
    }
    let path = file.to_owned();
    let removed = background.run(move || remove(path)).await;
    removed
        .map_err(|error| format!("the passwords are set, but the file cannot be deleted: {error}"))
}

fn read(file: &Path) -> Result<Vec<NewPassword>, String> {
    let text = klamm_settings::read_text(file).map_err(|error| error.to_string())?;
    let users =
        initial_users::parse(Secret::new(text).expose()).map_err(|error| error.to_string())?;
    if users.is_empty() {
        return Err("it contains no user".to_owned());
    }
    if users.iter().any(|user| user.name.starts_with("User:")) {
        return Err("write the names without `User:`".to_owned());
    }
    let passwords = users.into_iter().map(|user| {
        let record = MetadataRecord::ScramCredential {
            credential: Some(user.credential(credential::salt(entropy::random_bytes()))),
            user: user.name.clone(),
            mechanism: user.mechanism,
        };
        NewPassword {
            user: user.name,
            mechanism: user.mechanism,
            record,
        }
    });
    Ok(passwords.collect())
}

#[expect(
    clippy::disallowed_methods,
    reason = "the file is an operator's, not data"
)]
fn remove(file: PathBuf) -> io::Result<()> {
    std::fs::remove_file(file)
}
