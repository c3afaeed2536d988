//! What mirrors have yet to copy. The schema registry must neither assign nor deny an id that may still arrive.

use std::time::Duration;

use klamm_model::Offset;
use klamm_protocol::{ErrorCode, OffsetSpec};

use super::{Mirrors, with_timeout};

impl Mirrors {
    /// The name of a mirror that follows its source, and would copy a topic of this name if the source created one.
    pub(crate) fn expecting(&self, topic: &str) -> Option<String> {
        let image = self.context.shard.image();
        let running = self.running.borrow();
        let mut selecting = running
            .iter()
            .filter(|(_, mirror)| mirror.compiled().selector.has_topic(topic));
        // A primary has a mirror of its standby, too, but follows no topic.
        let follows = |name: &str| {
            image
                .links()
                .any(|(_, link)| link.mirror == name && link.phase.is_mirror())
        };
        selecting
            .find(|(name, _)| follows(name))
            .map(|(name, _)| name.clone())
    }

    /// Asks the source for the end of a topic's first partition. `None` if no mirror follows the topic, or the source lacks it.
    pub(crate) async fn source_end(
        &self,
        topic: &str,
        limit: Duration,
    ) -> Result<Option<Offset>, String> {
        let Some(mirror) = self.following(topic).and_then(|name| self.get(&name)) else {
            return Ok(None);
        };
        let source = mirror.source()?;
        let asking = async {
            match source
                .offset(&(topic.to_owned(), 0), OffsetSpec::HighWatermark)
                .await
            {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Ok(None),
                end => end.map(Some),
            }
        };
        with_timeout(limit, asking).await
    }

    fn following(&self, topic: &str) -> Option<String> {
        let image = self.context.shard.image();
        let Some(existing) = image.topic(topic) else {
            return self.expecting(topic);
        };
        let link = image.link(existing.id)?;
        link.phase.fetches().then(|| link.mirror.clone())
    }
}
