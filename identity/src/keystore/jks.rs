//! JKS, Java's own keystore format.
//!
//! ```text
//! magic, version, number of entries                    u32 each
//!   1, alias, date, encrypted key, number of certificates, certificates
//!   2, alias, date, certificate
//! SHA-1(password, "Mighty Aphrodite", all of the above)
//! ```
//!
//! The password enters each hash as UTF-16. SHA-1 is weak, but Java writes nothing else into JKS;
//! the file's permissions protect the key.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use bytes::Buf;
use klamm_model::ByteReader;
use pkcs8::der::{self, Reader as _, SliceReader, asn1::AnyRef, asn1::OctetStringRef};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use zeroize::Zeroizing;

use super::{KeyEntry, KeyStoreError, Passwords};
use crate::secret::Secret;

pub(super) const MAGIC: [u8; 4] = [0xFE, 0xED, 0xFE, 0xED];

const DAMAGED: KeyStoreError = KeyStoreError::Damaged { format: "JKS" };

pub(super) fn read_keys(
    store: &[u8],
    passwords: Passwords<'_>,
) -> Result<Vec<KeyEntry>, KeyStoreError> {
    let password = passwords.key.or(passwords.store);
    let password = utf16(password.ok_or(KeyStoreError::NoPassword)?);
    let mut keys = Vec::new();
    for entry in read(store, passwords.store)? {
        let Entry::Key {
            alias,
            encrypted_key,
            chain,
        } = entry
        else {
            continue;
        };
        if chain.is_empty() {
            return Err(KeyStoreError::NoCertificate { alias });
        }
        let encrypted_key = encrypted_data(encrypted_key).map_err(|_| DAMAGED)?;
        match decrypt_key(encrypted_key, &password) {
            Some(key) => keys.push(KeyEntry {
                alias,
                chain,
                key: PrivatePkcs8KeyDer::from(key).into(),
            }),
            None => return Err(KeyStoreError::WrongKeyPassword { alias }),
        }
    }
    Ok(keys)
}

pub(super) fn read_trusted(
    store: &[u8],
    password: Option<&Secret>,
) -> Result<Vec<CertificateDer<'static>>, KeyStoreError> {
    let entries = read(store, password)?.into_iter();
    let trusted = entries.filter_map(|entry| match entry {
        Entry::Key { chain, .. } => chain.into_iter().next(),
        Entry::Trusted(certificate) => Some(certificate),
    });
    Ok(trusted.collect())
}

enum Entry<'a> {
    Key {
        alias: String,
        /// An `EncryptedPrivateKeyInfo`.
        encrypted_key: &'a [u8],
        chain: Vec<CertificateDer<'static>>,
    },
    Trusted(CertificateDer<'static>),
}

/// Reads all entries. Like Java, it checks the store's hash only if there is a password.
fn read<'a>(store: &'a [u8], password: Option<&Secret>) -> Result<Vec<Entry<'a>>, KeyStoreError> {
    let mut input = store;
    let entries = read_entries(&mut input).ok_or(DAMAGED)?;
    let hash = input;
    if let Some(password) = password {
        let content = &store[..store.len() - hash.len()];
        let expected = sha1(&[&utf16(password), b"Mighty Aphrodite", content]);
        if verify_slices_are_equal(&expected, hash).is_err() {
            return Err(KeyStoreError::WrongPassword);
        }
    }
    Ok(entries)
}

fn read_entries<'a>(input: &mut &'a [u8]) -> Option<Vec<Entry<'a>>> {
    input.try_split(MAGIC.len()).ok()?;
    let version = input.try_get_u32().ok()?;
    let count = input.try_get_u32().ok()?;
    let mut entries = Vec::new();
    for _ in 0..count {
        let kind = input.try_get_u32().ok()?;
        let alias = String::from_utf8_lossy(input.try_split_u16().ok()?).into_owned();
        let _date = input.try_split(8).ok()?;
        entries.push(match kind {
            1 => {
                let encrypted_key = input.try_split_u32().ok()?;
                let mut chain = Vec::new();
                for _ in 0..input.try_get_u32().ok()? {
                    chain.push(read_certificate(input, version)?);
                }
                Entry::Key {
                    alias,
                    encrypted_key,
                    chain,
                }
            }
            2 => Entry::Trusted(read_certificate(input, version)?),
            _ => return None,
        });
    }
    Some(entries)
}

fn read_certificate(input: &mut &[u8], version: u32) -> Option<CertificateDer<'static>> {
    if version == 2 {
        // The type, always `X.509`.
        input.try_split_u16().ok()?;
    }
    Some(input.try_split_u32().ok()?.to_vec().into())
}

/// Unwraps an `EncryptedPrivateKeyInfo`. Its algorithm is always Java's own.
fn encrypted_data(info: &[u8]) -> der::Result<&[u8]> {
    SliceReader::new(info)?.sequence(|fields| {
        let _algorithm: AnyRef<'_> = fields.decode()?;
        let data: &OctetStringRef = fields.decode()?;
        Ok(data.as_bytes())
    })
}

/// Decrypts a key: salt, key XOR keystream, SHA-1 of password and key. The keystream's first piece
/// is the hash of password and salt, each next one that of password and piece.
fn decrypt_key(encrypted_key: &[u8], password: &[u8]) -> Option<Vec<u8>> {
    let (salt, rest) = encrypted_key.split_at_checked(SHA1_OUTPUT_LEN)?;
    let length = rest.len().checked_sub(SHA1_OUTPUT_LEN)?;
    let (encrypted, expected) = rest.split_at(length);
    let mut key = Zeroizing::new(encrypted.to_vec());
    let mut previous = salt.to_vec();
    for piece in key.chunks_mut(SHA1_OUTPUT_LEN) {
        previous = sha1(&[password, &previous]);
        piece
            .iter_mut()
            .zip(&previous)
            .for_each(|(byte, mask)| *byte ^= mask);
    }
    let matches = verify_slices_are_equal(&sha1(&[password, &key]), expected).is_ok();
    matches.then(|| std::mem::take(&mut *key))
}

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    let mut hash = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    parts.iter().for_each(|part| hash.update(part));
    hash.finish().as_ref().to_vec()
}

fn utf16(password: &Secret) -> Zeroizing<Vec<u8>> {
    let units = password.expose().encode_utf16();
    Zeroizing::new(units.flat_map(u16::to_be_bytes).collect())
}
