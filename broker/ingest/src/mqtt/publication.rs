//! Turns an MQTT message into its records.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use klamm_client::Record;
use klamm_metadata::TopicImage;
use klamm_model::TopicName;
use klamm_mqtt::{Message, NoRoute, Publisher, Route};

use crate::buffer::RECORD_OVERHEAD;
use crate::intake::{Device, Intake, Receipt};
use crate::refusal::Refusal;
use crate::sequence::{self, Sequence};

const TRUE: Option<Bytes> = Some(Bytes::from_static(b"true"));

/// A message that a rule has routed to a Kafka topic.
#[derive(Clone)]
pub(super) struct Publication {
    topic: TopicName,
    record: Record,
    /// Set if the message has the RETAIN flag and its rule has `retain=`.
    retained: Option<RetainTarget>,
    sequence: Option<Sequence>,
}

/// The destination of a retained message's second record.
#[derive(Clone)]
struct RetainTarget {
    topic: TopicName,
    /// The MQTT topic.
    key: Bytes,
}

/// The second record of a retained message, ready to be written.
struct RetainedCopy {
    topic: Arc<TopicImage>,
    record: Record,
}

impl Publication {
    /// Routes a message. `to_bytes` turns a borrowed part of the message into owned bytes, by copying or by sharing
    /// the packet.
    pub(super) fn new(
        message: &Message<'_>,
        intake: &Intake,
        device: &Device,
        to_bytes: impl Fn(&[u8]) -> Bytes,
    ) -> Result<Self, Refusal> {
        let route = route_of(message, intake, device)?;
        let property = |wanted: &str| {
            let mut headers = message.headers.iter();
            let (_, value) = headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
            Some(*value)
        };
        let retain_in = route.retain_in.filter(|_| message.is_retained);
        Ok(Self {
            topic: route.topic.clone(),
            retained: retain_in.map(|topic| RetainTarget {
                topic: topic.clone(),
                key: to_bytes(message.topic.as_bytes()),
            }),
            sequence: Sequence::parse(sequence::FIELDS.map(property))?,
            record: Record {
                key: route.key.map(Bytes::from),
                ..record_of(message, intake, device, to_bytes)
            },
        })
    }

    /// Marks the message as a will that is published now.
    pub(super) fn into_will(mut self, intake: &Intake) -> Self {
        self.record.timestamp = intake.config.clock.wall();
        self.record.headers.push(("mqtt.will".into(), TRUE));
        self
    }

    /// The size of the lease that the message needs.
    pub(super) fn size_bytes(&self) -> usize {
        self.record.size_bytes() + RECORD_OVERHEAD
    }

    /// Whether the message has the user properties for exactly-once.
    pub(super) fn has_sequence(&self) -> bool {
        self.sequence.is_some()
    }

    /// Passes the message to the producer as record 0 of `receipt`. A retained copy is added to the receipt. If
    /// this future is cancelled, nothing is written.
    pub(super) async fn write(self, intake: &Rc<Intake>, device: &Device, receipt: &Rc<Receipt>) {
        if let Err(refusal) = self.try_write(intake, device, receipt).await {
            receipt.set_outcome(0, Err(refusal));
        }
    }

    async fn try_write(
        self,
        intake: &Rc<Intake>,
        device: &Device,
        receipt: &Rc<Receipt>,
    ) -> Result<(), Refusal> {
        // Look up both topics before writing to either, so that a refusal or cancellation here writes nothing.
        let topic = intake.writable_topic(device, self.topic.as_str()).await?;
        let retained = self.retained_copy(intake, device).await?;
        let write_retained = move |intake: &Intake, receipt: &Rc<Receipt>| {
            if let Some(RetainedCopy { topic, record }) = retained {
                intake.enqueue(receipt, &topic, [(receipt.add_record(), record.into())]);
            }
        };
        match self.sequence {
            // Write the retained copy only after the log has accepted the sequence. An outdated message must not
            // become the device's latest state.
            Some(sequence) => intake.write_sequenced(
                device,
                sequence,
                receipt,
                &topic,
                vec![self.record],
                write_retained,
            ),
            None => {
                write_retained(intake, receipt);
                intake.enqueue(receipt, &topic, [(0, self.record.into())]);
            }
        }
        Ok(())
    }

    async fn retained_copy(
        &self,
        intake: &Intake,
        device: &Device,
    ) -> Result<Option<RetainedCopy>, Refusal> {
        let Some(RetainTarget { topic: name, key }) = &self.retained else {
            return Ok(None);
        };
        Ok(Some(RetainedCopy {
            topic: intake.writable_topic(device, name.as_str()).await?,
            record: Record {
                key: Some(key.clone()),
                // An empty payload deletes a retained message, as a tombstone deletes a key.
                value: self.record.value.clone().filter(|value| !value.is_empty()),
                ..self.record.clone()
            },
        }))
    }
}

pub(super) fn route_of<'a>(
    message: &Message<'_>,
    intake: &'a Intake,
    device: &Device,
) -> Result<Route<'a>, Refusal> {
    let publisher = Publisher {
        user: device.client.principal.name(),
        client: device.client_id(),
    };
    intake
        .config
        .settings
        .rules
        .route(message.topic, publisher)
        .map_err(|error| {
            let topic = &message.topic[..message.topic.floor_char_boundary(200)];
            let text = format!("{error} topic={topic:?}");
            match error {
                NoRoute::NoRule => Refusal::NoTopic(text),
                NoRoute::WrongPublisher => Refusal::Denied(text),
            }
        })
}

/// The record of a message, without a key.
pub(super) fn record_of(
    message: &Message<'_>,
    intake: &Intake,
    device: &Device,
    to_bytes: impl Fn(&[u8]) -> Bytes,
) -> Record {
    let mut headers = Vec::with_capacity(message.headers.len() + 3);
    let properties = message.headers.iter();
    headers.extend(
        properties.map(|(name, value)| (Cow::Owned((*name).to_owned()), Some(to_bytes(value)))),
    );
    // The broker's headers come last. A client can forge them as user properties, and consumers use the last header
    // with a given name.
    headers.push((
        "mqtt.topic".into(),
        Some(to_bytes(message.topic.as_bytes())),
    ));
    headers.push((
        "mqtt.client".into(),
        Some(Bytes::copy_from_slice(device.client_id().as_bytes())),
    ));
    if message.is_retained {
        headers.push(("mqtt.retain".into(), TRUE));
    }
    Record {
        timestamp: intake.config.clock.wall(),
        key: None,
        value: Some(to_bytes(message.payload)),
        headers,
    }
}
