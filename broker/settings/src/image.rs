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
use crate::listeners::Endpoint;

/// Only the image sets this variable, to `/`. All paths of this module are below its value.
pub(crate) const ROOT_VARIABLE: &str = "KLAMM_IMAGE_ROOT";

/// Where Kafka's images look for a mounted settings file.
const SETTINGS_FILES: [&str; 5] = [
    "mnt/shared/config/server.properties",
    SETTINGS_FILE_OF_BITNAMI,
    "opt/bitnami/kafka/config/server.properties",
    "opt/kafka/config/server.properties",
    "etc/kafka/docker/server.properties",
];
/// Kafka's images read these only through a custom `command`, which users remove when they switch to Klamm.
const SETTINGS_FILES_OF_COMMANDS: [&str; 5] = [
    "opt/kafka/config/kraft/server.properties",
    "opt/bitnami/kafka/config/kraft/server.properties",
    "bitnami/kafka/config/kraft/server.properties",
    "etc/kafka/kraft/server.properties",
    "etc/kafka/server.properties",
];
/// With this file, Bitnami's image takes no settings from variables.
const SETTINGS_FILE_OF_BITNAMI: &str = "bitnami/kafka/config/server.properties";
const JAAS_FILES: [&str; 2] = [
    "bitnami/kafka/config/kafka_jaas.conf",
    "opt/bitnami/kafka/config/kafka_jaas.conf",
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

    pub(crate) fn settings_file(self, environment: &[(String, String)]) -> Option<PathBuf> {
        let is_set_up_by_variables = environment.iter().any(|(name, _)| {
            name.starts_with("KAFKA_")
                && (name.ends_with("_PROCESS_ROLES") || name.ends_with("_ZOOKEEPER_CONNECT"))
        });
        match self.first_existing(&SETTINGS_FILES) {
            None if !is_set_up_by_variables => self.first_existing(&SETTINGS_FILES_OF_COMMANDS),
            file => file,
        }
    }

    /// `of_kafka` is the value of `advertised.listeners` from which Kafka's image would derive its listeners.
    pub(crate) fn add_defaults(self, given: &mut Configs, of_kafka: Option<&str>) {
        let advertised = given.get("advertised.listeners").map(String::as_str);
        let listeners = match of_kafka {
            Some(text) if of_kafka == advertised => on_all_addresses(text),
            _ => LISTENERS.to_owned(),
        };
        given.entry("listeners".to_owned()).or_insert(listeners);
        if let Some(file) = self.first_existing(&JAAS_FILES) {
            given
                .entry("klamm.jaas.path".to_owned())
                .or_insert_with(|| file.display().to_string());
        }
    }

    fn first_existing(self, files: &[&str]) -> Option<PathBuf> {
        // A folder that cannot be read may have one. Starting without it could open a secured broker.
        files
            .iter()
            .map(|file| self.root.join(file))
            .find(|file| file.try_exists().unwrap_or(true))
    }
}

/// The default of `listeners` in the images of Apache and Confluent.
fn on_all_addresses(advertised: &str) -> String {
    let listeners = advertised
        .split(',')
        .map(|text| match Endpoint::parse(text) {
            Some(Endpoint { name, port, .. }) => format!("{name}://0.0.0.0:{port}"),
            None => text.to_owned(),
        });
    listeners.collect::<Vec<_>>().join(",")
}
