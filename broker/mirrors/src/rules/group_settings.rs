//! Copies the settings of consumer, share and streams groups.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::controller::{AlterResource, ConfigChange, Decision};
use klamm_metadata::{
    Configs, Controller as Decider, GroupHome, MetadataRecord, Refusal, ResourceKind,
};
use klamm_mirror::copying::group_changes;
use klamm_mirror_client::{Source, SourceError};
use klamm_protocol::config_codes::operation_for;

use super::is_in_pair;
use crate::groups::LIST_TIMEOUT;
use crate::{Mirror, MirrorError};

pub(super) async fn copy(
    mirror: &Mirror,
    source: &Source,
    problems: &mut Vec<String>,
) -> Result<(), MirrorError> {
    let at_source = read(mirror, source, problems).await?;
    let compiled = mirror.compiled();
    let mut last_seen = compiled.definition.group_settings.clone();
    if at_source.is_empty() {
        return Ok(());
    }
    let changed = mirror.context.change(|decider| {
        let image = decider.image;
        let is_following = mirror
            .topics(image)
            .iter()
            .any(|linked| linked.link.phase.fetches());
        let mut records = Vec::new();
        for (id, current) in at_source {
            let before = last_seen.get(&id).cloned().unwrap_or_default();
            let here = image.configs(ResourceKind::Group, &id);
            // A primary copies nothing. It only records the settings on which both sides agree, for the next switch.
            if !is_following && *here != current {
                continue;
            }
            // Operators clean up the source after a group has moved, so later changes there are not copied.
            let has_left = image.home_of(&mirror.name, &id) == Some(GroupHome::Here)
                && !compiled.definition.is_standby;
            if before.is_empty() || !has_left {
                // On a standby, the primary's values also replace the settings that were first made here.
                let before = if before.is_empty() && compiled.definition.is_standby {
                    here
                } else {
                    &before
                };
                let changes = group_changes(here, before, &current);
                let refusal = alter(decider, &id, changes, &mut records).err();
                if let Some(refusal) = refusal {
                    problems.push(format!(
                        "a setting of the group {id} is not copied: {refusal}"
                    ));
                    continue;
                }
            }
            last_seen.insert(id, current);
        }
        last_seen.retain(|_, settings| !settings.is_empty());
        records.extend(
            mirror
                .decide_edit(decider, |definition| definition.group_settings = last_seen)?
                .records,
        );
        Ok(Decision { records, reply: () })
    });
    changed.await
}

/// Reads the explicit settings of the mirror's groups, including groups that have not run yet.
async fn read(
    mirror: &Mirror,
    source: &Source,
    problems: &mut Vec<String>,
) -> Result<BTreeMap<String, Configs>, SourceError> {
    let listed = source.reachable_groups(LIST_TIMEOUT).await?.groups;
    let image = mirror.shard().image();
    let compiled = mirror.compiled();
    let mut ids = match source.configured_groups().await {
        Ok(configured) => BTreeSet::from_iter(configured),
        Err(SourceError::Unsupported(_) | SourceError::Refused(..)) => {
            let modern = listed
                .iter()
                .filter(|group| !["", "classic"].contains(&group.kind.as_str()));
            modern.map(|group| group.id.clone()).collect()
        }
        Err(error) => return Err(error),
    };
    let is_pair = is_in_pair(mirror);
    // Groups that read only other topics are left out. A group of this cluster may have the same id.
    for unmirrored in listed
        .iter()
        .filter(|group| image.home_of(&mirror.name, &group.id).is_none() && !is_pair)
    {
        if ids.contains(&unmirrored.id)
            && !source
                .group(&unmirrored.id, Some(unmirrored))
                .await
                .is_ok_and(|group| group.topics().is_empty())
        {
            ids.remove(&unmirrored.id);
        }
    }
    ids.extend(compiled.definition.group_settings.keys().cloned());
    ids.retain(|id| compiled.selector.has_group(id));
    let mut read = BTreeMap::new();
    for (id, settings) in source.group_settings(&Vec::from_iter(ids)).await? {
        match settings {
            Ok(mut settings) => {
                settings
                    .values
                    .retain(|name, _| settings.own.contains(name));
                read.insert(id, settings.values);
            }
            Err(error) => problems.push(format!(
                "the settings of the group {id} are not copied: {error}"
            )),
        }
    }
    Ok(read)
}

/// Adds the records for all changes that this cluster accepts. Fails if it refuses any.
fn alter(
    decider: &Decider<'_>,
    id: &str,
    changes: Vec<(String, Option<String>)>,
    records: &mut Vec<MetadataRecord>,
) -> Result<(), Refusal> {
    let attempt = |changes: &[ConfigChange]| {
        let resource = AlterResource {
            kind: ResourceKind::Group as i8,
            name: id.to_owned(),
            changes: changes.to_vec(),
        };
        let Decision { records, reply } = decider.incremental_alter_configs(&[resource], false);
        reply
            .into_iter()
            .try_for_each(|(.., outcome)| outcome)
            .map(|()| records)
    };
    let mut changes = Vec::from_iter(changes.into_iter().map(|(key, value)| ConfigChange {
        key,
        operation: operation_for(value.as_ref()),
        value,
    }));
    let checked = attempt(&changes).map(drop);
    if checked.is_err() {
        // One timeout that is out of bounds here must not cost the group its `share.auto.offset.reset`.
        changes.retain(|change| attempt(std::slice::from_ref(change)).is_ok());
    }
    records.extend(attempt(&changes)?);
    checked
}
