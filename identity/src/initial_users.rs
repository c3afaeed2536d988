//! The first users of a new cluster, one credential per line:
//!
//! ```text
//! # The password, or the keys that follow from it, as in ZooKeeper.
//! alice=SCRAM-SHA-512=[password=secret]
//! bob=SCRAM-SHA-512=[salt=cw==,stored_key=c2s=,server_key=c3Y=,iterations=4096]
//! # As for Kafka's `kafka-storage.sh format --add-scram`.
//! SCRAM-SHA-512=[name=carol,password="with, comma",iterations=8192]
//! ```
//!
//! Errors name a line and never its text, which may contain a password.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use klamm_model::{ScramCredential, ScramMechanism};

use crate::scram::credential::{
    ITERATIONS, ITERATIONS_DEFAULT, from_password, from_salted_password,
};
use crate::secret::Secret;

/// A user's credential for one mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialUser {
    /// The name of the user.
    pub name: String,
    /// The mechanism.
    pub mechanism: ScramMechanism,
    password_data: PasswordData,
}

/// The password in a line, or the keys derived from it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum PasswordData {
    Password {
        password: Secret,
        /// `None` if a new salt has to be generated.
        salt: Option<Vec<u8>>,
        iterations: u32,
    },
    Credential(ScramCredential),
}

/// A line that cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason} line={line}")]
pub struct InvalidUser {
    /// Line number, counted from 1.
    pub line: usize,
    reason: &'static str,
}

const SYNTAX_HINT: &str = "write a user as alice=SCRAM-SHA-512=[password=...]";
const KEYS_HINT: &str = "a user has name, password, iterations and salt; or salt, stored_key, server_key \
    and iterations; or saltedpassword, salt and iterations. Put a value with a comma in double quotes";

/// Parses all lines. Empty lines and those that begin with `#` are ignored.
///
/// # Errors
/// The first line that cannot be used.
pub fn parse(text: &str) -> Result<Vec<InitialUser>, InvalidUser> {
    let mut users = Vec::new();
    let mut known = BTreeSet::new();
    // As in properties files, CR alone ends a line, too.
    let lines = text.lines().flat_map(|line| line.split('\r'));
    for (index, line) in lines.enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let invalid = |reason| InvalidUser {
            line: index + 1,
            reason,
        };
        let user = InitialUser::parse(line).map_err(invalid)?;
        if !known.insert((user.name.clone(), user.mechanism)) {
            return Err(invalid(
                "the user has a credential for this mechanism already",
            ));
        }
        users.push(user);
    }
    Ok(users)
}

impl InitialUser {
    fn parse(line: &str) -> Result<Self, &'static str> {
        let starts = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
            let start = format!("{}=[", mechanism.name());
            Some((line.find(&start)?, start.len(), mechanism))
        });
        let (at, length, mechanism) = starts
            .min_by_key(|(position, ..)| *position)
            .ok_or(SYNTAX_HINT)?;
        let (before, rest) = line.split_at(at);
        let mut values = parse_values(rest[length..].strip_suffix(']').ok_or(SYNTAX_HINT)?)?;
        let name = match before {
            "" => values.remove("name").ok_or(SYNTAX_HINT)?,
            _ => before
                .strip_suffix('=')
                .ok_or(SYNTAX_HINT)?
                .trim()
                .to_owned(),
        };
        if name.is_empty() {
            return Err("the user needs a name");
        }
        let iterations = match values.remove("iterations") {
            None => ITERATIONS_DEFAULT,
            Some(text) => text.parse().map_err(|_| "iterations must be a number")?,
        };
        if !ITERATIONS.contains(&iterations) {
            return Err("iterations must be from 4096 to 16384");
        }
        let password_data = PasswordData::take(mechanism, &mut values, iterations)?;
        if !values.is_empty() {
            return Err(KEYS_HINT);
        }
        Ok(Self {
            name,
            mechanism,
            password_data,
        })
    }

    /// Derives the credential, which takes milliseconds. `new_salt` is used if the line has none.
    pub fn credential(&self, new_salt: Vec<u8>) -> ScramCredential {
        match &self.password_data {
            PasswordData::Credential(credential) => credential.clone(),
            PasswordData::Password {
                password,
                salt,
                iterations,
            } => {
                let salt = salt.clone().unwrap_or(new_salt);
                from_password(self.mechanism, salt, password.expose(), *iterations)
                    .expect("password and iterations were checked")
            }
        }
    }
}

impl PasswordData {
    fn take(
        mechanism: ScramMechanism,
        values: &mut BTreeMap<&str, String>,
        iterations: u32,
    ) -> Result<Self, &'static str> {
        let password = values.remove("password");
        let mut decoded = |key| {
            let decoded = values.remove(key).map(|text| BASE64.decode(text));
            decoded
                .transpose()
                .map_err(|_| "salt and keys must be in base64")
        };
        let salt = decoded("salt")?;
        let salted_password = decoded("saltedpassword")?;
        let stored_key = decoded("stored_key")?;
        let server_key = decoded("server_key")?;
        let length = match mechanism {
            ScramMechanism::Sha256 => 32,
            ScramMechanism::Sha512 => 64,
        };
        let keys_given = [&salted_password, &stored_key, &server_key]
            .into_iter()
            .flatten();
        if keys_given.into_iter().any(|key| key.len() != length) {
            return Err("the keys do not belong to this mechanism: they have another length");
        }
        match (password, salt, (salted_password, stored_key, server_key)) {
            (Some(password), _, _) if password.is_empty() => Err("the password must not be empty"),
            (Some(password), salt, (None, None, None)) => Ok(Self::Password {
                password: Secret::new(password),
                salt,
                iterations,
            }),
            (None, Some(salt), (Some(salted), None, None)) => {
                let credential = from_salted_password(mechanism, salt, &salted, iterations);
                credential.map(Self::Credential).map_err(|_| KEYS_HINT)
            }
            (None, Some(salt), (None, Some(stored_key), Some(server_key))) => {
                Ok(Self::Credential(ScramCredential {
                    salt,
                    stored_key,
                    server_key,
                    iterations,
                }))
            }
            _ => Err(KEYS_HINT),
        }
    }
}

/// Splits `key=value,key="value"`.
fn parse_values(mut text: &str) -> Result<BTreeMap<&str, String>, &'static str> {
    let mut values = BTreeMap::new();
    while !text.is_empty() {
        let (key, rest) = text.split_once('=').ok_or(KEYS_HINT)?;
        let (value, rest) = split_value(rest);
        if values.insert(key.trim(), value.to_owned()).is_some() {
            return Err("a value is given twice");
        }
        text = rest;
    }
    Ok(values)
}

/// Splits off the first value. It ends at a comma. A quoted value ends at a quote that is followed by a comma, or
/// that ends the text.
fn split_value(text: &str) -> (&str, &str) {
    if let Some(quoted) = text.strip_prefix('"') {
        if let Some(whole) = quoted.split_once("\",") {
            return whole;
        }
        if let Some(last) = quoted.strip_suffix('"') {
            return (last, "");
        }
    }
    text.split_once(',').unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SALT: &[u8] = b"salt";

    /// The credential of `password` with [`SALT`].
    fn of_password(mechanism: ScramMechanism, password: &str, iterations: u32) -> ScramCredential {
        let credential = from_password(mechanism, SALT.to_vec(), password, iterations);
        credential.expect("it can be stored")
    }

    #[test]
    fn each_line_is_a_credential() {
        let check = |line: &str, name: &str, expected: ScramCredential| {
            let users = parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
            let found: Vec<_> = users
                .iter()
                .map(|user| (user.name.as_str(), user.credential(SALT.to_vec())))
                .collect();
            assert_eq!(found, [(name, expected)], "{line}");
        };
        let sha256 = ScramMechanism::Sha256;
        let sha512 = ScramMechanism::Sha512;
        let plain = of_password(sha512, "secret", 4096);
        check(
            "alice=SCRAM-SHA-512=[password=secret]",
            "alice",
            plain.clone(),
        );
        check(
            "\n # comment\n a=b=SCRAM-SHA-256=[iterations=8192,password=a=b] ",
            "a=b",
            of_password(sha256, "a=b", 8192),
        );
        check(
            "SCRAM-SHA-512=[name=alice,password=\"secret\"]",
            "alice",
            plain.clone(),
        );
        check(
            "SCRAM-SHA-512=[name=\"a,b\",password=\"p,\"q]\"]",
            "a,b",
            of_password(sha512, "p,\"q]", 4096),
        );
        check(
            "alice=SCRAM-SHA-512=[password=\"p]",
            "alice",
            of_password(sha512, "\"p", 4096),
        );
        let base64 = |bytes: &[u8]| BASE64.encode(bytes);
        let keys = format!(
            "alice=SCRAM-SHA-512=[salt={},stored_key={},server_key={},iterations=4096]",
            base64(&plain.salt),
            base64(&plain.stored_key),
            base64(&plain.server_key)
        );
        check(&keys, "alice", plain);
    }

    #[test]
    fn salted_passwords_are_accepted_as_by_kafka() {
        let salted = [7; 64];
        let line = format!(
            "SCRAM-SHA-512=[name=alice,iterations=8192,salt=\"N3E=\",saltedpassword=\"{}\"]",
            BASE64.encode(salted)
        );
        let users = parse(&line).expect("valid");
        let salt = BASE64.decode("N3E=").expect("valid");
        let expected = from_salted_password(ScramMechanism::Sha512, salt, &salted, 8192);
        assert_eq!(Ok(users[0].credential(Vec::new())), expected);
    }

    #[test]
    fn errors_name_the_line_and_the_fix_but_no_secrets() {
        let check = |text: &str, expected: &str| {
            let error = parse(text).expect_err(text);
            let shown = format!("{error} {error:?}");
            assert!(shown.contains(expected), "{text}: {shown}");
            assert!(!shown.contains("planted"), "{shown}");
        };
        check(
            "alice=SCRAM-SHA-512=[password=x]\n\nalice:planted",
            "line=3",
        );
        check("planted", SYNTAX_HINT);
        check("alice=SCRAM-SHA-1=[password=planted]", SYNTAX_HINT);
        check("alice=SCRAM-SHA-512=[password=planted", SYNTAX_HINT);
        check("SCRAM-SHA-512=[password=planted]", SYNTAX_HINT);
        check("=SCRAM-SHA-512=[password=planted]", "needs a name");
        check("a=SCRAM-SHA-512=[password=]", "must not be empty");
        check("a=SCRAM-SHA-512=[password=x,planted]", "double quotes");
        check("a=SCRAM-SHA-512=[password=x,planted=y]", "double quotes");
        check("a=SCRAM-SHA-512=[iterations=4096]", "password");
        check("a=SCRAM-SHA-512=[password=x,password=y]", "twice");
        check(
            "a=SCRAM-SHA-512=[password=x,iterations=1]",
            "from 4096 to 16384",
        );
        check("a=SCRAM-SHA-512=[password=x,salt=%]", "base64");
        check(
            "a=SCRAM-SHA-512=[salt=eA==,stored_key=eA==,server_key=eA==]",
            "another length",
        );
        let twice = "a=SCRAM-SHA-512=[password=x]\n";
        check(&twice.repeat(2), "already line=2");
        let both = format!("{twice}a=SCRAM-SHA-256=[password=x]");
        assert_eq!(parse(&both).map(|users| users.len()), Ok(2));
    }

    #[test]
    fn passwords_and_keys_are_not_printed() {
        let users = parse("a=SCRAM-SHA-512=[password=planted]").expect("valid");
        assert!(!format!("{users:?}").contains("planted"));
        let key = BASE64.encode([77; 32]);
        let keys = format!("a=SCRAM-SHA-256=[salt=eA==,stored_key={key},server_key={key}]");
        let users = parse(&keys).expect("valid");
        assert!(!format!("{users:?}").contains("77"));
    }
}
