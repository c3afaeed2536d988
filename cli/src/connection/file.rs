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

/// How the names of other programs begin, which often share a file with Kafka's client.
const OF_OTHER_PROGRAMS: [&str; 5] = [
    "schema.registry.",
    "basic.auth.",
    "bearer.auth.",
    "confluent.",
    "zookeeper.",
];
const PROVIDERS: &str = "config.providers";

/// See the [module](self).
#[derive(Default)]
pub(crate) struct ClientFile {
    pub(crate) properties: Properties,
    /// Why the login cannot be used. As in Java, that matters only to connections that need one.
    login_error: Option<String>,
    /// The same for the keystore and the truststore.
    tls_error: Option<String>,
}

impl ClientFile {
    /// Reads the file, if there is one.
    pub(crate) fn read(path: Option<&Path>) -> Result<Self, CliError> {
        path.map_or(Ok(Self::default()), |path| {
            Self::parse(&files::read_text(path)?, path)
        })
    }

    /// Like [`read`](Self::read), but leaves the properties of the login as they are. A broker will use
    /// them, which has more mechanisms than this client.
    pub(crate) fn read_with_login(path: Option<&Path>) -> Result<Self, CliError> {
        path.map_or(Ok(Self::default()), |path| {
            Self::parse_with(&files::read_text(path)?, path, true)
        })
    }

    fn parse(text: &str, path: &Path) -> Result<Self, CliError> {
        Self::parse_with(text, path, false)
    }

    fn parse_with(text: &str, path: &Path, keeps_login: bool) -> Result<Self, CliError> {
        let named = |why: String| format!("{}: {why}", path.display());
        let lines = klamm_properties::parse(text)
            .unwrap_or_default()
            .into_iter();
        let of_java: Properties = lines.map(|(key, value, _)| (key, value)).collect();
        let is_java = java::is_java(text, &of_java);
        let mut properties = match is_java {
            true => of_java,
            false => properties::parse(text, path)?.into_iter().collect(),
        };
        let leave_out =
            |key: &str, why| note(&named(format!("{} is ignored: {why}", printable(key))));
        properties.retain(|key, value| {
            if keeps_login && key.starts_with("sasl.") {
                return true;
            }
            let is_foreign = OF_OTHER_PROGRAMS.iter().any(|start| key.starts_with(start));
            if is_foreign || (is_java && java::is_ignored(key, value)) {
                return false;
            }
            let is_known = java::is_converted(key)
                || try_property(key, "") != RDKafkaConfRes::RD_KAFKA_CONF_UNKNOWN;
            if !is_known {
                leave_out(key, "this client has no such property");
            }
            is_known
        });
        if properties.contains_key(PROVIDERS) {
            let resolved = providers::resolve(&properties, &environment(), stores::read_store);
            properties = resolved.map_err(|error| CliError::Usage(named(error.to_string())))?;
        }
        properties.retain(|key, _| !key.starts_with(PROVIDERS));
        if is_java {
            properties.retain(|key, value| {
                *value = value.trim().to_owned();
                let is_security = ["security.", "sasl.", "ssl."]
                    .iter()
                    .any(|start| key.starts_with(start));
                let is_usable =
                    is_security || try_property(key, value) == RDKafkaConfRes::RD_KAFKA_CONF_OK;
                if !is_usable {
                    leave_out(key, "this client does not accept its value");
                }
                is_usable
            });
        }
        Ok(Self {
            login_error: (!keeps_login)
                .then(|| java::convert_login(&mut properties).err())
                .flatten()
                .map(named),
            tls_error: stores::convert(&mut properties).err().map(named),
            properties,
        })
    }

    /// Fails if the connection needs a part of the file that cannot be used.
    pub(crate) fn require(&self, login: bool, tls: bool) -> Result<(), CliError> {
        let login = self.login_error.iter().filter(|_| login);
        match login.chain(self.tls_error.iter().filter(|_| tls)).next() {
            Some(error) => Err(CliError::Usage(error.clone())),
            None => Ok(()),
        }
    }

    /// Why parts of the file cannot be used.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &String> {
        self.login_error.iter().chain(&self.tls_error)
    }
}

/// What librdkafka says to a property.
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
        ClientFile::parse(text, Path::new("file")).unwrap_or_else(|error| panic!("{error}"))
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
            assert!(file.require(!is_login, is_login).is_ok(), "{text}");
            let why = file
                .require(is_login, !is_login)
                .expect_err(text)
                .to_string();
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
