//! Creates `_schemas`, and keeps it durable: synced, on three brokers, and archived.
//!
//! A topic that another registry or a mirror has created is only archived. It gets the rest with the first change through
//! this registry.

use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller::{Controller, change, requests};
use klamm_data_plane::opening::topic_config;
use klamm_data_plane::peer::{Answer, Request, SchemasRequest};
use klamm_data_plane::shard::Shard;
use klamm_metadata::controller::{AlterOperation, AlterResource, ConfigChange, Reassignment};
use klamm_metadata::{
    Controller as Decider, Decision, MetadataImage, NewTopic, Refusal, ResourceKind,
};
use klamm_mirror::fence;
use klamm_model::BrokerId;
use klamm_registry_service::Unavailable;
use klamm_settings::SCHEMAS_TOPIC;

use super::PARTITION;

/// How often the controller looks for a new archive or a third broker.
const INTERVAL: Duration = Duration::from_secs(5);
const REPLICAS: usize = 3;

/// A topic setting with its value.
#[derive(Clone, Copy)]
struct Setting {
    name: &'static str,
    value: &'static str,
}

/// Confluent's registry refuses any other policy, so this also keeps the way back open.
const COMPACTED: Setting = setting("cleanup.policy", "compact");
/// Otherwise a power loss could take back an acknowledged id.
const SYNCED: Setting = setting("flush.messages", "1");
const ARCHIVED: Setting = setting("remote.storage.enable", "true");
/// All records stay on the disks, so that a broker can start while the archive is unreachable.
const KEPT_LOCALLY: [Setting; 4] = [
    setting("retention.ms", "-1"),
    setting("retention.bytes", "-1"),
    // The same as above, whatever the defaults of the brokers are.
    setting("local.retention.ms", "-2"),
    setting("local.retention.bytes", "-2"),
];

const fn setting(name: &'static str, value: &'static str) -> Setting {
    Setting { name, value }
}

impl Setting {
    fn is_set(self, image: &MetadataImage, topic: &str) -> bool {
        image
            .configs(ResourceKind::Topic, topic)
            .get(self.name)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case(self.value))
    }
}

/// Whether this registry has created the topic, or taken it over.
pub(crate) fn is_prepared(image: &MetadataImage) -> bool {
    SYNCED.is_set(image, SCHEMAS_TOPIC)
}

/// Whether the topic seems to belong to another registry that uses this cluster.
pub(crate) fn belongs_to_other_registry(image: &MetadataImage) -> bool {
    image
        .topic(SCHEMAS_TOPIC)
        .is_some_and(|topic| image.link(topic.id).is_none())
        && COMPACTED.is_set(image, SCHEMAS_TOPIC)
        && !is_prepared(image)
}

/// Why the registry must not write to the topic.
pub(super) fn read_only_reason(image: &MetadataImage) -> Option<String> {
    let topic = image.topic(SCHEMAS_TOPIC)?;
    if let Some(link) = image
        .link(topic.id)
        .filter(|link| !link.phase.takes_writes())
    {
        return Some(format!(
            "the mirror {} copies _schemas: make changes at its source, or promote the topic",
            link.mirror
        ));
    }
    if is_fenced(image) {
        return Some("_schemas is fenced, by its size limit or by an ACL that denies Write to User:*: if another cluster has \
            promoted its mirror, make changes there, or else remove that ACL".to_owned());
    }
    // This registry uses only the first partition, so those that are added later do no harm.
    if topic.partitions.len() > 1 && !is_prepared(image) {
        return Some(
            "_schemas has more than one partition: delete the topic if it holds no schemas"
                .to_owned(),
        );
    }
    // Not changed automatically, because compaction would delete records of a topic that only shares the name.
    (!COMPACTED.is_set(image, SCHEMAS_TOPIC))
        .then(|| "_schemas could lose records: run `klamm config set topic _schemas cleanup.policy=compact`".to_owned())
}

/// A fence is made for producers, whose checks the registry does not pass through. Without this one, both clusters would assign
/// the same ids.
fn is_fenced(image: &MetadataImage) -> bool {
    let size_limit = image
        .configs(ResourceKind::Topic, SCHEMAS_TOPIC)
        .get(fence::SIZE_SETTING);
    size_limit.is_some_and(|limit| fence::is_size_fence(limit))
        || image.has_acl_fence(SCHEMAS_TOPIC)
}

/// Gets the topic ready for a change.
pub(crate) async fn prepare(controller: &Rc<Controller>) -> Result<(), Unavailable> {
    let shard = &controller.shard;
    if is_prepared(&shard.image()) && wanted_replicas(shard).is_none() {
        return Ok(());
    }
    let request = Request::Schemas(SchemasRequest::PrepareTopic);
    let answer_here = async || {
        super::answer_of(
            prepare_as_controller(controller)
                .await
                .map(|()| Answer::Done),
        )
    };
    let answer = requests::ask_with(controller, &request, answer_here).await;
    answer
        .map(drop)
        .map_err(|refusal| Unavailable(format!("_schemas cannot be set up: {refusal}")))
}

/// Answers [`SchemasRequest::PrepareTopic`].
pub(crate) async fn prepare_as_controller(controller: &Rc<Controller>) -> Result<(), Unavailable> {
    let shard = &controller.shard;
    if shard.image().topic(SCHEMAS_TOPIC).is_none() {
        let created = requests::create_topic(controller, new_topic(shard)).await;
        created.map_err(|refusal| Unavailable(refusal.reason))?;
    }
    // A mirror may have created the topic meanwhile.
    if let Some(reason) = read_only_reason(&shard.image()) {
        return Err(Unavailable(reason));
    }
    enable_archive(controller).await;
    add_replicas(controller).await;
    // This comes last, because other brokers begin to write when they see it.
    set(controller, &[&KEPT_LOCALLY[..], &[SYNCED]].concat()).await
}

/// Follows the cluster's growth, until the process ends.
pub(crate) async fn maintain(controller: Rc<Controller>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let image = controller.shard.image();
        let Some(topic) = image
            .topic(SCHEMAS_TOPIC)
            .filter(|_| controller.shard.is_controller())
        else {
            continue;
        };
        enable_archive(&controller).await;
        // If the topic has had its replicas before, an operator has removed some, probably in order to remove brokers.
        if is_prepared(&image) && topic.partitions[0].last_replica_id < REPLICAS as u64 {
            add_replicas(&controller).await;
        }
    }
}

fn new_topic(shard: &Shard) -> NewTopic {
    // The other founders of a new cluster are about to join.
    let brokers = shard
        .image()
        .open_broker_count()
        .max(shard.config().founders());
    NewTopic {
        name: SCHEMAS_TOPIC.to_owned(),
        num_partitions: 1,
        // Two replicas would stop with either broker, but they survive the loss of a disk.
        replication_factor: brokers.clamp(1, REPLICAS) as i16,
        assignments: Vec::new(),
        configs: vec![(COMPACTED.name.to_owned(), Some(COMPACTED.value.to_owned()))],
        is_needed: true,
    }
}

/// Archived records are useless without their schemas. A failure does not stop changes, and is retried.
async fn enable_archive(controller: &Rc<Controller>) {
    let image = controller.shard.image();
    let config = controller.shard.config();
    let is_chosen = image
        .configs(ResourceKind::Topic, SCHEMAS_TOPIC)
        .contains_key(ARCHIVED.name);
    if is_chosen || !COMPACTED.is_set(&image, SCHEMAS_TOPIC) {
        return;
    }
    // Every single broker has an archive in its log directory. Using it unasked would make the broker need a shared one to
    // join others.
    let has_archive = if config.has_archive_in_log_dir() {
        image.topics().any(|topic| {
            topic_config(&config, &image, topic.name.as_str())
                .remote
                .is_enabled
        })
    } else {
        config.archive.place.is_some()
    };
    if has_archive && let Err(error) = set(controller, &[ARCHIVED]).await {
        tracing::debug!(%error, "_schemas cannot be archived yet");
    }
}

async fn set(controller: &Rc<Controller>, settings: &[Setting]) -> Result<(), Unavailable> {
    let changes = settings.iter().map(|setting| ConfigChange {
        key: setting.name.to_owned(),
        operation: AlterOperation::Set as i8,
        value: Some(setting.value.to_owned()),
    });
    let resource = AlterResource {
        kind: ResourceKind::Topic as i8,
        name: SCHEMAS_TOPIC.to_owned(),
        changes: changes.collect(),
    };
    let outcomes = change(controller, |decider| {
        decider.incremental_alter_configs(&[resource], false)
    })
    .await;
    let outcomes = outcomes.map_err(|code| code.message())?;
    let outcome: Result<(), Refusal> = outcomes.into_iter().try_for_each(|(.., outcome)| outcome);
    outcome.map_err(|refusal| Unavailable(refusal.to_string()))
}

async fn add_replicas(controller: &Rc<Controller>) {
    if wanted_replicas(&controller.shard).is_none() {
        return;
    }
    let decide = |decider: &mut Decider<'_>| {
        // Chosen again, since an operator's reassignment may have come first.
        let reassignment = wanted_replicas(&controller.shard).map(|replicas| Reassignment {
            topic: SCHEMAS_TOPIC.to_owned(),
            partition: PARTITION.0,
            replicas: Some(replicas),
        });
        let records =
            reassignment.and_then(|reassignment| decider.image.reassign(&reassignment, true).ok());
        let records = Vec::from_iter(records.into_iter().flatten());
        Decision {
            reply: !records.is_empty(),
            records,
        }
    };
    if change(controller, decide).await == Ok(true) {
        tracing::info!("_schemas gets three replicas, since there are enough brokers");
    }
}

/// The topic's brokers with further ones, if it has too few and there are enough.
fn wanted_replicas(shard: &Shard) -> Option<Vec<BrokerId>> {
    let image = shard.image();
    let partition = image.topic(SCHEMAS_TOPIC)?.partition(PARTITION)?;
    let mut replicas: Vec<_> = partition.broker_ids().collect();
    if replicas.len() >= REPLICAS || partition.is_reassigning() {
        return None;
    }
    while replicas.len() < REPLICAS {
        let candidates = image.brokers().filter(|broker| {
            !replicas.contains(&broker.id)
                && image.duty(broker.id).takes_replicas()
                && shard.peers.is_alive(broker.id)
        });
        let sites = || {
            replicas
                .iter()
                .filter_map(|id| Some(image.broker(*id)?.site()))
        };
        let least_crowded = candidates
            .min_by_key(|broker| broker.site().crowding(sites()))?
            .id;
        replicas.push(least_crowded);
    }
    // A broker that is being drained would leave its replica without a place.
    replicas
        .iter()
        .all(|id| image.duty(*id).takes_replicas())
        .then_some(replicas)
}
