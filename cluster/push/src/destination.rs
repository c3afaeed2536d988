//! Where a subscription delivers.

use std::net::Ipv6Addr;
use std::str::FromStr;

const EXAMPLES: &str = "https://HOST/PATH, lambda:REGION:FUNCTION, or the ARN of a function";
const LENGTH_MAX: usize = 2_048;

/// A web service or a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// An `http` or `https` URL.
    Http {
        /// Whether the scheme is `https`.
        has_tls: bool,
        /// In lower case; an IPv6 address has no brackets.
        host: String,
        /// The port, or the default of the scheme.
        port: u16,
    },
    /// A function of AWS Lambda.
    Lambda {
        /// Such as `eu-central-1`.
        region: String,
        /// Its name, perhaps with an alias, or its ARN.
        function: String,
    },
}

impl FromStr for Destination {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"\"#<>\\^`{|}".contains(&byte);
        if text.len() > LENGTH_MAX || !text.bytes().all(is_plain) {
            return Err("the destination is too long, or has spaces or other characters that a URL must encode".to_owned());
        }
        let parts: Vec<_> = text.splitn(5, ':').collect();
        let parsed = match parts[..] {
            ["lambda", region, _, ..] => lambda(region, &text["lambda::".len() + region.len()..]),
            ["arn", _, "lambda", region, rest] if rest.contains(":function:") => {
                lambda(region, text)
            }
            _ => http(text),
        };
        parsed.ok_or_else(|| {
            format!("the destination must be {EXAMPLES}, without a user or password")
        })
    }
}

fn is_alphanumeric_or(text: &str, others: &[u8]) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}

fn lambda(region: &str, function: &str) -> Option<Destination> {
    // The region becomes a part of a host name, and the function a segment of a path.
    (is_alphanumeric_or(region, b"-")
        && is_alphanumeric_or(function, b"-_:$.")
        && !function.starts_with('.'))
    .then(|| Destination::Lambda {
        region: region.to_owned(),
        function: function.to_owned(),
    })
}

fn http(url: &str) -> Option<Destination> {
    let (has_tls, rest) = match url.split_once("://")? {
        ("https", rest) => (true, rest),
        ("http", rest) => (false, rest),
        _ => return None,
    };
    let (host, port) = host_and_port(rest.split(['/', '?']).next()?)?;
    let port = port.unwrap_or(if has_tls { 443 } else { 80 });
    Some(Destination::Http {
        has_tls,
        host,
        port,
    })
}

/// Splits `HOST` or `HOST:PORT`.
pub(crate) fn host_and_port(text: &str) -> Option<(String, Option<u16>)> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => rest
            .split_once(']')
            .filter(|(host, _)| host.parse::<Ipv6Addr>().is_ok())?,
        None => Some(text.split_at(text.find(':').unwrap_or(text.len())))
            .filter(|(host, _)| is_alphanumeric_or(host, b"-._"))?,
    };
    let port = match port {
        "" => None,
        _ => Some(
            port.strip_prefix(':')
                .filter(|digits| is_alphanumeric_or(digits, b""))?
                .parse()
                .ok()?,
        ),
    };
    Some((host.to_ascii_lowercase(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_and_functions_are_parsed() {
        let http = |has_tls, host: &str, port| Destination::Http {
            has_tls,
            host: host.to_owned(),
            port,
        };
        let lambda = |function: &str| Destination::Lambda {
            region: "us-east-1".to_owned(),
            function: function.to_owned(),
        };
        let arn = "arn:aws:lambda:us-east-1:123456789012:function:f:live";
        for (text, expected) in [
            ("https://A.example/b?c=d@e", http(true, "a.example", 443)),
            ("http://[::1]:81?a", http(false, "::1", 81)),
            (
                "lambda:us-east-1:f:$LATEST.PUBLISHED",
                lambda("f:$LATEST.PUBLISHED"),
            ),
            (arn, lambda(arn)),
        ] {
            assert_eq!(text.parse(), Ok(expected));
        }
    }

    #[test]
    fn anything_that_parsers_could_read_differently_is_refused() {
        for text in [
            "a.example",
            "ftp://a",
            "https://",
            "https://a@b",
            "https://a\\@b",
            "https://a#@b",
            "https://a:+1",
            "https://a:70000",
            "https://a/b c",
            "https://[a]",
            "lambda:f",
            "lambda:a.example/:f",
            "lambda:us-east-1:../f",
            "lambda:us-east-1:..",
        ] {
            assert!(text.parse::<Destination>().is_err(), "{text}");
        }
    }
}
