//! The file of `--client-config`, for all commands and ports. It may be written for librdkafka or for
//! Kafka's Java tools; the result has librdkafka's names.

use std::collections::BTreeMap;
use std::path::Path;

use klamm_identity::providers;
use rdkafka::ClientConfig;
use rdkafka::error::KafkaError;
use rdkafka::types::RDKafkaConfRes;

use super::{java, stores};
use crate::error::CliError;
use crate::output::{note, printable};
use crate::{files, properties};

/// Names and values of client properties.
pub(super) type Properties = BTreeMap<String, String>;

/// Prefixes of the properties of other programs, which often share a file with Kafka's client.
const FOREIGN_PREFIXES: [&str; 2] = ["confluent.", "zookeeper."];
/// Prefixes of the properties for a schema registry.
const REGISTRY_PREFIXES: [&str; 3] = ["schema.registry.", "basic.auth.", "bearer.auth."];
const PROVIDERS: &str = "config.providers";
/// The properties that name a file with certificates or keys.
const LOCATIONS: [&str; 5] = [
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.key.location",
    "ssl.keystore.location",
    "ssl.truststore.location",
];

/// See the [module](self).
#[derive(Default)]
pub(crate) struct ClientFile {
    pub(crate) properties: Properties,
    /// Why the login cannot be used. As in Java, that matters only to connections that need one.
    login_error: Option<String>,
    /// Why the keystore or the truststore cannot be used. That matters only to connections with TLS.
    tls_error: Option<String>,
}

/// The client that the properties are read for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Librdkafka,
    /// Takes the `sasl.*` properties as they are.
    Mirror,
    /// Takes the registry's properties, too.
    Registry,
}

impl ClientFile {
    /// Reads the file, if there is one.
    pub(crate) fn read(path: Option<&Path>) -> Result<Self, CliError> {
        path.map_or(Ok(Self::default()), |path| {
            Self::parse(&files::read_text(path)?, path, Purpose::Librdkafka)
        })
    }

    /// Like [`read`](Self::read), but leaves the `sasl.*` properties as they are. They are meant for the client of
    /// mirrors, which supports more mechanisms than librdkafka.
    pub(crate) fn read_with_login(path: Option<&Path>) -> Result<Self, CliError> {
        path.map_or(Ok(Self::default()), |path| {
            Self::parse(&files::read_text(path)?, path, Purpose::Mirror)
        })
    }

    /// Reads the file for a schema registry's client. `schema.registry.ssl.*` replaces the same parts of `ssl.*`.
    pub(crate) fn read_for_registry(
        path: Option<&Path>,
        overrides: &[(String, String)],
    ) -> Result<Self, CliError> {
        let mut file = path.map_or(Ok(Self::default()), |path| {
            Self::parse(&files::read_text(path)?, path, Purpose::Registry)
        })?;
        file.properties.extend(overrides.iter().cloned());
        let own_tls = file.properties.iter().filter_map(|(key, value)| {
            let name = key.strip_prefix("schema.registry.ssl.")?;
            Some((format!("ssl.{name}"), value.clone()))
        });
        let mut own_tls: Properties = own_tls.collect();
        if let Err(error) = stores::convert(&mut own_tls) {
            file.tls_error = Some(format!("schema.registry.ssl.*: {error}"));
        }
        // Otherwise Kafka's `ssl.ca.pem` would win over the registry's `ssl.ca.location`.
        for part in ["ssl.ca.", "ssl.key.", "ssl.certificate."] {
            if own_tls.keys().any(|key| key.starts_with(part)) {
                file.properties.retain(|key, _| !key.starts_with(part));
            }
        }
        file.properties.extend(own_tls);
        Ok(file)
    }

    /// The value of a property, unless it is empty.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.properties
            .get(key)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    fn parse(text: &str, path: &Path, purpose: Purpose) -> Result<Self, CliError> {
        let with_path = |why: String| format!("{}: {why}", path.display());
        let note_ignored =
            |key: &str, why| note(&with_path(format!("{} is ignored: {why}", printable(key))));

        // 1. Choose the syntax. A backslash is an escape for Java, but an ordinary character for librdkafka.
        let lines = klamm_properties::parse(text)
            .unwrap_or_default()
            .into_iter();
        let java_properties: Properties = lines.map(|(key, value, _)| (key, value)).collect();
        let is_java = java::is_java(text, &java_properties);
        let mut properties = match is_java {
            true => java_properties,
            false => properties::parse(text, path)?.into_iter().collect(),
        };

        // 2. Drop the properties that this client does not have. Their references need not be resolvable.
        properties.retain(|key, value| {
            if purpose == Purpose::Mirror && key.starts_with("sasl.") {
                return true;
            }
            if is_for_registry(key) {
                return purpose == Purpose::Registry;
            }
            let is_foreign = FOREIGN_PREFIXES
                .iter()
                .any(|prefix| key.starts_with(prefix));
            if is_foreign || (is_java && java::is_ignored(key, value)) {
                return false;
            }
            let is_known = java::is_converted(key)
                || try_property(key, "") != RDKafkaConfRes::RD_KAFKA_CONF_UNKNOWN;
            if !is_known {
                note_ignored(key, "this client has no such property");
            }
            is_known
        });

        // 3. Resolve references such as `${file:...}`, before the values are checked.
        if properties.contains_key(PROVIDERS) {
            let resolved = providers::resolve(&properties, &environment(), stores::read_store);
            properties = resolved.map_err(|error| CliError::Usage(with_path(error.to_string())))?;
        }
        properties.retain(|key, _| !key.starts_with(PROVIDERS));

        // 4. Drop the values that only Java accepts, except for security settings.
        if is_java {
            properties.retain(|key, value| {
                *value = value.trim().to_owned();
                let is_security = ["security.", "sasl.", "ssl."]
                    .iter()
                    .any(|prefix| key.starts_with(prefix));
                let is_usable = is_security
                    || is_for_registry(key)
                    || try_property(key, value) == RDKafkaConfRes::RD_KAFKA_CONF_OK;
                if !is_usable {
                    note_ignored(key, "this client does not accept its value");
                }
                is_usable
            });
        }

        // 5. Find certificates and keys that were stored with this file.
        for key in LOCATIONS {
            if let Some(location) = properties.get_mut(key)
                && let Some(beside) = found_beside(path, location)
            {
                *location = beside;
            }
        }

        // 6. Convert Java's login and stores.
        let login_error = match purpose {
            Purpose::Librdkafka | Purpose::Registry => java::convert_login(&mut properties).err(),
            Purpose::Mirror => None,
        };
        Ok(Self {
            login_error: login_error.map(with_path),
            tls_error: stores::convert(&mut properties).err().map(with_path),
            properties,
        })
    }

    /// Fails if the file has a login that cannot be used.
    pub(crate) fn check_login(&self) -> Result<(), CliError> {
        match &self.login_error {
            Some(error) => Err(CliError::Usage(error.clone())),
            None => Ok(()),
        }
    }

    /// Fails if the file has a keystore or truststore that cannot be used.
    pub(crate) fn check_tls(&self) -> Result<(), CliError> {
        match &self.tls_error {
            Some(error) => Err(CliError::Usage(error.clone())),
            None => Ok(()),
        }
    }

    /// Why parts of the file cannot be used.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &String> {
        self.login_error.iter().chain(&self.tls_error)
    }
}

pub(super) fn is_for_registry(key: &str) -> bool {
    REGISTRY_PREFIXES
        .iter()
        .any(|prefix| key.starts_with(prefix))
}

/// The path of `location` in the folder of `client_file`, if it exists only there. Other clients look only in the
/// current folder, so that comes first.
fn found_beside(client_file: &Path, location: &str) -> Option<String> {
    let beside = client_file.parent()?.join(location);
    let is_only_beside = !Path::new(location).exists() && beside.is_file();
    is_only_beside.then(|| beside.display().to_string())
}

/// Asks librdkafka whether it knows a property and accepts the value.
fn try_property(key: &str, value: &str) -> RDKafkaConfRes {
    match ClientConfig::new().set(key, value).create_native_config() {
        Ok(_) => RDKafkaConfRes::RD_KAFKA_CONF_OK,
        Err(KafkaError::ClientConfig(result, ..)) => result,
        Err(_) => RDKafkaConfRes::RD_KAFKA_CONF_INVALID,
    }
}

/// The variables for `EnvVarConfigProvider`.
fn environment() -> Vec<(String, String)> {
    let variables = std::env::vars_os();
    let texts = variables
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    texts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOGIN: &str =
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required";

    fn parse(text: &str) -> ClientFile {
        ClientFile::parse(text, Path::new("file"), Purpose::Librdkafka)
            .unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn properties_get_the_names_of_librdkafka() {
        let check = |text: &str, expected: &[&str]| {
            let file = parse(text);
            assert_eq!(file.errors().next(), None);
            let found = file
                .properties
                .iter()
                .map(|(key, value)| format!("{key}={value}"));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{text}");
        };
        check(
            &format!(
                "{LOGIN} \\\n  password = 'a b;c' username=\"ä \\\\\"\" ; \nsecurity.protocol=SSL \t"
            ),
            &[
                "sasl.password=a b;c",
                "sasl.username=ä \"",
                "security.protocol=SSL",
            ],
        );
        check(
            "default.api.timeout.ms=1\nssl.cipher.suites=TLS_AES_128_GCM_SHA256\nssl.endpoint.identification.algorithm= ",
            &["ssl.endpoint.identification.algorithm=none"],
        );
        check(
            "max.poll.records=1\nauto.offset.reset=by_duration:PT1H\nacks=all",
            &["acks=all"],
        );
        check("bootstrap.servers=a\\:1", &["bootstrap.servers=a:1"]);
        check(
            "sasl.password=a\\b\nbasic.auth.user.info=a:b\nmy.own=1",
            &["sasl.password=a\\b"],
        );
    }

    #[test]
    fn a_part_that_cannot_be_used_is_an_error_only_where_it_is_needed() {
        let check = |text: &str, is_login: bool, expected: &str| {
            let file = parse(text);
            let (broken, intact) = match is_login {
                true => (file.check_login(), file.check_tls()),
                false => (file.check_tls(), file.check_login()),
            };
            assert!(intact.is_ok(), "{text}");
            let why = broken.expect_err(text).to_string();
            assert!(why.contains(expected) && !why.contains("secret"), "{why}");
        };
        check(
            &format!("{LOGIN} username=a password=secret"),
            true,
            "needs an option or ;",
        );
        check(&format!("{LOGIN} password=secret;"), true, "username");
        check(
            &format!("{LOGIN} username=a password=secret tokenauth=true;"),
            true,
            "delegation tokens",
        );
        check(
            "sasl.jaas.config=a.Krb5LoginModule required;",
            true,
            "Krb5LoginModule is not supported",
        );
        check(
            "ssl.truststore.location=/no/such/file",
            false,
            "/no/such/file",
        );
        check("ssl.keystore.key=secret", false, "needs its certificate");
    }
}
