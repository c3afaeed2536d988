//! Copies the push subscriptions of a Klamm source. [`sharing`] has the rules.

use std::collections::BTreeMap;

use klamm_mirror_client::{Source, SourceError};
use klamm_protocol::ErrorCode;
use klamm_push::{GROUP_PREFIX, OFFERS_RESOURCE};
use klamm_supervisor::push::sharing::{self, SourceOffers};

use crate::Mirror;

pub(super) async fn copy(
    mirror: &Mirror,
    source: &Source,
    problems: &mut Vec<String>,
) -> Result<(), SourceError> {
    let described = mirror.copier.described_klamm_topics();
    if described.is_empty() {
        return Ok(());
    }
    let settings = match source.raw_settings(OFFERS_RESOURCE).await {
        // An earlier version takes the name for that of a topic.
        Err(SourceError::Refused(
            ErrorCode::InvalidTopicException | ErrorCode::TopicAuthorizationFailed,
            _,
        )) => return Ok(()),
        settings => settings?,
    };
    let compiled = mirror.compiled();
    let mut offers = BTreeMap::new();
    for (name, json) in settings {
        // A bad offer ends the round. If it were only left out, its copy would count as deleted.
        klamm_push::check_name(&name).map_err(SourceError::Malformed)?;
        let offer = serde_json::from_str(&json)
            .map_err(|_| SourceError::Malformed(format!("push subscription {name}")))?;
        if compiled
            .selector
            .has_group(&format!("{GROUP_PREFIX}{name}"))
        {
            offers.insert(name, offer);
        }
    }
    // The links are read after the offers, so that nothing is copied for a topic that was promoted meanwhile.
    let topics = mirror.topics(&mirror.shard().image()).into_iter();
    let followed = topics.filter(|linked| linked.link.phase.fetches());
    let followed = followed.map(|linked| linked.name());
    let offered = SourceOffers {
        cluster_id: &compiled.definition.cluster_id,
        followed_topics: followed.filter(|name| described.contains(name)).collect(),
        offers,
    };
    problems.extend(sharing::take_offers(&mirror.context.controller, &offered).await);
    Ok(())
}
