//! Determines the ids of the broker and its cluster: from its log directories, its settings, or its
//! cluster. A new cluster gets a new id.

use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::entropy;
use klamm_data_plane::log_dirs::{LogDirs, Owner};
use klamm_data_plane::peer::encryption::Encryption;
use klamm_model::{BrokerId, TopicId};
use klamm_settings::BrokerConfig;
use klamm_storage::Disk;

use super::ServeError;
use super::joining;
use super::listeners::PeerPort;
use super::lost_metadata;

/// The id of a broker that has none in its settings and is a cluster of its own.
const FIRST_NODE_ID: BrokerId = BrokerId(1);

/// The ids of the broker and its cluster.
pub(super) struct Identity {
    pub(super) owner: Owner,
    /// Whether this broker founds the cluster, if it has no metadata yet.
    pub(super) is_founder: bool,
}

/// Determines cluster id and broker id. `port` is `None` if the cluster has no other brokers;
/// `encryption` protects the search for them.
pub(super) async fn determine(
    disk: &Arc<dyn Disk>,
    config: &BrokerConfig,
    port: Option<&PeerPort>,
    incarnation: TopicId,
    encryption: Rc<Encryption>,
) -> Result<Identity, ServeError> {
    let configured = config.identity.node_id;
    let found = LogDirs::owner_of(disk.as_ref(), &config.identity.log_dirs)?;
    if let Some(found) = found {
        if let Some(configured) = configured.filter(|id| *id != found.node_id) {
            return Err(ServeError::NodeId {
                found: found.node_id.0,
                configured: configured.0,
            });
        }
        let is_founder = port.is_none();
        if is_founder {
            lost_metadata::check(disk.as_ref(), &config.identity.log_dirs)?;
        }
        return Ok(Identity {
            owner: Owner {
                cluster_id: found.cluster_id,
                node_id: found.node_id,
            },
            is_founder,
        });
    }
    if let (Some(port), Some(cluster)) = (port, &config.cluster) {
        let joined = joining::join(
            cluster,
            configured,
            &port.listener,
            port.advertised.clone(),
            incarnation,
            encryption,
        );
        return Ok(joined.await?.into());
    }
    Ok(Identity {
        owner: Owner {
            cluster_id: entropy::uuid().to_string(),
            node_id: configured.unwrap_or(FIRST_NODE_ID),
        },
        is_founder: true,
    })
}

impl From<joining::JoinedCluster> for Identity {
    fn from(joined: joining::JoinedCluster) -> Self {
        let joining::JoinedCluster { owner, is_founder } = joined;
        Self { owner, is_founder }
    }
}
