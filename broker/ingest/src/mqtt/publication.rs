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

/// A message that has a destination.
#[derive(Clone)]
pub(super) struct Publication {
    topic: TopicName,
    record: Record,
    /// For a retained message: the topic that also gets it, and its key there.
    retained: Option<(TopicName, Bytes)>,
    sequence: Option<Sequence>,
}

/// The record of a retained message for the topic in its rule's `retain=`.
struct RetainedCopy {
    topic: Arc<TopicImage>,
    record: Record,
}

impl Publication {
    /// `own` makes parts of the message outlive it.
    pub(super) fn of(
        message: &Message<'_>,
        intake: &Intake,
        device: &Device,
        own: impl Fn(&[u8]) -> Bytes,
    ) -> Result<Self, Refusal> {
        let route = route_of(message, intake, device)?;
        let property = |wanted: &str| {
            let mut headers = message.headers.iter();
            Some(
                headers
                    .find(|(name, _)| name.eq_ignore_ascii_case(wanted))?
                    .1,
            )
        };
        let retain_in = route.retain_in.filter(|_| message.is_retained);
        Ok(Self {
            topic: route.topic.clone(),
            retained: retain_in.map(|topic| (topic.clone(), own(message.topic.as_bytes()))),
            sequence: Sequence::parse(sequence::FIELDS.map(property))?,
            record: Record {
                key: route.key.map(Bytes::from),
                ..record_of(message, intake, device, own)
            },
        })
    }

    /// Marks the message as a will that is published now.
    pub(super) fn into_will(mut self, intake: &Intake) -> Self {
        self.record.timestamp = intake.config.clock.wall();
        self.record.headers.push(("mqtt.will".into(), TRUE));
        self
    }

    /// The part of the buffer that it needs.
    pub(super) fn size_bytes(&self) -> usize {
        self.record.size_bytes() + RECORD_OVERHEAD
    }

    /// Whether the client's next message has to wait for this one, which could be overtaken.
    pub(super) fn has_sequence(&self) -> bool {
        self.sequence.is_some()
    }

    /// Passes the records to the producer, for a receipt of one record. Nothing is written if this is cancelled.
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
        let topic = intake.writable_topic(device, self.topic.as_str()).await?;
        let retained = self.retained_copy(intake, device).await?;
        let write_retained = move |intake: &Intake, receipt: &Rc<Receipt>| {
            if let Some(RetainedCopy { topic, record }) = retained {
                intake.enqueue(receipt, &topic, [(receipt.add_record(), record.into())]);
            }
        };
        match self.sequence {
            // A message that is out of sequence must not become the latest state.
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
        let Some((name, key)) = &self.retained else {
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
                NoRoute::Foreign => Refusal::Denied(text),
            }
        })
}

/// The record of a message, without a key.
pub(super) fn record_of(
    message: &Message<'_>,
    intake: &Intake,
    device: &Device,
    own: impl Fn(&[u8]) -> Bytes,
) -> Record {
    let mut headers = Vec::with_capacity(message.headers.len() + 3);
    let given = message.headers.iter();
    headers.extend(given.map(|(name, value)| (Cow::Owned((*name).to_owned()), Some(own(value)))));
    // Last, because consumers take the last header of a name, and a client can send any.
    headers.push(("mqtt.topic".into(), Some(own(message.topic.as_bytes()))));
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
        value: Some(own(message.payload)),
        headers,
    }
}
