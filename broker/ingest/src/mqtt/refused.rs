//! What happens to refused messages. Those that can never be written are kept in `klamm.mqtt.refused.topic`.
//!
//! MQTT 3.1.1 cannot refuse a message, so its client would send it forever, and none after it. A client of MQTT 5
//! drops it.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_metadata::{NewTopic, ResourceKind, TopicImage};
use klamm_model::TopicName;
use klamm_mqtt::{Delivery, Frame, Message, Packet, Reason, Version};

use super::connection::CloseCause;
use super::publication::{record_of, route_of};
use super::warn;
use crate::buffer::Lease;
use crate::intake::{Device, Fallback, Intake, Receipt};
use crate::refusal::Refusal;

const SIZE_LIMIT: &str = "max.message.bytes";
/// The topic takes the largest packet that a broker can allow, with its headers.
const MESSAGE_BYTES_MAX: usize = 17 << 20;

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
        let is_sent_again = refusal.is_temporary() || matches!(refusal, Refusal::NeedsLogin(_));
        let topic = self
            .intake
            .config
            .settings
            .refused_topic
            .clone()
            .filter(|_| !is_sent_again)?;
        let receipt = Receipt::new(&self.intake, Protocol::Mqtt, 1, lease);
        let result = receipt.clone();
        // In a task, because the producer is calling, and the topic may have to be created.
        tokio::task::spawn_local(async move {
            if let Err(problem) = self.write(&topic, &packet, &refusal, &receipt).await {
                receipt.set_outcome_uncounted(0, Err(problem));
            }
        });
        Some(result)
    }
}

impl RefusedMessages {
    /// The code and text in the acknowledgement of a message; `None` for success. Fails if the connection has to
    /// end instead: there is no acknowledgement with a code, or one would make the client drop a message that it
    /// should send again.
    pub(super) fn problem_of(
        &self,
        receipt: &Receipt,
        delivery: Delivery,
    ) -> Result<Option<(Reason, String)>, CloseCause> {
        let Some(refusal) = receipt.refusal() else {
            return Ok(None);
        };
        let failed_copy = receipt.fallback_receipt().and_then(Receipt::refusal);
        let is_kept = receipt.fallback_receipt().is_some() && failed_copy.is_none();
        let text = match (&failed_copy, &self.intake.config.settings.refused_topic) {
            (Some(problem), _) => format!("{refusal}; the message is not kept: {problem}"),
            (None, Some(topic)) if is_kept => {
                format!("{refusal}; the message is kept in topic {topic}")
            }
            (None, _) => refusal.to_string(),
        };
        if failed_copy.as_ref().unwrap_or(&refusal).is_temporary() {
            return match delivery {
                Delivery::AtMostOnce => Ok(None),
                _ => Err(CloseCause::ServerDisconnect(Reason::ServerBusy, text)),
            };
        }
        let has_code = self.version == Version::V5 && delivery != Delivery::AtMostOnce;
        if matches!(refusal, Refusal::NeedsLogin(_)) || !(has_code || is_kept) {
            return Err(CloseCause::ServerDisconnect(reason_of(&refusal), text));
        }
        warn(
            &self.intake,
            &self.device,
            refusal.cause().label(),
            &format_args!("a message is refused: {text}"),
        );
        Ok(has_code.then(|| (reason_of(&refusal), text)))
    }

    async fn write(
        &self,
        topic: &TopicName,
        packet: &Bytes,
        refusal: &Refusal,
        receipt: &Rc<Receipt>,
    ) -> Result<(), Refusal> {
        // Decoded again, so that a message that is written costs no copy.
        let frame = Frame::peek(packet, usize::MAX)
            .ok()
            .flatten()
            .expect("it was decoded before");
        let Ok(Packet::Publish(message, _)) = Packet::decode(frame, packet, self.version) else {
            unreachable!("it was decoded before");
        };
        self.check(&message, topic).await?;
        let topic = self.find_or_create(topic).await?;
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

    async fn check(&self, message: &Message<'_>, topic: &TopicName) -> Result<(), Refusal> {
        let view = self.intake.view().await?;
        self.intake.check_session(&self.device, &view)?;
        if let Ok(route) = route_of(message, &self.intake, &self.device) {
            let settings = view
                .cluster
                .image
                .configs(ResourceKind::Topic, route.topic.as_str());
            // A mirror has fenced the topic. The device has to keep its messages for the other cluster.
            if settings.get(SIZE_LIMIT).is_some_and(|limit| limit == "0") {
                return Err(Refusal::Denied(format!("topic {} is fenced", route.topic)));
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

    async fn find_or_create(&self, name: &TopicName) -> Result<Arc<TopicImage>, Refusal> {
        let view = self.intake.view().await?;
        if let Some(topic) = view.cluster.image.topic(name.as_str()) {
            return Ok(topic.clone());
        }
        // Everybody could read there what was meant for a protected topic.
        if view
            .cluster
            .authorizer
            .as_ref()
            .is_some_and(|authorizer| authorizer.settings.allows_without_acls())
        {
            return Err(Refusal::NoTopic(format!(
                "give topic {name} its ACLs, and create it"
            )));
        }
        let topic = NewTopic {
            configs: vec![
                (SIZE_LIMIT.to_owned(), Some(MESSAGE_BYTES_MAX.to_string())),
                ("cleanup.policy".to_owned(), Some("delete".to_owned())),
            ],
            ..NewTopic::with_defaults(name.as_str())
        };
        let created = self.intake.host.create_topic(topic).await;
        created.map_err(|reason| {
            Refusal::NoTopic(format!("topic {name} cannot be created: {reason}"))
        })?;
        let found = self.intake.fresh_topic(name).await?;
        found.ok_or_else(|| Refusal::Unavailable(format!("topic {name} is being created")))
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
