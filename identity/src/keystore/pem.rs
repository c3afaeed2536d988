//! PEM, in files and in settings.
//!
//! Our own parser, because Kafka also accepts PEM in one line, with spaces instead of line breaks;
//! that is how it is written into `server.properties`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, PrivatePkcs1KeyDer,
    PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};
use zeroize::Zeroizing;

use super::{KeyEntry, KeyStoreError, pkcs12};
use crate::secret::Secret;

/// The alias that Kafka gives to keys in PEM.
const ALIAS: &str = "kafka";
const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
const DAMAGED: KeyStoreError = KeyStoreError::Damaged { format: "PEM" };

/// Whether there is anything in PEM.
pub(super) fn has_block(text: &[u8]) -> bool {
    text.windows(BEGIN.len())
        .any(|window| window == BEGIN.as_bytes())
}

/// Reads the only private key in `key`, and its certificates from `chain`. Both can be the same
/// text.
pub(super) fn read_key(
    key: &[u8],
    chain: &[u8],
    password: Option<&Secret>,
) -> Result<KeyEntry, KeyStoreError> {
    let keys = blocks(key, |label| label.ends_with("PRIVATE KEY"))?;
    let [key] = keys.as_slice() else {
        return Err(match keys.len() {
            0 => KeyStoreError::NoPrivateKey,
            count => KeyStoreError::SeveralPemKeys { count },
        });
    };
    let key = decrypt(key, password)?;
    let alias = ALIAS.to_owned();
    let chain = read_certificates(chain)?;
    match chain.is_empty() {
        true => Err(KeyStoreError::NoCertificate { alias }),
        false => Ok(KeyEntry { alias, chain, key }),
    }
}

pub(super) fn read_certificates(
    text: &[u8],
) -> Result<Vec<CertificateDer<'static>>, KeyStoreError> {
    let blocks = blocks(text, |label| {
        matches!(label, "CERTIFICATE" | "X509 CERTIFICATE")
    })?;
    blocks
        .iter()
        .map(|block| Ok(block.decode()?.into()))
        .collect()
}

pub(super) fn read_revocation_lists(
    text: &[u8],
) -> Result<Vec<CertificateRevocationListDer<'static>>, KeyStoreError> {
    let blocks = blocks(text, |label| label == "X509 CRL")?;
    blocks
        .iter()
        .map(|block| Ok(block.decode()?.into()))
        .collect()
}

fn decrypt(
    key: &Block,
    password: Option<&Secret>,
) -> Result<PrivateKeyDer<'static>, KeyStoreError> {
    // OpenSSL's old encryption leaves the label alone and adds headers.
    if key.body.contains("ENCRYPTED") {
        return Err(KeyStoreError::UnsupportedKeyEncryption);
    }
    match (key.label.as_str(), password) {
        ("ENCRYPTED PRIVATE KEY", None) => Err(KeyStoreError::NoKeyPassword),
        ("ENCRYPTED PRIVATE KEY", Some(password)) => pkcs12::decrypt_key(&key.decode()?, password),
        (_, Some(_)) => Err(KeyStoreError::NeedlessKeyPassword),
        ("PRIVATE KEY", None) => Ok(PrivatePkcs8KeyDer::from(key.decode()?).into()),
        ("RSA PRIVATE KEY", None) => Ok(PrivatePkcs1KeyDer::from(key.decode()?).into()),
        ("EC PRIVATE KEY", None) => Ok(PrivateSec1KeyDer::from(key.decode()?).into()),
        _ => Err(KeyStoreError::UnsupportedKeyEncryption),
    }
}

/// The text between `-----BEGIN label-----` and `-----END label-----`.
struct Block {
    label: String,
    body: Zeroizing<String>,
}

impl Block {
    fn decode(&self) -> Result<Vec<u8>, KeyStoreError> {
        // Some tools write headers such as `Comment: …` before the content.
        let lines = self.body.lines().filter(|line| !line.contains(':'));
        let digits = lines
            .flat_map(str::chars)
            .filter(|c| !c.is_ascii_whitespace());
        let digits = Zeroizing::new(digits.collect::<String>());
        STANDARD.decode(digits.as_bytes()).map_err(|_| DAMAGED)
    }
}

/// Returns the blocks whose label is wanted. Others, such as `EC PARAMETERS`, and all text between
/// blocks are ignored.
fn blocks(text: &[u8], wanted: impl Fn(&str) -> bool) -> Result<Vec<Block>, KeyStoreError> {
    let text = String::from_utf8_lossy(text);
    let mut blocks = Vec::new();
    let mut rest = text.as_ref();
    while let Some((_, begun)) = rest.split_once(BEGIN) {
        let (label, begun) = begun.split_once(DASHES).ok_or(DAMAGED)?;
        let (body, after) = begun.split_once("-----END ").ok_or(DAMAGED)?;
        if wanted(label) {
            blocks.push(Block {
                label: label.to_owned(),
                body: Zeroizing::new(body.to_owned()),
            });
        }
        rest = after;
    }
    Ok(blocks)
}
