//! The login and the TLS settings of the HTTP client. They come from the same librdkafka properties as those for
//! Kafka's protocol.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use klamm_identity::secret::Secret;
use klamm_identity::stores::{KeySource, StoreError, TrustSource};
use klamm_identity::tls::{ClientTls, ClientTlsError};
use rustls::ClientConfig;
use rustls::time_provider::DefaultTimeProvider;
use ureq::http::Uri;

use crate::connection::read_store;
use crate::error::CliError;
use crate::files;

/// The properties of the client. If a name occurs twice, the last one counts.
#[derive(Clone)]
pub(super) struct Properties(pub(super) Vec<(String, String)>);

impl Properties {
    fn get(&self, name: &str) -> Option<&str> {
        let mut pairs = self.0.iter().rev();
        let (_, value) = pairs.find(|(key, _)| key == name)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    /// The `Authorization` header for a request to this URL; `None` without a user. Passwords are
    /// never sent where others could read them.
    pub(super) fn authorization(&self, url: &str) -> Option<String> {
        let user = self.get("sasl.username")?;
        let password = self.get("sasl.password")?;
        let pair = BASE64_STANDARD.encode(format!("{user}:{password}"));
        is_private(url).then(|| format!("Basic {pair}"))
    }

    /// The certificates to trust, and the client's own.
    pub(super) fn tls(&self) -> Result<ClientConfig, CliError> {
        let own = self.pem("ssl.key")?.zip(self.pem("ssl.certificate")?);
        // librdkafka ignores the password of a key that has none.
        let is_encrypted = own
            .as_ref()
            .is_some_and(|(key, _)| key.expose().contains("ENCRYPTED"));
        let key_password = self.get("ssl.key.password").filter(|_| is_encrypted);
        let host_check = self.get("ssl.endpoint.identification.algorithm");
        let tls = ClientTls {
            truststore: self.pem("ssl.ca")?.map(TrustSource::Inline),
            keystore: own.map(|(key, chain)| KeySource::Inline(key, chain)),
            key_password: key_password.map(|password| Secret::new(password.to_owned())),
            accepts_any_host: host_check.is_some_and(|check| check.eq_ignore_ascii_case("none")),
        };
        let system = || rustls_native_certs::load_native_certs().certs;
        tls.build(read_store, system, Arc::new(DefaultTimeProvider))
            .map_err(|error| {
                CliError::Usage(match error {
                    ClientTlsError::Store(StoreError::Inline { setting, error }) => {
                        match setting.contains("trust") {
                            true => format!("ssl.ca.location: {error}"),
                            false => format!("ssl.key.location: {error}"),
                        }
                    }
                    error => format!("ssl.key.location: {error}"),
                })
            })
    }

    /// PEM text in the property `name.pem`, or in the file that `name.location` names.
    fn pem(&self, name: &str) -> Result<Option<Secret>, CliError> {
        if let Some(text) = self.get(&format!("{name}.pem")) {
            return Ok(Some(Secret::new(text.to_owned())));
        }
        let file = self.get(&format!("{name}.location"));
        // librdkafka's word for the system's certificates.
        let file = file.filter(|file| *file != "probe");
        file.map(|file| files::read_text(Path::new(file)).map(Secret::new))
            .transpose()
    }
}

/// Whether nobody else can read a request to this URL: it is encrypted, or stays on this machine.
pub(crate) fn is_private(url: &str) -> bool {
    let Ok(url) = url.parse::<Uri>() else {
        return false;
    };
    let host = url.host().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    url.scheme_str() == Some("https")
        || host.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        let pairs = pairs.iter();
        Properties(
            pairs
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        )
    }

    #[test]
    fn passwords_are_sent_only_where_nobody_else_can_read_them() {
        let user = ("sasl.username", "alice");
        let login = properties(&[user, ("sasl.password", "old"), ("sasl.password", "secret")]);
        let expected = Some("Basic YWxpY2U6c2VjcmV0");
        for url in [
            "https://broker1:9644/archive",
            "http://127.0.0.1:9644/archive",
            "http://[::1]:9644/archive",
            "http://localhost:9644/archive",
        ] {
            assert_eq!(login.authorization(url).as_deref(), expected, "{url}");
        }
        for url in [
            "http://broker1:9644/archive",
            "http://10.0.0.7:9644/archive",
            "http://localhost.example:9644/archive",
        ] {
            assert_eq!(login.authorization(url), None, "{url}");
        }
        let nobody = properties(&[user]);
        assert_eq!(nobody.authorization("https://broker1:9644/"), None);
    }

    #[test]
    fn invalid_certificates_are_refused_with_the_property() {
        let check = |pairs: &[(&str, &str)], expected: &str| {
            let error = properties(pairs)
                .tls()
                .expect_err("there is none")
                .to_string();
            assert!(error.contains(expected), "{error}");
        };
        check(
            &[("ssl.ca.pem", "none")],
            "ssl.ca.location: the format is unknown",
        );
        check(&[("ssl.ca.location", "/no/such/file")], "/no/such/file");
    }
}
