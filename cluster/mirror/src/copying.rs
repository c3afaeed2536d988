//! Selects the settings and ACLs that a mirror copies.

use std::collections::{BTreeMap, BTreeSet};

use klamm_metadata::acl::{Operation, PatternType, Permission, ResourceType};
use klamm_metadata::controller::NewAcl;
use klamm_metadata::image::{COPIED_SETTINGS, ORIGIN_SETTING};
use klamm_metadata::{Configs, MetadataImage, MetadataRecord, TOPIC_SETTINGS, TopicConfig};
use serde::{Deserialize, Serialize};

use crate::fence::SIZE_SETTING;

/// The effective settings of a topic or broker at the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceSettings {
    /// All values.
    pub values: Configs,
    /// The names of those that the topic sets itself.
    pub own: BTreeSet<String>,
}

impl SourceSettings {
    /// The value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Whether the topic is a mirror of a cluster, directly or through others.
    pub fn follows(&self, cluster_id: &str) -> bool {
        self.get(ORIGIN_SETTING)
            .is_some_and(|ids| ids.split(',').any(|id| id == cluster_id))
    }

    /// The origin of a mirror of this topic, which is in the cluster `source`.
    pub fn origin(&self, source: &str) -> String {
        self.get(ORIGIN_SETTING)
            .map_or(source.to_owned(), |further| format!("{source},{further}"))
    }

    /// The settings that make a topic here behave like this one, with the operator's `overrides`. `None` means
    /// that the default does. Values that Klamm refuses, and the fence, are left out.
    pub fn changes(
        &self,
        defaults: &TopicConfig,
        overrides: &Configs,
    ) -> Vec<(String, Option<String>)> {
        let copied = COPIED_SETTINGS.iter().filter_map(|name| {
            let is_bound = name.starts_with("message.timestamp.") && name.ends_with(".max.ms");
            // Kafka before 3.6 has one setting for both directions, and until 4.0 it applies where they are not set.
            let both = self
                .get("message.timestamp.difference.max.ms")
                .filter(|_| is_bound && !self.own.contains(*name));
            let value = [self.get(name), both]
                .into_iter()
                .flatten()
                .min_by_key(|value| value.parse::<i64>().ok())?;
            TOPIC_SETTINGS.check("topic", name, value).ok()?;
            let alone = Configs::from([((*name).to_owned(), value.to_owned())]);
            let is_needed = self.own.contains(*name) || defaults.with(&alone) != *defaults;
            let is_fence = *name == SIZE_SETTING && self.has_size_fence();
            (!is_fence).then(|| ((*name).to_owned(), is_needed.then(|| value.to_owned())))
        });
        let overrides = overrides
            .iter()
            .map(|(name, value)| (name.clone(), Some(value.clone())));
        Vec::from_iter(BTreeMap::from_iter(copied.chain(overrides)))
    }
}

/// An ACL, with Kafka's numbers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are those of `NewAcl`")]
pub struct AclEntry {
    pub resource_type: i8,
    pub pattern_type: i8,
    pub name: String,
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission: i8,
}

impl AclEntry {
    /// The ACL that serves as the fence of a topic.
    pub fn fence(topic: &str) -> Self {
        Self {
            resource_type: ResourceType::Topic as i8,
            pattern_type: PatternType::Literal as i8,
            name: topic.to_owned(),
            principal: "User:*".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Write as i8,
            permission: Permission::Deny as i8,
        }
    }

    /// Whether the ACL is about this topic.
    pub fn covers_topic(&self, topic: &str) -> bool {
        self.resource_type == ResourceType::Topic as i8
            && match PatternType::from_wire(self.pattern_type) {
                Some(PatternType::Prefixed) => topic.starts_with(&self.name),
                _ => self.name == "*" || self.name == topic,
            }
    }

    fn parse(&self) -> Result<klamm_metadata::Acl, klamm_metadata::Refusal> {
        let Self {
            resource_type,
            pattern_type,
            name,
            principal,
            host,
            operation,
            permission,
        } = self.clone();
        NewAcl {
            resource_type,
            pattern_type,
            name,
            principal,
            host,
            operation,
            permission,
        }
        .parse()
    }
}

/// The changes that bring this cluster's ACLs in line with the source's.
#[derive(Debug, Default)]
pub struct AclChanges {
    /// The records to commit.
    pub records: Vec<MetadataRecord>,
    /// The ACLs that the mirror has created, afterwards.
    pub copied: BTreeSet<AclEntry>,
    /// Why ACLs are not valid here.
    pub refused: Vec<String>,
}

impl AclChanges {
    /// Compares the `listed` ACLs of a source with those that its mirror has `copied` before.
    pub fn of(
        image: &MetadataImage,
        mirror: &str,
        selector: &crate::Selector,
        listed: &[AclEntry],
        copied: &BTreeSet<AclEntry>,
    ) -> Self {
        let links = image.links().filter(|(_, link)| link.mirror == mirror);
        let named = links.filter_map(|(id, link)| {
            Some((image.topic_by_id(id)?.name.as_str(), link.phase.is_mirror()))
        });
        let (mirrors, promoted): (Vec<_>, Vec<_>) = named.partition(|(_, is_mirror)| *is_mirror);
        let covers = |acl: &AclEntry, topics: &[(&str, bool)]| match ResourceType::from_wire(
            acl.resource_type,
        ) {
            Some(ResourceType::Topic) => topics.iter().any(|(topic, _)| acl.covers_topic(topic)),
            Some(ResourceType::Group)
                if acl.pattern_type == PatternType::Literal as i8 && acl.name != "*" =>
            {
                !topics.is_empty() && selector.has_group(&acl.name)
            }
            Some(ResourceType::Group | ResourceType::TransactionalId) => !topics.is_empty(),
            _ => false,
        };
        let mut changes = Self {
            copied: copied.clone(),
            ..Self::default()
        };
        for entry in listed
            .iter()
            .filter(|acl| covers(acl, &mirrors) && **acl != AclEntry::fence(&acl.name))
        {
            match entry.parse() {
                Ok(acl) if image.acls().contains(&acl) => {}
                Ok(acl) => {
                    changes.records.push(MetadataRecord::Acl { acl });
                    changes.copied.insert(entry.clone());
                }
                Err(refusal) => changes.refused.push(format!(
                    "an ACL for {} is not copied: {refusal}",
                    entry.name
                )),
            }
        }
        // Operators clean up the source once its topics have moved.
        let listed = BTreeSet::from_iter(listed);
        for entry in copied
            .iter()
            .filter(|acl| !listed.contains(acl) && !covers(acl, &promoted))
        {
            changes.copied.remove(entry);
            changes.records.extend(
                entry
                    .parse()
                    .ok()
                    .map(|acl| MetadataRecord::RemoveAcl { acl }),
            );
        }
        changes
    }
}

/// The quotas of one user, client id or address at the source.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SourceQuota {
    /// The parts of the entity; one without a name is the default.
    pub entity: Vec<(String, Option<String>)>,
    /// The limits by their names.
    pub limits: Vec<(String, f64)>,
}

#[cfg(test)]
mod tests;
