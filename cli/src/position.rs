//! Positions in partitions, and times: one syntax for all commands.

use klamm_model::SeekPosition;
use klamm_model::wording::counted;
use klamm_view::time;

use crate::clock;
use crate::cluster::{BEGIN, Cluster, END, Partition};
use crate::error::CliError;
use crate::output::{agreeing, note};

/// Parses a time as milliseconds since 1970: a date, a duration before now, or milliseconds.
pub(crate) fn time(text: &str) -> Result<i64, String> {
    time_at(text, i64::try_from(clock::unix_ms()).unwrap_or(i64::MAX))
}

fn time_at(text: &str, now: i64) -> Result<i64, String> {
    // kcat marks times like this.
    if let Some(millis) = text.strip_prefix("s@").or(text.strip_prefix('@')) {
        return time::parse(millis);
    }
    let ago = text.strip_prefix('-').unwrap_or(text);
    let ago = ago.strip_suffix(" ago").unwrap_or(ago);
    // A number alone is no duration, not even 0.
    match humantime::parse_duration(ago)
        .ok()
        .filter(|_| ago.ends_with(char::is_alphabetic))
    {
        Some(ago) => Ok(now
            .saturating_sub(ago.as_millis().try_into().unwrap_or(now))
            .max(0)),
        None if text == "now" => Ok(now),
        None => time::parse(text).map_err(|problem| format!("{problem}; 10m is ten minutes ago")),
    }
}

/// Parses a position. Unlike the HTTP API, commands also take relative times and the words of Kafka's tools.
pub(crate) fn parse(text: &str) -> Result<SeekPosition, String> {
    match text {
        "earliest" => Ok(SeekPosition::Beginning),
        "latest" => Ok(SeekPosition::End),
        _ if text.starts_with('-') && text.parse() == Ok(0) => Ok(SeekPosition::BeforeEnd(0)),
        _ => SeekPosition::parse(text, time).map_err(|problem| {
            format!("{problem}; or beginning, end, an offset, -N for the last N offsets")
        }),
    }
}

/// The position as the HTTP API takes it.
pub(crate) fn format(position: SeekPosition) -> String {
    match position {
        SeekPosition::Beginning => "beginning".to_owned(),
        SeekPosition::End | SeekPosition::BeforeEnd(0) => "end".to_owned(),
        SeekPosition::Offset(offset) => offset.to_string(),
        SeekPosition::BeforeEnd(count) => format!("-{count}"),
        SeekPosition::Time(millis) => time::format(millis),
    }
}

/// The offset of a position in each partition, between the first and the last offset of the partition.
pub(crate) fn offsets(
    position: &SeekPosition,
    cluster: &Cluster,
    partitions: &[Partition],
) -> Result<Vec<i64>, CliError> {
    match position {
        SeekPosition::Beginning => cluster.offsets(partitions, BEGIN),
        SeekPosition::End => cluster.offsets(partitions, END),
        SeekPosition::Time(ms) => cluster.offsets(partitions, *ms),
        SeekPosition::BeforeEnd(count) => {
            let begins = cluster.offsets(partitions, BEGIN)?;
            let bounds = begins.into_iter().zip(cluster.offsets(partitions, END)?);
            Ok(bounds.map(|(begin, end)| begin.max(end - count)).collect())
        }
        SeekPosition::Offset(offset) => {
            let begins = cluster.offsets(partitions, BEGIN)?;
            let ends = cluster.offsets(partitions, END)?;
            check_end(*offset, partitions, &ends)?;
            let bounds = begins.into_iter().zip(ends);
            let clamped = bounds.map(|(begin, end)| (*offset).clamp(begin, end));
            Ok(clamped.collect())
        }
    }
}

/// An offset beyond the end counts as the end, as in Kafka's tools, unless the number is obviously
/// meant as a time.
pub(crate) fn check_end(
    offset: i64,
    partitions: &[Partition],
    ends: &[i64],
) -> Result<(), CliError> {
    let named = partitions.iter().zip(ends);
    let mut shorter = named.filter(|(_, end)| **end < offset);
    let Some(((topic, partition), end)) = shorter.next() else {
        return Ok(());
    };
    let others = shorter.count();
    let what = format!("offset {offset}");
    let mut why = format!("{topic}-{partition} ends at {end}");
    if others + 1 == ends.len()
        && let Some(time) = time::likely(offset)
    {
        let time = time::format(time);
        why.push_str(&format!("; did you mean the time {time}?"));
        return Err(CliError::Refused { what, why });
    }
    if others > 0 {
        why.push_str(&format!(
            ", and {} {} before it, too",
            counted(others, "other partition"),
            agreeing(others, "ends", "end")
        ));
    }
    note(&format!("{what}: {why}: starting at the end instead"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_a_word_an_offset_or_a_time() {
        let check = |text: &str, expected: Option<SeekPosition>| {
            assert_eq!(parse(text).ok(), expected, "{text}");
            let again = expected.and_then(|position| parse(&format(position)).ok());
            assert_eq!(again, expected, "{text}");
        };
        check("beginning", Some(SeekPosition::Beginning));
        check("earliest", Some(SeekPosition::Beginning));
        check("latest", Some(SeekPosition::End));
        check("42", Some(SeekPosition::Offset(42)));
        check("-5", Some(SeekPosition::BeforeEnd(5)));
        check("1970-01-01T00:00:01Z", Some(SeekPosition::Time(1000)));
        check("1970-01-01 00:00:01.5", Some(SeekPosition::Time(1500)));
        check(
            "s@1700000000000",
            Some(SeekPosition::Time(1_700_000_000_000)),
        );
        check("yesterday", None);
    }

    #[test]
    fn a_duration_is_a_time_before_now() {
        let check =
            |text: &str, expected| assert_eq!(time_at(text, 700_000).ok(), expected, "{text}");
        for text in ["10m", "-10m", "10m ago", "9m 60s"] {
            check(text, Some(100_000));
        }
        check("now", Some(700_000));
        check("3d", Some(0));
        check("0", None);
        check("-5", None);
    }

    #[test]
    fn an_offset_that_looks_like_a_time_is_refused() {
        let partitions = [("t".to_owned(), 0), ("t".to_owned(), 1)];
        let check = |offset, ends: [i64; 2]| {
            let checked = check_end(offset, &partitions, &ends);
            checked.map_err(|error| error.to_string())
        };
        let refused = check(1_700_000_000_000, [5, 7]).expect_err("refused");
        assert!(
            refused.ends_with("t-0 ends at 5; did you mean the time 2023-11-14T22:13:20.000Z?"),
            "{refused}"
        );
        assert!(check(1_700_000_000, [5, 7]).is_err(), "seconds");
        assert_eq!(check(99, [5, 7]), Ok(()));
        assert_eq!(check(5, [5, 7]), Ok(()));
        let long = 2_000_000_000;
        assert_eq!(check(1_700_000_000, [5, long]), Ok(()));
    }
}
