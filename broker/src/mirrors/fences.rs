//! Closes the source's topics to producers, and opens them again.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use klamm_metadata::image::SUCCESSOR_SETTING;
use klamm_metadata::{Fence, MirrorLink};
use klamm_mirror::copying::{AclEntry, SIZE_SETTING, SourceSettings};
use klamm_mirror::promotion::Delay;
use klamm_source::{Address, Source, SourceError};

use super::LinkedTopic;

/// A refusal of the source is final, unless clients would retry it.
pub(super) fn delay(error: &SourceError) -> Delay {
    match error {
        SourceError::Refused(code, _) if !code.is_retriable() => Delay::Abort(error.to_string()),
        SourceError::Unsupported(_) | SourceError::OtherCluster(..) => {
            Delay::Abort(error.to_string())
        }
        _ => Delay::Wait(error.to_string()),
    }
}

pub(super) fn names(topics: &[LinkedTopic]) -> Vec<String> {
    topics.iter().map(LinkedTopic::name).collect()
}

/// The settings of all topics, as one broker or any knows them.
pub(super) async fn settings(
    source: &Source,
    broker: Option<&Address>,
    topics: &[LinkedTopic],
) -> Result<BTreeMap<String, SourceSettings>, Delay> {
    let all = source
        .settings(broker, &names(topics))
        .await
        .map_err(|error| delay(&error))?;
    all.into_iter()
        .map(|(name, settings)| Ok((name, settings.map_err(|error| delay(&error))?)))
        .collect()
}

/// Checks that the topics can have the fence. Returns the size limits that the fence will replace.
pub(super) async fn prepare(
    source: &Source,
    fence: Fence,
    topics: &[LinkedTopic],
) -> Result<BTreeMap<String, String>, Delay> {
    if fence == Fence::Acl {
        let acls = source
            .acls(None)
            .await
            .map_err(|error| delay(&error))?
            .unwrap_or_default();
        if let Some(open) = topics.iter().find(|one| {
            !acls
                .iter()
                .any(|acl| acl.covers_topic(one.topic.name.as_str()))
        }) {
            return Err(Delay::Abort(format!(
                "{} has no ACLs at the source, and the first one could lock out its readers: use --fence size",
                open.topic.name
            )));
        }
    }
    if fence != Fence::Size {
        return Ok(BTreeMap::new());
    }
    let own = settings(source, None, topics)
        .await?
        .into_iter()
        .filter(|(_, settings)| settings.own.contains(SIZE_SETTING));
    Ok(own
        .filter_map(|(name, settings)| Some((name, settings.get(SIZE_SETTING)?.to_owned())))
        .collect())
}

/// The value of [`SUCCESSOR_SETTING`]. Each attempt has its own, so that an old answer cannot confirm it.
fn successor(cluster_id: &str, link: &MirrorLink) -> String {
    format!("{cluster_id} {}", link.operation)
}

/// Sets or lifts the fence of each topic. That can be repeated.
pub(super) async fn change(
    source: &Source,
    cluster_id: &str,
    topics: &[LinkedTopic],
    is_set: bool,
) -> Result<(), Delay> {
    let with = |fence| topics.iter().filter(move |one| one.link.fence == fence);
    let sizes = with(Fence::Size).map(|one| {
        (
            one.name(),
            if is_set {
                Some("0".to_owned())
            } else {
                one.link.size_before.clone()
            },
        )
    });
    let successors = with(Fence::Switch)
        .map(|one| (one.name(), is_set.then(|| successor(cluster_id, &one.link))));
    let acls: Vec<_> = with(Fence::Acl)
        .map(|one| AclEntry::fence(one.topic.name.as_str()))
        .collect();
    let changing = async {
        source
            .configure(SIZE_SETTING, &Vec::from_iter(sizes))
            .await?;
        source
            .configure(SUCCESSOR_SETTING, &Vec::from_iter(successors))
            .await?;
        match (acls.is_empty(), is_set) {
            (true, _) => Ok(()),
            (false, true) => source.add_acls(&acls).await,
            (false, false) => source.remove_acls(&acls).await,
        }
    };
    changing.await.map_err(|error| delay(&error))
}

/// Checks that the source has no partitions that the mirror lacks. Returns their leaders.
pub(super) async fn leaders(
    source: &Source,
    topics: &[LinkedTopic],
) -> Result<BTreeSet<Address>, Delay> {
    let mut layout = source
        .layout(Some(&names(topics)))
        .await
        .map_err(|error| delay(&error))?;
    let mut leaders = BTreeSet::new();
    for one in topics {
        let name = one.name();
        let found = layout
            .topics
            .remove(&name)
            .ok_or_else(|| Delay::Abort(format!("the source has no topic {name}")))?;
        let found = found.map_err(|error| delay(&error))?;
        if found.leaders.len() != one.topic.partitions.len() {
            return Err(Delay::Abort(format!(
                "{name} has {} partitions at the source, and {} here",
                found.leaders.len(),
                one.topic.partitions.len()
            )));
        }
        for route in &found.leaders {
            let route = route.as_ref().ok_or_else(|| {
                Delay::Wait(format!("a partition of {name} has no leader at the source"))
            })?;
            leaders.insert(route.address.clone());
        }
    }
    Ok(leaders)
}

/// Checks that all leaders at the source know the fence, or that none does.
pub(super) async fn confirm(
    source: &Source,
    cluster_id: &str,
    topics: &[LinkedTopic],
    is_set: bool,
) -> Result<(), Delay> {
    let leaders = leaders(source, topics).await?;
    let each = leaders.iter().map(async |broker| {
        let settings = settings(source, Some(broker), topics).await?;
        let acls = match topics.iter().any(|one| one.link.fence == Fence::Acl) {
            true => source
                .acls(Some(broker))
                .await
                .map_err(|error| delay(&error))?
                .unwrap_or_default(),
            false => Vec::new(),
        };
        for one in topics {
            let (name, settings) = (one.name(), &settings[one.topic.name.as_str()]);
            let has_fence = match one.link.fence {
                Fence::None => is_set,
                Fence::Size => settings.has_size_fence(),
                Fence::Acl => acls.contains(&AclEntry::fence(&name)),
                Fence::Switch => {
                    settings.follows(cluster_id)
                        && settings.get(SUCCESSOR_SETTING)
                            == Some(&successor(cluster_id, &one.link))
                }
            };
            match one.link.fence {
                _ if has_fence == is_set => {}
                Fence::Switch => {
                    return Err(Delay::Wait(format!(
                        "the source has not yielded {name}; it needs a mirror of this cluster, \
                    and all its brokers"
                    )));
                }
                _ => {
                    return Err(Delay::Wait(format!(
                        "{broker} has not applied the change of {name}"
                    )));
                }
            }
        }
        Ok(())
    });
    try_join_all(each).await.map(drop)
}
