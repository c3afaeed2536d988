//! Records as the command line reads and writes them: start positions, headers, JSON.

use std::str::FromStr;

use klamm_view::record::{Content, Input, Line};
use klamm_view::time;
use rdkafka::message::{Headers as _, Message};

use crate::cluster::{BEGIN, Cluster, END, Partition};
use crate::error::CliError;
use crate::output::note;

/// Where to start in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    Beginning,
    End,
    Offset(i64),
    /// Milliseconds since 1970: start at the first record with this timestamp or a later one.
    Time(i64),
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(offset) = text.parse::<u64>() {
            let offset = i64::try_from(offset).map_err(|_| "the offset is too large")?;
            return Ok(Self::Offset(offset));
        }
        match text {
            "beginning" => Ok(Self::Beginning),
            "end" => Ok(Self::End),
            text => time::parse(text)
                .map(Self::Time)
                .map_err(|problem| format!("{problem}; or beginning, end, an offset")),
        }
    }
}

impl Position {
    /// The offset of this position in each partition, between the first and the last offset of the
    /// partition.
    pub(crate) fn offsets(
        &self,
        cluster: &Cluster,
        partitions: &[Partition],
    ) -> Result<Vec<i64>, CliError> {
        match self {
            Self::Beginning => cluster.offsets(partitions, BEGIN),
            Self::End => cluster.offsets(partitions, END),
            Self::Time(ms) => cluster.offsets(partitions, *ms),
            Self::Offset(offset) => {
                let begins = cluster.offsets(partitions, BEGIN)?;
                let ends = cluster.offsets(partitions, END)?;
                check_end(*offset, partitions, &ends)?;
                let bounds = begins.into_iter().zip(ends);
                let clamped = bounds.map(|(begin, end)| (*offset).clamp(begin, end));
                Ok(clamped.collect())
            }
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
            ", and {others} other partitions end before it, too"
        ));
    }
    note(&format!("{what}: {why}: starting at the end instead"));
    Ok(())
}

/// A record as one line of JSON.
pub(crate) fn json_line(message: &impl Message) -> Vec<u8> {
    let headers = message.headers().into_iter().flat_map(|all| all.iter());
    let headers = headers.map(|header| (header.key, Content::of(header.value)));
    let line = Line {
        topic: message.topic(),
        partition: message.partition(),
        offset: message.offset(),
        timestamp: message.timestamp().to_millis(),
        key: Content::of(message.key()),
        value: Content::of(message.payload()),
        headers: headers.collect(),
    };
    let mut out = Vec::new();
    line.write(&mut out);
    out
}

/// The closest timestamp that librdkafka sends as given: it replaces 0 with the current time, but
/// 0 is what devices without a clock report.
pub(crate) fn sent_timestamp(millis: i64) -> i64 {
    match millis {
        0 => 1,
        millis => millis,
    }
}

/// A line: the value, or key and value with `separator` between them.
///
/// # Errors
/// The separator is missing.
pub(crate) fn of_line(line: &[u8], separator: Option<&str>) -> Result<Input, String> {
    let Some(separator) = separator else {
        return Ok(Input {
            value: Some(line.to_vec()),
            ..Input::default()
        });
    };
    let width = separator.len();
    let at = line
        .windows(width.max(1))
        .position(|window| window == separator.as_bytes())
        .ok_or_else(|| format!("the key separator {separator:?} is missing"))?;
    Ok(Input {
        key: Some(line[..at].to_vec()),
        value: Some(line[at + width..].to_vec()),
        ..Input::default()
    })
}

#[cfg(test)]
mod tests {
    use rdkafka::Timestamp;
    use rdkafka::message::{Header, OwnedHeaders, OwnedMessage};

    use super::*;

    #[test]
    fn a_position_is_a_word_an_offset_or_a_time() {
        let check = |text: &str, expected: Option<Position>| {
            assert_eq!(text.parse().ok(), expected, "{text}");
        };
        check("beginning", Some(Position::Beginning));
        check("end", Some(Position::End));
        check("42", Some(Position::Offset(42)));
        check("1970-01-01T00:00:01Z", Some(Position::Time(1000)));
        check("1970-01-01 00:00:01.5", Some(Position::Time(1500)));
        check("-1", None);
        check("yesterday", None);
    }

    #[test]
    fn a_line_is_a_value_or_a_key_and_a_value() {
        let record = of_line(b"a::b::c", Some("::")).expect("valid");
        assert_eq!(record.key.as_deref(), Some(b"a".as_slice()));
        assert_eq!(record.value.as_deref(), Some(b"b::c".as_slice()));
        let record = of_line(b"a:b", None).expect("valid");
        assert_eq!((record.key, record.value), (None, Some(b"a:b".to_vec())));
        assert!(of_line(b"a", Some(":")).is_err());
    }

    #[test]
    fn records_consumed_as_json_can_be_produced_again() {
        let header = |value| Header { key: "h", value };
        let headers = OwnedHeaders::new()
            .insert(header(Some("x".as_bytes())))
            .insert(header(Some(&[0xff][..])))
            .insert(header(None));
        let message = OwnedMessage::new(
            Some(vec![0xff, 0]),
            None,
            "t".to_owned(),
            Timestamp::CreateTime(7),
            3,
            9,
            Some(headers),
        );
        let line = json_line(&message);
        let record = Input::parse(&line).expect("valid");
        let expected = Input {
            key: None,
            value: Some(vec![0xff, 0]),
            headers: vec![
                ("h".to_owned(), Some(b"x".to_vec())),
                ("h".to_owned(), Some(vec![0xff])),
                ("h".to_owned(), None),
            ],
            partition: Some(3),
            timestamp: Some(7),
        };
        assert_eq!(record, expected);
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
