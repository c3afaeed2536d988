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
        let wanted = self.wanted_dirs(given, &mounts);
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

    /// Where the settings and the mounts say that the records belong.
    fn wanted_dirs(self, given: &Configs, mounts: &Mounts) -> Vec<PathBuf> {
        let default = self.default_dir(mounts);
        if !given.contains_key("log.dirs") && !given.contains_key("log.dir") {
            return vec![default];
        }
        let named: Vec<_> = log_dirs(given)
            .into_iter()
            .map(|dir| self.usable_part_of(dir))
            .collect();
        // Many files mount a volume at Kafka's default, and name a directory in /tmp.
        let is_usable = has_own_data(&default) || is_empty_and_writable(&default);
        match default != self.root.join(OWN_DIR) && is_usable && is_better(&default, &named, mounts)
        {
            true => vec![default],
            false => named,
        }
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
        // A folder at /tmp is often for scripts. A new volume there gets the image's directories.
        let tmp = self.root.join("tmp");
        let tmp_is_for_records =
            |dir: &Path| !own_is_mounted && (dir.is_dir() || is_empty_and_writable(&tmp));
        let mounted = of_kafka
            .iter()
            .filter(|dir| mounts.medium_of(dir) >= Medium::Temporary.max(own_medium))
            .filter(|dir| !dir.starts_with(&tmp) || tmp_is_for_records(dir))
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
        // Compose files for Kafka also mount other things there.
        return Ok(is_better(own, wanted, mounts) && is_empty_and_writable(own));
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

/// Whether `dir` keeps records longer than each of the others, and these have none yet.
fn is_better(dir: &Path, others: &[PathBuf], mounts: &Mounts) -> bool {
    others
        .iter()
        .all(|other| mounts.medium_of(other) < mounts.medium_of(dir) && !is_in_use(other))
}

/// By Klamm or by Kafka.
fn is_in_use(dir: &Path) -> bool {
    has_own_data(dir) || dir.join("meta.properties").exists()
}

fn joined(dirs: &[PathBuf]) -> String {
    let names: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
    names.join(",")
}
