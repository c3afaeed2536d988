//! Chooses the log directory, so that the records are on the volume that was mounted for them.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use klamm_metadata::Configs;

use super::Image;
use super::mounts::{Medium, Mounts};
use crate::SettingsError;
use crate::source::{has_own_data, is_empty_and_writable, log_dirs};

const OWN_DIR: &str = "data";
/// The defaults of Kafka's images. `docker/Dockerfile` creates them, so that new volumes there can be written.
const DIRS_OF_KAFKA: [&str; 4] = [
    "var/lib/kafka/data",
    "bitnami/kafka/data",
    "tmp/kraft-combined-logs",
    "tmp/kafka-logs",
];

impl Image<'_> {
    /// Sets `log.dirs`, and may return a warning. Not for `KLAMM_LOG_DIRS` and `--set`, which always apply.
    pub(crate) fn choose_log_dir(
        self,
        given: &mut Configs,
    ) -> Result<Option<String>, SettingsError> {
        let mounts = self.mounts();
        let own = self.root.join(OWN_DIR);
        let wanted: Vec<_> = match given.contains_key("log.dirs") || given.contains_key("log.dir") {
            true => log_dirs(given)
                .into_iter()
                .map(|dir| self.usable_part_of(dir))
                .collect(),
            false => vec![self.default_dir(&mounts)],
        };
        let list = joined(&wanted);
        if uses_own_dir_instead(&own, &wanted, &mounts)? {
            given.insert("log.dirs".to_owned(), own.display().to_string());
            return Ok(Some(format!(
                "the records are in {}: to have them in {list}, mount a volume there, and move them while the broker is stopped",
                own.display()
            )));
        }
        given.insert("log.dirs".to_owned(), list);
        let temporary = wanted
            .iter()
            .find(|dir| **dir != own && mounts.medium_of(dir) == Medium::Container);
        Ok(temporary.map(|dir| {
            format!(
                "the records end with this container: mount a volume at {}",
                dir.display()
            )
        }))
    }

    /// A new volume at `/var/lib/kafka` gets the image's empty folder `data`, and a new log directory has to be empty.
    fn usable_part_of(self, dir: &Path) -> PathBuf {
        let inner = dir.join("data");
        let is_of_image = DIRS_OF_KAFKA
            .iter()
            .any(|known| self.root.join(known) == inner);
        match is_of_image && inner.is_dir() && !is_in_use(dir) {
            true => inner,
            false => dir.to_owned(),
        }
    }

    fn default_dir(self, mounts: &Mounts) -> PathBuf {
        let own = self.root.join(OWN_DIR);
        let own_medium = mounts.medium_of(&own);
        let own_is_mounted = own_medium >= Medium::Temporary;
        if own_is_mounted && has_own_data(&own) {
            return own;
        }
        let of_kafka = DIRS_OF_KAFKA.map(|dir| self.root.join(dir));
        // Also one with Kafka's data, which then stops the start.
        let in_use = of_kafka.iter().find(|dir| is_in_use(dir));
        let mounted = of_kafka
            .iter()
            .filter(|dir| mounts.medium_of(dir) >= Medium::Temporary.max(own_medium))
            .filter(|dir| !(own_is_mounted && dir.starts_with(self.root.join("tmp"))))
            .min_by_key(|dir| Reverse(mounts.medium_of(dir)));
        in_use.or(mounted).unwrap_or(&own).clone()
    }
}

/// Whether the image's own volume has the records already, or would keep them longer than the wanted directories.
fn uses_own_dir_instead(
    own: &Path,
    wanted: &[PathBuf],
    mounts: &Mounts,
) -> Result<bool, SettingsError> {
    if wanted.iter().any(|dir| dir == own || has_own_data(dir)) {
        return Ok(false);
    }
    if !is_in_use(own) {
        let is_better = wanted
            .iter()
            .all(|dir| mounts.medium_of(dir) < mounts.medium_of(own) && !is_in_use(dir));
        // Compose files for Kafka also mount other things there.
        return Ok(is_better && is_empty_and_writable(own));
    }
    // Changing to the new volume would start an empty broker, and staying would lose records that the user believes safe.
    if mounts.medium_of(own) == Medium::AnonymousVolume
        && let Some(volume) = wanted
            .iter()
            .find(|dir| mounts.medium_of(dir) == Medium::Volume)
    {
        return Err(SettingsError::RecordsBesideVolume(volume.clone()));
    }
    Ok(true)
}

/// By Klamm or by Kafka.
fn is_in_use(dir: &Path) -> bool {
    has_own_data(dir) || dir.join("meta.properties").exists()
}

fn joined(dirs: &[PathBuf]) -> String {
    let names: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
    names.join(",")
}
