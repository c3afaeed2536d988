//! Decides UpdateFeatures (KIP-584, KIP-1022): changes the levels of the cluster's features.
//!
//! `metadata.version` is Kafka's, and its only level stands for the release
//! whose APIs Klamm serves. `klamm.version` determines which records the metadata may contain. It
//! rises only on request. It never falls, since older brokers could not read the records written in
//! the meantime. Kafka's features for groups follow it.

use super::{Controller, Decision};
use crate::image::{KLAMM_VERSION, KLAMM_VERSION_LEVEL, MODERN_GROUPS_LEVEL, MetadataImage};
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// Kafka's name for the version of its metadata.
const METADATA_VERSION: &str = "metadata.version";
/// The level of `metadata.version` in Kafka 4.4, and below it the lowest one that Kafka 4 supports.
const METADATA_VERSION_LEVEL: i16 = 33;
const METADATA_VERSION_LEVEL_MIN: i16 = 7;

/// A feature and its levels, as reported to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeatureLevels {
    /// The name of the feature.
    pub name: &'static str,
    /// The lowest level that brokers support.
    pub supported_min: i16,
    /// The highest level that this broker supports.
    pub supported_max: i16,
    /// The level in use; 0 if there is none.
    pub finalized: i16,
}

/// A requested change of a feature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The name of the feature.
    pub name: String,
    /// The requested level.
    pub level: i16,
    /// Kafka's number for the allowed direction of the change.
    pub upgrade_type: i8,
}

/// Only upgrades are allowed. 2 stands for safe downgrades, and 3 for unsafe ones.
const UPGRADE: i8 = 1;
const UNSAFE_DOWNGRADE: i8 = 3;

impl MetadataImage {
    /// The features of the cluster.
    pub fn feature_levels(&self) -> [FeatureLevels; 5] {
        let level = |level: u16| i16::try_from(level).unwrap_or(i16::MAX);
        let of_groups = |name, highest| FeatureLevels {
            name,
            supported_min: 0,
            supported_max: highest,
            finalized: highest * i16::from(self.level() >= MODERN_GROUPS_LEVEL),
        };
        [
            of_groups("group.version", 1),
            FeatureLevels {
                name: KLAMM_VERSION,
                supported_min: 1,
                supported_max: level(KLAMM_VERSION_LEVEL),
                finalized: self.feature(KLAMM_VERSION).map_or(0, level),
            },
            FeatureLevels {
                name: METADATA_VERSION,
                supported_min: METADATA_VERSION_LEVEL_MIN,
                supported_max: METADATA_VERSION_LEVEL,
                finalized: METADATA_VERSION_LEVEL,
            },
            of_groups("share.version", 2),
            of_groups("streams.version", 1),
        ]
    }
}

impl Controller<'_> {
    /// Changes all features to the requested levels, or none of them.
    pub fn update_features(
        &self,
        updates: &[FeatureUpdate],
        validate_only: bool,
    ) -> Decision<Result<(), Refusal>> {
        let records: Result<Vec<_>, _> = updates
            .iter()
            .map(|update| self.update_feature(update))
            .collect();
        let (records, reply) = match records {
            Ok(records) => (records.into_iter().flatten().collect(), Ok(())),
            Err(refusal) => (Vec::new(), Err(refusal)),
        };
        Decision {
            records: if validate_only { Vec::new() } else { records },
            reply,
        }
    }

    fn update_feature(&self, update: &FeatureUpdate) -> Result<Option<MetadataRecord>, Refusal> {
        let refused = |reason: String| Refusal::FeatureLevel {
            feature: update.name.clone(),
            level: update.level,
            reason,
        };
        if !(UPGRADE..=UNSAFE_DOWNGRADE).contains(&update.upgrade_type) {
            let reason = "The controller does not support the given upgrade type.";
            return Err(refused(reason.to_owned()));
        }
        let features = self.image.feature_levels();
        let feature = features.iter().find(|known| known.name == update.name);
        let Some(feature) = feature else {
            return Err(refused("Klamm does not support this feature.".to_owned()));
        };
        let supported = feature.supported_min..=feature.supported_max;
        if !supported.contains(&update.level) {
            return Err(refused(format!(
                "The supported levels are {} to {}.",
                supported.start(),
                supported.end()
            )));
        }
        let is_upgrade = update.upgrade_type == UPGRADE;
        match update.level.cmp(&feature.finalized) {
            std::cmp::Ordering::Equal => Ok(None),
            std::cmp::Ordering::Less if is_upgrade => Err(refused(
                "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.".to_owned(),
            )),
            std::cmp::Ordering::Less => Err(refused(
                "Klamm does not support downgrades, since older brokers could not read the metadata.".to_owned(),
            )),
            std::cmp::Ordering::Greater if !is_upgrade => {
                Err(refused("Can't downgrade to a newer version.".to_owned()))
            }
            std::cmp::Ordering::Greater if feature.name != KLAMM_VERSION => Err(refused(format!(
                "It follows {KLAMM_VERSION}: run `klamm cluster version --finalize`."
            ))),
            std::cmp::Ordering::Greater => {
                let level = u16::try_from(update.level).unwrap_or_default();
                self.image.raised_to(level)
                    .map_err(|refusal| refused(refusal.to_string()))
            }
        }
    }
}
