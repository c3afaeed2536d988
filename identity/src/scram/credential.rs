//! Derives the stored credential from a password, and checks passwords against it. The results equal those of
//! Kafka's `ScramFormatter`.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::{digest, hmac, pbkdf2};
use klamm_model::{ScramCredential, ScramMechanism};

#[cfg(test)]
use super::work::{self, Work};

/// Allowed numbers of PBKDF2 iterations.
pub const ITERATIONS: RangeInclusive<u32> = 4096..=16384;
/// The default of `kafka-configs.sh`. Users with another number can be told apart from [decoys](super::decoy).
pub const ITERATIONS_DEFAULT: u32 = 4096;

/// The reason for not storing a password. The texts are Kafka's, where it has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's text says what it is")]
pub enum UnacceptableCredential {
    #[error("Too few iterations")]
    TooFewIterations,
    #[error("Too many iterations")]
    TooManyIterations,
    #[error("Password must not be empty")]
    EmptyPassword,
}

/// Creates the credential of a password that a client has salted, as tools do for
/// AlterUserScramCredentials (KIP-554).
pub fn from_salted_password(
    mechanism: ScramMechanism,
    salt: Vec<u8>,
    salted_password: &[u8],
    iterations: u32,
) -> Result<ScramCredential, UnacceptableCredential> {
    check_iterations(iterations)?;
    // Anybody could derive the keys of an empty salted password.
    if salted_password.is_empty() {
        return Err(UnacceptableCredential::EmptyPassword);
    }
    Ok(ScramCredential {
        salt,
        stored_key: stored_key(mechanism, salted_password),
        server_key: hmac(mechanism, salted_password, b"Server Key"),
        iterations,
    })
}

/// Creates the credential of a password. Takes 2 ms for SHA-256 and 10 ms for SHA-512.
pub fn from_password(
    mechanism: ScramMechanism,
    salt: Vec<u8>,
    password: &str,
    iterations: u32,
) -> Result<ScramCredential, UnacceptableCredential> {
    check_iterations(iterations)?;
    if password.is_empty() {
        return Err(UnacceptableCredential::EmptyPassword);
    }
    let salted_password = salt_password(mechanism, password.as_bytes(), &salt, iterations);
    from_salted_password(mechanism, salt, &salted_password, iterations)
}

fn check_iterations(iterations: u32) -> Result<(), UnacceptableCredential> {
    if iterations < *ITERATIONS.start() {
        return Err(UnacceptableCredential::TooFewIterations);
    }
    if iterations > *ITERATIONS.end() {
        return Err(UnacceptableCredential::TooManyIterations);
    }
    Ok(())
}

/// Whether `credential` was created from this password. Takes as long as its creation.
pub(crate) fn is_password(
    mechanism: ScramMechanism,
    credential: &ScramCredential,
    password: &[u8],
) -> bool {
    let salted_password =
        salt_password(mechanism, password, &credential.salt, credential.iterations);
    let stored_key = stored_key(mechanism, &salted_password);
    verify_slices_are_equal(&stored_key, &credential.stored_key).is_ok()
}

/// Turns random bytes into a salt of the form that Kafka's tools create: a number of 130 bits with
/// the digits `0-9a-z`. Salts of another form would reveal who created a user.
pub fn salt(random: [u8; 17]) -> Vec<u8> {
    let mut number = random;
    number[0] &= 0b11;
    let mut digits = Vec::new();
    loop {
        let mut remainder = 0;
        for byte in &mut number {
            let value = remainder << 8 | u32::from(*byte);
            *byte = u8::try_from(value / 36).expect("the remainder is below 36");
            remainder = value % 36;
        }
        digits.extend(char::from_digit(remainder, 36).map(|digit| digit as u8));
        if number == [0; 17] {
            digits.reverse();
            return digits;
        }
    }
}

/// The only slow step: PBKDF2.
pub fn salt_password(
    mechanism: ScramMechanism,
    password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> Vec<u8> {
    #[cfg(test)]
    work::note(Work::Salt(mechanism, iterations));
    let (algorithm, length) = match mechanism {
        ScramMechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, digest::SHA256_OUTPUT_LEN),
        ScramMechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, digest::SHA512_OUTPUT_LEN),
    };
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted_password = vec![0; length];
    pbkdf2::derive(algorithm, iterations, salt, password, &mut salted_password);
    salted_password
}

fn stored_key(mechanism: ScramMechanism, salted_password: &[u8]) -> Vec<u8> {
    hash(mechanism, &hmac(mechanism, salted_password, b"Client Key"))
}

pub(super) fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    #[cfg(test)]
    work::note(Work::Hash(mechanism));
    let algorithm = match mechanism {
        ScramMechanism::Sha256 => &digest::SHA256,
        ScramMechanism::Sha512 => &digest::SHA512,
    };
    digest::digest(algorithm, bytes).as_ref().to_vec()
}

pub(super) fn hmac(mechanism: ScramMechanism, key: &[u8], bytes: &[u8]) -> Vec<u8> {
    #[cfg(test)]
    work::note(Work::Hmac(mechanism));
    let algorithm = match mechanism {
        ScramMechanism::Sha256 => hmac::HMAC_SHA256,
        ScramMechanism::Sha512 => hmac::HMAC_SHA512,
    };
    let key = hmac::Key::new(algorithm, key);
    hmac::sign(&key, bytes).as_ref().to_vec()
}
