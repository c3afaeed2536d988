//! Decides how to answer a refused message, and keeps a copy in `klamm.mqtt.refused.topic` if a retry cannot succeed.
//!
//! MQTT 3.1.1 has no negative acknowledgement, so a client would resend such a message forever and never get to the
//! next one. An MQTT 5 client would drop the message. With the copy, the broker can answer both without losing it.

use std::rc::Rc;

use bytes::Bytes;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_metadata::ResourceKind;
use klamm_model::TopicName;
use klamm_mqtt::{Delivery, Frame, Message, Packet, Reason, Version};

use super::connection::CloseCause;
use super::publication::{record_of, route_of};
use super::warn;
use crate::buffer::Lease;
use crate::intake::{Device, Fallback, Intake, MAX_MESSAGE_BYTES_SETTING, Receipt};
use crate::refusal::Refusal;

/// The fallback for the messages of one connection.
pub(super) struct RefusedMessages {
    pub(super) intake: Rc<Intake>,
    pub(super) device: Rc<Device>,
    pub(super) version: Version,
}

impl Fallback for RefusedMessages {
    fn write_copy(
        self: Rc<Self>,
        packet: Bytes,
        refusal: Refusal,
        lease: Lease,
    ) -> Option<Rc<Receipt>> {
        let client_will_retry = refusal.is_temporary() || matches!(refusal, Refusal::NeedsLogin(_));
        let topic = self
            .intake
            .config
            .settings
            .refused_topic
            .clone()
            .filter(|_| !client_will_retry)?;
        let receipt = Receipt::new(&self.intake, Protocol::Mqtt, 1, lease);
        let result = receipt.clone();
        // Write in a separate task: this method runs in the producer's callback, and the topic may have to be
        // created first.
        tokio::task::spawn_local(async move {
            if let Err(problem) = self.write(&topic, &packet, &refusal, &receipt).await {
                receipt.set_outcome_uncounted(0, Err(problem));
            }
        });
        Some(result)
    }
}

impl RefusedMessages {
    /// Decides how to answer a message whose receipt is complete:
    ///
    /// - `Ok(None)`: acknowledge it as a success. With QoS 0, nothing is sent.
    /// - `Ok(Some(_))`: acknowledge it with this reason code and text, which only MQTT 5 allows.
    /// - `Err(_)`: close the connection without an acknowledgement.
    pub(super) fn problem_of(
        &self,
        receipt: &Receipt,
        delivery: Delivery,
    ) -> Result<Option<(Reason, String)>, CloseCause> {
        let Some(refusal) = receipt.refusal() else {
            return Ok(None);
        };
        let copy_error = receipt.fallback_receipt().and_then(Receipt::refusal);
        let is_kept = receipt.fallback_receipt().is_some() && copy_error.is_none();
        let text = match (&copy_error, &self.intake.config.settings.refused_topic) {
            (Some(problem), _) => format!("{refusal}; the message is not kept: {problem}"),
            (None, Some(topic)) if is_kept => {
                format!("{refusal}; the message is kept in topic {topic}")
            }
            (None, _) => refusal.to_string(),
        };
        // Any acknowledgement would make the client drop the message, so closing is the only way to get a retry. A
        // message with QoS 0 is never resent, and closing would not save it.
        if copy_error.as_ref().unwrap_or(&refusal).is_temporary() {
            return match delivery {
                Delivery::AtMostOnce => Ok(None),
                _ => Err(CloseCause::ServerDisconnect(Reason::ServerBusy, text)),
            };
        }
        let can_send_reason_code = self.version == Version::V5 && delivery != Delivery::AtMostOnce;
        // A new login needs a new connection. And a message that is stored nowhere must never look like a success.
        if matches!(refusal, Refusal::NeedsLogin(_)) || !(can_send_reason_code || is_kept) {
            return Err(CloseCause::ServerDisconnect(reason_of(&refusal), text));
        }
        warn(
            &self.intake,
            &self.device,
            refusal.cause().label(),
            &format_args!("a message is refused: {text}"),
        );
        Ok(can_send_reason_code.then(|| (reason_of(&refusal), text)))
    }

    async fn write(
        &self,
        topic: &TopicName,
        packet: &Bytes,
        refusal: &Refusal,
        receipt: &Rc<Receipt>,
    ) -> Result<(), Refusal> {
        // Decode the packet again. Keeping the decoded message would cost a copy for every message that succeeds.
        let frame = Frame::peek(packet, usize::MAX)
            .ok()
            .flatten()
            .expect("the connection has decoded this packet");
        let Ok(Packet::Publish(message, _)) = Packet::decode(frame, packet, self.version) else {
            unreachable!("the connection has decoded this packet");
        };
        self.check_may_keep(&message, topic).await?;
        let topic = self.intake.topic_for_refused(topic).await?;
        let mut record = record_of(&message, &self.intake, &self.device, |part| {
            packet.slice_ref(part)
        });
        record.key = Some(self.device.client_id().to_owned().into());
        record.headers.push((
            "mqtt.user".into(),
            Some(self.device.client.principal.to_string().into()),
        ));
        record
            .headers
            .push(("klamm.error".into(), Some(refusal.to_string().into())));
        self.intake.enqueue(receipt, &topic, [(0, record.into())]);
        Ok(())
    }

    /// Checks that the message may be copied to `topic`. The device needs Write on either the message's own topic
    /// or on `topic`.
    async fn check_may_keep(
        &self,
        message: &Message<'_>,
        topic: &TopicName,
    ) -> Result<(), Refusal> {
        let view = self.intake.view().await?;
        self.intake.check_session(&self.device, &view)?;
        if let Ok(route) = route_of(message, &self.intake, &self.device) {
            let settings = view
                .cluster
                .image
                .configs(ResourceKind::Topic, route.topic.as_str());
            // The device has to keep its messages for the other cluster. A leader of an earlier version calls them too large.
            if settings
                .get(MAX_MESSAGE_BYTES_SETTING)
                .is_some_and(|limit| limit == "0")
            {
                return Err(Refusal::fenced(route.topic));
            }
            if view.allows_write(&self.device, route.topic.as_str()) {
                return Ok(());
            }
        }
        // Otherwise a user without any permission could fill the disks.
        match view.allows_write(&self.device, topic.as_str()) {
            true => Ok(()),
            false => Err(Refusal::Denied(format!(
                "that needs Write on topic {topic}"
            ))),
        }
    }
}

fn reason_of(refusal: &Refusal) -> Reason {
    match refusal {
        Refusal::Denied(_) | Refusal::NeedsLogin(_) => Reason::NotAuthorized,
        Refusal::NoTopic(_) | Refusal::NoPartition(_) => Reason::TopicNameInvalid,
        Refusal::Throttled(_) | Refusal::Unavailable(_) => Reason::ServerBusy,
        Refusal::Malformed(_)
        | Refusal::TooLarge(_)
        | Refusal::Unsupported(_)
        | Refusal::OutOfSequence { .. } => Reason::ImplementationSpecific,
    }
}
