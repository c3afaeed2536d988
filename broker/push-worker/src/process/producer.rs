//! The producer of dead letters, on librdkafka.

use std::collections::BTreeMap;

use futures_util::future::LocalBoxFuture;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, DeliveryResult, ProducerContext, ThreadedProducer};
use rdkafka::{ClientConfig, ClientContext};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::host::Producer;
use crate::record::NewRecord;

/// The producer of one subscription.
pub(super) struct KafkaProducer(ThreadedProducer<Acknowledgements>);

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

impl KafkaProducer {
    pub(super) fn new(properties: &BTreeMap<String, String>) -> Result<Self, String> {
        let mut config: ClientConfig = properties.clone().into_iter().collect();
        config
            .set("enable.idempotence", "true")
            .set("allow.auto.create.topics", "false")
            .set("partitioner", "murmur2_random")
            .set("message.timeout.ms", "10000")
            .set("message.max.bytes", "1000000000")
            // A record may have fitted into its own topic only because it was compressed.
            .set("compression.codec", "lz4");
        let producer = config.create_with_context(Acknowledgements);
        producer.map(Self).map_err(|error| error.to_string())
    }
}

impl Producer for KafkaProducer {
    fn write(&self, topic: &str, record: NewRecord) -> LocalBoxFuture<'static, Result<(), String>> {
        let mut headers = OwnedHeaders::new();
        for (key, value) in &record.headers {
            let value = value.as_deref();
            headers = headers.insert(Header { key, value });
        }
        let (sender, acknowledged) = oneshot::channel();
        let mut letter = BaseRecord::with_opaque_to(topic, Box::new(sender)).headers(headers);
        letter.key = record.key.as_deref();
        letter.payload = record.value.as_deref();
        let sent = self.0.send(letter).map_err(|(error, _)| error.to_string());
        Box::pin(async move {
            sent?;
            acknowledged
                .await
                .map_err(|_| "the producer has stopped".to_owned())?
        })
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the worker is a process of its own"
    )]
    fn close(self: Box<Self>) {
        // Dropping the producer blocks the thread.
        spawn_blocking(|| drop(self));
    }
}
