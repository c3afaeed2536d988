//! What mirrors have yet to copy. The schema registry must neither assign nor deny an id that may still arrive.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::MirrorLink;
use klamm_model::Offset;
use klamm_protocol::{ErrorCode, OffsetSpec};

use super::{Mirrors, with_timeout};

impl Mirrors {
    /// The name of a mirror that follows its source, and would copy a topic of this name if the source created one.
    pub fn expecting(&self, topic: &str) -> Option<String> {
        // A primary has a mirror of its standby, too, but follows no topic.
        self.selecting(topic, |link| link.phase.is_mirror())
    }

    /// Whether a mirror was promoted by force without having found this topic, which its source may just have created.
    pub fn was_forced_without(&self, topic: &str) -> bool {
        let image = self.context.shard.image();
        let is_linked = image
            .topic(topic)
            .is_some_and(|topic| image.link(topic.id).is_some());
        !is_linked
            && self
                .selecting(topic, |link| link.is_forced && link.phase.takes_writes())
                .is_some()
    }

    /// The name of a mirror whose patterns include this topic, and that has such a link for any topic.
    fn selecting(&self, topic: &str, is_wanted: impl Fn(&MirrorLink) -> bool) -> Option<String> {
        let image = self.context.shard.image();
        let has_link = |name: &str| {
            image
                .links()
                .any(|(_, link)| link.mirror == name && is_wanted(link))
        };
        let running = self.running.borrow();
        let mirror = running
            .values()
            .find(|mirror| mirror.compiled().selector.has_topic(topic) && has_link(&mirror.name))?;
        Some(mirror.name.clone())
    }

    /// Asks the source for the end of a topic's first partition. `None` if no mirror follows the topic, or the source lacks it.
    pub fn source_end<'a>(
        &'a self,
        topic: &'a str,
        limit: Duration,
    ) -> LocalBoxFuture<'a, Result<Option<Offset>, String>> {
        Box::pin(async move {
            let Some(mirror) = self.following(topic).and_then(|name| self.get(&name)) else {
                return Ok(None);
            };
            let source = mirror.source().map_err(|error| error.to_string())?;
            let asking = async {
                match source
                    .offset(&(topic.to_owned(), 0), OffsetSpec::HighWatermark)
                    .await
                {
                    Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                        Ok(None)
                    }
                    end => end.map(Some),
                }
            };
            let end = with_timeout(limit, asking).await;
            end.map_err(|error| error.to_string())
        })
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
