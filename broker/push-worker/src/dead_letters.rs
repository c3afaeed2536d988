//! Makes dead letters, and turns them back into their records for a redrive.

use crate::record::{NewRecord, Record};

/// The headers that a dead letter has after those of its record.
const SUBSCRIPTION: &str = "klamm.push";
const SOURCE: &str = "klamm.source";
const TIMESTAMP: &str = "klamm.timestamp";
const ATTEMPTS: &str = "klamm.attempts";
const ERROR: &str = "klamm.error";
const ADDED_HEADERS: usize = 5;

/// The dead letter of a record. It gets the current time, so that retention does not delete the dead letter of an
/// old record at once.
pub(crate) fn letter(record: &Record, subscription: &str, attempts: u32, error: &str) -> NewRecord {
    let added = added_headers(record, subscription, attempts, error);
    let added = added.map(|(name, value)| (name.to_owned(), Some(value.into())));
    NewRecord {
        key: record.key.clone(),
        value: record.value.clone(),
        headers: record.headers.iter().cloned().chain(added).collect(),
    }
}

fn added_headers(
    record: &Record,
    subscription: &str,
    attempts: u32,
    error: &str,
) -> [(&'static str, String); ADDED_HEADERS] {
    [
        (SUBSCRIPTION, subscription.to_owned()),
        (
            SOURCE,
            format!("{}:{}:{}", record.topic, record.partition, record.offset),
        ),
        (TIMESTAMP, record.timestamp.unwrap_or(-1).to_string()),
        (ATTEMPTS, attempts.to_string()),
        (ERROR, error.to_owned()),
    ]
}

/// The record that a dead letter of this subscription was made from; `None` for any other record.
pub(crate) fn original(mut letter: Record, subscription: &str) -> Option<Record> {
    let own_headers = letter.headers.len().checked_sub(ADDED_HEADERS)?;
    if letter.headers[own_headers].0 != SUBSCRIPTION || letter.header(SUBSCRIPTION)? != subscription
    {
        return None;
    }
    let mut source = letter.header(SOURCE)?.split(':');
    let topic = source.next()?.into();
    let partition = source.next()?.parse().ok()?;
    let offset = source.next()?.parse().ok()?;
    letter.timestamp = Some(letter.header(TIMESTAMP)?.parse().ok()?).filter(|millis| *millis >= 0);

    letter.headers.truncate(own_headers);
    Some(Record {
        topic,
        partition,
        offset,
        is_redriven: true,
        ..letter
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_letter_becomes_its_record_again_but_only_for_its_subscription() {
        let record = Record::sample(7, b"v", &[(SOURCE, b"of a replay")]);
        let letter = Record {
            topic: "dead".into(),
            partition: 0,
            offset: 1,
            timestamp: Some(9),
            headers: letter(&record, "billing", 5, "500").headers,
            ..record.clone()
        };
        assert_eq!(original(letter.clone(), "other"), None);
        assert_eq!(original(record.clone(), "billing"), None);
        assert_eq!(
            original(letter, "billing"),
            Some(Record {
                is_redriven: true,
                ..record
            })
        );
    }
}
