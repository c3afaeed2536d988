//! The settings with which tests and benchmarks start a broker.

use std::fmt::Display;
use std::path::Path;
use std::process::Command;

use crate::process::supervised;

/// Opens the schema registry on a free port. The brokers of tests have no such port otherwise.
pub const REGISTRY: (&str, &str) = ("klamm.registry.listeners", "127.0.0.1:0");

/// Whether a binary has the setting in [`REGISTRY`]. Earlier releases refuse to start with it.
pub fn has_registry(binary: &Path) -> bool {
    let page = supervised(binary).arg("settings").output();
    page.is_ok_and(|page| {
        String::from_utf8_lossy(&page.stdout).contains("`klamm.registry.listeners`")
    })
}

/// Names and values. A later value overrides an earlier one of the same name.
#[derive(Clone, Debug, Default)]
pub struct Settings(Vec<(String, String)>);

impl Settings {
    /// A broker with these listeners and its data in one directory.
    pub fn new(listeners: &str, data: &Path) -> Self {
        let mut settings = Self::default();
        settings.set("listeners", listeners);
        settings.set("log.dirs", data.display());
        settings
    }

    pub fn set(&mut self, name: &str, value: impl Display) {
        self.0.push((name.to_owned(), value.to_string()));
    }

    pub fn extend(&mut self, settings: &[(impl AsRef<str>, impl Display)]) {
        for (name, value) in settings {
            self.set(name.as_ref(), value);
        }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().rfind(|(own, _)| own == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Makes a Klamm broker a member of the cluster of these seed brokers.
    pub fn join(&mut self, peer_address: impl Display, seeds: &str) {
        self.set("klamm.peer.listener", peer_address);
        self.set("klamm.seed.brokers", seeds);
        self.set("default.replication.factor", 3);
    }

    /// Adds the settings to the arguments of `klamm serve`.
    pub fn add_to(&self, command: &mut Command) {
        for (name, value) in &self.0 {
            command.arg("--set").arg(format!("{name}={value}"));
        }
    }

    /// The settings as a properties file.
    pub fn to_properties(&self) -> String {
        let lines = self.0.iter();
        lines
            .map(|(name, value)| [name, "=", value, "\n"].concat())
            .collect()
    }
}
