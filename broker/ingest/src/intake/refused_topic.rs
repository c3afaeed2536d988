//! The topics that keep records which their own topics have refused for good.

use std::sync::Arc;

use klamm_metadata::{NewTopic, TopicImage};
use klamm_model::TopicName;

use super::Intake;
use crate::refusal::Refusal;

pub(crate) const MAX_MESSAGE_BYTES_SETTING: &str = "max.message.bytes";
/// `max.message.bytes` of such a topic: the largest MQTT packet that a broker can allow, plus headers.
const MESSAGE_BYTES_MAX: usize = 17 << 20;

impl Intake {
    /// Returns the topic with this name, and creates it if that is safe.
    pub(crate) async fn topic_for_refused(
        &self,
        name: &TopicName,
    ) -> Result<Arc<TopicImage>, Refusal> {
        let view = self.view().await?;
        if let Some(topic) = view.cluster.image.topic(name.as_str()) {
            return Ok(topic.clone());
        }
        // With `allow.everyone.if.no.acl.found`, anybody could read the new topic, including messages that were
        // meant for a protected topic.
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
                (
                    MAX_MESSAGE_BYTES_SETTING.to_owned(),
                    Some(MESSAGE_BYTES_MAX.to_string()),
                ),
                ("cleanup.policy".to_owned(), Some("delete".to_owned())),
            ],
            ..NewTopic::with_defaults(name.as_str())
        };
        let created = self.host.create_topic(topic).await;
        created.map_err(|reason| {
            Refusal::NoTopic(format!("topic {name} cannot be created: {reason}"))
        })?;
        let found = self.fresh_topic(name).await?;
        found.ok_or_else(|| Refusal::Unavailable(format!("topic {name} is being created")))
    }
}
