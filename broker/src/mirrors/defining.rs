//! Creates, changes and deletes mirrors, on the controller.

use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::mirror::{MirrorChange, MirrorOptions};
use klamm_metadata::controller::Decision;
use klamm_metadata::image::{COPIED_SETTINGS, SUCCESSOR_SETTING};
use klamm_metadata::{GroupHome, MetadataImage, MirrorPhase, TOPIC_SETTINGS};
use klamm_mirror::{Definition, check_name, some_of};
use klamm_source::{Source, SourceMetadata};

use super::changes::stored;
use super::copying::new_topic;
use super::{Mirror, MirrorError, Mirrors, groups, with_timeout};

/// How long the source may take to list its topics. A broker that has passed the request on waits longer.
const SOURCE_TIME: Duration = Duration::from_secs(6);

impl Mirrors {
    /// A mirror. Only the controller knows for sure that there is none.
    pub(super) fn find(&self, name: &str) -> Result<Rc<Mirror>, MirrorError> {
        match self.context.shard.is_controller() {
            true => self
                .get(name)
                .ok_or_else(|| MirrorError::Missing(name.to_owned())),
            false => Err(MirrorError::NoController),
        }
    }

    /// Whether a mirror would create a topic with this name, if its source had one.
    pub(crate) fn selects(&self, topic: &str) -> bool {
        let image = self.context.shard.image();
        let is_following = |mirror: &Mirror| {
            mirror
                .topics(&image)
                .iter()
                .any(|one| one.link.phase.is_mirror())
        };
        self.all().iter().any(|mirror| {
            mirror.compiled().selector.has_topic(topic)
                && (is_following(mirror)
                    || mirror.compiled().definition.resynced.contains_key(topic))
        })
    }

    /// Creates a mirror, unless the same one exists.
    pub(crate) async fn create(&self, options: MirrorOptions) -> Result<MirrorChange, MirrorError> {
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
        self.apply(&options, &mut definition)?;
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
        let change = self.check(&name, &mut definition, &options).await?;
        self.context
            .change(|decider| decider.replace_mirror(&name, None, Some(stored(&definition))))
            .await?;
        Ok(change)
    }

    /// Changes the options that are given.
    pub(crate) async fn set(
        &self,
        name: &str,
        options: MirrorOptions,
    ) -> Result<MirrorChange, MirrorError> {
        let mirror = self.find(name)?;
        let before = mirror.compiled();
        let mut definition = before.readable_definition()?.clone();
        self.apply(&options, &mut definition)?;
        let selects_other =
            options.source.is_some() || options.topics.is_some() || options.exclude.is_some();
        let change = match selects_other {
            true => self.check(name, &mut definition, &options).await?,
            false => MirrorChange {
                name: name.to_owned(),
                ..MirrorChange::default()
            },
        };
        // The source replaces the others.
        let removed = options
            .settings
            .iter()
            .filter(|(key, value)| value.is_none() && !COPIED_SETTINGS.contains(&key.as_str()));
        let changes: Vec<_> = removed
            .chain(options.settings.iter().filter(|(_, value)| value.is_some()))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        let changed = self.context.change(|decider| {
            let mut records = Vec::new();
            for one in mirror
                .topics(decider.image)
                .iter()
                .filter(|one| one.link.phase.is_mirror())
            {
                records.extend(decider.configure_mirror_topic(
                    one.topic.name.as_str(),
                    &one.link,
                    &changes,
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
    }

    /// Deletes a mirror whose topics are all promoted. They, their fences and the copied ACLs stay.
    pub(crate) async fn delete(&self, name: &str) -> Result<MirrorChange, MirrorError> {
        let mirror = self.find(name)?;
        let image = self.context.shard.image();
        let topics = mirror.topics(&image);
        // The homes of groups end with the mirror, and only they tell which offsets still have to be lowered.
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
                .map_err(MirrorError::Conflict)?;
        }
        let old = mirror.compiled();
        self.context
            .change(|decider| decider.replace_mirror(name, Some(&old.stored), None))
            .await?;
        Ok(MirrorChange {
            name: name.to_owned(),
            ..MirrorChange::default()
        })
    }

    fn apply(
        &self,
        options: &MirrorOptions,
        definition: &mut Definition,
    ) -> Result<(), MirrorError> {
        let options = options.clone();
        if let Some(source) = options.source {
            Source::new(&source, &options.secrets, None, self.context.environment())
                .map_err(MirrorError::Request)?;
            (definition.source, definition.lacks_secrets) = (source, false);
            definition.sealed = self
                .context
                .seal(&options.secrets)
                .map_err(MirrorError::Request)?;
        }
        let Definition {
            topics,
            exclude,
            groups,
            forward,
            acls,
            quotas,
            ..
        } = definition;
        for (list, given) in [
            (topics, options.topics),
            (exclude, options.exclude),
            (groups, options.groups),
        ] {
            *list = given.unwrap_or_else(|| std::mem::take(list));
        }
        for (flag, given) in [
            (forward, options.forward),
            (acls, options.acls),
            (quotas, options.quotas),
        ] {
            *flag = given.unwrap_or(*flag);
        }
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
            match value {
                Some(_) if key == SUCCESSOR_SETTING => {
                    return Err(MirrorError::Request(format!("only a switch sets {key}")));
                }
                Some(value) => {
                    TOPIC_SETTINGS
                        .check("topic", &key, &value)
                        .map_err(|error| MirrorError::Request(error.to_string()))?;
                    definition.settings.insert(key, value);
                }
                None => drop(definition.settings.remove(&key)),
            }
        }
        definition
            .selector()
            .map(drop)
            .map_err(MirrorError::Request)
    }

    /// Checks a definition against its source, and completes it. Returns the topics that it will add.
    async fn check(
        &self,
        name: &str,
        definition: &mut Definition,
        options: &MirrorOptions,
    ) -> Result<MirrorChange, MirrorError> {
        let (context, selector) = (
            &self.context,
            definition.selector().map_err(MirrorError::Request)?,
        );
        let secrets = context
            .secrets_of(definition)
            .map_err(MirrorError::Request)?;
        let known_id = Some(definition.cluster_id.clone()).filter(|id| !id.is_empty());
        let source = Source::new(
            &definition.source,
            &secrets,
            known_id,
            context.environment(),
        )
        .map_err(MirrorError::Request)?;
        let surveying = async {
            let SourceMetadata {
                cluster_id,
                mut topics,
                ..
            } = source.metadata(None).await?;
            topics.retain(|topic, _| selector.has_topic(topic));
            let settings = source
                .settings(None, &Vec::from_iter(topics.keys().cloned()))
                .await?;
            Ok::<_, klamm_source::SourceError>((cluster_id, topics, settings))
        };
        let (cluster_id, topics, mut settings) = with_timeout(SOURCE_TIME, surveying)
            .await
            .map_err(MirrorError::Source)?;
        let own_id = context.shard.cluster_id();
        if cluster_id == own_id {
            return Err(MirrorError::Request(
                "the source is this cluster".to_owned(),
            ));
        }
        definition.cluster_id = cluster_id;
        if topics.is_empty() {
            return Err(MirrorError::Request(format!(
                "the source has no topic that matches {}, or its user may not see any; \
                    patterns match whole names, and `|` separates them",
                definition.topics.join(", ")
            )));
        }
        let (image, defaults) = (
            context.shard.image(),
            context.shard.config().topic_defaults.clone(),
        );
        let (mut new, mut existing) = (Vec::new(), Vec::new());
        for (topic, found) in topics
            .iter()
            .filter(|(topic, _)| image.link_of(topic).is_none_or(|link| link.mirror != name))
        {
            let refused = |error| MirrorError::Source(format!("topic {topic}: {error}"));
            let (found, settings) = (
                found.clone().map_err(refused)?,
                settings
                    .remove(topic)
                    .expect("each has a result")
                    .map_err(refused)?,
            );
            self.check_overlap(&image, name, topic)?;
            match image.topic(topic) {
                _ if settings.follows(&own_id) => {}
                Some(_) => existing.push(topic),
                None => new.push(new_topic(
                    &context.shard,
                    topic,
                    &found,
                    settings.changes(&defaults, &definition.settings),
                )),
            }
        }
        if !existing.is_empty() && !options.skip_existing {
            return Err(MirrorError::Conflict(format!(
                "these topics exist here; delete them, or use --exclude or --skip-existing: {}",
                some_of(existing)
            )));
        }
        for (topic, outcome) in context
            .change(|decider| Ok(decider.create_topics(&new, true)))
            .await?
        {
            outcome
                .map_err(|refusal| MirrorError::Conflict(format!("topic {topic}: {refusal}")))?;
        }
        let notes = (!existing.is_empty()).then(|| {
            format!(
                "these topics exist here, and are not mirrored until `resync`: {}",
                some_of(existing)
            )
        });
        Ok(MirrorChange {
            name: name.to_owned(),
            topics: new.into_iter().map(|topic| topic.name).collect(),
            notes: Vec::from_iter(notes),
        })
    }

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
