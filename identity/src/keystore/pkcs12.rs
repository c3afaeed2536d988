//! PKCS#12, the format of `keytool` since Java 9, and private keys that are encrypted like those in
//! it.

use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive, PrivateKeyBag};
use pkcs8::ObjectIdentifier;
use pkcs8::der::{self, Encode, Tag, TagNumber, asn1::AnyRef};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::{KeyEntry, KeyStoreError};
use crate::certificate;
use crate::secret::Secret;

pub(super) fn read_keys(
    store: &[u8],
    password: Option<&Secret>,
) -> Result<Vec<KeyEntry>, KeyStoreError> {
    let store = open(store, password)?;
    let entry = |key: &PrivateKeyBag| {
        let alias = key.friendly_name.clone().unwrap_or_default();
        match chain(key, &store.certs) {
            chain if chain.is_empty() => Err(KeyStoreError::NoCertificate { alias }),
            chain => Ok(KeyEntry {
                alias,
                chain,
                key: PrivatePkcs8KeyDer::from(key.key.as_der().to_vec()).into(),
            }),
        }
    };
    store.keys.iter().map(entry).collect()
}

pub(super) fn read_trusted(
    store: &[u8],
    password: Option<&Secret>,
) -> Result<Vec<CertificateDer<'static>>, KeyStoreError> {
    let store = open(store, password)?;
    // Java marks trusted certificates; OpenSSL before 3.2 cannot.
    let marked = store.certs.iter().filter(|bag| bag.trusted);
    let of_keys = store
        .keys
        .iter()
        .filter_map(|key| own_certificate(key, &store.certs));
    Ok(marked.chain(of_keys).map(der).collect())
}

/// Decrypts an `EncryptedPrivateKeyInfo`.
///
/// PKCS#12 stores contain the same structure, so this builds a store around it: one decoder then
/// knows the ciphers of both, including those that Java 8 needed for keys in PEM.
pub(super) fn decrypt_key(
    encrypted: &[u8],
    password: &Secret,
) -> Result<PrivateKeyDer<'static>, KeyStoreError> {
    const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
    const ENCRYPTED_KEY: ObjectIdentifier =
        ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");
    const VERSION: u8 = 3;

    let wrap = || -> der::Result<Vec<u8>> {
        let content = |value: &[u8]| -> der::Result<Vec<u8>> {
            let value = element(FIELD_0, &[&element(Tag::OctetString, &[value])?])?;
            element(Tag::Sequence, &[&DATA.to_der()?, &value])
        };
        let key = element(FIELD_0, &[encrypted])?;
        let bag = element(Tag::Sequence, &[&ENCRYPTED_KEY.to_der()?, &key])?;
        let bags = element(Tag::Sequence, &[&bag])?;
        let safes = element(Tag::Sequence, &[&content(&bags)?])?;
        element(Tag::Sequence, &[&VERSION.to_der()?, &content(&safes)?])
    };
    let store = wrap().map_err(|_| KeyStoreError::Damaged { format: "PEM" })?;
    let decrypted = Pkcs12Archive::from_pkcs12(&store, password.expose());
    let store = decrypted.map_err(|error| match error {
        Error::UnsupportedEncryptionScheme => KeyStoreError::UnsupportedKeyEncryption,
        _ => KeyStoreError::WrongPemPassword,
    })?;
    let key = store.keys.first().ok_or(KeyStoreError::WrongPemPassword)?;
    Ok(PrivatePkcs8KeyDer::from(key.key.as_der().to_vec()).into())
}

fn open(store: &[u8], password: Option<&Secret>) -> Result<Pkcs12Archive, KeyStoreError> {
    // BER, but not DER, has sequences without a length.
    if store.starts_with(&[0x30, 0x80]) {
        return Err(KeyStoreError::UnsupportedPkcs12);
    }
    // Without a password, only stores without encryption and checksum can be read, such as the
    // system's `cacerts`.
    let text = password.map_or("", Secret::expose);
    Pkcs12Archive::from_pkcs12(store, text).map_err(|error| match error {
        Error::MacError(_) | Error::Pkcs5Error(_) | Error::UnpadError if password.is_none() => {
            KeyStoreError::NoPassword
        }
        Error::MacError(_) => KeyStoreError::WrongPassword,
        // The password matches the store's checksum, so an entry must have a different one.
        Error::Pkcs5Error(_) | Error::UnpadError => KeyStoreError::SeveralPasswords,
        Error::UnsupportedEncryptionScheme | Error::UnsupportedMacAlgorithm => {
            KeyStoreError::UnsupportedPkcs12
        }
        _ => KeyStoreError::Damaged { format: "PKCS#12" },
    })
}

/// Returns the certificate of a key: the one with the same ID. OpenSSL and others may leave the IDs
/// out of a store with a single key, whose certificate then comes first.
fn own_certificate<'a>(
    key: &PrivateKeyBag,
    certificates: &'a [CertificateBag],
) -> Option<&'a CertificateBag> {
    match &key.local_key_id {
        Some(id) => certificates
            .iter()
            .find(|bag| bag.local_key_id.as_deref() == Some(id.as_ref())),
        None => certificates.first(),
    }
}

/// Returns a key's certificate and those of its issuers, which a store contains in any order.
fn chain(key: &PrivateKeyBag, certificates: &[CertificateBag]) -> Vec<CertificateDer<'static>> {
    let mut chain: Vec<CertificateDer<'static>> = Vec::new();
    let mut next = own_certificate(key, certificates).map(der);
    while let Some(certificate) = next.filter(|certificate| !chain.contains(certificate)) {
        let issuer = certificate::parse(&certificate).ok().and_then(|issued| {
            let mut others = certificates.iter().map(der);
            others.find(|candidate| {
                certificate::parse(candidate)
                    .is_ok_and(|parsed| parsed.subject().as_raw() == issued.issuer().as_raw())
            })
        });
        chain.push(certificate);
        next = issuer;
    }
    chain
}

fn der(bag: &CertificateBag) -> CertificateDer<'static> {
    bag.cert.as_der().to_vec().into()
}

/// The tag of a structure's field with number 0.
const FIELD_0: Tag = Tag::ContextSpecific {
    constructed: true,
    number: TagNumber(0),
};

/// Encodes one element in DER.
fn element(tag: Tag, parts: &[&[u8]]) -> der::Result<Vec<u8>> {
    AnyRef::new(tag, &parts.concat())?.to_der()
}
