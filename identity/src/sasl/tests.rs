use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::*;
use crate::oauth;
use crate::scram::credential::from_password;
use crate::scram::tests::client_final;
use crate::scram::work::{self, Work};
use crate::token::TokenKey;

const NOW: Timestamp = Timestamp(1_700_000_000_000);
/// In base64: `MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz`.
const NONCE: [u8; 24] = *b"012345678901234567890123";

struct TestAccounts {
    plain_users: PlainUsers,
    credentials: BTreeMap<(ScramMechanism, String), ScramCredential>,
    tokens: BTreeMap<String, Timestamp>,
    token_key: TokenKey,
    decoys: Decoys,
    checked_passwords: CheckedPasswords,
    token_rules: TokenRules,
    keys: Jwks,
}

impl TestAccounts {
    fn new() -> Self {
        Self {
            plain_users: PlainUsers::default(),
            credentials: BTreeMap::new(),
            tokens: BTreeMap::new(),
            token_key: TokenKey::new("secret-key"),
            decoys: Decoys::new(b"secret"),
            checked_passwords: CheckedPasswords::new(b"other secret"),
            token_rules: oauth::tests::rules(),
            keys: oauth::tests::keys(),
        }
    }

    fn add(&mut self, user: &str, password: &str, salt: &str, iterations: u32) {
        for mechanism in ScramMechanism::ALL {
            let salt = salt.as_bytes().to_vec();
            let credential = from_password(mechanism, salt, password, iterations).unwrap();
            self.credentials
                .insert((mechanism, user.to_owned()), credential);
        }
    }
}

impl Accounts for TestAccounts {
    fn plain_users(&self) -> &PlainUsers {
        &self.plain_users
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let key = (mechanism, user.to_owned());
        self.credentials.get(&key).cloned()
    }

    fn delegation_token(&self, id: &str) -> Option<DelegationToken> {
        let expires_at = *self.tokens.get(id)?;
        Some(DelegationToken {
            owner: Principal::user("alice"),
            expires_at,
            hmac: self.token_key.hmac(id),
        })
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

/// alice and bob are stored. The listener's configuration contains carol, who is also stored, but
/// with another password.
fn accounts() -> TestAccounts {
    let mut accounts = TestAccounts::new();
    accounts.add("alice", "pencil", "1r4k9hz2m0s8x3qv7c5tnwy6e", 4096);
    accounts.add("bob", "eraser", "salt", 4096);
    accounts.plain_users.insert("carol", "paper");
    accounts.add("carol", "old paper", "salt", 4096);
    accounts
}

/// Writes a step as one line. Runs jobs, which are written as `work` before the next step.
fn write(exchange: &mut Exchange, accounts: &TestAccounts, step: Step) -> String {
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    match step {
        Step::Challenge(bytes) => format!("challenge {}", text(bytes)),
        Step::Work(job) => {
            let next = exchange.resume(job.run(), accounts, NOW);
            format!("work, {}", write(exchange, accounts, next))
        }
        Step::NeedsKeys => {
            let next = exchange.resume_with_keys(accounts, NOW);
            format!("needs keys, {}", write(exchange, accounts, next))
        }
        Step::Done {
            principal,
            bytes,
            expires_at,
            by_token,
        } => {
            let expiry = expires_at.map_or(String::new(), |time| format!(" until {time}"));
            let token = if by_token { " by token" } else { "" };
            format!("done {principal}{expiry}{token} {}", text(bytes))
        }
        Step::Refused { reason } => format!("refused {reason}"),
    }
}

/// Plays a script: pairs of a client's message and the broker's next step.
fn play(mechanism: Mechanism, accounts: &TestAccounts, script: &[(&str, &str)]) {
    let mut exchange = Exchange::new(mechanism, NONCE);
    for (message, expected) in script {
        let step = exchange.step(message.as_bytes(), accounts, NOW);
        assert_eq!(
            write(&mut exchange, accounts, step).trim_end(),
            *expected,
            "{message}"
        );
    }
}

#[test]
fn scram_exchanges_are_those_of_kafka() {
    // Created with `ScramFormatter` and `ScramMessages` of Kafka 4.4.
    let check = |mechanism, account: (&str, &str, &str, u32), proof: &str, signature: &str| {
        let (user, password, salt, iterations) = account;
        let mut accounts = TestAccounts::new();
        accounts.add(user, password, salt, iterations);
        let nonce = "clientnonceMDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz";
        let name = user.replace('=', "=3D").replace(',', "=2C");
        let salt = BASE64.encode(salt);
        let script = [
            format!("n,,n={name},r=clientnonce"),
            format!("challenge r={nonce},s={salt},i={iterations}"),
            format!("c=biws,r={nonce},p={proof}"),
            format!("done User:{user} v={signature}"),
        ];
        let [first, challenge, last, done] = &script;
        play(mechanism, &accounts, &[(first, challenge), (last, done)]);
    };
    let long_password = "a-password-that-is-longer-than-the-block-of-sha-512-which-has-128-bytes-\
        so-that-hmac-hashes-it-first-0123456789-0123456789-0123456789";
    let alice = ("alice", "pencil", "1r4k9hz2m0s8x3qv7c5tnwy6e", 4096);
    // SASLprep would change these passwords.
    let bob = (
        "b,o=b",
        "p\u{e4}ss\u{20ac} w\u{f6}rd\u{aa}\u{2168}",
        "0",
        4097,
    );
    let carol = ("carol", "\u{a0}", "a\u{e4}", 8192);
    let dave = ("dave", long_password, "salt", 16384);

    let sha256 = Mechanism::ScramSha256;
    check(
        sha256,
        alice,
        "jZZAXRH1dgo+dfw1HESybb9kY/UX8lK9wmVyhVJ/O8Q=",
        "5rI0grQbvpTqOzzv3N7ymuDXo38wBqv8stfYDr/kl9E=",
    );
    check(
        sha256,
        bob,
        "pXxOgA0qrJmJsY11hrSzhBlXSR225UB2aZDBzOkHXF0=",
        "CPDQWYQ0TxVLHaHR8oaFYPv86WaIwL3XolNWY6MoT8A=",
    );
    check(
        sha256,
        carol,
        "opgfx8cQki5fIM41k8oIc3+c3V28FUReAZ9KvE5Yfqs=",
        "vC8YtBkXPupB3gzGgnyiS74HBR3uJ/GIHc1O4z/s/k4=",
    );
    check(
        sha256,
        dave,
        "UjEBbn7G1TJ/KrJKL0rYRgpQarQI4Y3+Pk1AIT2isMk=",
        "4e6lVW5/4YA5PkzUE8xen0qMWZnq3yo4P5Nb1h0DK4o=",
    );
    let sha512 = Mechanism::ScramSha512;
    check(
        sha512,
        alice,
        "ooJ+E8MlAMyMWM8KEJhSDShTjqZNcapGsh1CNrtrjOczDbYEmciBVaiq9S6XlOz2eCyE0EQJeMaxJB24z8hkhg==",
        "6AQZ/zaXD9ndpYZzZGJYyxpl40Lh8HVz4M62enjlN9ba94zMvfR0FM2xIZG995qXtfiMSPMJbxMLMzXU1QWsdA==",
    );
    check(
        sha512,
        bob,
        "0hopH+AyurEG5cafsA3UCbPLJJCzjtSzvfgPzIHbNTVLPPS88le3WQ/8hqnyZ6Jg+0ENfs5mDl1i3KkgmZKt3A==",
        "SPwxLWxV+IqLUZdbQxIAJ2PKTi3qDmml85sxu1YQA5Ff2obLWGgvvNFdeqg276zP9DvUo9fmgcfBvc+6O4rR/A==",
    );
    check(
        sha512,
        carol,
        "Q6VL4GW744H+ThIdPp/7aXr9A73b9RjlzTnJjLF8hUgVAFUQYUjXpS0ZSXq6iGeVe4W5TnbgwDUXGqGrNEYI6A==",
        "FRHErzRIj5OxZU0xKOP/Ydi6OdmUlr41xUfG019cMFJ+aKaBT2nM6Rr0tHspN8CPAQ81qEPSXGrObGlBlJ6fYA==",
    );
    check(
        sha512,
        dave,
        "QnVVkoqcQxvxBGcvswHlE+4iZbCL6MzzfQFHsI1f7fkJF2SrCEsn2D38EsTNLxBVcNKzn1/bHqBezP5BUIw3jg==",
        "KgJQIVY1vzTAs25AcuI/PVBaQn0S5LvvQQbqbnwrw7d5327eZkiC+sZcG3XXsVr3Yld6wqm5gZjg91sEOts4oQ==",
    );
}

/// Logs in with SCRAM-SHA-256. The client sends `without_proof` with a valid proof. `NONCE` in it
/// stands for the broker's half of the nonce. Returns the last step.
fn log_in(accounts: &TestAccounts, user: &str, password: &str, without_proof: &str) -> String {
    let bare = format!("n={user},r=clientnonce");
    log_in_with(accounts, &bare, password, without_proof)
}

fn log_in_with(accounts: &TestAccounts, bare: &str, password: &str, without_proof: &str) -> String {
    let mut exchange = Exchange::new(Mechanism::ScramSha256, NONCE);
    let step = exchange.step(format!("n,,{bare}").as_bytes(), accounts, NOW);
    let step = write(&mut exchange, accounts, step);
    let challenge = step.trim_start_matches("work, ").strip_prefix("challenge ");
    let without_proof = without_proof.replace("NONCE", &BASE64.encode(NONCE));
    let last = client_final(
        ScramMechanism::Sha256,
        password,
        bare,
        challenge.expect("a challenge"),
        &without_proof,
    );
    let step = exchange.step(last.as_bytes(), accounts, NOW);
    let end = write(&mut exchange, accounts, step);
    // The signature is checked elsewhere.
    end.split(" v=").next().unwrap().to_owned()
}

const VALID: &str = "c=biws,r=clientnonceNONCE";

#[test]
fn only_the_complete_nonce_and_librdkafkas_old_form_are_accepted() {
    let accounts = accounts();
    let check = |nonce: &str, expected: &str| {
        let without_proof = format!("c=biws,r={nonce}");
        assert_eq!(
            log_in(&accounts, "alice", "pencil", &without_proof),
            expected
        );
    };
    check("clientnonceNONCE", "done User:alice");
    check("clientnonceclientnonceNONCE", "done User:alice");
    let refused = "refused the client's last message belongs to another exchange user=alice";
    check("clientnonce", refused);
    check("NONCE", refused);
    check("xclientnonceNONCE", refused);
    check("clientnonceNONCEx", refused);
    check("clientnonceclientnonceclientnonceNONCE", refused);
    check("clientnonceMDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIx", refused);
}

#[test]
fn a_recorded_exchange_cannot_be_replayed() {
    let accounts = accounts();
    let first = b"n,,n=alice,r=clientnonce";
    let last = b"c=biws,r=clientnonceMDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz,\
        p=jZZAXRH1dgo+dfw1HESybb9kY/UX8lK9wmVyhVJ/O8Q=";
    let mut exchange = Exchange::new(Mechanism::ScramSha256, NONCE);
    exchange.step(first, &accounts, NOW);
    let step = exchange.step(last, &accounts, NOW);
    assert!(matches!(step, Step::Done { .. }));
    let step = exchange.step(last, &accounts, NOW);
    assert!(matches!(
        step,
        Step::Refused {
            reason: Refusal::OutOfTurn
        }
    ));

    let mut exchange = Exchange::new(Mechanism::ScramSha256, [7; 24]);
    exchange.step(first, &accounts, NOW);
    let step = exchange.step(last, &accounts, NOW);
    assert!(matches!(
        step,
        Step::Refused {
            reason: Refusal::WrongNonce(_)
        }
    ));
}

#[test]
fn wrong_proofs_are_refused() {
    let mut accounts = accounts();
    let check = |accounts: &TestAccounts, user, password, without_proof, expected: &str| {
        assert_eq!(log_in(accounts, user, password, without_proof), expected);
    };
    check(&accounts, "alice", "pencil", VALID, "done User:alice");
    check(
        &accounts,
        "alice",
        "eraser",
        VALID,
        "refused wrong password user=alice",
    );
    check(
        &accounts,
        "alice",
        "pencil",
        "c=eSws,r=clientnonceNONCE",
        "refused the client's last message repeats another channel binding user=alice",
    );
    let key = (ScramMechanism::Sha256, "alice".to_owned());
    accounts.credentials.get_mut(&key).unwrap().iterations = 4095;
    check(
        &accounts,
        "alice",
        "pencil",
        VALID,
        "refused the stored credential has too few or too many iterations; \
         set the password again user=alice iterations=4095",
    );
}

#[test]
fn extensions_and_authorization_ids_are_signed_as_sent() {
    let accounts = accounts();
    let bare = "n=alice,r=clientnonce,zone=a,area=b";
    let last = "c=biws,r=clientnonceNONCE,more=c";
    let end = log_in_with(&accounts, bare, "pencil", last);
    assert_eq!(end, "done User:alice");
}

#[test]
fn an_unknown_user_is_refused_after_the_same_messages() {
    let accounts = accounts();
    let challenge = |user: &str| {
        let mut exchange = Exchange::new(Mechanism::ScramSha512, NONCE);
        let first = format!("n,,n={user},r=clientnonce");
        let step = exchange.step(first.as_bytes(), &accounts, NOW);
        write(&mut exchange, &accounts, step)
    };
    assert_eq!(challenge("nobody"), challenge("nobody"));
    assert_ne!(challenge("nobody"), challenge("no-one"));
    let known = challenge("alice");
    let unknown = challenge("nobody");
    assert_eq!(known.len(), unknown.len());
    assert!(unknown.ends_with(",i=4096"));

    let end = log_in(&accounts, "nobody", "pencil", VALID);
    assert_eq!(end, "refused unknown user user=nobody");
}

#[test]
fn a_refused_login_takes_the_same_work_whether_the_user_exists_or_not() {
    let mut accounts = accounts();
    accounts
        .tokens
        .insert("token".to_owned(), NOW.plus_millis(1));
    let only_one = (ScramMechanism::Sha512, "bob".to_owned());
    accounts.credentials.remove(&only_one);
    let work = |mechanism, messages: &[&str]| {
        work::take();
        let mut exchange = Exchange::new(mechanism, NONCE);
        let steps = messages.iter().map(|message| {
            let step = exchange.step(message.as_bytes(), &accounts, NOW);
            write(&mut exchange, &accounts, step)
        });
        let last = steps.last().unwrap();
        assert!(last.contains("refused"), "{last}");
        work::take()
    };

    let plain = |user: &str| work(Mechanism::Plain, &[&format!("\0{user}\0wrong")]);
    let unknown = plain("nobody");
    let iterations = ScramMechanism::ALL.map(|mechanism| Work::Salt(mechanism, 4096));
    assert!(iterations.iter().all(|salting| unknown.contains(salting)));
    for known in ["alice", "bob", "carol"] {
        assert_eq!(plain(known), unknown, "{known}");
    }

    for (mechanism, proof_bytes) in [(Mechanism::ScramSha256, 32), (Mechanism::ScramSha512, 64)] {
        let scram = |user: &str, extension: &str| {
            let first = format!("n,,n={user},r=clientnonce{extension}");
            let proof = BASE64.encode(vec![7; proof_bytes]);
            let nonce = "clientnonceMDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz";
            work(mechanism, &[&first, &format!("c=biws,r={nonce},p={proof}")])
        };
        let unknown = scram("nobody", "");
        assert!(!unknown.is_empty());
        assert_eq!(scram("alice", ""), unknown);
        let by_token = ",tokenauth=true";
        assert_eq!(scram("token", by_token), scram("nobody", by_token));
    }
}

#[test]
fn plain_messages_have_the_same_results_as_in_kafka() {
    // The results of `PlainSaslServer` in Kafka 4.4.
    let mut accounts = TestAccounts::new();
    for (name, password) in [
        ("alice", "secret"),
        ("\u{e4}", "\u{20ac}"),
        ("empty", ""),
        ("", "x"),
    ] {
        accounts.plain_users.insert(name, password);
    }
    let check = |message: &str, expected: &str| {
        play(Mechanism::Plain, &accounts, &[(message, expected)]);
    };
    check("\0alice\0secret", "done User:alice");
    check("alice\0alice\0secret", "done User:alice");
    check("\0\u{e4}\0\u{20ac}", "done User:\u{e4}");
    check("\0alice\0secreT", "work, refused wrong password user=alice");
    check(
        "\0alice\0secret ",
        "work, refused wrong password user=alice",
    );
    check("\0Alice\0secret", "work, refused unknown user user=Alice");
    let malformed = "refused the login message does not have the mechanism's format";
    check("", malformed);
    check("\0alice", malformed);
    check("alice\0secret", malformed);
    check("\0alice\0secret\0", malformed);
    check("\0alice\0", malformed);
    check("\0empty\0", malformed);
    check("\0\0x", malformed);
    check(
        "bob\0alice\0secret",
        "refused the client wants to act as somebody else user=alice authzid=bob",
    );
}

#[test]
fn plain_accepts_stored_users_unless_the_configuration_has_the_name() {
    let accounts = accounts();
    let check = |message: &str, expected: &str| {
        play(Mechanism::Plain, &accounts, &[(message, expected)]);
    };
    check("\0alice\0pencil", "work, done User:alice");
    check("\0alice\0eraser", "work, refused wrong password user=alice");
    check("\0carol\0paper", "done User:carol");
    check(
        "\0carol\0old paper",
        "work, refused wrong password user=carol",
    );
    check("\0nobody\0pencil", "work, refused unknown user user=nobody");
}

#[test]
fn a_right_password_is_not_checked_again_for_some_minutes() {
    let mut accounts = accounts();
    let check = |accounts: &TestAccounts, minute: i64, expected: &str| {
        let now = NOW.plus_millis(minute * 60_000);
        let mut exchange = Exchange::new(Mechanism::Plain, NONCE);
        let step = exchange.step(b"\0alice\0pencil", accounts, now);
        assert_eq!(write(&mut exchange, accounts, step).trim_end(), expected);
    };
    check(&accounts, 0, "work, done User:alice");
    check(&accounts, 4, "done User:alice");
    let wrong = "work, refused wrong password user=alice";
    play(Mechanism::Plain, &accounts, &[("\0alice\0pencils", wrong)]);
    play(Mechanism::Plain, &accounts, &[("\0alice\0pencils", wrong)]);
    check(&accounts, 5, "work, done User:alice");
    // The new password is known at once.
    accounts.add("alice", "eraser", "salt", 4096);
    check(&accounts, 0, wrong);
    accounts.credentials.clear();
    check(&accounts, 0, "work, refused unknown user user=alice");
}

#[test]
fn a_delegation_token_logs_in_its_owner_until_it_expires() {
    let mut accounts = accounts();
    let id = "N4hqQ2sLTZqv5kMkX0Ypjw";
    accounts.tokens.insert(id.to_owned(), NOW.plus_millis(1));
    accounts.tokens.insert("old".to_owned(), NOW);
    let check = |id: &str, password: &str, expected: &str| {
        let bare = format!("n={id},r=clientnonce,tokenauth=true");
        assert_eq!(log_in_with(&accounts, &bare, password, VALID), expected);
    };
    // The HMAC-SHA-512 that Java computes with the key `secret-key`.
    let password = "EyxQ9o+4zzRKeD6xw1fM19/5f3sdA6Xqk26ONYEFELrr1N8WIwVDbiYjtKK/\
        TAMYO2Xr8DXHQuH1JSzpW9Sx7g==";
    check(id, password, "done User:alice until 1700000000001 by token");
    check(
        id,
        "pencil",
        "refused wrong password user=N4hqQ2sLTZqv5kMkX0Ypjw",
    );
    let old = BASE64.encode(accounts.token_key.hmac("old").as_bytes());
    check(
        "old",
        &old,
        "refused unknown or expired delegation token id=old",
    );
    // The password of a token that does not exist must not be guessable.
    check(
        "none",
        &BASE64.encode([0; 64]),
        "refused unknown or expired delegation token id=none",
    );
    // A user is no token, and a token no user.
    check(
        "alice",
        "pencil",
        "refused unknown or expired delegation token id=alice",
    );
    assert_eq!(
        log_in(&accounts, id, password, VALID),
        "refused unknown user user=N4hqQ2sLTZqv5kMkX0Ypjw"
    );
}

fn bearer(header: &str, claims: &str) -> String {
    let token = oauth::tests::sign(header, claims);
    format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}")
}

#[test]
fn a_token_logs_in_its_subject_until_it_expires() {
    let valid = bearer(oauth::tests::HEADER, oauth::tests::CLAIMS);
    let done = "done User:alice until 1700000300000";
    play(Mechanism::OAuthBearer, &accounts(), &[(&valid, done)]);
    let same = valid.replacen("n,,", "n,a=alice,", 1);
    play(Mechanism::OAuthBearer, &accounts(), &[(&same, done)]);
    let other = valid.replacen("n,,", "n,a=bob,", 1);
    let refused = "refused the client wants to act as somebody else user=alice authzid=bob";
    play(Mechanism::OAuthBearer, &accounts(), &[(&other, refused)]);
}

#[test]
fn an_invalid_token_is_refused_after_the_client_has_confirmed_it() {
    let expired = oauth::tests::CLAIMS.replace("@300", "@-50");
    let challenge = r#"challenge {"status":"invalid_token"}"#;
    let refused = "refused the token has expired";
    let first = bearer(oauth::tests::HEADER, &expired);
    let script = [(first.as_str(), challenge), ("\u{1}", refused)];
    play(Mechanism::OAuthBearer, &accounts(), &script);
    // A client cannot try another token instead.
    let valid = bearer(oauth::tests::HEADER, oauth::tests::CLAIMS);
    let script = [(first.as_str(), challenge), (&valid, refused)];
    play(Mechanism::OAuthBearer, &accounts(), &script);

    // Clients that disconnect leave the reason behind.
    let mut exchange = Exchange::new(Mechanism::OAuthBearer, NONCE);
    assert_eq!(exchange.pending_refusal(), None);
    exchange.step(first.as_bytes(), &accounts(), NOW);
    let reason = exchange.pending_refusal().unwrap().to_string();
    assert_eq!(reason, "the token has expired");
}

#[test]
fn a_token_with_a_new_key_logs_in_after_a_fetch() {
    let mut accounts = accounts();
    let keys = std::mem::take(&mut accounts.keys);
    let valid = bearer(oauth::tests::HEADER, oauth::tests::CLAIMS);
    let mut exchange = Exchange::new(Mechanism::OAuthBearer, NONCE);
    let step = exchange.step(valid.as_bytes(), &accounts, NOW);
    assert!(matches!(step, Step::NeedsKeys));
    accounts.keys = keys;
    let step = exchange.resume_with_keys(&accounts, NOW);
    assert!(matches!(step, Step::Done { .. }));

    let unknown = bearer(r#"{"alg":"ES256","kid":"two"}"#, oauth::tests::CLAIMS);
    let challenge = r#"needs keys, challenge {"status":"invalid_token"}"#;
    let refused = "refused the identity provider has no key with the token's key id id=two";
    let script = [(unknown.as_str(), challenge), ("\u{1}", refused)];
    play(Mechanism::OAuthBearer, &accounts, &script);
}

/// Changes a few bytes of a message, or its length.
pub(crate) fn mutate(dice: &mut ChaCha8Rng, message: &[u8]) -> Vec<u8> {
    let mut mutated = message.to_vec();
    for _ in 0..=dice.next_u32() % 3 {
        let position = dice.next_u32() as usize % (mutated.len() + 1);
        let byte = *b"\0\x01,=+/nacrp0A\x80\xff"
            .get(dice.next_u32() as usize % 20)
            .unwrap_or(&b'x');
        match dice.next_u32() % 5 {
            0 => mutated.truncate(position),
            1 => mutated.insert(position, byte),
            2 => mutated.extend_from_within(position..),
            _ if position == mutated.len() => {}
            3 => mutated[position] ^= 1 << (dice.next_u32() % 8),
            _ => mutated[position] = byte,
        }
    }
    mutated
}

#[test]
fn mutated_scram_messages_are_never_accepted() {
    let accounts = accounts();
    let first = b"n,,n=alice,r=clientnonce";
    let last = b"c=biws,r=clientnonceMDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz,\
        p=jZZAXRH1dgo+dfw1HESybb9kY/UX8lK9wmVyhVJ/O8Q=";
    let mut dice = ChaCha8Rng::seed_from_u64(1);
    for round in 0..20_000 {
        let mut first = first.to_vec();
        let mut last = last.to_vec();
        let changed = if round % 2 == 0 {
            &mut first
        } else {
            &mut last
        };
        let mutated = mutate(&mut dice, changed);
        if mutated == *changed {
            continue;
        }
        *changed = mutated;
        let mut exchange = Exchange::new(Mechanism::ScramSha256, NONCE);
        exchange.step(&first, &accounts, NOW);
        let step = exchange.step(&last, &accounts, NOW);
        assert!(matches!(step, Step::Refused { .. }), "{first:?} {last:?}");
    }
}

#[test]
fn mutated_plain_messages_are_never_accepted() {
    let mut accounts = TestAccounts::new();
    accounts.plain_users.insert("alice", "pencil");
    let message = b"\0alice\0pencil";
    let mut dice = ChaCha8Rng::seed_from_u64(2);
    let mut jobs_run = 0;
    for _ in 0..20_000 {
        let mutated = mutate(&mut dice, message);
        if mutated == message {
            continue;
        }
        let mut exchange = Exchange::new(Mechanism::Plain, NONCE);
        match exchange.step(&mutated, &accounts, NOW) {
            Step::Refused { .. } => {}
            // Each job takes milliseconds.
            Step::Work(_) if jobs_run == 100 => {}
            Step::Work(job) => {
                jobs_run += 1;
                assert!(matches!(
                    exchange.resume(job.run(), &accounts, NOW),
                    Step::Refused { .. }
                ));
            }
            Step::Challenge(_) | Step::NeedsKeys | Step::Done { .. } => {
                panic!("accepted {mutated:?}")
            }
        }
    }
}

#[test]
fn a_mutated_bearer_message_is_accepted_only_if_its_token_is_unchanged() {
    let accounts = accounts();
    let message = bearer(oauth::tests::HEADER, oauth::tests::CLAIMS);
    let token = oauth::Message::parse(message.as_bytes()).unwrap().token;
    let mut dice = ChaCha8Rng::seed_from_u64(3);
    for _ in 0..20_000 {
        let mutated = mutate(&mut dice, message.as_bytes());
        let mut exchange = Exchange::new(Mechanism::OAuthBearer, NONCE);
        if let Step::Done { .. } = exchange.step(&mutated, &accounts, NOW) {
            assert_eq!(oauth::Message::parse(&mutated).unwrap().token, token);
        }
    }
}

#[test]
fn a_message_during_a_job_is_refused() {
    let accounts = accounts();
    let mut exchange = Exchange::new(Mechanism::Plain, NONCE);
    let step = exchange.step(b"\0alice\0pencil", &accounts, NOW);
    assert!(matches!(step, Step::Work(_)));
    let step = exchange.step(b"\0alice\0pencil", &accounts, NOW);
    assert!(matches!(
        step,
        Step::Refused {
            reason: Refusal::OutOfTurn
        }
    ));
}

#[test]
fn jobs_can_run_on_another_thread() {
    fn check<T: Send + 'static>() {}
    check::<Job>();
    check::<JobResult>();
}

#[test]
fn unsupported_mechanisms_are_refused_with_the_alternative() {
    let check = |name: &str, advice: &str| {
        let error = Mechanism::from_name(name).unwrap_err().to_string();
        assert!(error.contains(advice), "{error}");
    };
    check("GSSAPI", "SCRAM-SHA-512");
    check("AWS_MSK_IAM", "GetWebIdentityToken");
    check("plain", "PLAIN");
    for name in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"] {
        assert_eq!(Mechanism::from_name(name).unwrap().name(), name);
    }
}
