//! The archive and the tables of the mirrored topics, which a `resync` has to cut together with the logs.
//!
//! The last readers compare the archived records with those in the east, and a verification counts the rows.

use klamm_archive::table;
use klamm_data_plane::partition::Partition;
use klamm_tiering::ObjectName;
use klamm_tiering::layout::ArchiveKey;
use tokio::time::{Instant, sleep};

use super::super::super::clients::admin;
use super::super::super::mounts;
use super::super::Swarm;
use super::super::ending::PATIENCE;
use super::super::plan::Step;
use super::PAUSE;

impl Swarm {
    /// Archives a topic in the west, whether it is the primary or the standby.
    pub(in super::super) async fn archive_mirrored(&self, step: &Step) {
        // One request, because a table that lacks its `klamm.table.flush.ms` waits longer than the final checks do.
        let settings = Vec::from_iter(step.settings());
        admin::try_to_configure_all(&self.world, step.text("topic"), &settings).await;
    }

    /// Checks that the store keeps no object and no rows that the last cut of a topic's logs has given up.
    pub(in super::super) async fn check_nothing_outlives_cut(&self, name: &str) {
        let deadline = Instant::now() + PATIENCE;
        let replicas = self.world.replicas().map(|(_, replica)| replica);
        for replica in
            Vec::from_iter(replicas.filter(|replica| replica.id().topic.as_str() == name))
        {
            while let Some(leftover) = self.find_cut_leftover(&replica).await {
                assert!(
                    Instant::now() < deadline,
                    "an object or a table's file outlives a cut: {leftover:?} of {}",
                    replica.id()
                );
                sleep(PAUSE).await;
            }
        }
    }

    async fn find_cut_leftover(&self, replica: &Partition) -> Option<ObjectName> {
        let group = replica.group();
        let image = self.world.operator.image();
        let topic = image.topic_by_id(group.topic_id)?;
        let election = topic.partition(group.partition)?.unclean_election?;
        let cut = election.cut?;
        let objects = mounts::copy()
            .into_keys()
            .filter_map(|key| match ArchiveKey::parse(&key)? {
                ArchiveKey::Log(owner, name) if owner == group => Some(name),
                _ => None,
            });
        let mut names = Vec::from_iter(objects);
        let settings = replica.config().table.clone();
        // The old snapshots of an Iceberg table keep its files for a while.
        if settings.is_enabled && !settings.is_iceberg {
            let store = mounts::outside();
            let plans = table::plans(&store, &topic.name, topic.id, &settings).await;
            let plans = plans.expect("the store works").remove(&group.partition);
            names.extend(plans.unwrap_or_default().into_keys());
        }
        let is_given_up =
            |name: &ObjectName| name.epoch() < election.leader_epoch && name.end() > cut.end;
        names.into_iter().find(is_given_up)
    }
}
