//! Turns the metadata into the orders of the delivering process.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::shard::Shard;
use klamm_delivery::{Subscription, WorkerConfig};
use klamm_metadata::{MetadataImage, PushImage};
use klamm_model::{Instant, Principal};

use super::changes::{dead_letter_topic_id, definition_of};
use super::credentials;
use crate::jobs;

/// How often an order is made although nothing has changed.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How long a certificate is used. A new one restarts the subscriptions of its user.
const CERTIFICATE_TIME: Duration = Duration::from_secs(10 * 24 * 60 * 60);

pub(super) struct WorkerConfigs {
    shard: Rc<Shard>,
    own_ports: Vec<u16>,
    /// The client properties of each user, and when they were made.
    properties: BTreeMap<Principal, (BTreeMap<String, String>, Instant)>,
}

impl WorkerConfigs {
    pub(super) fn new(shard: Rc<Shard>, own_ports: Vec<u16>) -> Self {
        Self {
            shard,
            own_ports,
            properties: BTreeMap::new(),
        }
    }

    /// The current order, as JSON; `None` if no subscription runs.
    pub(super) fn next(&mut self) -> Result<Option<String>, String> {
        let (image, now) = (self.shard.image(), self.shard.clock.now());
        self.properties
            .retain(|_, (_, made_at)| now.since(*made_at) < CERTIFICATE_TIME);
        let mut subscriptions = BTreeMap::new();
        for (name, push) in image.pushes().filter(|(_, push)| push.pause.is_none()) {
            subscriptions.extend(
                self.subscription(&image, push)?
                    .map(|one| (name.to_owned(), one)),
            );
        }
        if subscriptions.is_empty() {
            return Ok(None);
        }
        let addresses = image.brokers().flat_map(|broker| {
            let listeners = broker
                .listeners
                .iter()
                .map(|one| (one.host.clone(), one.port));
            listeners.chain(
                broker
                    .peer
                    .iter()
                    .map(|peer| (peer.host.clone(), peer.port)),
            )
        });
        let (hosts, mut ports): (BTreeSet<_>, BTreeSet<_>) = addresses.unzip();
        let config = self.shard.config();
        ports.extend(config.listeners.iter().map(|listener| listener.port));
        let advertised = self.shard.advertised(self.shard.internal_listener());
        ports.extend(self.own_ports.iter().chain([&advertised.port]));
        let worker_config = WorkerConfig {
            cluster: image.cluster_id().unwrap_or_default().to_owned(),
            address: format!("{}:{}", advertised.host, advertised.port),
            allow: config.push.allow_entries.clone(),
            lambda_endpoint: config.push.lambda_endpoint.clone(),
            broker_hosts: hosts.into_iter().collect(),
            broker_ports: ports.into_iter().collect(),
            subscriptions,
        };
        Ok(Some(
            serde_json::to_string(&worker_config).expect("its keys are texts"),
        ))
    }

    /// `None` while the topic does not exist, or if definition or credentials cannot be read. The status says so.
    fn subscription(
        &mut self,
        image: &MetadataImage,
        push: &PushImage,
    ) -> Result<Option<Subscription>, String> {
        let Ok(mut definition) = definition_of(push) else {
            return Ok(None);
        };
        let Ok(credentials) = credentials::open(&self.shard, &definition) else {
            return Ok(None);
        };
        // Encrypting them with another secret should not restart the subscription.
        definition.credentials = None;
        let Some(topic) = image.topic(&definition.options.topic) else {
            return Ok(None);
        };
        if definition.topic_id != topic.id.to_string() {
            (definition.topic_id, definition.starts) = (topic.id.to_string(), Vec::new());
        }
        if definition.redrive_topic_id != dead_letter_topic_id(image, &definition) {
            definition.redrive_ends.clear();
        }
        let made = self.properties.entry(push.user.clone());
        let made = made.or_insert_with(|| {
            (
                jobs::properties(&self.shard, &push.user),
                self.shard.clock.now(),
            )
        });
        let mut properties = made.0.clone();
        properties.insert(
            "bootstrap.servers".to_owned(),
            jobs::bootstrap(&self.shard)?,
        );
        properties.insert("client.id".to_owned(), "klamm-push".to_owned());
        // A machine that has vanished closes no connection, and the default is a minute.
        properties.insert("socket.timeout.ms".to_owned(), "5000".to_owned());
        Ok(Some(Subscription {
            definition,
            credentials,
            partitions: topic.partitions.len(),
            properties,
        }))
    }
}
