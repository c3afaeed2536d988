//! Keystores and truststores of Java clients. librdkafka reads PEM, so they are converted.

use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use klamm_identity::keystore::KeyStoreError;
use klamm_identity::stores::{KEYSTORE, KeySource, StoreError, TrustSource};
use klamm_identity::tls::ClientTls;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::file::Properties;
use crate::error::CliError;
use crate::files;

/// Far more than any store needs.
const STORE_BYTES_MAX: u64 = 64 << 20;
/// Characters in a line of PEM.
const LINE_LENGTH: usize = 64;
const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";

pub(super) fn is_store_property(key: &str) -> bool {
    const PARTS: [&str; 6] = [
        "location",
        "password",
        "type",
        "key",
        "certificates",
        "certificate.chain",
    ];
    let part = key
        .strip_prefix("ssl.truststore.")
        .or(key.strip_prefix("ssl.keystore."));
    part.is_some_and(|part| PARTS.contains(&part))
}

/// Reads a file that a property names.
pub(crate) fn read_store(path: &Path) -> io::Result<Vec<u8>> {
    files::read_bytes(path, STORE_BYTES_MAX).map_err(|error| match error {
        CliError::File { error, .. } => error,
        other => io::Error::other(other.to_string()),
    })
}

/// Replaces the properties of stores by their keys and certificates.
pub(super) fn convert(properties: &mut Properties) -> Result<(), String> {
    let tls = ClientTls::from_settings(&|name| properties.get(name).cloned());
    properties
        .retain(|key, value| !is_store_property(key) && (key != HOST_CHECK || !value.is_empty()));
    let tls = tls.map_err(|error| error.to_string())?;
    let mut set = |key: &str, value: String| drop(properties.insert(key.to_owned(), value));
    if tls.accepts_any_host {
        set(HOST_CHECK, "none".to_owned());
    }
    // OpenSSL can read some files that our parser rejects. librdkafka gets the paths of those files.
    let text = |path: &Path| path.display().to_string();
    if let Some(truststore) = &tls.truststore {
        match (truststore.read(read_store), truststore) {
            (Ok(trusted), _) => set("ssl.ca.pem", certificates(&trusted)),
            (Err(error), TrustSource::File(path, _)) if is_unusual_pem(&error) => {
                set("ssl.ca.location", text(path))
            }
            (Err(error), _) => return Err(error.to_string()),
        }
    }
    let Some(keystore) = &tls.keystore else {
        return Ok(());
    };
    match (
        keystore.read(tls.key_password.as_ref(), read_store),
        keystore,
    ) {
        (Ok(keys), _) => {
            set("ssl.key.pem", key(&keys[0].key));
            set("ssl.certificate.pem", certificates(&keys[0].chain));
            properties.remove("ssl.key.password");
        }
        (Err(error), KeySource::File(path, _)) if is_unusual_pem(&error) => {
            set("ssl.key.location", text(path));
            set("ssl.certificate.location", text(path));
        }
        (
            Err(StoreError::Invalid {
                error: KeyStoreError::UnsupportedPkcs12,
                ..
            }),
            KeySource::File(path, password),
        ) => {
            set(KEYSTORE, text(path));
            set(
                "ssl.keystore.password",
                password
                    .as_ref()
                    .map_or("", |password| password.expose())
                    .to_owned(),
            );
        }
        (Err(error), _) => return Err(error.to_string()),
    }
    Ok(())
}

fn is_unusual_pem(error: &StoreError) -> bool {
    use KeyStoreError::{NeedlessKeyPassword, StorePasswordForPem, UnsupportedKeyEncryption};
    matches!(
        error,
        StoreError::Invalid {
            error: StorePasswordForPem | NeedlessKeyPassword | UnsupportedKeyEncryption,
            ..
        }
    )
}

fn certificates(certificates: &[CertificateDer<'_>]) -> String {
    certificates
        .iter()
        .map(|certificate| pem("CERTIFICATE", certificate))
        .collect()
}

fn key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    pem(label, key.secret_der())
}

fn pem(label: &str, der: &[u8]) -> String {
    let mut text = format!("-----BEGIN {label}-----\n");
    for line in STANDARD.encode(der).as_bytes().chunks(LINE_LENGTH) {
        text.push_str(&String::from_utf8_lossy(line));
        text.push('\n');
    }
    text.push_str(&format!("-----END {label}-----\n"));
    text
}
