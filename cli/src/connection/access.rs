//! Converts client properties for the Kafka client of mirrors, which takes values instead of files.

use std::path::Path;

use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use klamm_identity::jaas::Module;

use super::file::Properties;
use crate::error::CliError;
use crate::files;

pub(crate) fn convert(properties: &Properties) -> Result<(SourceAccess, SourceSecrets), CliError> {
    let get = |key: &str| non_empty(properties, key);
    let servers = get("bootstrap.servers")
        .ok_or_else(|| CliError::Usage("name the other cluster with --from".to_owned()))?;
    let addresses = servers
        .split(',')
        .map(|address| address.trim().rsplit("://").next().unwrap_or_default());
    let mut access = SourceAccess {
        bootstrap: addresses
            .filter(|address| !address.is_empty())
            .map(str::to_owned)
            .collect(),
        ..SourceAccess::default()
    };
    let mut secrets = SourceSecrets::default();
    let protocol = get("security.protocol")
        .unwrap_or_else(|| "plaintext".to_owned())
        .to_lowercase();
    if !["plaintext", "ssl", "sasl_plaintext", "sasl_ssl"].contains(&protocol.as_str()) {
        return Err(CliError::Usage(
            "security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".to_owned(),
        ));
    }
    if protocol.ends_with("ssl") {
        add_tls(properties, &mut access, &mut secrets)?;
    }
    if protocol.starts_with("sasl") {
        add_login(properties, &mut access, &mut secrets).map_err(CliError::Usage)?;
    }
    Ok((access, secrets))
}

fn non_empty(properties: &Properties, key: &str) -> Option<String> {
    properties
        .get(key)
        .filter(|value| !value.is_empty())
        .cloned()
}

fn add_tls(
    properties: &Properties,
    access: &mut SourceAccess,
    secrets: &mut SourceSecrets,
) -> Result<(), CliError> {
    let get = |key: &str| non_empty(properties, key);
    let pem = |name: &str| match (
        get(&format!("ssl.{name}.pem")),
        get(&format!("ssl.{name}.location")),
    ) {
        (None, Some(path)) => files::read_text(Path::new(&path)).map(Some),
        (text, _) => Ok(text),
    };
    if get("ssl.keystore.location").is_some() {
        return Err(CliError::Usage(
            "the keystore's encryption is not supported: convert it to PEM".to_owned(),
        ));
    }
    access.tls = true;
    // `access` is not secret, but a certificate may share its file with the private key. Take only the certificates.
    access.trusted = pem("ca")?.map(|text| certificates_in(&text));
    access.certificate = pem("certificate")?.map(|text| certificates_in(&text));
    access.accepts_any_host =
        get("ssl.endpoint.identification.algorithm").is_some_and(|name| name == "none");
    secrets.key = pem("key")?;
    secrets.key_password = get("ssl.key.password");
    Ok(())
}

fn certificates_in(pem: &str) -> String {
    const END: &str = "-----END CERTIFICATE-----";
    let blocks = pem
        .split_inclusive(END)
        .filter(|block| block.ends_with(END));
    blocks
        .filter_map(|block| {
            Some(format!(
                "{}\n",
                &block[block.rfind("-----BEGIN CERTIFICATE-----")?..]
            ))
        })
        .collect()
}

fn add_login(
    properties: &Properties,
    access: &mut SourceAccess,
    secrets: &mut SourceSecrets,
) -> Result<(), String> {
    let jaas = properties
        .get("sasl.jaas.config")
        .filter(|config| !config.is_empty());
    let module = jaas
        .map(|config| Module::parse(config))
        .transpose()
        .map_err(|error| format!("sasl.jaas.config: {error}"))?;
    let options = module.map(|module| module.options).unwrap_or_default();
    let first_value = |keys: &[&str]| {
        keys.iter()
            .find_map(|key| options.get(*key).or(properties.get(*key)))
            .cloned()
    };
    let mechanism = first_value(&["sasl.mechanism", "sasl.mechanisms"])
        .ok_or("sasl.mechanism is missing")?
        .to_uppercase();
    let uses_msk_handler = first_value(&["sasl.login.callback.handler.class"])
        .is_some_and(|class| class.starts_with("software.amazon.msk."));
    let mechanism = if uses_msk_handler {
        "AWS_MSK_IAM".to_owned()
    } else {
        mechanism
    };
    (access.user, secrets.password) = match mechanism.as_str() {
        "OAUTHBEARER" => (
            first_value(&[
                "sasl.oauthbearer.client.credentials.client.id",
                "clientId",
                "sasl.oauthbearer.client.id",
            ]),
            first_value(&[
                "sasl.oauthbearer.client.credentials.client.secret",
                "clientSecret",
                "sasl.oauthbearer.client.secret",
            ]),
        ),
        "AWS_MSK_IAM" if first_value(&["awsRoleArn", "awsProfileName"]).is_some() => {
            return Err(
                "mirrors assume no roles and read no profiles: give awsAccessKeyId and \
                awsSecretAccessKey, or use the brokers' own role"
                    .to_owned(),
            );
        }
        "AWS_MSK_IAM" => (
            first_value(&["awsAccessKeyId"]),
            first_value(&["awsSecretAccessKey"]),
        ),
        _ => (
            first_value(&["username", "sasl.username"]),
            first_value(&["password", "sasl.password"]),
        ),
    };
    access.is_delegation_token =
        first_value(&["tokenauth"]).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    access.token_url = first_value(&["sasl.oauthbearer.token.endpoint.url"]);
    access.scope = first_value(&["sasl.oauthbearer.scope", "scope"]);
    access.mechanism = Some(mechanism);
    access.region = first_value(&["awsRegion"]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(pairs: &[(&str, &str)]) -> (SourceAccess, SourceSecrets) {
        let pairs = [
            ("bootstrap.servers", "SASL_SSL://a:1, b:2"),
            ("security.protocol", "SASL_SSL"),
        ]
        .iter()
        .chain(pairs);
        convert(
            &pairs
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        )
        .unwrap()
    }

    #[test]
    fn logins_of_java_and_librdkafka_give_the_same_values() {
        let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId=\"id\" clientSecret=\"s\" scope=\"all\";";
        let common = [
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.oauthbearer.token.endpoint.url", "https://t"),
        ];
        let of_librdkafka = [
            ("sasl.oauthbearer.client.id", "id"),
            ("sasl.oauthbearer.client.secret", "s"),
            ("sasl.oauthbearer.scope", "all"),
        ];
        let (access, secrets) = converted(&[&common[..], &[("sasl.jaas.config", module)]].concat());
        assert_eq!(
            (access.user.as_deref(), secrets.password.as_deref()),
            (Some("id"), Some("s"))
        );
        assert_eq!(access.bootstrap, ["a:1", "b:2"]);
        assert_eq!(
            (access, secrets),
            converted(&[&common[..], &of_librdkafka].concat())
        );
    }

    #[test]
    fn a_key_in_the_file_of_a_certificate_stays_secret() {
        let certificate = "-----BEGIN CERTIFICATE-----\nYQ==\n-----END CERTIFICATE-----\n";
        let both =
            format!("-----BEGIN PRIVATE KEY-----\nYg==\n-----END PRIVATE KEY-----\n{certificate}");
        let (access, _) = converted(&[
            ("sasl.mechanism", "PLAIN"),
            ("ssl.certificate.pem", &both),
            ("ssl.key.pem", &both),
        ]);
        assert_eq!(access.certificate.as_deref(), Some(certificate));
    }
}
