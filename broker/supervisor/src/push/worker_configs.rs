//! Turns the metadata into the configuration of the delivering process.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::shard::Shard;
use klamm_metadata::{MetadataImage, PushImage};
use klamm_model::{Instant, Principal};
use klamm_push::{Subscription, WorkerConfig};

use super::changes::definition_of;
use super::secrets;
use super::sharing::{awaits_resync, stands_by};
use super::topic_ids::{bind_to_topics, ids_of};
use crate::jobs;

/// How often the configuration is rebuilt although nothing has changed.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How long a certificate is used. A new one restarts the subscriptions of its user.
const CERTIFICATE_TIME: Duration = Duration::from_secs(10 * 24 * 60 * 60);

pub(super) struct WorkerConfigs {
    shard: Rc<Shard>,
    own_ports: Vec<u16>,
    properties: BTreeMap<Principal, UserProperties>,
}

/// The client properties of a user. They are cached, because any change restarts the user's subscriptions.
struct UserProperties {
    values: BTreeMap<String, String>,
    created_at: Instant,
}

impl WorkerConfigs {
    pub(super) fn new(shard: Rc<Shard>, own_ports: Vec<u16>) -> Self {
        Self {
            shard,
            own_ports,
            properties: BTreeMap::new(),
        }
    }

    /// The current configuration, as JSON; `None` if no subscription runs.
    pub(super) fn current(&mut self) -> Result<Option<String>, String> {
        let image = self.shard.image();
        let now = self.shard.clock.now();
        self.properties
            .retain(|_, cached| now.since(cached.created_at) < CERTIFICATE_TIME);
        let mut subscriptions = BTreeMap::new();
        for (name, push) in image.pushes().filter(|(_, push)| push.pause.is_none()) {
            if let Some(subscription) = self.subscription(&image, push)? {
                subscriptions.insert(name.to_owned(), subscription);
            }
        }
        if subscriptions.is_empty() {
            return Ok(None);
        }
        let addresses = image.brokers().flat_map(|broker| {
            let listeners = broker
                .listeners
                .iter()
                .map(|listener| (listener.host.clone(), listener.port));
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

    /// `None` while the topic does not exist, belongs to another cluster or is being resynced, or if definition or
    /// credentials cannot be read. The status says so.
    fn subscription(
        &mut self,
        image: &MetadataImage,
        push: &PushImage,
    ) -> Result<Option<Subscription>, String> {
        let Ok(mut definition) = definition_of(&self.shard, push) else {
            return Ok(None);
        };
        let Ok(credentials) = secrets::credentials(&self.shard, &definition) else {
            return Ok(None);
        };
        if stands_by(image, &definition) || awaits_resync(image, &definition) {
            return Ok(None);
        }
        // Neither a new standby nor another encryption of the credentials should restart the subscription.
        definition.shared_with.clear();
        definition.credentials = None;
        let Some(topic) = image.topic(&definition.options.topic) else {
            return Ok(None);
        };
        bind_to_topics(image, &mut definition);
        Ok(Some(Subscription {
            definition,
            credentials,
            other_topic_ids: ids_of(image, topic).into(),
            partitions: topic.partitions.len(),
            properties: self.client_properties(&push.user)?,
        }))
    }

    fn client_properties(&mut self, user: &Principal) -> Result<BTreeMap<String, String>, String> {
        let cached = self
            .properties
            .entry(user.clone())
            .or_insert_with(|| UserProperties {
                values: jobs::properties(&self.shard, user),
                created_at: self.shard.clock.now(),
            });
        let mut properties = cached.values.clone();
        properties.insert(
            "bootstrap.servers".to_owned(),
            jobs::bootstrap(&self.shard)?,
        );
        properties.insert("client.id".to_owned(), "klamm-push".to_owned());
        // A machine that has vanished closes no connection, and the default is a minute.
        properties.insert("socket.timeout.ms".to_owned(), "5000".to_owned());
        Ok(properties)
    }
}
