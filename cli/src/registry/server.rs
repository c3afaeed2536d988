//! The address of a registry's server, and the login that is sent to it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use ureq::http::Uri;

use crate::admin::is_private;
use crate::connection::ClientFile;

/// Never quotes the URL, since the mistake may be in its password.
const INVALID_URL: &str = "the URL of a schema registry has the form https://[USER:PASSWORD@]HOST:PORT[/PATH]; \
    percent-encode special characters in the password";

/// See the [module](self).
pub(super) struct Server {
    /// Without a login, and without a slash at the end.
    pub(super) url: String,
    /// The `Authorization` header.
    pub(super) authorization: Option<String>,
}

/// Where a URL comes from. That decides which passwords it gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UrlSource {
    CommandLine,
    /// The registry may belong to someone else, so as in Java it gets Kafka's password only with `SASL_INHERIT`.
    Property,
    /// The user has not chosen the URL, so it gets no password that others could read.
    Discovery,
}

impl Server {
    /// Parses URLs that are separated by commas. Returns at least one server.
    pub(super) fn parse_all(
        urls: &str,
        source: UrlSource,
        file: &ClientFile,
    ) -> Result<Vec<Self>, String> {
        let urls: Vec<_> = urls.split(',').map(str::trim).collect();
        // The first part of a password with a comma would become a port, and the rest a user.
        if urls[1..]
            .iter()
            .any(|url| url.contains('@') && !url.contains("://"))
        {
            return Err(INVALID_URL.to_owned());
        }
        urls.into_iter()
            .map(|url| Self::parse(url, source, file))
            .collect()
    }

    fn parse(text: &str, source: UrlSource, file: &ClientFile) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        let scheme = scheme.to_ascii_lowercase();
        // Not left to the parser of URLs: the secrets of hosted registries contain slashes.
        let (user_info, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let url = format!("{scheme}://{}", address.trim_end_matches('/'));
        if !matches!(scheme.as_str(), "http" | "https") || !is_valid(&url) {
            return Err(INVALID_URL.to_owned());
        }
        let authorization = match user_info {
            "" => login(file, source, &url)?,
            _ => Some(basic(&percent_decode_str(user_info).decode_utf8_lossy())),
        };
        Ok(Self { url, authorization })
    }
}

fn is_valid(url: &str) -> bool {
    let authority = url
        .parse::<Uri>()
        .ok()
        .and_then(|uri| uri.into_parts().authority);
    !url.contains(['?', '#'])
        && authority.is_some_and(|authority| {
            authority.port().is_some() || authority.as_str() == authority.host()
        })
}

/// The `Authorization` header that the client properties give for a URL.
fn login(file: &ClientFile, source: UrlSource, url: &str) -> Result<Option<String>, String> {
    let get = |key: &str| {
        file.get(&format!("schema.registry.{key}"))
            .or(file.get(key))
    };
    if source == UrlSource::Discovery && !is_private(url) {
        return Ok(None);
    }
    if let Some(token) = get("bearer.auth.token") {
        return Ok(Some(format!("Bearer {token}")));
    }
    let inherits = get("basic.auth.credentials.source") == Some("SASL_INHERIT");
    if let Some(user_info) = get("basic.auth.user.info").filter(|_| !inherits) {
        return match user_info.contains(':') {
            true => Ok(Some(basic(user_info))),
            false => Err("basic.auth.user.info has the form USER:PASSWORD".to_owned()),
        };
    }
    if !is_private(url) || (source == UrlSource::Property && !inherits) {
        return Ok(None);
    }
    let kafka_login = file.get("sasl.username").zip(file.get("sasl.password"));
    Ok(kafka_login.map(|(user, password)| basic(&format!("{user}:{password}"))))
}

fn basic(user_info: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(user_info))
}

#[cfg(test)]
mod tests {
    use super::UrlSource::{CommandLine, Discovery, Property};
    use super::*;
    use crate::connection::pair;

    #[test]
    fn each_server_gets_only_the_login_that_is_meant_for_it() {
        let check = |url, source, extra: &[&str], expected: Option<&str>| {
            let mut file = ClientFile::default();
            let lines = ["sasl.username=kafka", "sasl.password=k"]
                .iter()
                .chain(extra);
            file.properties
                .extend(lines.map(|line| pair(line).unwrap()));
            let server = Server::parse(url, source, &file).unwrap();
            assert_eq!(
                server.authorization,
                expected.map(basic),
                "{url} {source:?}"
            );
            assert!(server.url.ends_with("://host:1"), "{}", server.url);
        };
        let own = ["basic.auth.user.info=own:o"];
        check("https://host:1/", CommandLine, &[], Some("kafka:k"));
        check("https://host:1", Discovery, &[], Some("kafka:k"));
        check("host:1", CommandLine, &[], None);
        check("https://host:1", Property, &[], None);
        check(
            "https://host:1",
            Property,
            &["basic.auth.credentials.source=SASL_INHERIT"],
            Some("kafka:k"),
        );
        check("http://host:1", Property, &own, Some("own:o"));
        check("http://host:1", Discovery, &own, None);
        check(
            "HTTPS://url:a/b+@%2C@host:1",
            Property,
            &own,
            Some("url:a/b+@,"),
        );
    }

    #[test]
    fn an_invalid_url_is_not_quoted() {
        for urls in [
            "",
            "ftp://a:secret@host",
            "https://a:secret",
            "https://a:123,secret@host",
            "host/?key=secret",
        ] {
            let error = Server::parse_all(urls, CommandLine, &ClientFile::default()).err();
            assert_eq!(error.as_deref(), Some(INVALID_URL), "{urls}");
        }
    }
}
