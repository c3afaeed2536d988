//! Mirrors: follow the topics of another cluster, and move them here or back.
//!
//! The decisions are in `klamm-mirror`, and the connections in `klamm-mirror-client`. Each mirror has five tasks
//! on every broker:
//! - [`leading`] finds the partitions that are led here, and hands them to [`fetching`] or [`exporting`].
//! - [`groups`] copies the offsets of the groups that are coordinated here.
//! - [`copying`] copies topics and their settings, and [`rules`] copies ACLs, both on the controller.
//! - [`phases`] carries out operators' [`commands`], on the controller.
//!
//! Each topic has a *link* in the metadata, whose *phase* says which side takes writes. A *fence* closes the
//! source's topic to producers. Each group has a *home*: the side on which it runs.
//!
//! Start with [`phases`] for promotion, failover, revert and switch, and with [`groups`] for the move of a group.
//!
//! Everything that must survive a crash is in the metadata, or follows from the end of a log.
//!
//! Invariants, which `tests/mirror/checks/operating.py` checks after each step:
//! 1. Whatever fails, the source keeps working, or is fenced on the operator's order. `unfence` undoes every
//!    change of its settings and ACLs. See [`fences`].
//! 2. No group skips a record that this cluster has, and missing records are named before a forced promotion.
//!    See [`klamm_mirror::handover`] and [`klamm_mirror::forcing`].
//! 3. A mirror never widens a permission, and a removal reaches the standby. See [`klamm_mirror::acls`].
//! 4. After any number of switches, a standby is as complete as a new one.
#![forbid(unsafe_code)]

mod changes;
mod commands;
mod copying;
mod defining;
mod expecting;
mod exporting;
mod fences;
mod fetching;
mod forwarding;
mod groups;
mod leading;
mod phases;
mod reading;
mod reports;
mod rounds;
mod rules;
mod source;
mod survey;
pub mod verification;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_admin_api::mirror::SourceSecrets;
use klamm_archive::Archiver;
use klamm_archive::job::Job;
use klamm_control_plane::controller::Controller;
use klamm_control_plane::coordinator::Coordinators;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_data_plane::throttle::Throttle;
use klamm_data_plane::wakeup::Wakeup;
use klamm_metadata::{MetadataImage, MirrorLink, TopicImage};
use klamm_mirror::{Definition, Selector};
use klamm_mirror_client::{Environment, PartitionKey, Source, TokenIssuer};
use klamm_model::TopicId;
use klamm_supervisor::replays::Replays;
use tokio::sync::{Mutex, Notify};

pub use self::changes::MirrorError;
pub use self::forwarding::{ForwardError, ForwardResult};
pub use self::groups::Purpose;
use self::source::{NoSource, with_timeout};
pub use self::survey::{Counts, MirrorSurvey};

/// The mirrors of the cluster, on this broker.
pub struct Mirrors {
    context: Rc<Context>,
    running: RefCell<BTreeMap<String, Rc<Mirror>>>,
    /// The comparisons of topics with their source, which [`verification::begin`] starts.
    pub verification: Job,
}

/// The parts of the broker that all mirrors share.
struct Context {
    shard: Rc<Shard>,
    controller: Rc<Controller>,
    coordinators: Rc<Coordinators>,
    archiver: Rc<Archiver>,
    replays: Rc<Replays>,
    issuer: TokenIssuer,
    /// Limits the rate at which backlogs are copied.
    throttle: Throttle,
    /// Wakes the producers that wait for a topic's next phase.
    changed: Notify,
}

/// One mirror.
struct Mirror {
    name: String,
    context: Rc<Context>,
    compiled: RefCell<Rc<CompiledDefinition>>,
    is_deleted: Cell<bool>,
    leading: leading::LedPartitions,
    lanes: forwarding::Lanes,
    groups: groups::Groups,
    copier: copying::TopicCopier,
    rules: rules::RuleCopier,
    /// Wakes the task of [`phases`].
    phase_changed: Wakeup,
    /// See [`fences::lock`].
    changing_fences: Mutex<()>,
    counts: RefCell<survey::Counts>,
}

/// A mirror's definition, with its compiled patterns and its client. It is replaced whenever the definition changes.
struct CompiledDefinition {
    stored: Arc<str>,
    definition: Definition,
    selector: Selector,
    /// Why the stored definition cannot be used, if so. `definition` is then empty.
    unreadable: Option<String>,
    /// The client, or why there is none.
    source: Result<Rc<Source>, NoSource>,
}

/// A topic and its link, as they were when the metadata was read.
#[derive(Clone)]
struct LinkedTopic {
    topic: Arc<TopicImage>,
    link: Arc<MirrorLink>,
}

impl LinkedTopic {
    fn name(&self) -> String {
        self.topic.name.to_string()
    }

    /// Whether this topic was copied from the source's topic with this id. True if the link has no id to compare.
    fn is_copy_of(&self, source_id: TopicId) -> bool {
        self.link.source_id.is_zero() || self.link.source_id == source_id
    }

    /// The partitions that the source has, too.
    fn partition_keys(&self) -> impl Iterator<Item = PartitionKey> {
        (0..)
            .take(self.link.partitions.len())
            .map(|index| (self.name(), index))
    }
}

fn topic_names(topics: &[LinkedTopic]) -> Vec<String> {
    topics.iter().map(LinkedTopic::name).collect()
}

impl Mirrors {
    /// Starts without mirrors. [`metadata_changed`](Self::metadata_changed) starts those in the metadata.
    pub fn new(
        controller: Rc<Controller>,
        coordinators: Rc<Coordinators>,
        archiver: Rc<Archiver>,
        replays: Rc<Replays>,
        issuer: TokenIssuer,
    ) -> Self {
        let shard = controller.shard.clone();
        let throttle = Throttle::new(shard.clock);
        Self {
            context: Rc::new(Context {
                shard,
                controller,
                coordinators,
                archiver,
                replays,
                issuer,
                throttle,
                changed: Notify::new(),
            }),
            running: RefCell::default(),
            verification: Job::default(),
        }
    }

    /// Starts, changes and ends mirrors as the metadata says.
    pub fn metadata_changed(&self) {
        let image = self.context.shard.image();
        let mut running = self.running.borrow_mut();
        for (name, stored) in image.mirrors() {
            match running.get(name) {
                Some(mirror) => mirror.redefine(stored),
                None => {
                    running.insert(name.to_owned(), Mirror::start(&self.context, name, stored));
                }
            }
        }
        running.retain(|name, mirror| {
            mirror.is_deleted.set(image.mirror(name).is_none());
            mirror.leading.changed.set();
            mirror.phase_changed.set();
            !mirror.is_deleted.get()
        });
        self.context.changed.notify_waiters();
    }

    /// This broker has begun or ceased to lead a partition.
    pub fn leadership_changed(&self, partition: &Rc<Partition>) {
        if Rc::ptr_eq(partition, self.context.shard.metadata()) {
            self.running
                .borrow()
                .values()
                .for_each(|mirror| mirror.phase_changed.set());
        } else if let Some(mirror) = self.mirror_of(partition) {
            mirror.leading.changed.set();
        }
    }

    /// Whether the cluster has any mirror.
    #[inline]
    pub fn exist(&self) -> bool {
        !self.running.borrow().is_empty()
    }

    fn get(&self, name: &str) -> Option<Rc<Mirror>> {
        self.running.borrow().get(name).cloned()
    }

    fn mirror_of(&self, partition: &Partition) -> Option<Rc<Mirror>> {
        self.get(&partition.link()?.mirror)
    }

    fn all(&self) -> Vec<Rc<Mirror>> {
        self.running.borrow().values().cloned().collect()
    }
}

impl Context {
    fn environment(&self) -> Environment {
        Environment {
            issuer: self.issuer,
            allows_aws_role: self.shard.config().mirrors_use_aws_role,
        }
    }

    fn secrets_of(&self, definition: &Definition) -> Result<SourceSecrets, NoSource> {
        if definition.lacks_secrets {
            return Err(NoSource::LacksSecrets);
        }
        let Some(sealed) = &definition.sealed else {
            return Ok(SourceSecrets::default());
        };
        let config = self.shard.config();
        let opened = config
            .identity
            .secrets
            .as_ref()
            .and_then(|secrets| secrets.unseal(sealed));
        let secrets = opened.and_then(|json| serde_json::from_slice(&json).ok());
        secrets.ok_or(NoSource::OtherClusterSecret)
    }

    /// Encrypts a login's secrets with the cluster's secret; `None` if the login has none.
    fn seal(&self, secrets: &SourceSecrets) -> Result<Option<String>, NoSource> {
        if *secrets == SourceSecrets::default() {
            return Ok(None);
        }
        let json = serde_json::to_vec(secrets).expect("it has only texts");
        match &self.shard.config().identity.secrets {
            Some(cluster) => Ok(Some(cluster.seal(&json))),
            None => Err(NoSource::NoClusterSecret),
        }
    }
}

impl CompiledDefinition {
    /// Compiles a stored definition. The client of `before` is reused if the source and the login are the same.
    fn new(context: &Context, stored: &Arc<str>, before: Option<&Self>) -> Self {
        let compiled = changes::parse(stored).and_then(|definition| {
            let selector = definition.selector().map_err(changes::unreadable)?;
            Ok((definition, selector))
        });
        let (definition, selector) = match compiled {
            Ok(compiled) => compiled,
            Err(refusal) => return Self::unreadable(stored, refusal.to_string()),
        };
        let login = |definition: &Definition| {
            (
                definition.source.clone(),
                definition.sealed.clone(),
                definition.cluster_id.clone(),
            )
        };
        let kept = before.filter(|before| login(&before.definition) == login(&definition));
        let source = match kept.and_then(|before| before.source.clone().ok()) {
            Some(source) => Ok(source),
            None => context.secrets_of(&definition).and_then(|secrets| {
                let cluster_id = Some(definition.cluster_id.clone());
                Source::new(
                    &definition.source,
                    &secrets,
                    cluster_id,
                    context.environment(),
                )
                .map(Rc::new)
                .map_err(NoSource::Unusable)
            }),
        };
        Self {
            stored: stored.clone(),
            definition,
            selector,
            unreadable: None,
            source,
        }
    }

    /// A definition that selects nothing and has no source. The status shows the reason.
    fn unreadable(stored: &Arc<str>, reason: String) -> Self {
        Self {
            stored: stored.clone(),
            definition: Definition::default(),
            selector: Selector::default(),
            unreadable: Some(reason.clone()),
            source: Err(NoSource::Unusable(reason)),
        }
    }

    /// The definition, for commands that derive a new one from it.
    fn readable_definition(&self) -> Result<&Definition, MirrorError> {
        match &self.unreadable {
            Some(reason) => Err(MirrorError::Conflict(reason.clone())),
            None => Ok(&self.definition),
        }
    }
}

impl Mirror {
    fn start(context: &Rc<Context>, name: &str, stored: &Arc<str>) -> Rc<Self> {
        let mirror = Rc::new(Self {
            name: name.to_owned(),
            context: context.clone(),
            compiled: RefCell::new(Rc::new(CompiledDefinition::new(context, stored, None))),
            is_deleted: Cell::new(false),
            leading: leading::LedPartitions::default(),
            lanes: forwarding::Lanes::default(),
            groups: groups::Groups::default(),
            copier: copying::TopicCopier::default(),
            rules: rules::RuleCopier::default(),
            phase_changed: Wakeup::default(),
            changing_fences: Mutex::default(),
            counts: RefCell::default(),
        });
        tasks::spawn(leading::run(mirror.clone()));
        tasks::spawn(groups::run(mirror.clone()));
        tasks::spawn(copying::run(mirror.clone()));
        tasks::spawn(rules::run(mirror.clone()));
        tasks::spawn(phases::run(mirror.clone()));
        mirror
    }

    fn redefine(&self, stored: &Arc<str>) {
        let before = self.compiled();
        if before.stored != *stored {
            self.compiled.replace(Rc::new(CompiledDefinition::new(
                &self.context,
                stored,
                Some(&before),
            )));
            self.copier.rounds.wanted.set();
            self.rules.rounds.wanted.set();
            self.groups.rounds.wanted.set();
        }
    }

    fn compiled(&self) -> Rc<CompiledDefinition> {
        self.compiled.borrow().clone()
    }

    /// The client for the source. Fails while the mirror is paused, or its login cannot be used.
    fn source(&self) -> Result<Rc<Source>, NoSource> {
        if self.compiled.borrow().definition.is_paused {
            return Err(NoSource::Paused);
        }
        self.source_even_if_paused()
    }

    /// The client for lifting fences and for the checks of a failover. A pause must neither keep the source closed,
    /// nor make it look lost.
    fn source_even_if_paused(&self) -> Result<Rc<Source>, NoSource> {
        self.compiled.borrow().source.clone()
    }

    fn shard(&self) -> &Rc<Shard> {
        &self.context.shard
    }

    /// Whether this cluster lets everybody use a resource that has no ACL.
    fn is_open_by_default(&self) -> bool {
        self.shard()
            .authorizer()
            .is_some_and(|authorizer| authorizer.settings.allows_without_acls())
    }

    /// The mirror's topics, promoted or not.
    fn topics(&self, image: &MetadataImage) -> Vec<LinkedTopic> {
        let links = image.links().filter(|(_, link)| link.mirror == self.name);
        let topics = links.filter_map(|(id, link)| {
            Some(LinkedTopic {
                topic: image.topic_by_id(id)?.clone(),
                link: link.clone(),
            })
        });
        topics.collect()
    }
}

/// Waits for a signal, but not longer than `limit`.
async fn wait_for_wakeup(wakeup: &Wakeup, limit: Duration) {
    tokio::time::timeout(limit, wakeup.wait()).await.ok();
}
