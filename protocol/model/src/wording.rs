//! Counts and lists in messages for people.

use std::fmt::Display;

/// "1 record", "2 records". Only for nouns whose plural ends in `s`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// "1 record was", "2 records were".
pub fn counted_were(count: impl Display, noun: &str) -> String {
    let verb = if count.to_string() == "1" {
        "was"
    } else {
        "were"
    };
    format!("{} {verb}", counted(count, noun))
}

/// The first `shown_max` items, and the number of the others: "a, b and 3 more".
pub fn short_list(items: impl IntoIterator<Item = impl Display>, shown_max: usize) -> String {
    let mut items = items.into_iter();
    let shown: Vec<_> = items
        .by_ref()
        .take(shown_max)
        .map(|item| item.to_string())
        .collect();
    match items.count() {
        0 => shown.join(", "),
        hidden => format!("{} and {hidden} more", shown.join(", ")),
    }
}

#[test]
fn only_one_is_singular() {
    assert_eq!(
        [0, 1, 11].map(|count| counted(count, "row")),
        ["0 rows", "1 row", "11 rows"]
    );
}

#[test]
fn a_list_counts_the_items_that_it_leaves_out() {
    assert_eq!(
        [0, 2, 5].map(|count| short_list(0..count, 2)),
        ["", "0, 1", "0, 1 and 3 more"]
    );
}
