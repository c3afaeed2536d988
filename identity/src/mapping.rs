//! `ssl.principal.mapping.rules`: which principal a client's certificate stands for.
//!
//! The rules behave like Kafka's `SslPrincipalMapper`, including its oddities: a rule applies if its
//! pattern matches the whole name, but then replaces every match of the pattern within the name.

mod java_regex;
mod replacement;

use fancy_regex::Regex;
use klamm_model::Principal;
use rustls::pki_types::CertificateDer;

use self::replacement::Replacement;
use crate::certificate::{Certificate, CertificateError};

/// The rules of a listener. The first one that applies decides.
#[derive(Debug)]
pub struct MappingRules(Vec<Rule>);

/// A rule that Kafka would reject, or that would fail for each client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a mapping rule is invalid: {reason} rule={rule}")]
pub struct InvalidRule {
    rule: String,
    reason: String,
}

/// Why a client's certificate stands for no principal. The connection has to be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPrincipal {
    /// No rule applies.
    #[error(
        "no mapping rule applies to the client's certificate: add a rule, or DEFAULT for all names \
         subject={subject}"
    )]
    NoRule {
        /// The subject of the certificate.
        subject: String,
    },
    /// A rule takes too long.
    #[error(
        "a mapping rule takes too long for the client's certificate: simplify its pattern \
         subject={subject}"
    )]
    TooSlow {
        /// The subject of the certificate.
        subject: String,
    },
    /// The certificate cannot be read.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

impl MappingRules {
    /// Parses rules such as `RULE:^CN=(.*?),.*$/$1/L,DEFAULT`.
    pub fn parse(rules: &str) -> Result<Self, InvalidRule> {
        let splitter = compile_own(&format!(r"\s*({RULE})\s*(,\s*|$)"));
        let rules = rules.trim_matches(|c| c <= ' ');
        let mut parsed = Vec::new();
        for found in java_regex::matches(&splitter, rules) {
            let found = found.expect("the pattern needs no backtracking");
            let rule = found.get(1).map_or("", |rule| rule.as_str());
            match Rule::parse(rule) {
                Ok(rule) => parsed.extend(rule),
                Err(reason) => {
                    let rule = rule.to_owned();
                    return Err(InvalidRule { rule, reason });
                }
            }
        }
        Ok(Self(parsed))
    }

    /// Returns the principal of a verified client. `chain` begins with its own certificate, and is
    /// empty if the listener let it connect without one.
    pub fn principal(&self, chain: &[CertificateDer<'_>]) -> Result<Principal, NoPrincipal> {
        match chain.first() {
            None => Ok(Principal::anonymous()),
            Some(certificate) => {
                let subject = Certificate::parse(certificate)?.subject;
                self.apply(subject).map(|name| Principal::user(&name))
            }
        }
    }

    fn apply(&self, subject: String) -> Result<String, NoPrincipal> {
        for rule in &self.0 {
            let Rule::Pattern(pattern) = rule else {
                return Ok(subject);
            };
            match pattern.apply(&subject) {
                Ok(None) => {}
                Ok(Some(name)) => return Ok(name),
                Err(PatternLimitError) => return Err(NoPrincipal::TooSlow { subject }),
            }
        }
        Err(NoPrincipal::NoRule { subject })
    }
}

/// Kafka's own expression for a rule, so that all corner cases are the same. Groups: 1 is DEFAULT, 2
/// the pattern, 4 the replacement, 6 the letter case.
const RULE: &str = r"(DEFAULT)|RULE:((\\.|[^\\/])*)/((\\.|[^\\/])*)/([LU]?).*?|(.*?)";

/// Whether a regular expression of Java matches a whole text.
///
/// # Errors
/// The pattern is invalid, or needs too many steps.
pub fn matches_whole(pattern: &str, text: &str) -> Result<bool, String> {
    let found = compile_whole(pattern)?.is_match(text);
    found.map_err(|error| error.to_string())
}

fn compile_whole(pattern: &str) -> Result<Regex, String> {
    java_regex::compile(&format!(r"\A(?:{pattern})\z"))
}

fn compile_own(pattern: &str) -> Regex {
    java_regex::compile(pattern).expect("the pattern is valid")
}

#[derive(Debug)]
enum Rule {
    /// The name as it is.
    Default,
    Pattern(Box<Pattern>),
}

impl Rule {
    /// Returns `None` for an empty rule.
    fn parse(rule: &str) -> Result<Option<Self>, String> {
        let parts = compile_own(&format!(r"\A(?:{RULE})")).captures(rule);
        let parts = parts.expect("the pattern needs no backtracking");
        let parts = parts.expect("the pattern can match an empty text");
        if parts.get(0).is_none_or(|whole| whole.end() < rule.len()) {
            let form = "DEFAULT or RULE:pattern/replacement/, which L or U may follow";
            return Err(format!("expected {form}"));
        }
        let part = |group| parts.get(group).map(|part| part.as_str());
        Ok(match (part(2), part(4)) {
            _ if part(1).is_some() => Some(Self::Default),
            (Some(pattern), Some(replacement)) => {
                let pattern = Pattern::parse(pattern, replacement, part(6))?;
                Some(Self::Pattern(Box::new(pattern)))
            }
            _ => None,
        })
    }
}

#[derive(Debug)]
struct Pattern {
    /// Matches names to which the rule applies.
    whole: Regex,
    /// The same pattern, for parts of the name.
    part: Regex,
    replacement: Replacement,
    case: Case,
}

#[derive(Debug)]
enum Case {
    Keep,
    Lower,
    Upper,
}

/// A pattern exceeded a limit.
struct PatternLimitError;

/// Patterns such as `.*?` match a long name thousands of times.
const REPLACEMENTS_MAX: usize = 1_000;

impl Pattern {
    fn parse(pattern: &str, replacement: &str, case: Option<&str>) -> Result<Self, String> {
        let part = java_regex::compile(pattern)?;
        Ok(Self {
            whole: compile_whole(pattern)?,
            replacement: Replacement::parse(replacement, &part)?,
            part,
            case: match case {
                Some("L") => Case::Lower,
                Some("U") => Case::Upper,
                _ => Case::Keep,
            },
        })
    }

    /// Returns `None` if the pattern does not match the whole name.
    fn apply(&self, name: &str) -> Result<Option<String>, PatternLimitError> {
        if !self.whole.is_match(name).map_err(|_| PatternLimitError)? {
            return Ok(None);
        }
        let mut result = String::new();
        let mut copied = 0;
        for (count, found) in java_regex::matches(&self.part, name).enumerate() {
            let found = found.map_err(|_| PatternLimitError)?;
            if count == REPLACEMENTS_MAX {
                return Err(PatternLimitError);
            }
            let range = found.get(0).map_or(0..0, |whole| whole.range());
            result.push_str(&name[copied..range.start]);
            self.replacement.append_to(&mut result, &found);
            copied = range.end;
        }
        result.push_str(&name[copied..]);
        Ok(Some(match self.case {
            Case::Keep => result,
            Case::Lower => result.to_lowercase(),
            Case::Upper => result.to_uppercase(),
        }))
    }
}

#[cfg(test)]
mod tests;
