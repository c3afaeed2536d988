//! Sets and lifts the [size fence](klamm_mirror::fence) of a source's topics. Both can be repeated.

use std::collections::BTreeMap;

use futures_util::future::LocalBoxFuture;
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::fence::{BACKUP_SETTING, SIZE_SETTING, with_backup};
use klamm_protocol::ErrorCode;

use crate::{Source, SourceError};

/// By topic, its own `max.message.bytes` without the fence; `None` if it has the broker's.
pub type SizeLimits = BTreeMap<String, Option<String>>;

impl Source {
    /// Fences topics. Their limits are backed up at the source first, so that a fence can be lifted without this
    /// cluster at any moment.
    pub fn set_size_fences<'a>(
        &'a self,
        limits: &'a SizeLimits,
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            let topics = self
                .existing_settings(&Vec::from_iter(limits.keys().cloned()))
                .await?;
            self.write_backups(&topics, limits).await?;
            let fences = topics
                .into_iter()
                .map(|(name, settings)| (name, Some(settings.size_fence().to_string())));
            self.configure(SIZE_SETTING, &Vec::from_iter(fences)).await
        })
    }

    /// Restores the topics' limits. The backups are removed afterwards, so that no fence is left without one.
    pub fn lift_size_fences<'a>(
        &'a self,
        limits: &'a SizeLimits,
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            // Do not check for the fence first: the broker that answers may not have applied it yet.
            let lifted = self
                .configure(SIZE_SETTING, &Vec::from_iter(limits.clone()))
                .await;
            let mut topics = self
                .existing_settings(&Vec::from_iter(limits.keys().cloned()))
                .await?;
            // The source may have refused only some of the topics.
            topics.retain(|_, settings| lifted.is_ok() || !settings.has_size_fence());
            lifted.and(self.write_backups(&topics, &SizeLimits::new()).await)
        })
    }

    /// Removes the backups of topics whose fences are lifted.
    pub fn remove_size_backups<'a>(
        &'a self,
        topics: &'a [String],
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            self.write_backups(&self.existing_settings(topics).await?, &SizeLimits::new())
                .await
        })
    }

    /// The settings of those topics that still exist.
    pub fn existing_settings<'a>(
        &'a self,
        topics: &'a [String],
    ) -> LocalBoxFuture<'a, Result<BTreeMap<String, SourceSettings>, SourceError>> {
        Box::pin(async move {
            let mut existing = BTreeMap::new();
            for (name, settings) in self.settings(None, topics).await? {
                match settings {
                    Err(SourceError::Refused(ErrorCode::UnknownTopicOrPartition, _)) => {}
                    settings => {
                        existing.insert(name, settings?);
                    }
                }
            }
            Ok(existing)
        })
    }

    async fn write_backups(
        &self,
        topics: &BTreeMap<String, SourceSettings>,
        limits: &SizeLimits,
    ) -> Result<(), SourceError> {
        let changes = topics.iter().filter_map(|(name, settings)| {
            let list = settings.get(BACKUP_SETTING)?;
            let limit = limits.get(name).and_then(Option::as_deref);
            (settings.size_backup() != limit).then(|| (name.clone(), with_backup(list, limit)))
        });
        match self
            .configure(BACKUP_SETTING, &Vec::from_iter(changes))
            .await
        {
            // A hosted service may not allow this setting. The mirror's metadata has the limits, too.
            Err(SourceError::Refused(code, _)) if !code.is_retriable() => Ok(()),
            written => written,
        }
    }
}
