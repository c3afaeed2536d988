//! Creates the SDK's client: credentials, endpoint, TLS, and timeouts.
#![expect(
    clippy::disallowed_methods,
    reason = "reads the file of certificates that the settings name, and where the environment says that S3 is"
)]

use std::path::Path;
use std::time::Duration;

use aws_config::BehaviorVersion;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{
    Config, Credentials, Region, RequestChecksumCalculation, ResponseChecksumValidation,
    SharedHttpClient, StalledStreamProtectionConfig,
};
use aws_smithy_http_client::Builder;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use klamm_tiering::{InvalidS3Settings, S3Checksum, S3Keys, S3Settings};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// Timeout for connecting.
const CONNECT_LIMIT: Duration = Duration::from_secs(3);
/// Timeout for one attempt, in addition to the time for transferring its bytes.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(10);
/// The slowest acceptable transfer. A connection slower than this counts as broken.
const BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;
/// Timeout for a request with all its attempts, in addition to the time for transferring its bytes.
const REQUEST_LIMIT: Duration = Duration::from_secs(120);
/// Timeout for the request that completes a multipart upload. S3 may take minutes to assemble a
/// large object.
const COMPLETION_LIMIT: Duration = Duration::from_secs(15 * 60);
/// Number of attempts for each request. After that, the caller must retry.
const ATTEMPTS_MAX: u32 = 3;
/// The region for stores other than AWS. It is part of the signature, but they ignore it.
const REGION_OF_OTHERS: &str = "us-east-1";

/// Creates a client from the settings, the environment and certificate files. The only request it
/// sends is to the machine's metadata service, to find the region. Also returns the settings,
/// completed from the environment.
pub(crate) async fn open(settings: &S3Settings) -> Result<(Client, S3Settings), InvalidS3Settings> {
    let mut loader = aws_config::defaults(BehaviorVersion::latest())
        .http_client(http_client(settings)?)
        .retry_config(RetryConfig::standard().with_max_attempts(ATTEMPTS_MAX))
        .timeout_config(limits(0));
    if let Some(region) = region(settings) {
        loader = loader.region(Region::new(region));
    }
    if let Some(keys) = &settings.keys {
        loader = loader.credentials_provider(credentials(keys));
    }
    let shared = loader.load().await;
    let variable = |name: &str| std::env::var(name).ok();
    let settings = S3Settings {
        endpoint: endpoint(settings, shared.endpoint_url(), variable),
        ..settings.clone()
    };
    settings.check()?;
    let known = shared.region().map(ToString::to_string);
    let region = known
        .or_else(|| region(&settings))
        .ok_or(InvalidS3Settings::NoRegion)?;
    let mut config = aws_sdk_s3::config::Builder::from(&shared)
        .region(Region::new(region))
        .force_path_style(settings.is_path_style())
        .request_checksum_calculation(RequestChecksumCalculation::WhenSupported)
        // Klamm's objects have their own checksums, which show where the damage is. The SDK would
        // refuse the whole object.
        .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
    if let Some(endpoint) = &settings.endpoint {
        config = config.endpoint_url(endpoint);
    }
    // Environment variables can disable checksums, but here only the setting counts.
    if settings.checksum == S3Checksum::WhenRequired {
        config = config.request_checksum_calculation(RequestChecksumCalculation::WhenRequired);
    }
    Ok((Client::from_conf(config.build()), settings))
}

/// The endpoint from the settings or, if there is none, from the environment and the profile, as in
/// the SDK. `shared` is the endpoint that the SDK has found for all services.
fn endpoint(
    settings: &S3Settings,
    shared: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let ignores = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
    let ignores = ignores.is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let of_s3 = || variable("AWS_ENDPOINT_URL_S3").filter(|url| !ignores && !url.is_empty());
    let set = settings.endpoint.clone().or_else(of_s3);
    set.or_else(|| shared.map(str::to_owned))
}

/// Timeouts for the request that completes a multipart upload. S3 sends almost no data while it
/// works on it.
pub(crate) fn with_limits_of_completion() -> aws_sdk_s3::config::Builder {
    let limits = TimeoutConfig::builder()
        .connect_timeout(CONNECT_LIMIT)
        .operation_attempt_timeout(COMPLETION_LIMIT)
        .operation_timeout(COMPLETION_LIMIT)
        .build();
    Config::builder()
        .timeout_config(limits)
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
}

/// Timeouts for a request that transfers this many bytes.
pub(crate) fn with_limits(size_bytes: u64) -> aws_sdk_s3::config::Builder {
    Config::builder().timeout_config(limits(size_bytes))
}

fn limits(size_bytes: u64) -> TimeoutConfig {
    TimeoutConfig::builder()
        .connect_timeout(CONNECT_LIMIT)
        .operation_attempt_timeout(ATTEMPT_LIMIT + transfer_limit(size_bytes))
        .operation_timeout(request_limit(size_bytes))
        .build()
}

/// Timeout for a request that transfers this many bytes, with all its attempts.
pub(crate) fn request_limit(size_bytes: u64) -> Duration {
    REQUEST_LIMIT + transfer_limit(size_bytes)
}

fn transfer_limit(size_bytes: u64) -> Duration {
    Duration::from_secs(size_bytes / BYTES_PER_SECOND_MIN)
}

fn region(settings: &S3Settings) -> Option<String> {
    let of_others = || {
        settings
            .endpoint
            .as_ref()
            .map(|_| region_in_environment().unwrap_or_else(|| REGION_OF_OTHERS.to_owned()))
    };
    settings.region.clone().or_else(of_others)
}

/// An endpoint may also be one of AWS, for a VPC or for FIPS, and those check the region.
fn region_in_environment() -> Option<String> {
    ["AWS_REGION", "AWS_DEFAULT_REGION"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok().filter(|region| !region.is_empty()))
}

pub(crate) fn credentials(keys: &S3Keys) -> Credentials {
    let id = &keys.access_key_id;
    let secret = &keys.secret_access_key;
    Credentials::new(id, secret, None, None, "settings")
}

/// The HTTP client, used for the bucket as well as for fetching credentials.
fn http_client(settings: &S3Settings) -> Result<SharedHttpClient, InvalidS3Settings> {
    let is_plain = |endpoint: &String| endpoint.starts_with("http://");
    if settings.endpoint.as_ref().is_some_and(is_plain) && settings.keys.is_some() {
        // No connection uses TLS, so certificates are not needed.
        return Ok(Builder::new().build_http());
    }
    let mut trusted = TlsContext::builder();
    if let Some(file) = &settings.ca_bundle {
        trusted = trusted.with_trust_store(trust(file)?);
    }
    let trusted = trusted
        .build()
        .expect("the certificates were checked before");
    let tls = Provider::rustls(CryptoMode::AwsLc);
    let client = Builder::new().tls_provider(tls).tls_context(trusted);
    Ok(client.build_https())
}

/// Trusts only the certificates in this file. They are checked here, because the SDK would panic if
/// they are invalid.
fn trust(file: &Path) -> Result<TrustStore, InvalidS3Settings> {
    let invalid = |reason| InvalidS3Settings::CaBundle {
        file: file.to_owned(),
        reason,
    };
    let mut pem = std::fs::read(file).map_err(|error| invalid(error.to_string()))?;
    // Certificates are ASCII. This removes byte-order marks, also between files that were joined,
    // and the zeros of UTF-16, in which Windows saves text.
    pem.retain(|byte| matches!(byte, 1..=127));
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        let certificate = certificate.map_err(|error| invalid(error.to_string()))?;
        let added = roots.add(certificate);
        added.map_err(|error| invalid(error.to_string()))?;
    }
    if roots.is_empty() {
        return Err(invalid("it contains no certificates".to_owned()));
    }
    Ok(TrustStore::empty().with_pem_certificate(pem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_of_an_attempt_grows_with_its_size() {
        let attempt = |size| limits(size).operation_attempt_timeout();
        assert_eq!(attempt(0), Some(Duration::from_secs(10)));
        assert_eq!(attempt(16 * 1024 * 1024), Some(Duration::from_secs(26)));
    }

    #[test]
    fn settings_override_the_environment() {
        let check = |set: Option<&str>, variables: &[(&str, &str)], expected: Option<&str>| {
            let settings = S3Settings {
                endpoint: set.map(str::to_owned),
                ..S3Settings::new("logs")
            };
            let variable = |name: &str| {
                let mut variables = variables.iter();
                let found = variables.find(|(known, _)| *known == name);
                found.map(|(_, value)| (*value).to_owned())
            };
            let found = endpoint(&settings, Some("http://all"), variable);
            assert_eq!(found.as_deref(), expected, "{variables:?}");
        };
        let of_s3 = ("AWS_ENDPOINT_URL_S3", "http://s3");
        check(None, &[], Some("http://all"));
        check(None, &[of_s3], Some("http://s3"));
        check(Some("http://set"), &[of_s3], Some("http://set"));
        let ignored = ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
        check(None, &[of_s3, ignored], Some("http://all"));
    }

    /// A certificate that nobody uses.
    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\n\
        MIIBbzCCARWgAwIBAgIUB0ibFytftMSn0gg0UiYHzBid2JQwCgYIKoZIzj0EAwIw\n\
        DDEKMAgGA1UEAwwBYTAgFw0yNjEyMjAyMzU3MjFaGA8yMTI2MTEyNjIzNTcyMVow\n\
        DDEKMAgGA1UEAwwBYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABOSJ13pdmbcp\n\
        egC64UxMmfiCaZFc16XlyZq7DtB0H34YldSdwhrIOIPBu3hq8XNwl8FCxEXLuu92\n\
        3lZs1kDBAnejUzBRMB0GA1UdDgQWBBQgTDCjaQLHfmzt9nnK5oY2VQ8KFTAfBgNV\n\
        HSMEGDAWgBQgTDCjaQLHfmzt9nnK5oY2VQ8KFTAPBgNVHRMBAf8EBTADAQH/MAoG\n\
        CCqGSM49BAMCA0gAMEUCIQDQiIxfYLM4WGB/EQLTup+iPe7NS25yYYpjchDSZimg\n\
        zQIgTyTJXaXF/grw8OByQtaO4CrBhgqSqD/tMP6t9Yx6/Zg=\n\
        -----END CERTIFICATE-----\n";

    #[test]
    fn a_bundle_may_have_byte_order_marks_and_any_line_endings() {
        let read = |content: Vec<u8>| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), content).unwrap();
            trust(file.path())
        };
        let check = |content| drop(read(content).unwrap());
        for newline in ["\n", "\r\n", "\r"] {
            let text = CERTIFICATE.replace('\n', newline);
            check(text.clone().into_bytes());
            let marked = format!("\u{feff}{text}");
            check(marked.clone().into_bytes());
            check(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
            check(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());
            // The second of two joined files is read, too.
            let damaged = marked.replace("MII", "AII");
            assert!(read(format!("{marked}{damaged}").into_bytes()).is_err());
        }
    }

    #[test]
    fn a_bundle_without_a_certificate_is_refused_with_a_reason() {
        let check = |content: &str, expected: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), content).unwrap();
            match trust(file.path()) {
                Err(InvalidS3Settings::CaBundle { reason, .. }) => {
                    assert!(reason.contains(expected), "{reason}");
                }
                other => panic!("{other:?}"),
            }
        };
        check("", "it contains no certificates");
        check("-----BEGIN CERTIFICATE-----\nAAAA", "");
        let no_certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        check(no_certificate, "");
        assert!(trust(Path::new("nowhere/to/be/found.pem")).is_err());
    }
}
