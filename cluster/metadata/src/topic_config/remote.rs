//! The settings for remote storage: which records are archived, and how long they also stay on the
//! local disk.

use super::TopicConfig;

/// The settings of a topic for remote storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteConfig {
    /// Whether the brokers have an archive. This is not a topic setting.
    pub is_there: bool,
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// `remote.log.copy.disable`: archived records are kept, but no more are added.
    pub copy_disabled: bool,
    /// `remote.log.delete.on.disable`: disabling remote storage deletes the archived records.
    pub goes_when_disabled: bool,
    /// `klamm.archive.full.policy`: whether to drop old records if the disk is nearly full, instead
    /// of refusing new ones.
    pub drops_oldest: bool,
    /// `local.retention.ms`: -1 means forever, -2 means the same as `retention.ms`.
    pub local_retention_ms: i64,
    /// `local.retention.bytes`: -1 means no limit, -2 means the same as `retention.bytes`.
    pub local_retention_bytes: i64,
}

/// The reason why settings for remote storage are refused. The texts are Kafka's (`LogConfig`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemoteRefusal {
    /// The brokers have no archive.
    #[error(
        "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."
    )]
    NotThere,
    /// Disabling remote storage would lose records that exist only in the archive.
    #[error(
        "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`."
    )]
    KeptWhenDisabled,
    /// Tables are stored in the archive.
    #[error(
        "klamm.table.enable needs remote.storage.enable=true, since tables are stored in the archive"
    )]
    TableWithoutArchive,
    /// Coordinators load their topics from the local log.
    #[error("Remote log storage is unsupported for Kafka's internal topics")]
    Internal,
    /// Local retention is unlimited although the overall retention is limited.
    #[error(
        "Invalid value -1 for configuration {local}: Value must not be -1 as {whole} value is set as {limit}."
    )]
    LocalForEver {
        /// `local.retention.ms` or `local.retention.bytes`.
        local: &'static str,
        /// `retention.ms` or `retention.bytes`.
        whole: &'static str,
        /// The value of `whole`.
        limit: u64,
    },
    /// Local retention exceeds the overall retention.
    #[error(
        "Invalid value {value} for configuration {local}: Value must not be more than property: {whole} value: {limit}"
    )]
    LocalBeyondWhole {
        /// `local.retention.ms` or `local.retention.bytes`.
        local: &'static str,
        /// The value of `local`.
        value: u64,
        /// `retention.ms` or `retention.bytes`.
        whole: &'static str,
        /// The value of `whole`.
        limit: u64,
    },
}

/// The value of the local retention settings that means the same limit as the overall retention.
const AS_WHOLE: i64 = -2;

impl RemoteConfig {
    pub(super) const NONE: Self = Self {
        is_there: false,
        is_enabled: false,
        copy_disabled: false,
        goes_when_disabled: false,
        drops_oldest: false,
        local_retention_ms: AS_WHOLE,
        local_retention_bytes: AS_WHOLE,
    };
}

impl TopicConfig {
    /// Sets whether the brokers have an archive.
    #[must_use]
    pub fn with_remote_storage(mut self, is_there: bool) -> Self {
        self.remote.is_there = is_there;
        self
    }

    /// How long records stay on the local disk, in milliseconds; `None` means forever.
    pub fn local_retention_ms(&self) -> Option<u64> {
        self.local_limit(self.remote.local_retention_ms, self.retention_ms)
    }

    /// How many bytes of a partition stay on the local disk; `None` means no limit.
    pub fn local_retention_bytes(&self) -> Option<u64> {
        self.local_limit(self.remote.local_retention_bytes, self.retention_bytes)
    }

    fn local_limit(&self, local: i64, whole: Option<u64>) -> Option<u64> {
        // Without copying, no record leaves the disk for the archive, so only the overall limit
        // applies (KAFKA-17236).
        let is_local = self.remote.is_enabled && !self.remote.copy_disabled;
        match is_local && local != AS_WHOLE {
            true => u64::try_from(local).ok(),
            false => whole,
        }
    }

    /// Checks whether the settings of a topic may change from `before` to these
    /// (`LogConfig.validateTurningOffRemoteStorageWithDelete`).
    pub(crate) fn check_remote_after(&self, before: &Self) -> Result<(), RemoteRefusal> {
        let is_switched_off = before.remote.is_enabled && !self.remote.is_enabled;
        match is_switched_off && !self.remote.goes_when_disabled {
            true => Err(RemoteRefusal::KeptWhenDisabled),
            false => Ok(()),
        }
    }

    /// Checks the settings for remote storage, like the methods `LogConfig.validateRemoteStorage…`.
    pub(super) fn check_remote(&self) -> Result<(), RemoteRefusal> {
        if !self.remote.is_enabled {
            return match self.table.is_enabled {
                true => Err(RemoteRefusal::TableWithoutArchive),
                false => Ok(()),
            };
        }
        if !self.remote.is_there {
            return Err(RemoteRefusal::NotThere);
        }
        let time = self.remote.local_retention_ms;
        let size = self.remote.local_retention_bytes;
        check_local(
            ("local.retention.ms", time),
            ("retention.ms", self.retention_ms),
        )?;
        check_local(
            ("local.retention.bytes", size),
            ("retention.bytes", self.retention_bytes),
        )
    }
}

fn check_local(
    (local, value): (&'static str, i64),
    (whole, limit): (&'static str, Option<u64>),
) -> Result<(), RemoteRefusal> {
    let Some(limit) = limit.filter(|_| value != AS_WHOLE) else {
        return Ok(());
    };
    match u64::try_from(value) {
        Err(_) => Err(RemoteRefusal::LocalForEver {
            local,
            whole,
            limit,
        }),
        Ok(value) if value > limit => Err(RemoteRefusal::LocalBeyondWhole {
            local,
            value,
            whole,
            limit,
        }),
        Ok(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Configs;
    use super::*;

    fn defaults() -> TopicConfig {
        TopicConfig::of_kafka().with_remote_storage(true)
    }

    fn configs(pairs: &[(&str, &str)]) -> Configs {
        let pairs = pairs.iter();
        pairs
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn local_limits_apply_only_with_an_archive() {
        let with = |pairs: &[(&str, &str)]| {
            let config = defaults().with(&configs(pairs));
            (config.local_retention_ms(), config.local_retention_bytes())
        };
        let week = Some(604_800_000);
        assert_eq!(with(&[("remote.storage.enable", "true")]), (week, None));
        let local = [("local.retention.ms", "7"), ("local.retention.bytes", "9")];
        assert_eq!(
            with(&local),
            (week, None),
            "local limits have no effect without an archive"
        );
        let [time, size] = local;
        let enabled = [time, size, ("remote.storage.enable", "true")];
        assert_eq!(with(&enabled), (Some(7), Some(9)));
        let no_copies = [time, size, enabled[2], ("remote.log.copy.disable", "true")];
        assert_eq!(
            with(&no_copies),
            (week, None),
            "the retention of the topic applies"
        );
    }

    #[test]
    fn contradictory_settings_are_refused_with_kafkas_texts() {
        let refuse = |pairs: &[(&str, &str)], text: &str| {
            let pairs = [pairs, &[("remote.storage.enable", "true")]].concat();
            let refused = defaults().check(&configs(&pairs)).unwrap_err();
            assert_eq!(refused.to_string(), text);
        };
        refuse(
            &[("local.retention.ms", "-1")],
            "Invalid value -1 for configuration local.retention.ms: Value must not be -1 as retention.ms value is set as 604800000.",
        );
        refuse(
            &[("local.retention.bytes", "5"), ("retention.bytes", "4")],
            "Invalid value 5 for configuration local.retention.bytes: Value must not be more than property: retention.bytes value: 4",
        );
        let fine = [
            ("remote.storage.enable", "true"),
            ("local.retention.ms", "5"),
        ];
        assert_eq!(defaults().check(&configs(&fine)), Ok(()));
        let without = defaults().with_remote_storage(false);
        assert_eq!(
            without.check(&configs(&fine)),
            Err(RemoteRefusal::NotThere.into())
        );
    }
}
