//! Registers a starting broker with its cluster, and initializes a new cluster.

use std::time::Duration;

use klamm_control_plane::controller::{self, Changes, Controller, forced};
use klamm_data_plane::entropy;
use klamm_data_plane::health::{Health, Phase};
use klamm_data_plane::peer::{Address, Request};
use klamm_data_plane::shard::{Shard, hosting};
use klamm_identity::scram::credential;
use klamm_metadata::controller::Decision;
use klamm_metadata::{KLAMM_VERSION_LEVEL, MetadataRecord, PeerAddress};
use klamm_protocol::ErrorCode;
use klamm_recovery::users;
use klamm_settings::InitialUsersError;
use klamm_storage::LogDirError;

use crate::broker::{Broker, follow};
use crate::server::{ServeError, seeking};

/// Registers this broker with its cluster, gives a new cluster its id, and waits until this broker
/// knows all earlier decisions.
pub(super) async fn join_cluster(
    broker: &Broker,
    known_peers: &[Address],
) -> Result<(), ServeError> {
    let shard = &broker.shard;
    let older_copy = &broker.older_copy;
    let inspect = |changes: &Changes| older_copy.inspect(changes);
    let joining = async {
        if let Some(refusal) = seeking::refusing_broker(shard, known_peers).await {
            return Err(refusal);
        }
        tokio::select! {
            biased;
            known = register(broker) => known,
            () = do_without_controller(&broker.controller) => Ok(()),
            reason = shard.peers.removed() => Err(ServeError::Removed(reason)),
        }
    };
    tokio::select! {
        biased;
        error = follow::follow_quietly(broker, inspect) => return Err(error.into()),
        joined = joining => joined?,
    }
    broker.resolve_all();
    shard.peers.forget_removed(&shard.image());
    for other in shard.image().brokers() {
        follow::connect_to(shard, other.id);
    }
    Ok(())
}

/// How long a broker waits for a majority of the voters before it serves without a controller. Brokers
/// that start together find each other in this time.
const CONTROLLER_PATIENCE: Duration = Duration::from_secs(5);

/// Returns when the broker should serve with the metadata that it has: no controller can be elected, and
/// the cluster knows this broker with these disks.
async fn do_without_controller(controller: &Controller) {
    let shard = &controller.shard;
    tokio::time::sleep(CONTROLLER_PATIENCE).await;
    let is_present = |disk: &_| {
        shard
            .log_dirs
            .iter()
            .any(|dir| dir.identity().directory_id == *disk)
    };
    let is_known = || {
        let image = shard.image();
        image
            .broker(shard.node_id)
            .is_some_and(|own| own.disks.iter().all(is_present))
    };
    while !is_known() || forced::expects_controller(controller).await {
        tokio::time::sleep(PAUSE).await;
    }
    tracing::warn!(
        "serving with the metadata on this disk, because a majority of its voters cannot be reached: \
         `klamm cluster status` says what to do"
    );
    if shard.may_have_forgotten_deletion() {
        tracing::warn!(
            "no topic is served until a controller confirms a deletion from just before this broker's start"
        );
    }
    shard.hosting.set_unregistered(true);
}

/// Registers a broker that serves without a controller, once there is one.
pub(crate) async fn register_late(broker: &Broker, health: &Health) -> Result<(), ServeError> {
    let hosting = &broker.shard.hosting;
    if hosting.is_unregistered() {
        health.enter(Phase::LacksController);
        register(broker).await?;
        broker
            .older_copy
            .conclude()
            .await
            .map_err(LogDirError::from)?;
        hosting.set_unregistered(false);
        hosting::open_missing(&broker.shard).await;
    }
    Ok(())
}

async fn register(broker: &Broker) -> Result<(), ServeError> {
    let controller = &broker.controller;
    let shard = &broker.shard;
    let request = Request::Register(registration(shard));
    let mut reported = None;
    while let Err(refused) = controller::requests::ask(controller, request.clone()).await {
        if refused.is_final() {
            return Err(ServeError::Registration(refused.reason));
        }
        let now = tokio::time::Instant::now();
        if reported.is_none_or(|last| now - last >= REPORT_INTERVAL) {
            tracing::info!("waiting for the cluster: {refused}");
            reported = Some(now);
        }
        // If this broker is the controller and its disk is full, the refusal comes without any waiting.
        tokio::time::sleep(PAUSE).await;
    }
    while shard.is_controller() {
        match initialize_cluster(broker).await {
            // Only a cluster that is initialized already has another broker that can take over.
            Ok(Err(ErrorCode::NotController)) => {
                controller.shard.peers.wait_for_change(PAUSE).await
            }
            result => {
                result?.map_err(|error| ServeError::Metadata(error.message()))?;
                break;
            }
        }
    }
    let incarnation = Some(shard.peers.own().incarnation);
    let is_known = || {
        let image = shard.image();
        let own = image.broker(shard.node_id);
        own.is_some_and(|own| own.incarnation == incarnation)
    };
    while !is_known() {
        controller.advanced().await;
    }
    // The image now has everything that was committed before the start.
    shard.await_deletion(None);
    Ok(())
}

/// The pause before a step of the registration is tried again.
const PAUSE: Duration = Duration::from_millis(50);
/// How often to log that the broker is waiting for its cluster.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Gives a new cluster its id, its feature levels and its first users. They are in one batch, so a
/// cluster with an id has its users. Without an id, it admits no other broker.
async fn initialize_cluster(broker: &Broker) -> Result<Result<(), ErrorCode>, InitialUsersError> {
    let controller = &broker.controller;
    let is_new = controller::change(controller, |decider| Decision {
        records: Vec::new(),
        reply: decider.image.cluster_id().is_none(),
    });
    let first = match is_new.await {
        Ok(true) => founding_records(broker).await?,
        Ok(false) => Vec::new(),
        Err(error) => return Ok(Err(error)),
    };
    let initialized = controller::change(controller, |decider| {
        let mut records = Vec::from_iter(decider.finalize_features());
        records.extend(first);
        Decision { records, reply: () }
    });
    Ok(initialized.await)
}

/// The id and the first users of a new cluster.
async fn founding_records(broker: &Broker) -> Result<Vec<MetadataRecord>, InitialUsersError> {
    let shard = &broker.shard;
    let mut records = vec![MetadataRecord::Cluster {
        id: shard.peers.own().cluster_id.clone(),
    }];
    let archived = || users::of_lost_cluster(&broker.recovery);
    let Some(users) = shard.config().identity.initial_users.clone() else {
        records.extend(archived().await.unwrap_or_default());
        return Ok(records);
    };
    let derive = move || {
        let users = users.read()?.into_iter();
        let records = users.map(|user| MetadataRecord::ScramCredential {
            credential: Some(user.credential(credential::salt(entropy::random_bytes()))),
            user: user.name,
            mechanism: user.mechanism,
        });
        Ok::<Vec<_>, InitialUsersError>(records.collect())
    };
    records.extend(match shard.background.run(derive).await {
        // The file is deleted once the cluster runs, so it is missing after the loss of all disks.
        Err(error @ InitialUsersError::Unreadable { .. }) => archived().await.ok_or(error)?,
        given => given?,
    });
    Ok(records)
}

fn registration(shard: &Shard) -> MetadataRecord {
    let own = shard.peers.own();
    let address = own.address.clone();
    let dirs = shard.log_dirs.iter();
    MetadataRecord::RegisterBroker {
        id: own.broker,
        incarnation: Some(own.incarnation),
        disks: dirs.map(|dir| dir.identity().directory_id).collect(),
        peer: address.map(|Address { host, port }| PeerAddress { host, port }),
        rack: shard.rack(),
        listeners: shard.listeners().to_vec(),
        version: KLAMM_VERSION_LEVEL,
    }
}
