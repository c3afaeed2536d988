//! AWS's Signature Version 4: checks the requests of AWS SDKs, and signs those for Lambda and MSK.
//!
//! The crate `aws-sigv4` only signs, and chooses the headers itself. A check has to use those that
//! the client has named.

use std::fmt::Write;
use std::time::{Duration, UNIX_EPOCH};

use aws_lc_rs::{constant_time, digest, hmac};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use klamm_model::Timestamp;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const TERMINATOR: &str = "aws4_request";
/// The header with the time of the signature.
pub const DATE_HEADER: &str = "x-amz-date";
/// How far the client's clock may be off, as with AWS.
const SKEW_MAX_MS: i64 = 5 * 60 * 1_000;
/// Bounds the work for a request, since each signed header is looked up among all headers. SDKs sign about eight.
const SIGNED_HEADERS_MAX: usize = 64;

/// The parts of a request that a signature covers.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The method.
    pub method: &'a str,
    /// The path as it is sent. The parameters of a query have to be sorted, and fully encoded.
    pub path: &'a str,
    /// The headers, with names in lower case.
    pub headers: &'a [(&'a str, &'a [u8])],
    /// The body.
    pub body: &'a [u8],
}

/// The access key, region and service that a signature is made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scope<'a> {
    /// The public half of the credentials.
    pub access_key: &'a str,
    /// Such as `eu-central-1`.
    pub region: &'a str,
    /// Such as `firehose`.
    pub service: &'a str,
}

/// The contents of an `Authorization` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authorization<'a> {
    /// The scope that the client claims.
    pub scope: Scope<'a>,
    signed_headers: &'a str,
    signature: &'a str,
}

/// Why a signature is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// A part of it is missing or damaged.
    #[error("the signature is incomplete: {0}")]
    Incomplete(&'static str),
    /// SDKs look for these first words, and then correct their clocks.
    #[error("Signature expired: it is more than 5 minutes from the broker's time signed={0}")]
    Expired(String),
    /// The secret is wrong, or the request was changed.
    #[error(
        "the signature does not match: check the secret access key, and that no proxy changes the header Host"
    )]
    Mismatch,
}

impl<'a> Authorization<'a> {
    /// Parses the header.
    pub fn parse(header: &'a str) -> Result<Self, SignatureError> {
        use SignatureError::Incomplete;
        let fields = header.strip_prefix(ALGORITHM);
        let fields = fields.ok_or(Incomplete("the algorithm must be AWS4-HMAC-SHA256"))?;
        let field = |name: &str| {
            let mut fields = fields.split(',');
            let value = fields.find_map(|field| field.trim().strip_prefix(name));
            value.ok_or(Incomplete(
                "it needs Credential, SignedHeaders and Signature",
            ))
        };
        let credential: Vec<_> = field("Credential=")?.rsplitn(5, '/').collect();
        let [TERMINATOR, service, region, _day, access_key] = credential[..] else {
            return Err(Incomplete(
                "Credential must be KEY/DAY/REGION/SERVICE/aws4_request",
            ));
        };
        let signed_headers = field("SignedHeaders=")?;
        let mut names = signed_headers.split(';');
        if names.clone().count() > SIGNED_HEADERS_MAX
            || !names.any(|name| name == "host" || name == ":authority")
        {
            return Err(Incomplete(
                "SignedHeaders must have host, and at most 64 names",
            ));
        }
        Ok(Self {
            scope: Scope {
                access_key,
                region,
                service,
            },
            signed_headers,
            signature: field("Signature=")?,
        })
    }

    /// Checks that the owner of `secret` has signed the request, and recently.
    pub fn verify(
        &self,
        request: Request<'_>,
        secret: &str,
        now: Timestamp,
    ) -> Result<(), SignatureError> {
        let time = time_of(request).and_then(|time| Some((time, parse_time(time)?)));
        let (time, signed_at) = time.ok_or(SignatureError::Incomplete(
            "X-Amz-Date must look like 20260131T235959Z",
        ))?;
        if (now.millis() - signed_at.millis()).abs() > SKEW_MAX_MS {
            return Err(SignatureError::Expired(time.to_owned()));
        }
        let expected = signature(request, self.signed_headers, self.scope, time, secret);
        constant_time::verify_slices_are_equal(expected.as_bytes(), self.signature.as_bytes())
            .map_err(|_| SignatureError::Mismatch)
    }
}

/// The `Authorization` header that covers all headers of a request.
///
/// # Panics
/// The request lacks [`DATE_HEADER`] with the result of [`format_time`].
pub fn sign(request: Request<'_>, scope: Scope<'_>, secret: &str) -> String {
    let time = time_of(request).expect("the caller has added it");
    let mut names: Vec<_> = request.headers.iter().map(|(name, _)| *name).collect();
    names.sort_unstable();
    names.dedup();
    let names = names.join(";");
    let signature = signature(request, &names, scope, time, secret);
    let key = scope.access_key;
    let path = scope_path(scope, time).join("/");
    format!("{ALGORITHM} Credential={key}/{path}, SignedHeaders={names}, Signature={signature}")
}

/// How long an [`msk_token`] is valid, in seconds.
const MSK_TOKEN_SECONDS: u32 = 900;

/// The bearer token with which a client logs in at Amazon MSK: a presigned URL for `kafka-cluster:Connect`.
pub fn msk_token(
    region: &str,
    (access_key, secret, session_token): (&str, &str, Option<&str>),
    now: Timestamp,
) -> String {
    let host = format!("kafka.{region}.amazonaws.com");
    let time = format_time(now);
    let scope = Scope {
        access_key,
        region,
        service: "kafka-cluster",
    };
    let credential = percent_encode(&format!(
        "{access_key}/{}",
        scope_path(scope, &time).join("/")
    ));
    let session = session_token.map_or(String::new(), |token| {
        format!("&X-Amz-Security-Token={}", percent_encode(token))
    });
    let path = format!(
        "/?Action=kafka-cluster%3AConnect&X-Amz-Algorithm={ALGORITHM}&X-Amz-Credential={credential}\
         &X-Amz-Date={time}&X-Amz-Expires={MSK_TOKEN_SECONDS}{session}&X-Amz-SignedHeaders=host"
    );
    let request = Request {
        method: "GET",
        path: &path,
        headers: &[("host", host.as_bytes())],
        body: &[],
    };
    let signature = signature(request, "host", scope, &time, secret);
    URL_SAFE_NO_PAD.encode(format!(
        "https://{host}{path}&X-Amz-Signature={signature}&User-Agent=klamm"
    ))
}

fn percent_encode(text: &str) -> String {
    let parts =
        text.bytes().map(
            |byte| match byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
                true => char::from(byte).to_string(),
                false => format!("%{byte:02X}"),
            },
        );
    parts.collect()
}

/// The value of [`DATE_HEADER`].
pub fn format_time(now: Timestamp) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(now.millis().unsigned_abs());
    let time = humantime::format_rfc3339_seconds(time).to_string();
    time.replace(['-', ':'], "")
}

fn time_of(request: Request<'_>) -> Option<&str> {
    let mut headers = request.headers.iter();
    let (_, time) = headers.find(|(name, _)| *name == DATE_HEADER)?;
    let time = std::str::from_utf8(time).ok()?;
    (time.is_ascii() && time.len() == 16).then_some(time)
}

fn parse_time(time: &str) -> Option<Timestamp> {
    let parts = [
        &time[..4],
        "-",
        &time[4..6],
        "-",
        &time[6..11],
        ":",
        &time[11..13],
        ":",
        &time[13..],
    ];
    let time = humantime::parse_rfc3339(&parts.concat()).ok()?;
    let millis = time.duration_since(UNIX_EPOCH).ok()?.as_millis();
    millis.try_into().ok().map(Timestamp)
}

fn scope_path<'a>(scope: Scope<'a>, time: &'a str) -> [&'a str; 4] {
    [&time[..8], scope.region, scope.service, TERMINATOR]
}

fn signature(
    request: Request<'_>,
    names: &str,
    scope: Scope<'_>,
    time: &str,
    secret: &str,
) -> String {
    let mac = |key: &[u8], data: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data.as_bytes())
    };
    let path = scope_path(scope, time);
    let first = mac(format!("AWS4{secret}").as_bytes(), path[0]);
    let key = path[1..]
        .iter()
        .fold(first, |key, part| mac(key.as_ref(), part));
    let hash = sha256(&canonical_request(request, names));
    let text = format!("{ALGORITHM}\n{time}\n{}\n{hash}", path.join("/"));
    hex(mac(key.as_ref(), &text).as_ref())
}

fn canonical_request(request: Request<'_>, names: &str) -> Vec<u8> {
    let mut text = format!("{}\n", request.method).into_bytes();
    let (path, query) = request.path.split_once('?').unwrap_or((request.path, ""));
    // Services other than S3 encode the path a second time.
    for &byte in path.as_bytes() {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            text.push(byte);
        } else {
            text.extend(format!("%{byte:02X}").bytes());
        }
    }
    text.extend(format!("\n{query}\n").bytes());
    for name in names.split(';') {
        let headers = request.headers.iter().filter(|header| header.0 == name);
        let values = headers.map(|(_, value)| {
            let words = value.split(u8::is_ascii_whitespace);
            let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
            words.join(&b' ')
        });
        text.extend(name.bytes().chain(*b":"));
        text.extend(values.collect::<Vec<_>>().join(&b','));
        text.push(b'\n');
    }
    text.extend(format!("\n{names}\n{}", sha256(request.body)).bytes());
    text
}

fn sha256(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a string takes any text");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The case `get-vanilla` of AWS's test suite for Signature Version 4.
    const HEADER: &str = "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, \
        SignedHeaders=host;x-amz-date, Signature=5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31";
    const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
    const SIGNED_AT: Timestamp = Timestamp(1_440_938_160_000);
    const REQUEST: Request<'_> = Request {
        method: "GET",
        path: "/",
        headers: &[
            ("x-amz-date", b"20150830T123600Z"),
            ("host", b"example.amazonaws.com"),
        ],
        body: b"",
    };

    #[test]
    fn the_example_of_aws_is_signed_alike_and_accepted() {
        let authorization = Authorization::parse(HEADER).unwrap();
        assert_eq!(format_time(SIGNED_AT), "20150830T123600Z");
        assert_eq!(sign(REQUEST, authorization.scope, SECRET), HEADER);
        assert_eq!(authorization.verify(REQUEST, SECRET, SIGNED_AT), Ok(()));
    }

    #[test]
    fn another_secret_body_host_or_time_is_refused() {
        let authorization = Authorization::parse(HEADER).unwrap();
        let check = |request, secret, late_ms, expected: &str| {
            let error = authorization.verify(request, secret, SIGNED_AT.plus_millis(late_ms));
            let error = error.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        };
        let headers = &[REQUEST.headers[0], ("host", b"other")];
        check(REQUEST, "other", 0, "does not match");
        check(
            Request {
                body: b"x",
                ..REQUEST
            },
            SECRET,
            0,
            "does not match",
        );
        check(Request { headers, ..REQUEST }, SECRET, 0, "does not match");
        check(
            Request {
                headers: &headers[1..],
                ..REQUEST
            },
            SECRET,
            0,
            "X-Amz-Date",
        );
        check(REQUEST, SECRET, 300_001, "expired");
        check(REQUEST, SECRET, -300_001, "expired");
    }

    #[test]
    fn a_header_with_a_missing_part_is_incomplete() {
        for part in [
            "AWS4-",
            "Credential",
            "/aws4_request",
            "us-east-1/",
            "host;",
            "Signature",
        ] {
            let header = HEADER.replacen(part, "", 1);
            let parsed = Authorization::parse(&header);
            assert!(
                matches!(parsed, Err(SignatureError::Incomplete(_))),
                "{part}"
            );
        }
    }
}
