//! Puts numbers and lists into words, for messages.

use std::fmt::Display;
use std::time::Duration;

use klamm_model::BrokerId;
use klamm_model::wording::short_list;

/// Longer lists end with the number of the others.
const NAMED_MAX: usize = 10;

/// `a`, `a and b`, `a, b and c`, or `a, b, … and 5 more`.
pub fn list<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    let mut named: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    if named.len() > NAMED_MAX {
        return short_list(named, NAMED_MAX);
    }
    let last = named.pop().unwrap_or_default();
    match named.is_empty() {
        true => last,
        false => format!("{} and {last}", named.join(", ")),
    }
}

/// `broker 2`, or `brokers 2 and 5`.
pub fn brokers(ids: &[BrokerId]) -> String {
    let noun = by_number(ids.len(), "broker", "brokers");
    format!("{noun} {}", list(ids.iter().map(|id| id.0)))
}

/// `1 partition`, or `2 partitions`.
pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", by_number(number, "", "s"))
}

/// The singular or the plural form of a word.
pub fn by_number<'a>(number: usize, one: &'a str, several: &'a str) -> &'a str {
    if number == 1 { one } else { several }
}

/// `40 s`, `6 min` or `3 h`, rounded down.
pub fn time(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_read_like_sentences_and_stay_short() {
        let check = |last: u32, expected: &str| assert_eq!(list(1..=last), expected);
        check(1, "1");
        check(2, "1 and 2");
        check(10, "1, 2, 3, 4, 5, 6, 7, 8, 9 and 10");
        check(500, "1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 490 more");
    }
}
