//! SASL/PLAIN (RFC 4616): the client sends its name and password in one message.
//!
//! Passwords of the configuration are kept as digests, so that they appear neither in the log nor
//! in a core dump, and so that a comparison takes the same time for every wrong password.

use std::collections::BTreeMap;
use std::fmt;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use aws_lc_rs::hmac;
use klamm_model::{ScramCredential, ScramMechanism, Timestamp};
use parking_lot::Mutex;

use crate::refusal::{Refusal, check_authorization_id};

/// Users with a password in the configuration of a listener.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PlainUsers {
    digests: BTreeMap<Box<str>, PasswordDigest>,
}

type PasswordDigest = [u8; SHA256_OUTPUT_LEN];

impl PlainUsers {
    /// The names of the users.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.digests.keys().map(AsRef::as_ref)
    }

    /// Adds a user, or replaces its password.
    pub(crate) fn insert(&mut self, name: &str, password: &str) {
        self.digests
            .insert(name.into(), digest_of(password.as_bytes()));
    }

    /// Adds the users of `others` that are not yet known.
    pub(crate) fn add_missing(&mut self, others: Self) {
        for (name, password) in others.digests {
            self.digests.entry(name).or_insert(password);
        }
    }

    /// Whether this is the user's password; `None` if there is no such user. Takes the same time
    /// for both.
    pub(crate) fn check(&self, name: &str, password: &[u8]) -> Option<bool> {
        let known = self.digests.get(name);
        let expected = known.unwrap_or(&[0; SHA256_OUTPUT_LEN]);
        let equal = verify_slices_are_equal(&digest_of(password), expected).is_ok();
        known.map(|_| equal)
    }
}

/// Prints the names only.
impl fmt::Debug for PlainUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.digests.keys()).finish()
    }
}

fn digest_of(password: &[u8]) -> PasswordDigest {
    let mut bytes = [0; SHA256_OUTPUT_LEN];
    bytes.copy_from_slice(digest(&SHA256, password).as_ref());
    bytes
}

/// Caches successful password checks for a few minutes. A check takes about 10 ms, which is too long when thousands
/// of clients connect at once.
///
/// Only keyed hashes are kept. They include the stored credentials, so a changed password and a
/// deleted user are forgotten at once.
pub struct CheckedPasswords {
    key: hmac::Key,
    /// Until when each password may be used without another check.
    until: Mutex<BTreeMap<PasswordHash, Timestamp>>,
}

pub(crate) type PasswordHash = [u8; SHA256_OUTPUT_LEN];

/// How long a password may be used without another check.
const CHECKED_MS: i64 = 5 * 60 * 1000;
/// Limit for the cached passwords. Wrong passwords are never cached, so strangers cannot fill the cache.
const CHECKED_MAX: usize = 10_000;

impl CheckedPasswords {
    /// The secret should be random, and new in each process.
    pub fn new(secret: &[u8]) -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, secret),
            until: Mutex::default(),
        }
    }

    /// The cache key: a keyed hash of the password and of the credentials that it is checked against.
    pub(crate) fn hash(
        &self,
        password: &[u8],
        credentials: &[(ScramMechanism, ScramCredential)],
    ) -> PasswordHash {
        let mut context = hmac::Context::with_key(&self.key);
        for (_, credential) in credentials {
            // The lengths are fixed, so keys and password cannot be mixed up.
            context.update(&credential.stored_key);
        }
        context.update(password);
        let mut bytes = [0; SHA256_OUTPUT_LEN];
        bytes.copy_from_slice(context.sign().as_ref());
        bytes
    }

    pub(crate) fn contains(&self, password: &PasswordHash, now: Timestamp) -> bool {
        self.until
            .lock()
            .get(password)
            .is_some_and(|until| *until > now)
    }

    pub(crate) fn insert(&self, password: PasswordHash, now: Timestamp) {
        let mut until = self.until.lock();
        if until.len() >= CHECKED_MAX {
            until.retain(|_, until| *until > now);
        }
        if until.len() < CHECKED_MAX {
            until.insert(password, now.plus_millis(CHECKED_MS));
        }
    }
}

/// The client's message.
pub(crate) struct Message<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a [u8],
}

impl<'a> Message<'a> {
    /// Splits `[authzid] NUL authcid NUL passwd`. As in Kafka, no part may contain a NUL, name and
    /// password may not be empty, and a client can act only under its own name.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Refusal> {
        let text = std::str::from_utf8(bytes).map_err(|_| Refusal::Malformed)?;
        let mut parts = text.split('\0');
        let (Some(authzid), Some(user), Some(password), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(Refusal::Malformed);
        };
        if user.is_empty() || password.is_empty() {
            return Err(Refusal::Malformed);
        }
        check_authorization_id(user, authzid)?;
        Ok(Self {
            user,
            password: password.as_bytes(),
        })
    }
}
