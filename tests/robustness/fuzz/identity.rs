//! The functions of `klamm-identity` that read what clients send before they are known, and the
//! files of operators. Shared with the continuous fuzzers in `fuzz/`.

use std::time::Duration;

use klamm_identity::certificate::Certificate;
use klamm_identity::http::HttpLogin;
use klamm_identity::keystore::{self, Passwords};
use klamm_identity::mapping::MappingRules;
use klamm_identity::oauth::{ExpectedClaim, Jwks, TokenRules};
use klamm_identity::plain::{CheckedPasswords, PlainUsers};
use klamm_identity::sasl::{Accounts, Exchange, Mechanism, Step};
use klamm_identity::scram::{credential, decoy::Decoys};
use klamm_identity::secret::Secret;
use klamm_identity::token::DelegationToken;
use klamm_identity::{cluster, initial_users, jaas};
use klamm_model::{ScramCredential, ScramMechanism, Timestamp};
use rustls::pki_types::CertificateDer;

pub(crate) const MECHANISMS: [Mechanism; 4] = [
    Mechanism::Plain,
    Mechanism::ScramSha256,
    Mechanism::ScramSha512,
    Mechanism::OAuthBearer,
];

/// The broker's part of a nonce in SCRAM is the base64 form of this:
/// `MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz`.
const NONCE: [u8; 24] = *b"012345678901234567890123";
const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// A broker with the user `alice`, whose password appears in no message.
pub(crate) struct Logins {
    plain_users: PlainUsers,
    credentials: [ScramCredential; 2],
    token_rules: TokenRules,
    keys: Jwks,
    decoys: Decoys,
    checked_passwords: CheckedPasswords,
}

impl Logins {
    pub(crate) fn new() -> Self {
        let credential = |mechanism| {
            credential::from_password(mechanism, b"salt".to_vec(), "a long pencil", 4096)
                .expect("the password is not empty")
        };
        // An example of RFC 7517.
        let keys = br#"{"keys": [{"kty": "EC", "crv": "P-256", "kid": "1",
            "x": "MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4",
            "y": "4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM"}]}"#;
        Self {
            plain_users: PlainUsers::default(),
            credentials: ScramMechanism::ALL.map(credential),
            token_rules: TokenRules {
                issuer: ExpectedClaim::Anything,
                audience: ExpectedClaim::Anything,
                clock_skew: Duration::from_secs(30),
                subject_claim: "sub".to_owned(),
                scope_claim: "scope".to_owned(),
            },
            keys: Jwks::parse(keys).expect("the keys are valid"),
            decoys: Decoys::new(b"secret"),
            checked_passwords: CheckedPasswords::new(b"other secret"),
        }
    }

    /// Sends these messages, and returns how many the broker has answered with a challenge. Nobody
    /// can log in with them.
    pub(crate) fn log_in(&self, mechanism: Mechanism, messages: &[&[u8]]) -> usize {
        let mut exchange = Exchange::new(mechanism, NONCE);
        for (challenges, message) in messages.iter().enumerate() {
            let mut step = exchange.step(message, self, NOW);
            loop {
                step = match step {
                    Step::Work(job) => exchange.resume(job.run(), self, NOW),
                    Step::NeedsKeys => exchange.resume_with_keys(self, NOW),
                    Step::Challenge(_) => break,
                    Step::Refused { .. } => return challenges,
                    Step::Done { principal, .. } => panic!("{principal} logged in"),
                };
            }
        }
        messages.len()
    }

    /// Sends the value of an `Authorization` header. Returns whether it contains a login.
    pub(crate) fn log_in_over_http(&self, header: &[u8]) -> bool {
        let login = HttpLogin::parse(header);
        if let Some(login) = &login {
            self.log_in(login.mechanism, &[&login.message]);
        }
        login.is_some()
    }
}

impl Accounts for Logins {
    fn plain_users(&self) -> &PlainUsers {
        &self.plain_users
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let position = ScramMechanism::ALL
            .iter()
            .position(|candidate| *candidate == mechanism)?;
        (user == "alice").then(|| self.credentials[position].clone())
    }

    fn delegation_token(&self, _id: &str) -> Option<DelegationToken> {
        None
    }

    fn bearer_tokens(&self) -> Option<(&TokenRules, &Jwks)> {
        Some((&self.token_rules, &self.keys))
    }

    fn decoys(&self) -> &Decoys {
        &self.decoys
    }

    fn checked_passwords(&self) -> &CheckedPasswords {
        &self.checked_passwords
    }
}

/// Finds out for whom a certificate stands, as for a client and for a broker. Returns whether the
/// certificate can be read.
pub(crate) fn certificate(bytes: &[u8], rules: &MappingRules) -> bool {
    let chain = [CertificateDer::from(bytes)];
    let name = rules.principal(&chain);
    drop(cluster::user_of(&chain));
    let certificate = Certificate::parse(&chain[0]);
    assert!(
        name.is_err() || certificate.is_ok(),
        "{name:?} has a certificate"
    );
    certificate.is_ok()
}

/// Reads a file with keys, certificates or revocation lists. Returns whether it contains any.
pub(crate) fn key_store(bytes: &[u8]) -> bool {
    let password = Secret::new("changeit".to_owned());
    let passwords = Passwords {
        store: Some(&password),
        key: None,
    };
    let keys = keystore::read_keys(bytes, passwords);
    let trusted = keystore::read_trusted(bytes, Some(&password));
    let revoked = keystore::read_revocation_lists(bytes);
    keys.is_ok() || trusted.is_ok() || revoked.is_ok()
}

/// Reads a text as each of the formats with users and keys. Returns whether it is one of them.
pub(crate) fn users(text: &str) -> bool {
    let setting = jaas::parse_setting(text).is_ok();
    let file = jaas::parse_file(text, "internal").is_ok_and(|users| users.is_some());
    setting || file || initial_users::parse(text).is_ok() || Jwks::parse(text.as_bytes()).is_ok()
}
