//! Verifies signatures with the public key of a certificate that webpki may be unable to read.

use aws_lc_rs::digest::{self, SHA256, SHA384, SHA512};
use pkcs8::der::{self, Decode, Reader as _, SliceReader, asn1::AnyRef, asn1::BitStringRef};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, DigitallySignedStruct, Error};
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::Oid;
use x509_parser::prelude::{AlgorithmIdentifier, FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::RSAPublicKey;
use x509_parser::signature_algorithm::RsaSsaPssParams;

use crate::certificate;

/// Shorter RSA keys can be broken.
pub(super) const RSA_BITS_MIN: usize = 2048;
/// The limits that AWS-LC has for other RSA signatures. Longer keys and exponents take too long to verify.
const RSA_BITS_MAX: usize = 8192;
const EXPONENT_BITS_MAX: u64 = 33;

const RSA: &str = "1.2.840.113549.1.1.1";
const RSA_PSS: &str = "1.2.840.113549.1.1.10";
const MGF1: &str = "1.2.840.113549.1.1.8";

/// Verifies the signature of a TLS 1.3 handshake.
pub(super) fn verify_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = public_key(certificate)?;
    verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
}

/// Verifies the signature of a TLS 1.2 handshake, as rustls does.
pub(super) fn verify_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = public_key(certificate)?;
    let of_scheme = algorithms
        .mapping
        .iter()
        .find(|(scheme, _)| *scheme == signature.scheme);
    let candidates = of_scheme.map_or(&[][..], |(_, algorithms)| algorithms);
    match is_valid(candidates, &key, message, signature.signature()) {
        Ok(true) => Ok(HandshakeSignatureValid::assertion()),
        _ => Err(CertificateError::BadSignature.into()),
    }
}

fn public_key(certificate: &CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    let parsed = certificate::parse(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.public_key().raw.to_vec().into())
}

/// Verifies the signature of a certificate or revocation list. Both consist of content, signature
/// algorithm and signature.
pub(super) fn is_signed_with(
    signed: &[u8],
    key: &SubjectPublicKeyInfo<'_>,
    algorithms: &WebPkiSupportedAlgorithms,
) -> bool {
    let verify = || {
        let (content, algorithm, signature) = SliceReader::new(signed)?.sequence(|fields| {
            let content = fields.tlv_bytes()?;
            let algorithm = fields.tlv_bytes()?;
            let signature = BitStringRef::decode(fields)?;
            der::Result::Ok((content, algorithm, signature.raw_bytes()))
        })?;
        let name = AnyRef::from_der(algorithm)?;
        let candidates = algorithms.all.iter().copied();
        let candidates =
            candidates.filter(|candidate| *candidate.signature_alg_id() == *name.value());
        let candidates: Vec<_> = candidates.collect();
        match candidates.is_empty() || key.algorithm.algorithm.to_id_string() == RSA_PSS {
            true => Ok(verify_pss(algorithm, key, content, signature) == Some(true)),
            false => is_valid(&candidates, key.raw, content, signature),
        }
    };
    verify().unwrap_or(false)
}

/// Whether a signature is valid under one of the algorithms that fit the key.
fn is_valid(
    candidates: &[&dyn SignatureVerificationAlgorithm],
    public_key: &[u8],
    message: &[u8],
    signature: &[u8],
) -> der::Result<bool> {
    let (algorithm, key) = SliceReader::new(public_key)?.sequence(|fields| {
        let algorithm = AnyRef::decode(fields)?;
        let key = BitStringRef::decode(fields)?;
        der::Result::Ok((algorithm, key))
    })?;
    let mut matching = candidates
        .iter()
        .filter(|candidate| *candidate.public_key_alg_id() == *algorithm.value());
    Ok(matching.any(|candidate| {
        candidate
            .verify_signature(key.raw_bytes(), message, signature)
            .is_ok()
    }))
}

/// Verifies RSASSA-PSS (RFC 8017, 8.1.2); `None` for other algorithms and unusable parameters.
///
/// aws-lc-rs knows only salts that are as long as the hash, while OpenSSL before 3.1 makes them as long
/// as possible. All values are public, so the arithmetic need not take constant time.
fn verify_pss(
    algorithm: &[u8],
    key: &SubjectPublicKeyInfo<'_>,
    message: &[u8],
    signature: &[u8],
) -> Option<bool> {
    // 1. Read the parameters.
    let (_, algorithm) = AlgorithmIdentifier::from_der(algorithm).ok()?;
    let is_rsa = [RSA, RSA_PSS].contains(&key.algorithm.algorithm.to_id_string().as_str());
    if !is_rsa || algorithm.algorithm.to_id_string() != RSA_PSS {
        return None;
    }
    let parameters = RsaSsaPssParams::try_from(algorithm.parameters.as_ref()?).ok()?;
    let mask = parameters.mask_gen_algorithm().ok()?;
    if mask.mgf.to_id_string() != MGF1 || parameters.trailer_field() != 1 {
        return None;
    }
    let hash = hash_of(parameters.hash_algorithm_oid())?;
    let mask_hash = hash_of(&mask.hash)?;

    // 2. Recover the encoded message: the masked data, a hash, and the byte 0xbc.
    let (encoded, bits) = recover(key, signature)?;
    let encoded = encoded.strip_suffix(&[0xbc])?;
    let (masked, expected) = encoded.split_at(encoded.len() - hash.output_len());
    // 3. Unmask the data with MGF1, which is seeded with that hash.
    let mask = (0_u32..).flat_map(|counter| {
        let block = digest::digest(mask_hash, &[expected, &counter.to_be_bytes()].concat());
        block.as_ref().to_vec()
    });
    let mut padded: Vec<u8> = masked
        .iter()
        .zip(mask)
        .map(|(byte, mask)| byte ^ mask)
        .collect();
    padded[0] &= 0xff >> (bits.next_multiple_of(8) - bits);
    // 4. The data must be zeros, the byte 1, and the salt. The hash must cover the message and this salt.
    let salt_length = usize::try_from(parameters.salt_length()).ok()?;
    let (padding, salt) = padded.split_at(padded.len().checked_sub(salt_length)?);
    let is_padded = padding.strip_suffix(&[1])?.iter().all(|byte| *byte == 0);
    let salted = [&[0; 8], digest::digest(hash, message).as_ref(), salt].concat();
    Some(is_padded && digest::digest(hash, &salted).as_ref() == expected)
}

/// Applies the public key to a signature. Returns the encoded message and its number of bits.
fn recover(key: &SubjectPublicKeyInfo<'_>, signature: &[u8]) -> Option<(Vec<u8>, usize)> {
    let (_, key) = RSAPublicKey::from_der(&key.subject_public_key.data).ok()?;
    let [modulus, exponent, number] =
        [key.modulus, key.exponent, signature].map(BigUint::from_bytes_be);
    let key_bits = usize::try_from(modulus.bits()).ok()?;
    let is_usable = (RSA_BITS_MIN..=RSA_BITS_MAX).contains(&key_bits)
        && (2..=EXPONENT_BITS_MAX).contains(&exponent.bits())
        && exponent.bit(0);
    if !is_usable || signature.len() != key_bits.div_ceil(8) || number >= modulus {
        return None;
    }
    // `modpow` is made for long exponents, and takes several times as long.
    let mut power = number.clone();
    for bit in (0..exponent.bits() - 1).rev() {
        power = &power * &power % &modulus;
        if exponent.bit(bit) {
            power = power * &number % &modulus;
        }
    }
    let bits = key_bits - 1;
    if power.bits() >= modulus.bits() {
        return None;
    }
    let digits = power.to_bytes_be();
    let zeros = vec![0; bits.div_ceil(8) - digits.len()];
    Some(([zeros, digits].concat(), bits))
}

/// SHA-1 is left out, because it is too weak.
fn hash_of(oid: &Oid<'_>) -> Option<&'static digest::Algorithm> {
    match oid.to_id_string().as_str() {
        "2.16.840.1.101.3.4.2.1" => Some(&SHA256),
        "2.16.840.1.101.3.4.2.2" => Some(&SHA384),
        "2.16.840.1.101.3.4.2.3" => Some(&SHA512),
        _ => None,
    }
}
