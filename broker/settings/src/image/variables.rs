//! Translates the variables `KAFKA_*` into settings. Those that are no settings are ignored, as by Kafka.

use std::collections::BTreeMap;

use klamm_metadata::Configs;

use super::{Image, SETTINGS_FILE_OF_BITNAMI};
use crate::source::{is_of_a_service, is_of_an_image, read_text};
use crate::{BROKER_SETTINGS, SettingsError, variables};

const PREFIX: &str = "KAFKA_";
const SECRETS_DIR: &str = "etc/kafka/secrets";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// What the variables of Kafka's images say.
#[derive(Default)]
pub(crate) struct KafkaVariables {
    pub(crate) settings: Configs,
    /// The advertised listeners, if the image that they were written for derives `listeners` from them.
    pub(crate) advertised: Option<String>,
    pub(crate) ignored: Vec<String>,
}

enum Meaning {
    Setting(String),
    /// The value names a file among the secrets, whose path is this setting.
    PathOfSecret(&'static str),
    /// The same with the file's content.
    ContentOfSecret(&'static str),
    JavaOptions,
    Ignored,
    /// With the remedy.
    Unsupported(&'static str),
}

impl Meaning {
    /// `name` is without the prefix.
    fn of(name: &str, value: &str) -> Self {
        match name.strip_suffix("_FILE").unwrap_or(name) {
            // Compose passes on variables that are not set as empty ones.
            "CLIENT_USERS" | "CLIENT_PASSWORDS" | "ADVERTISED_LISTENERS" | "NODE_ID_COMMAND"
                if value.is_empty() =>
            {
                return Self::Ignored;
            }
            "TLS_CLIENT_AUTH" if value == "none" => return Self::Ignored,
            "CLIENT_USERS" | "CLIENT_PASSWORDS" => {
                return Self::Unsupported(
                    "remove it; set KLAMM_INITIAL_USERS to alice=SCRAM-SHA-512=[password=...] or to a file of such lines, and KAFKA_CFG_SASL_ENABLED_MECHANISMS to PLAIN,SCRAM-SHA-512",
                );
            }
            "CERTIFICATE_PASSWORD" | "TLS_TYPE" | "TLS_CLIENT_AUTH" | "TLS_TRUSTSTORE" => {
                return Self::Unsupported(
                    "remove it, and use KAFKA_CFG_SSL_KEYSTORE_LOCATION, KAFKA_CFG_SSL_CLIENT_AUTH and Kafka's other settings for TLS",
                );
            }
            "MOUNTED_CONF_DIR" => {
                return Self::Unsupported(
                    "remove it, and mount the settings at /bitnami/kafka/config/server.properties",
                );
            }
            _ => {}
        }
        match name {
            "SSL_KEYSTORE_FILENAME" => Self::PathOfSecret("ssl.keystore.location"),
            "SSL_TRUSTSTORE_FILENAME" => Self::PathOfSecret("ssl.truststore.location"),
            "SSL_KEY_CREDENTIALS" => Self::ContentOfSecret("ssl.key.password"),
            "SSL_KEYSTORE_CREDENTIALS" => Self::ContentOfSecret("ssl.keystore.password"),
            "SSL_TRUSTSTORE_CREDENTIALS" => Self::ContentOfSecret("ssl.truststore.password"),
            // Bitnami's aliases.
            "LOGS_DIRS" => Self::Setting("log.dirs".to_owned()),
            "SEGMENT_BYTES" => Self::Setting("log.segment.bytes".to_owned()),
            "MAX_MESSAGE_BYTES" => Self::Setting("message.max.bytes".to_owned()),
            "OPTS" if value.contains(JAAS_OPTION) => Self::JavaOptions,
            "NODE_ID_COMMAND" | "BROKER_ID_COMMAND" | "CONTROLLER_QUORUM_VOTERS_COMMAND" => {
                Self::Unsupported(
                    "Klamm runs no commands, so give the value itself, in a variable without _COMMAND",
                )
            }
            _ if name.starts_with("TLS_") && name.ends_with("_CLIENT_AUTH") => {
                Self::Unsupported("remove it, and use KAFKA_CFG_LISTENER_NAME_…_SSL_CLIENT_AUTH")
            }
            _ if is_of_a_service(name, value) || is_of_an_image(name) => Self::Ignored,
            _ => Some(setting_of(name))
                .filter(|setting| BROKER_SETTINGS.get(setting).is_some())
                .map_or(Self::Ignored, Self::Setting),
        }
    }
}

impl Image<'_> {
    pub(crate) fn kafka_variables(
        self,
        environment: &[(String, String)],
    ) -> Result<KafkaVariables, SettingsError> {
        let mut by_name: BTreeMap<_, _> = environment
            .iter()
            .filter_map(|(variable, value)| Some((variable.strip_prefix(PREFIX)?, value.as_str())))
            .collect();
        let mut found = KafkaVariables::default();
        // A variable that has had no effect so far must not take the logins out of the file.
        if self.root.join(SETTINGS_FILE_OF_BITNAMI).exists() {
            let unread = by_name.extract_if(.., |name, value| {
                matches!(Meaning::of(name, value), Meaning::Setting(_))
            });
            found
                .ignored
                .extend(unread.map(|(name, _)| format!("{PREFIX}{name}")));
        }
        // Names without CFG_ come last: they are aliases that win in Bitnami's image, and the others read only them.
        let mut ordered: Vec<_> = by_name.iter().collect();
        ordered.sort_by_key(|(name, _)| !name.starts_with(variables::BEFORE_SETTINGS_OF_BITNAMI));
        for (name, value) in ordered {
            self.translate(name, value, &mut found)?;
        }
        // Bitnami's image needs one of these, and listens on 9092 whatever it advertises.
        let is_for_bitnami = ["CFG_PROCESS_ROLES", "CFG_ZOOKEEPER_CONNECT"]
            .iter()
            .any(|name| by_name.contains_key(name));
        found.advertised = by_name
            .get("ADVERTISED_LISTENERS")
            .copied()
            .filter(|advertised| !advertised.is_empty() && !is_for_bitnami)
            .map(str::to_owned);
        check_client_auth(&by_name)?;
        if environment
            .iter()
            .any(|(variable, _)| variable == "CLUSTER_ID")
        {
            // Brokers tell a new cluster from a lost one by its id, so it has to be random.
            found.ignored.push("CLUSTER_ID".to_owned());
        }
        Ok(found)
    }

    fn translate(
        self,
        name: &str,
        value: &str,
        found: &mut KafkaVariables,
    ) -> Result<(), SettingsError> {
        let variable = format!("{PREFIX}{name}");
        let secret = self.root.join(SECRETS_DIR).join(value);
        let mut set = |setting: &str, value: &str| {
            drop(found.settings.insert(setting.to_owned(), value.to_owned()))
        };
        match Meaning::of(name, value) {
            Meaning::Setting(setting) => set(&setting, value),
            Meaning::PathOfSecret(setting) => set(setting, &secret.to_string_lossy()),
            Meaning::ContentOfSecret(setting) => {
                let text = read_text(&secret).map_err(|error| SettingsError::SecretFile {
                    setting: setting.to_owned(),
                    variable,
                    // Without the value, which may be the password by mistake.
                    reason: format!(
                        "cannot read the file with this name in /{SECRETS_DIR}: {error}"
                    ),
                })?;
                set(setting, text.trim_end_matches(['\r', '\n']));
            }
            Meaning::JavaOptions => {
                for (_, path) in value
                    .split_whitespace()
                    .filter_map(|option| option.split_once(JAAS_OPTION))
                {
                    set("klamm.jaas.path", path.trim_matches(['"', '\'', '=']));
                }
            }
            Meaning::Ignored => found.ignored.push(variable),
            Meaning::Unsupported(remedy) => {
                return Err(SettingsError::OfBitnami { variable, remedy });
            }
        }
        Ok(())
    }
}

/// In Bitnami's image, these two listeners need no double underscore.
fn setting_of(name: &str) -> String {
    let setting = variables::spelled_out(name);
    if !name.starts_with(variables::BEFORE_SETTINGS_OF_BITNAMI) {
        return setting;
    }
    setting
        .replace("listener.name.sasl.ssl.", "listener.name.sasl_ssl.")
        .replace(
            "listener.name.sasl.plaintext.",
            "listener.name.sasl_plaintext.",
        )
}

/// Bitnami's image demands certificates from clients by default, and Kafka does not.
fn check_client_auth(by_name: &BTreeMap<&str, &str>) -> Result<(), SettingsError> {
    let find = |part: &str| {
        by_name.keys().find(|name| {
            name.starts_with(variables::BEFORE_SETTINGS_OF_BITNAMI) && name.contains(part)
        })
    };
    match find("_SSL_KEYSTORE_") {
        Some(name) if find("_SSL_CLIENT_AUTH").is_none() => Err(SettingsError::OfBitnami {
            variable: format!("{PREFIX}{name}"),
            remedy: "also set KAFKA_CFG_SSL_CLIENT_AUTH, to required or none",
        }),
        _ => Ok(()),
    }
}
