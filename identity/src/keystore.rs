//! Private keys, trusted certificates and revocation lists, read from the bytes of a file or
//! setting: JKS, PKCS#12 or PEM.
//!
//! The first bytes decide on the format, not `ssl.keystore.type`: Java, too, opens JKS and PKCS#12
//! under either name. Whether a key belongs to its certificate is checked in [`crate::tls`].

mod jks;
mod pem;
mod pkcs12;

use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use zeroize::Zeroize;

use crate::secret::Secret;

/// A private key with its certificates.
#[derive(Debug)]
pub struct KeyEntry {
    /// The entry's name in the store, for messages.
    pub alias: String,
    /// The key's own certificate, followed by those of its issuers.
    pub chain: Vec<CertificateDer<'static>>,
    /// The decrypted key. It is wiped when dropped.
    pub key: PrivateKeyDer<'static>,
}

impl Drop for KeyEntry {
    fn drop(&mut self) {
        self.key.zeroize();
    }
}

/// The passwords of a keystore.
#[derive(Clone, Copy, Debug, Default)]
pub struct Passwords<'a> {
    /// Protects the whole store (`ssl.keystore.password`).
    pub store: Option<&'a Secret>,
    /// Protects the keys, if they have a password of their own (`ssl.key.password`). Those in
    /// PKCS#12 have to use the store's.
    pub key: Option<&'a Secret>,
}

/// Why a keystore, truststore or revocation list cannot be used. Callers add the file's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyStoreError {
    /// The bytes are in no known format.
    #[error("the format is unknown: use JKS, PKCS#12 or PEM")]
    UnknownFormat,
    /// A JCEKS store.
    #[error(
        "JCEKS stores are not supported: convert this one with `keytool -importkeystore -srcstoretype \
         JCEKS -srckeystore OLD -deststoretype PKCS12 -destkeystore NEW`"
    )]
    Jceks,
    /// The content contradicts the format.
    #[error("the file is damaged or incomplete: create it again format={format}")]
    Damaged {
        /// JKS, PKCS#12 or PEM.
        format: &'static str,
    },
    /// The store's checksum does not fit the password.
    #[error("the store's password is wrong, or the file is damaged")]
    WrongPassword,
    /// The store is encrypted.
    #[error("the store is protected by a password: set it")]
    NoPassword,
    /// The store's own password was right, but a key has another one.
    #[error("the password of the private key is wrong: set ssl.key.password alias={alias}")]
    WrongKeyPassword {
        /// The key's entry.
        alias: String,
    },
    /// PKCS#12 entries with passwords of their own.
    #[error(
        "the store's password does not open all entries of the PKCS#12 store: give them the same \
         one with `keytool -importkeystore`"
    )]
    SeveralPasswords,
    /// PKCS#12 with an unusual cipher, or in BER, which Apple's tools write.
    #[error(
        "this kind of PKCS#12 is not supported: convert it with `keytool -importkeystore \
         -srckeystore OLD -destkeystore NEW`"
    )]
    UnsupportedPkcs12,
    /// Only JKS and PKCS#12 have a store password.
    #[error("PEM files have no store password: remove it; an encrypted key uses ssl.key.password")]
    StorePasswordForPem,
    /// The PEM key is encrypted.
    #[error("the private key is encrypted: set ssl.key.password")]
    NoKeyPassword,
    /// The PEM key is not encrypted. Kafka also rejects this.
    #[error("the private key is not encrypted: remove ssl.key.password")]
    NeedlessKeyPassword,
    /// The password does not decrypt the PEM key.
    #[error("ssl.key.password is wrong, or the private key is damaged")]
    WrongPemPassword,
    /// A PEM key that is encrypted in a way that only OpenSSL knows, or with an unusual cipher.
    #[error(
        "the private key's encryption is not supported: convert it with `openssl pkcs8 -topk8 -in \
         OLD -out NEW`"
    )]
    UnsupportedKeyEncryption,
    /// Which key to use would be a guess.
    #[error("there are several private keys in one PEM text: keep one keys={count}")]
    SeveralPemKeys {
        /// Keys found.
        count: usize,
    },
    /// A keystore without a key.
    #[error("there is no private key: a keystore needs one, certificates alone are not enough")]
    NoPrivateKey,
    /// A key without a certificate.
    #[error("there is no certificate for the private key: add it alias={alias}")]
    NoCertificate {
        /// The key's entry.
        alias: String,
    },
    /// A truststore without a certificate.
    #[error(
        "there is no trusted certificate: add one with `keytool -importcert`, or use a PEM file"
    )]
    NothingTrusted,
    /// A file without a revocation list.
    #[error("there is no revocation list: expected PEM with `X509 CRL`, or DER")]
    NoRevocationList,
}

/// Reads the private keys of a keystore (`ssl.keystore.location`). There is at least one.
pub fn read_keys(store: &[u8], passwords: Passwords<'_>) -> Result<Vec<KeyEntry>, KeyStoreError> {
    let keys = match Format::of(store)? {
        Format::Jks => jks::read_keys(store, passwords)?,
        Format::Pkcs12 => pkcs12::read_keys(store, passwords.store)?,
        Format::Pem if passwords.store.is_some() => return Err(KeyStoreError::StorePasswordForPem),
        Format::Pem => vec![pem::read_key(store, store, passwords.key)?],
    };
    match keys.is_empty() {
        true => Err(KeyStoreError::NoPrivateKey),
        false => Ok(keys),
    }
}

/// Reads a private key from settings instead of a file: `ssl.keystore.key` and
/// `ssl.keystore.certificate.chain`.
pub fn read_inline_key(
    key: &Secret,
    chain: &Secret,
    key_password: Option<&Secret>,
) -> Result<KeyEntry, KeyStoreError> {
    let key = key.expose().as_bytes();
    let chain = chain.expose().as_bytes();
    read_pem_key(key, chain, key_password)
}

/// Reads a key and its certificates from two PEM texts.
pub(crate) fn read_pem_key(
    key: &[u8],
    chain: &[u8],
    key_password: Option<&Secret>,
) -> Result<KeyEntry, KeyStoreError> {
    pem::read_key(key, chain, key_password)
}

/// Reads the certificates that a truststore trusts, from `ssl.truststore.location` or
/// `ssl.truststore.certificates`. There is at least one.
///
/// As in Java, a key in the store makes its own certificate trusted, but not those of its issuers.
pub fn read_trusted(
    store: &[u8],
    password: Option<&Secret>,
) -> Result<Vec<CertificateDer<'static>>, KeyStoreError> {
    let trusted = match Format::of(store)? {
        Format::Jks => jks::read_trusted(store, password)?,
        Format::Pkcs12 => pkcs12::read_trusted(store, password)?,
        Format::Pem if password.is_some() => return Err(KeyStoreError::StorePasswordForPem),
        Format::Pem => pem::read_certificates(store)?,
    };
    match trusted.is_empty() {
        true => Err(KeyStoreError::NothingTrusted),
        false => Ok(trusted),
    }
}

/// Reads the lists of revoked certificates in a file: any number in PEM, or one in DER.
pub fn read_revocation_lists(
    file: &[u8],
) -> Result<Vec<CertificateRevocationListDer<'static>>, KeyStoreError> {
    let lists = match Format::of(file) {
        Ok(Format::Pem) => pem::read_revocation_lists(file)?,
        // Like PKCS#12, a list in DER begins with a long sequence.
        Ok(Format::Pkcs12) => vec![file.to_vec().into()],
        _ => Vec::new(),
    };
    match lists.is_empty() {
        true => Err(KeyStoreError::NoRevocationList),
        false => Ok(lists),
    }
}

enum Format {
    Jks,
    Pkcs12,
    Pem,
}

impl Format {
    fn of(store: &[u8]) -> Result<Self, KeyStoreError> {
        const JCEKS: [u8; 4] = [0xCE; 4];
        match store {
            _ if store.starts_with(&jks::MAGIC) => Ok(Self::Jks),
            _ if store.starts_with(&JCEKS) => Err(KeyStoreError::Jceks),
            // A DER sequence of 128 bytes or more. In a text, no byte above 127 follows a `0`.
            [0x30, length, ..] if *length > 127 => Ok(Self::Pkcs12),
            // Anything may precede the first PEM block, such as a BOM or `Bag Attributes`.
            _ if pem::has_block(store) => Ok(Self::Pem),
            _ => Err(KeyStoreError::UnknownFormat),
        }
    }
}

#[cfg(test)]
mod tests;
