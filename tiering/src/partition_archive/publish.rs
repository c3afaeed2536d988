//! Publishes the contents of the archive: sealed lists, then a new head.
//!
//! The head is replaced only if it has not changed since it was last read. If it has, the broker
//! with the higher leader epoch continues, so a replaced leader notices at this point at the
//! latest. Within an epoch there is only one leader. An unknown head of the same epoch was
//! therefore written by another broker, unless it is this broker's own head whose response was
//! lost, which is recognized by its bytes.

use bytes::Bytes;
use klamm_model::LeaderEpoch;

use super::requests::{FoundHead, create, read_head};
use super::{ArchiveError, PartitionArchive};
use crate::archived_object::ArchivedObject;
use crate::layout;
use crate::manifest::{ManifestHead, SealedList, SealedRange, sealable};
use crate::object_store::{ObjectKey, ObjectTag, StoreError};

/// Number of attempts if the head changes between reading and replacing it.
const RACES_MAX: usize = 5;

/// Number of attempts to write a list if another one exists with the same key, which happens after
/// unclean elections. Each attempt leaves out one more object.
const SEAL_TRIES: usize = 8;

/// Number of heads to remember while the store does not answer. This is enough for half a day, if
/// each one is different.
const ATTEMPTS_MAX: usize = 4096;

/// The reason why a head was not published. The archive has not changed; retry later, or step down.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// A later leader, or another broker in the same epoch, has published a head. This broker is no
    /// longer the leader.
    #[error("another leader has published the manifest epoch={} sequence={sequence}", epoch.0)]
    Superseded {
        /// The leader epoch of that head.
        epoch: LeaderEpoch,
        /// The sequence number of that head.
        sequence: u64,
    },
    /// Other brokers replaced the head repeatedly.
    #[error("the manifest changes faster than it can be read")]
    Busy,
    /// The store reported an error, or the existing object must not be replaced.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

impl From<StoreError> for PublishError {
    fn from(error: StoreError) -> Self {
        Self::Archive(error.into())
    }
}

/// The known state of the head in the store.
#[derive(Debug)]
pub(super) struct PublishedHead {
    tag: Option<ObjectTag>,
    leader_epoch: LeaderEpoch,
    sequence: u64,
    /// Checksums of the heads that were sent since the head was last known, up to [`ATTEMPTS_MAX`]. One of
    /// them may have taken effect although its response was lost.
    attempts: Vec<u32>,
    /// The epoch in which another broker was found to publish heads.
    superseded_in_epoch: Option<LeaderEpoch>,
}

impl Default for PublishedHead {
    fn default() -> Self {
        Self {
            tag: None,
            leader_epoch: LeaderEpoch::UNKNOWN,
            sequence: 0,
            attempts: Vec::new(),
            superseded_in_epoch: None,
        }
    }
}

impl PublishedHead {
    pub(super) fn of(found: &FoundHead) -> Self {
        let mut published = Self::default();
        match found {
            FoundHead::Missing => {}
            FoundHead::Damaged(tag, _) => published.tag = Some(tag.clone()),
            FoundHead::Read { tag, head, .. } => {
                published.tag = Some(tag.clone());
                published.leader_epoch = head.leader_epoch;
                published.sequence = head.sequence;
            }
        }
        published
    }

    fn note_attempt(&mut self, body: &[u8]) {
        let checksum = crc32fast::hash(body);
        if self.attempts.last() == Some(&checksum) {
            return;
        }
        if self.attempts.len() == ATTEMPTS_MAX {
            self.attempts.remove(0);
        }
        self.attempts.push(checksum);
    }

    fn superseded(&self) -> PublishError {
        PublishError::Superseded {
            epoch: self.leader_epoch,
            sequence: self.sequence,
        }
    }
}

impl PartitionArchive {
    /// Publishes the current contents for the leader of `epoch`. If there are many recent objects,
    /// they become sealed lists first.
    ///
    /// # Errors
    /// [`PublishError::Superseded`] if there is a later head. After an error of the store, the head
    /// may or may not have been replaced. It is safe to publish again.
    pub async fn publish(&self, epoch: LeaderEpoch) -> Result<(), PublishError> {
        let mut published = self.published.lock().await;
        if published.leader_epoch > epoch || published.superseded_in_epoch == Some(epoch) {
            return Err(published.superseded());
        }
        // 1. Write the sealed lists first, so that no head refers to a list that does not exist yet.
        self.seal().await?;
        for _ in 0..RACES_MAX {
            let head = self.head(epoch, published.sequence + 1);
            let body = head.encode();
            // 2. Record the attempt before sending it. If the response is lost, this broker must not
            //    mistake its own head for another leader's.
            published.note_attempt(&body);
            match self.replace(published.tag.as_ref(), body).await {
                Ok(tag) => {
                    *published = PublishedHead {
                        tag: Some(tag),
                        leader_epoch: epoch,
                        sequence: head.sequence,
                        ..PublishedHead::default()
                    };
                    return Ok(());
                }
                Err(StoreError::ConditionFailed(_) | StoreError::NotFound(_)) => {
                    // 3. The head has changed. Retry, unless a later leader has written it.
                    self.reload_head(&mut published, epoch).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(PublishError::Busy)
    }

    fn head(&self, leader_epoch: LeaderEpoch, sequence: u64) -> ManifestHead {
        let view = self.view.lock();
        ManifestHead {
            owner: self.owner.clone(),
            leader_epoch,
            sequence,
            start: view.start,
            end: view.end,
            epochs: view.epochs(),
            sealed: view.sealed.clone(),
            recent: view.recent.clone(),
        }
    }

    async fn replace(&self, tag: Option<&ObjectTag>, body: Bytes) -> Result<ObjectTag, StoreError> {
        let key = self.head_key();
        match tag {
            Some(tag) => self.store.put_if_match(&key, tag, body).await,
            None => create(&*self.store, &key, body).await,
        }
    }

    /// Reads the head again, after it has changed unexpectedly.
    async fn reload_head(
        &self,
        published: &mut PublishedHead,
        epoch: LeaderEpoch,
    ) -> Result<(), PublishError> {
        let found = read_head(&*self.store, &self.owner).await?;
        let previous_sequence = published.sequence;
        let attempts = std::mem::take(&mut published.attempts);
        *published = PublishedHead::of(&found);
        let FoundHead::Read { head, bytes, .. } = found else {
            published.sequence = previous_sequence;
            return Ok(());
        };
        let is_own = attempts.contains(&crc32fast::hash(&bytes));
        let is_later = head.leader_epoch > epoch
            || head.leader_epoch == epoch && head.sequence > previous_sequence && !is_own;
        if is_later {
            published.superseded_in_epoch = Some(epoch);
            return Err(published.superseded());
        }
        Ok(())
    }

    /// Creates lists of recent objects as long as there are enough of them.
    async fn seal(&self) -> Result<(), PublishError> {
        loop {
            let objects = {
                let view = self.view.lock();
                let count = sealable(&view.recent);
                view.recent[..count].to_vec()
            };
            if objects.is_empty() || !self.write_list(&objects).await? {
                return Ok(());
            }
        }
    }

    /// Writes the objects, or all but a few, as a sealed list. Returns whether there is such a list
    /// now.
    async fn write_list(&self, objects: &[ArchivedObject]) -> Result<bool, PublishError> {
        for left_out in 0..SEAL_TRIES.min(objects.len()) {
            let objects = &objects[..objects.len() - left_out];
            let list = SealedList {
                owner: self.owner.clone(),
                objects: objects.to_vec(),
            };
            let summary = list.summary();
            let key = layout::sealed_key(self.owner.group, &summary.range);
            let exists = match create(&*self.store, &key, list.encode()).await {
                Ok(_) => true,
                Err(StoreError::ConditionFailed(_)) => self.is_sealed(&key, objects).await?,
                Err(error) => return Err(error.into()),
            };
            if exists {
                self.view.lock().seal(objects);
                return Ok(true);
            }
        }
        let range = SealedRange::of(objects).range;
        tracing::warn!(topic = %self.owner.topic, partition = self.owner.group.partition.0, ?range,
            "these objects stay in the head, because other lists occupy their keys");
        Ok(false)
    }

    /// Whether an existing list has the same objects.
    async fn is_sealed(
        &self,
        key: &ObjectKey,
        objects: &[ArchivedObject],
    ) -> Result<bool, PublishError> {
        let bytes = self
            .store
            .get_range(key, 0..crate::manifest::MANIFEST_BYTES_MAX);
        let Ok(list) = SealedList::decode(&bytes.await?) else {
            return Ok(false);
        };
        let facts = |object: &ArchivedObject| (object.name, object.bytes);
        Ok(list.objects.iter().map(facts).eq(objects.iter().map(facts)))
    }
}
