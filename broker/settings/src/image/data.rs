//! Chooses the log directory, so that the records are on the volume that was mounted for them.

use std::path::{Path, PathBuf};

use klamm_metadata::Configs;

use super::Image;
use crate::source::{has_own_data, log_dirs, read_text};

const OWN_DIR: &str = "data";
/// The defaults of Kafka's images. `docker/Dockerfile` creates them, so that new volumes there can be written.
const DIRS_OF_KAFKA: [&str; 4] = [
    "var/lib/kafka/data",
    "bitnami/kafka/data",
    "tmp/kraft-combined-logs",
    "tmp/kafka-logs",
];

impl Image<'_> {
    /// Sets `log.dirs` if that is needed, and may return a warning. Not for `KLAMM_LOG_DIRS` and `--set`, which always apply.
    pub(crate) fn choose_log_dir(self, given: &mut Configs) -> Option<String> {
        if !given.contains_key("log.dirs") && !given.contains_key("log.dir") {
            given.insert(
                "log.dirs".to_owned(),
                self.default_dir().display().to_string(),
            );
            return None;
        }
        let named = log_dirs(given);
        let own = self.root.join(OWN_DIR);
        // Earlier images overrode these settings. Following them now would start an empty broker.
        if has_own_data(&own) && !named.iter().any(|dir| has_own_data(dir)) {
            given.insert("log.dirs".to_owned(), own.display().to_string());
            return Some(format!(
                "the records are in {}, which stays in use: stop the broker, and move its content to your log.dirs",
                own.display()
            ));
        }
        let volumes = self.volumes();
        let temporary = named
            .iter()
            .find(|dir| dir.is_absolute() && !is_on(&volumes, dir))?;
        Some(format!(
            "the records end with this container: mount a volume at {}",
            temporary.display()
        ))
    }

    fn default_dir(self) -> PathBuf {
        let own = self.root.join(OWN_DIR);
        if has_own_data(&own) {
            return own;
        }
        let volumes = self.volumes();
        let of_kafka = DIRS_OF_KAFKA.map(|dir| self.root.join(dir));
        // Also one with Kafka's data, which then stops the start.
        let with_data = of_kafka
            .iter()
            .find(|dir| dir.join("meta.properties").exists());
        let mounted = of_kafka.iter().find(|dir| is_on(&volumes, dir));

        with_data.or(mounted).unwrap_or(&own).clone()
    }

    /// The mount points, except those that say nothing about where records belong.
    fn volumes(self) -> Vec<PathBuf> {
        const MOUNT_POINT_FIELD: usize = 4;
        let table = read_text(&self.root.join("proc/self/mountinfo")).unwrap_or_default();
        let points = table
            .lines()
            .filter_map(|line| line.split(' ').nth(MOUNT_POINT_FIELD));
        points
            .filter(|point| !["/", "/tmp"].contains(point))
            .map(|point| {
                self.root
                    .join(point.trim_start_matches('/').replace(r"\040", " "))
            })
            .collect()
    }
}

fn is_on(volumes: &[PathBuf], dir: &Path) -> bool {
    volumes.iter().any(|volume| dir.starts_with(volume))
}
