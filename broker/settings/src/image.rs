//! What a broker reads in the container image, which stands in for the images of Apache Kafka, Confluent and Bitnami.
//!
//! Later sources win: the image's defaults, the settings file, `KAFKA_*`, `KLAMM_*`, the command line.

mod data;
mod mounts;
mod network;
mod variables;

use std::path::{Path, PathBuf};

use klamm_metadata::Configs;

pub(crate) use self::network::UnnamedContainer;
pub(crate) use self::variables::KafkaVariables;

/// Only the image sets this variable, to `/`. All paths of this module are below its value.
pub(crate) const ROOT_VARIABLE: &str = "KLAMM_IMAGE_ROOT";

/// Where Kafka's images look for a mounted settings file.
const SETTINGS_FILES: [&str; 5] = [
    "mnt/shared/config/server.properties",
    "bitnami/kafka/config/server.properties",
    "opt/bitnami/kafka/config/server.properties",
    "opt/kafka/config/server.properties",
    "etc/kafka/docker/server.properties",
];
const LISTENERS: &str = "PLAINTEXT://0.0.0.0:9092";

/// The file system of the image in which this process runs.
#[derive(Clone, Copy)]
pub(crate) struct Image<'a> {
    root: &'a Path,
}

impl<'a> Image<'a> {
    /// `None` outside the image.
    pub(crate) fn of(environment: &'a [(String, String)]) -> Option<Self> {
        let (_, root) = environment
            .iter()
            .find(|(name, value)| name == ROOT_VARIABLE && !value.is_empty())?;
        Some(Self {
            root: Path::new(root),
        })
    }

    pub(crate) fn settings_file(self) -> Option<PathBuf> {
        // A folder that cannot be read may have one. Starting without it could open a secured broker.
        SETTINGS_FILES
            .into_iter()
            .map(|file| self.root.join(file))
            .find(|file| file.try_exists().unwrap_or(true))
    }

    pub(crate) fn add_default_listener(given: &mut Configs) {
        given
            .entry("listeners".to_owned())
            .or_insert_with(|| LISTENERS.to_owned());
    }
}
