//! Records as the command line reads and writes them: lines, headers, JSON.

use klamm_view::record::{Content, Input, Line};
use rdkafka::message::{Headers as _, Message};

/// A record as one line of JSON.
pub(crate) fn json_line(message: &impl Message) -> Vec<u8> {
    let headers = message
        .headers()
        .into_iter()
        .flat_map(|headers| headers.iter());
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
}
