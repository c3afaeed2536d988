//! Warnings about requests for topics. Tools often hide what the controller answers, and repeat
//! their requests for ever.

use std::time::Duration;

use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::shard::Shard;
use klamm_metadata::controller::CreateReply;
use klamm_metadata::image::INHERITED_SETTINGS_LEVEL;
use klamm_metadata::setting::{Setting, SupportLevel};
use klamm_metadata::topic_config::{ValidationSettings, obsolete};
use klamm_metadata::{Refusal, ResourceKind, SCHEMAS_LEVEL};
use klamm_model::Instant;

/// The rate limits of warnings about requests for topics.
pub struct Warnings {
    /// The rate limit for each topic.
    refusals: LogLimits,
    /// The rate limit for each setting.
    settings: LogLimits,
}

impl Default for Warnings {
    fn default() -> Self {
        let limits = || LogLimits::once_per(Duration::from_secs(60));
        Self {
            refusals: limits(),
            settings: limits(),
        }
    }
}

impl Warnings {
    /// Warns of topics that CreateTopics has refused. A producer may create them with the defaults
    /// instead.
    pub fn of_refusals(&self, outcomes: &CreateReply, now: Instant) {
        for (topic, outcome) in outcomes {
            if let Err(refusal) = outcome
                && !matches!(refusal, Refusal::TopicExists(_))
                && let Some(times) = self.refusals.count(topic, now)
            {
                let refusal = refusal.to_string();
                tracing::warn!(topic, times, refusal, "the creation of a topic is refused");
            }
        }
    }

    /// Warns if a setting that a topic was given has no effect.
    pub fn of_setting(&self, shard: &Shard, topic: &str, setting: &str) {
        let pattern = obsolete(setting).map_or(setting, |row| row.name);
        if let Some(reason) = why_without_effect(shard, topic, setting)
            && let Some(times) = self.settings.count(pattern, shard.clock.now())
        {
            tracing::warn!(
                topic,
                setting,
                times,
                "a setting of a topic has no effect: {reason}"
            );
        }
    }
}

/// Why an obsolete setting, or one for schema validation, has no effect on a topic.
pub fn why_without_effect(shard: &Shard, topic: &str, setting: &str) -> Option<&'static str> {
    let of_obsolete = obsolete(setting).and_then(|row| why_obsolete_is_ignored(shard, row));
    of_obsolete.or_else(|| why_validation_is_discarded(shard, topic, setting))
}

fn why_obsolete_is_ignored(shard: &Shard, obsolete: &Setting) -> Option<&'static str> {
    match obsolete.support {
        SupportLevel::Ignored(reason) => Some(reason),
        _ => (shard.image().level() < INHERITED_SETTINGS_LEVEL)
            .then_some("it needs a finalized upgrade; set it again after that"),
    }
}

fn why_validation_is_discarded(shard: &Shard, topic: &str, setting: &str) -> Option<&'static str> {
    let image = shard.image();
    if !ValidationSettings::has_setting(setting)
        || image
            .configs(ResourceKind::Topic, topic)
            .contains_key(setting)
    {
        return None;
    }
    if shard.config().archive.registry.is_some() {
        return Some(
            "schema validation works only with the built-in registry, but klamm.schema.registry.url is set",
        );
    }
    (image.level() < SCHEMAS_LEVEL)
        .then_some("schema validation needs a finalized upgrade; set it again after that")
}

/// Warns of new topics with two replicas, which need both of them.
pub fn of_two_replicas(outcomes: &CreateReply) {
    for (topic, outcome) in outcomes {
        if outcome
            .as_ref()
            .is_ok_and(|created| created.replication_factor == 2)
        {
            tracing::warn!(
                topic,
                "a new topic has two replicas, so it stops while either broker is down: `klamm reassign --from-factor 2 --factor 3` adds a third"
            );
        }
    }
}
