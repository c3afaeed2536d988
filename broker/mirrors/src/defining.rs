//! Creates, changes and deletes mirrors, on the controller.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::mirror::{MirrorChange, MirrorOptions};
use klamm_metadata::controller::Decision;
use klamm_metadata::image::{COPIED_SETTINGS, INHERITED_SETTINGS_LEVEL, SUCCESSOR_SETTING};
use klamm_metadata::topic_config::inherited_name;
use klamm_metadata::{
    GroupHome, MetadataImage, MirrorPhase, NewTopic, ResourceKind, TOPIC_SETTINGS,
};
use klamm_mirror::copying::{SettingChange, SourceSettings};
use klamm_mirror::{Definition, check_name, first_names};
use klamm_mirror_client::{Source, SourceError, SourceMetadata};

use super::changes::stored;
use super::copying::new_topic;
use super::{Mirror, MirrorError, Mirrors, groups, topic_names, with_timeout};

/// How long the source may take to list its topics. A broker that has passed the request on waits longer.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(6);

/// The topics of a source that a definition selects.
struct Selection {
    metadata: SourceMetadata,
    settings: BTreeMap<String, Result<SourceSettings, SourceError>>,
}

/// The selected topics that do not belong to the mirror yet.
#[derive(Default)]
struct UnlinkedTopics {
    new: Vec<NewTopic>,
    /// The names that other topics of this cluster already have.
    existing: Vec<String>,
    /// The new topics that have an overridden setting themselves at the source.
    overridden: Vec<String>,
}

impl Mirrors {
    /// Finds a mirror for a command. Fails on other brokers than the controller, whose metadata may be behind.
    pub(super) fn find(&self, name: &str) -> Result<Rc<Mirror>, MirrorError> {
        match self.context.shard.is_controller() {
            true => self
                .get(name)
                .ok_or_else(|| MirrorError::Missing(name.to_owned())),
            false => Err(MirrorError::NoController),
        }
    }

    /// Whether a mirror would create a topic with this name, if its source had one.
    pub fn selects(&self, topic: &str) -> bool {
        let image = self.context.shard.image();
        let is_following = |mirror: &Mirror| {
            mirror
                .topics(&image)
                .iter()
                .any(|linked| linked.link.phase.is_mirror())
        };
        self.all().iter().any(|mirror| {
            mirror.compiled().selector.has_topic(topic)
                && (is_following(mirror)
                    || mirror.compiled().definition.resynced.contains_key(topic))
        })
    }

    /// Creates a mirror, unless the same one exists.
    pub fn create(
        &self,
        options: MirrorOptions,
    ) -> LocalBoxFuture<'_, Result<MirrorChange, MirrorError>> {
        Box::pin(async move {
            let name = options.name.clone().unwrap_or_default();
            check_name(&name).map_err(MirrorError::Request)?;
            if options.source.is_none() || options.topics.as_ref().is_none_or(Vec::is_empty) {
                return Err(MirrorError::Request(
                    "a mirror needs a source and topics".to_owned(),
                ));
            }
            let existing = match self.find(&name) {
                Err(MirrorError::Missing(_)) => None,
                found => Some(found?.compiled()),
            };
            let mut definition = Definition {
                groups: vec![".*".to_owned()],
                acls: true,
                ..Definition::default()
            };
            self.apply_options(&options, &mut definition)?;
            if let Some(existing) = existing.as_ref().map(|compiled| &compiled.definition) {
                definition.cluster_id.clone_from(&existing.cluster_id);
                return match definition.with_state_of(existing.clone()) == *existing {
                    true => Ok(MirrorChange {
                        name,
                        topics: Vec::new(),
                        notes: vec!["the mirror exists already".to_owned()],
                    }),
                    false => Err(MirrorError::Conflict(format!(
                        "the mirror {name} exists with other options: change it with `klamm mirror set`"
                    ))),
                };
            }
            let change = self
                .check_against_source(&name, &mut definition, &options)
                .await?;
            self.context
                .change(|decider| decider.replace_mirror(&name, None, Some(stored(&definition))))
                .await?;
            Ok(change)
        })
    }

    /// Changes the options that are given.
    pub fn set<'a>(
        &'a self,
        name: &'a str,
        options: MirrorOptions,
    ) -> LocalBoxFuture<'a, Result<MirrorChange, MirrorError>> {
        Box::pin(async move {
            let mirror = self.find(name)?;
            let before = mirror.compiled();
            let mut definition = before.readable_definition()?.clone();
            self.apply_options(&options, &mut definition)?;
            let changes_selection =
                options.source.is_some() || options.topics.is_some() || options.exclude.is_some();
            let mut change = match changes_selection {
                true => {
                    self.check_against_source(name, &mut definition, &options)
                        .await?
                }
                false => MirrorChange {
                    name: name.to_owned(),
                    ..MirrorChange::default()
                },
            };
            let overridden = overridden_topics(&mirror, &options);
            change.notes.extend(overridden_note(overridden));
            let changed = self.context.change(|decider| {
                let mut records = Vec::new();
                for linked in mirror
                    .topics(decider.image)
                    .iter()
                    .filter(|linked| linked.link.phase.is_mirror())
                {
                    records.extend(decider.configure_mirror_topic(
                        linked.topic.name.as_str(),
                        &linked.link,
                        &setting_changes(&options, decider.image, linked.topic.name.as_str()),
                    )?);
                }
                let edited = mirror.decide_edit(decider, |current| {
                    *current = definition.with_state_of(std::mem::take(current));
                });
                records.extend(edited?.records);
                Ok(Decision {
                    records,
                    reply: change,
                })
            });
            changed.await
        })
    }

    /// Deletes a mirror whose topics are all promoted. They, their fences and the copied ACLs stay.
    pub fn delete<'a>(
        &'a self,
        name: &'a str,
    ) -> LocalBoxFuture<'a, Result<MirrorChange, MirrorError>> {
        Box::pin(async move {
            let mirror = self.find(name)?;
            let image = self.context.shard.image();
            let topics = mirror.topics(&image);
            // After a failover, a group's home shows whether its offsets still have to be lowered. The homes are
            // deleted with the mirror, so all groups move here first.
            if topics
                .iter()
                .all(|linked| linked.link.phase == MirrorPhase::Promoted)
                && topics.iter().any(|linked| linked.link.is_forced)
            {
                let unmoved = image
                    .mirrored_groups(name)
                    .filter(|(_, home)| *home == GroupHome::Source);
                groups::take_all(&mirror, unmoved.map(|(group, _)| group))
                    .await
                    .map_err(|error| MirrorError::Conflict(error.to_string()))?;
            }
            let old = mirror.compiled();
            self.context
                .change(|decider| decider.replace_mirror(name, Some(&old.stored), None))
                .await?;
            Ok(MirrorChange {
                name: name.to_owned(),
                ..MirrorChange::default()
            })
        })
    }

    fn apply_options(
        &self,
        options: &MirrorOptions,
        definition: &mut Definition,
    ) -> Result<(), MirrorError> {
        let options = options.clone();
        if let Some(source) = options.source {
            Source::new(&source, &options.secrets, None, self.context.environment())
                .map_err(MirrorError::Request)?;
            definition.source = source;
            definition.lacks_secrets = false;
            definition.sealed = self
                .context
                .seal(&options.secrets)
                .map_err(|error| MirrorError::Request(error.to_string()))?;
        }
        if let Some(topics) = options.topics {
            definition.topics = topics;
        }
        if let Some(exclude) = options.exclude {
            definition.exclude = exclude;
        }
        if let Some(groups) = options.groups {
            definition.groups = groups;
        }
        definition.forward = options.forward.unwrap_or(definition.forward);
        definition.acls = options.acls.unwrap_or(definition.acls);
        definition.quotas = options.quotas.unwrap_or(definition.quotas);
        definition.since = options.since.or(definition.since);
        if definition
            .since
            .is_some_and(|since| since > self.context.shard.clock.wall().millis() + 60_000)
        {
            return Err(MirrorError::Request(
                "since is in the future; times without a zone are UTC".to_owned(),
            ));
        }
        for (key, value) in options.settings {
            apply_setting(definition, key, value)?;
        }
        definition
            .selector()
            .map(drop)
            .map_err(MirrorError::Request)
    }

    /// Checks a definition against its source, and fills in the source's cluster id. The reply lists the topics
    /// that the mirror will create.
    async fn check_against_source(
        &self,
        name: &str,
        definition: &mut Definition,
        options: &MirrorOptions,
    ) -> Result<MirrorChange, MirrorError> {
        let context = &self.context;
        let selection = self.read_selection(definition).await?;
        if selection.metadata.cluster_id == context.shard.cluster_id() {
            return Err(MirrorError::Request(
                "the source is this cluster".to_owned(),
            ));
        }
        definition
            .cluster_id
            .clone_from(&selection.metadata.cluster_id);
        if selection.metadata.topics.is_empty() {
            return Err(MirrorError::Request(format!(
                "the source has no topic that matches {}, or its user may not see any; \
                    patterns match whole names, and `|` separates them",
                definition.topics.join(", ")
            )));
        }
        let UnlinkedTopics {
            new,
            existing,
            overridden,
        } = self.unlinked_topics(name, definition, selection)?;
        if !existing.is_empty() && !options.skip_existing {
            return Err(MirrorError::Conflict(format!(
                "these topics exist here; delete them, or use --exclude or --skip-existing: {}",
                first_names(existing)
            )));
        }
        let validate_only = true;
        for (topic, outcome) in context
            .change(|decider| Ok(decider.create_topics(&new, validate_only)))
            .await?
        {
            outcome
                .map_err(|refusal| MirrorError::Conflict(format!("topic {topic}: {refusal}")))?;
        }
        let notes = (!existing.is_empty()).then(|| {
            format!(
                "these topics exist here, and are not mirrored until `resync`: {}",
                first_names(existing)
            )
        });
        Ok(MirrorChange {
            name: name.to_owned(),
            topics: new.into_iter().map(|topic| topic.name).collect(),
            notes: Vec::from_iter(notes.into_iter().chain(overridden_note(overridden))),
        })
    }

    /// Connects to the source of a definition that is not stored yet, and reads the topics that it selects.
    async fn read_selection(&self, definition: &Definition) -> Result<Selection, MirrorError> {
        let context = &self.context;
        let selector = definition.selector().map_err(MirrorError::Request)?;
        let secrets = context
            .secrets_of(definition)
            .map_err(|error| MirrorError::Request(error.to_string()))?;
        let known_id = Some(definition.cluster_id.clone()).filter(|id| !id.is_empty());
        let source = Source::new(
            &definition.source,
            &secrets,
            known_id,
            context.environment(),
        )
        .map_err(MirrorError::Request)?;
        let reading = async {
            let mut metadata = source.metadata(None).await?;
            metadata.topics.retain(|topic, _| selector.has_topic(topic));
            let names = Vec::from_iter(metadata.topics.keys().cloned());
            let settings = source.settings(None, &names).await?;
            Ok::<_, SourceError>(Selection { metadata, settings })
        };
        Ok(with_timeout(SOURCE_TIMEOUT, reading).await?)
    }

    fn unlinked_topics(
        &self,
        mirror: &str,
        definition: &Definition,
        mut selection: Selection,
    ) -> Result<UnlinkedTopics, MirrorError> {
        let shard = &self.context.shard;
        let image = shard.image();
        let defaults = shard.config().topic_defaults.clone();
        let mut unlinked = UnlinkedTopics::default();
        for (topic, at_source) in selection.metadata.topics {
            if image
                .link_of(&topic)
                .is_some_and(|link| link.mirror == mirror)
            {
                continue;
            }
            let refused = |error| MirrorError::Source(format!("topic {topic}: {error}"));
            let at_source = at_source.map_err(refused)?;
            let settings = selection
                .settings
                .remove(&topic)
                .expect("each has a result")
                .map_err(refused)?;
            self.check_overlap(&image, mirror, &topic)?;
            // A topic that the source copies from this cluster is not copied back in a circle.
            if settings.follows(&shard.cluster_id()) {
                continue;
            }
            if image.topic(&topic).is_some() {
                unlinked.existing.push(topic);
            } else {
                if definition
                    .settings
                    .keys()
                    .any(|name| settings.own.contains(name))
                {
                    unlinked.overridden.push(topic.clone());
                }
                let changes = settings.changes(&defaults, &definition.settings, image.level());
                unlinked
                    .new
                    .push(new_topic(shard, &topic, &at_source, changes));
            }
        }
        Ok(unlinked)
    }

    /// Fails if another mirror copies the topic, or would create it.
    fn check_overlap(
        &self,
        image: &MetadataImage,
        name: &str,
        topic: &str,
    ) -> Result<(), MirrorError> {
        let is_taken = |other: &Rc<Mirror>| match image.link_of(topic) {
            Some(link) => link.mirror == other.name && link.phase.is_mirror(),
            None => image.topic(topic).is_none() && other.compiled().selector.has_topic(topic),
        };
        match self
            .all()
            .into_iter()
            .find(|other| other.name != name && is_taken(other))
        {
            Some(other) => Err(MirrorError::Conflict(format!(
                "the mirror {} selects {topic}, too: exclude it from one of them",
                other.name
            ))),
            None => Ok(()),
        }
    }
}

/// Sets a topic setting that overrides the source's, or removes it if `value` is `None`.
fn apply_setting(
    definition: &mut Definition,
    key: String,
    value: Option<String>,
) -> Result<(), MirrorError> {
    let Some(value) = value else {
        definition.settings.remove(&key);
        return Ok(());
    };
    if key == SUCCESSOR_SETTING {
        return Err(MirrorError::Request(format!("only a switch sets {key}")));
    }
    TOPIC_SETTINGS
        .check("topic", &key, &value)
        .map_err(|error| MirrorError::Request(error.to_string()))?;
    definition.settings.insert(key, value);
    Ok(())
}

/// The following topics that have one of the settings themselves which `options` override.
fn overridden_topics(mirror: &Mirror, options: &MirrorOptions) -> Vec<String> {
    let image = mirror.shard().image();
    let mut topics = mirror.topics(&image);
    topics.retain(|linked| {
        let own = image.configs(ResourceKind::Topic, linked.topic.name.as_str());
        let mut overrides = options.settings.iter().filter(|(_, value)| value.is_some());
        linked.link.phase.is_mirror()
            && overrides
                .any(|(name, _)| COPIED_SETTINGS.contains(&name.as_str()) && own.contains_key(name))
    });
    topic_names(&topics)
}

/// Warns that a topic manager would undo `--set`. If that was a longer retention, the manager's next run deletes records.
fn overridden_note(topics: Vec<String>) -> Option<String> {
    (!topics.is_empty()).then(|| {
        format!(
            "--set replaces a setting that these topics have themselves; if a topic manager's file has it, change it \
             there too, or the manager restores the old value after the promotion: {}",
            first_names(topics)
        )
    })
}

/// The changes that new options make to the settings of an existing mirror topic.
fn setting_changes(
    options: &MirrorOptions,
    image: &MetadataImage,
    topic: &str,
) -> Vec<SettingChange> {
    let current = image.configs(ResourceKind::Topic, topic);
    let mut changes = Vec::new();
    for (name, value) in &options.settings {
        match value {
            _ if !COPIED_SETTINGS.contains(&name.as_str()) => {
                changes.push((name.clone(), value.clone()))
            }
            Some(_) if current.contains_key(name) || image.level() < INHERITED_SETTINGS_LEVEL => {
                changes.push((name.clone(), value.clone()))
            }
            Some(_) => changes.push((inherited_name(name), value.clone())),
            // The next round replaces a removed override with the source's value.
            None => {}
        }
    }
    changes
}
