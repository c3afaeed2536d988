//! Writes dead letters, and turns them back into their records for a redrive.

use std::collections::BTreeMap;

use rdkafka::error::RDKafkaErrorCode;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, DeliveryResult, ProducerContext, ThreadedProducer};
use rdkafka::{ClientConfig, ClientContext};
use tokio::sync::oneshot;

use crate::record::Record;

/// The headers that a dead letter has after those of its record.
const SUBSCRIPTION: &str = "klamm.push";
const SOURCE: &str = "klamm.source";
const TIMESTAMP: &str = "klamm.timestamp";
const ATTEMPTS: &str = "klamm.attempts";
const ERROR: &str = "klamm.error";
const ADDED_HEADERS: usize = 5;

/// The producer of one subscription.
pub(crate) struct DeadLetterProducer {
    producer: ThreadedProducer<Acknowledgements>,
    topic: String,
    subscription: String,
}

struct Acknowledgements;

impl ClientContext for Acknowledgements {}

impl ProducerContext for Acknowledgements {
    type DeliveryOpaque = Box<oneshot::Sender<Result<(), String>>>;

    fn delivery(&self, result: &DeliveryResult<'_>, sender: Self::DeliveryOpaque) {
        let result =
            result
                .as_ref()
                .map(drop)
                .map_err(|(error, _)| match error.rdkafka_error_code() {
                    Some(RDKafkaErrorCode::MessageSizeTooLarge) => {
                        format!("{error}; raise max.message.bytes of the dead-letter topic")
                    }
                    _ => error.to_string(),
                });
        sender.send(result).ok();
    }
}

impl DeadLetterProducer {
    pub(crate) fn new(
        properties: &BTreeMap<String, String>,
        topic: &str,
        subscription: &str,
    ) -> Result<Self, String> {
        let mut config: ClientConfig = properties.clone().into_iter().collect();
        config
            .set("enable.idempotence", "true")
            .set("allow.auto.create.topics", "false")
            .set("partitioner", "murmur2_random")
            .set("message.timeout.ms", "10000")
            .set("message.max.bytes", "1000000000")
            // A record may have fitted into its own topic only because it was compressed.
            .set("compression.codec", "lz4");
        Ok(Self {
            producer: config
                .create_with_context(Acknowledgements)
                .map_err(|error| error.to_string())?,
            topic: topic.to_owned(),
            subscription: subscription.to_owned(),
        })
    }

    /// Writes a dead letter with `acks=all`. It gets the current time, so that retention does not delete
    /// the dead letter of an old record at once.
    pub(crate) fn write(
        &self,
        record: &Record,
        attempts: u32,
        error: &str,
    ) -> impl Future<Output = Result<(), String>> + use<> {
        let added = added_headers(record, &self.subscription, attempts, error);
        let own = record
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_deref()));
        let all = own.chain(
            added
                .iter()
                .map(|(name, value)| (*name, Some(value.as_bytes()))),
        );
        let headers = all.fold(OwnedHeaders::new(), |all, (key, value)| {
            all.insert(Header { key, value })
        });
        let (sender, acknowledged) = oneshot::channel();
        let mut letter = BaseRecord::with_opaque_to(&self.topic, Box::new(sender)).headers(headers);
        letter.key = record.key.as_deref();
        letter.payload = record.value.as_deref();
        let sent = self
            .producer
            .send(letter)
            .map_err(|(error, _)| error.to_string());
        async move {
            sent?;
            acknowledged
                .await
                .map_err(|_| "the producer has stopped".to_owned())?
        }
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
        let mut letter = Record {
            topic: "dead".into(),
            partition: 0,
            offset: 1,
            timestamp: Some(9),
            ..record.clone()
        };
        let added = added_headers(&record, "billing", 5, "500");
        letter
            .headers
            .extend(added.map(|(name, value)| (name.to_owned(), Some(value.into()))));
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
