//! IAM's patterns, with `*` and `?` anywhere, and the sets of names that an ACL can express.

use std::collections::BTreeSet;

pub(super) const WILDCARDS: [char; 2] = ['*', '?'];

/// The names that one ACL matches. Two such sets are either disjoint, or one contains the other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Names {
    /// The empty prefix stands for all names.
    Prefix(String),
    Literal(String),
}

impl Names {
    /// The names that a pattern matches, if an ACL can express exactly those.
    pub(super) fn exactly(pattern: &str) -> Option<Self> {
        let start = fixed_start(pattern);
        match &pattern[start.len()..] {
            "" => Some(Self::Literal(start.to_owned())),
            rest if rest.trim_matches('*').is_empty() => Some(Self::Prefix(start.to_owned())),
            _ => None,
        }
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Prefix(prefix), Self::Prefix(name) | Self::Literal(name)) => {
                name.starts_with(prefix)
            }
            (Self::Literal(_), _) => self == other,
        }
    }

    pub(super) fn is_within(&self, sets: &BTreeSet<Self>) -> bool {
        sets.iter().any(|set| set.contains(self))
    }

    /// A subset that includes all of these names that match a pattern; `None` if none matches.
    pub(super) fn enclose_matches(&self, pattern: &str) -> Option<Self> {
        match self {
            Self::Literal(name) => matches(pattern, name).then(|| self.clone()),
            Self::Prefix(prefix) if remainders(pattern, prefix).is_empty() => None,
            Self::Prefix(_) => {
                let start = Self::Prefix(fixed_start(pattern).to_owned());
                Some(if self.contains(&start) {
                    start
                } else {
                    self.clone()
                })
            }
        }
    }
}

/// The names that are in both unions of sets.
pub(super) fn intersection(left: &BTreeSet<Names>, right: &BTreeSet<Names>) -> BTreeSet<Names> {
    let from_left = left.iter().filter(|names| names.is_within(right));
    let from_right = right.iter().filter(|names| names.is_within(left));
    from_left.chain(from_right).cloned().collect()
}

/// The text before the first wildcard. It also ends at a control character, because a command
/// has to be one printable line.
fn fixed_start(pattern: &str) -> &str {
    let end = pattern.find(|letter: char| WILDCARDS.contains(&letter) || letter.is_control());
    &pattern[..end.unwrap_or(pattern.len())]
}

pub(super) fn matches(pattern: &str, text: &str) -> bool {
    // Every action is compared with every pattern, and most differ before the first wildcard.
    let start = fixed_start(pattern);
    text.strip_prefix(start)
        .is_some_and(|rest| remainders(&pattern[start.len()..], rest).contains(""))
}

/// The patterns for the rest of a text that begins with `start`. There can be several, because a
/// `*` may end within `start` or after it: `a/*/b` leaves `b` and `*/b` after `a/x/`.
pub(super) fn remainders<'a>(pattern: &'a str, start: &str) -> BTreeSet<&'a str> {
    let with_empty_star = |rest: &'a str| [rest, rest.trim_start_matches('*')];
    let mut rests = BTreeSet::from(with_empty_star(pattern));
    for letter in start.chars() {
        let advanced = rests
            .into_iter()
            .filter_map(|rest| match rest.starts_with('*') {
                true => Some(rest),
                false => rest.strip_prefix(['?', letter]),
            });
        rests = advanced.flat_map(with_empty_star).collect();
    }
    rests
}
