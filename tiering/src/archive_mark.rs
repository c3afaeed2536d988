//! `klamm.json` marks a location as an archive, with its cluster and version.
//!
//! Brokers claim a location before they use it. Otherwise, if two clusters were configured with the
//! same location by mistake, they would notice only when they find unexpected objects.
//!
//! The mark also records each change of the owner as a [`Takeover`].

use bytes::Bytes;
use klamm_model::Timestamp;
use serde_json::{Value, json};

use crate::document::{Document, json_object, read_document};
use crate::layout::{LAYOUT_VERSION, mark_key};
use crate::object_store::{ObjectStore, StoreError};
use crate::partition_archive::create;

/// Size limit for reading the mark.
const MARK_BYTES_MAX: u64 = 64 << 10;

/// How often a replacement is tried while other tasks replace the mark.
const ATTEMPTS_MAX: u32 = 5;

/// How many takeovers the mark keeps.
const TAKEOVERS_MAX: usize = 100;

/// How far a recovery raises the generation. No cluster gets that far by counting its starts and changes.
const GENERATIONS_SKIPPED: u64 = 1 << 32;

/// The reason why this cluster cannot use an archive location.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveMarkError {
    /// The archive belongs to another cluster.
    #[error("the archive belongs to another cluster cluster_id={cluster_id:?}")]
    OtherCluster {
        /// The id of that cluster.
        cluster_id: String,
    },
    /// The archive was written by a newer version of Klamm.
    #[error("the archive has a newer version version={version} known={LAYOUT_VERSION}")]
    Newer {
        /// The version of the archive.
        version: u64,
    },
    /// The mark is damaged, or the key contains something else.
    #[error("the mark of the archive cannot be read key=klamm.json")]
    Unreadable,
    /// The store reported an error.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The contents of the mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveMark {
    /// The cluster that owns the archive.
    pub cluster_id: String,
    /// The cluster that created the archive, which is named in all its manifests.
    pub founder: String,
    /// The previous owner, if the archive was taken over.
    pub previous: Option<String>,
    /// Rises with each start of a single broker, so that a backup or a copy of its disks can tell that
    /// the original has run since.
    pub generation: u64,
    /// The changes of the owner, oldest first. Releases that did not record them leave none.
    pub takeovers: Vec<Takeover>,
}

/// A change of an archive's owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Takeover {
    /// The cluster that had the archive.
    pub from: String,
    /// The cluster that got it.
    pub to: String,
    /// When that happened.
    pub at: Timestamp,
    /// The generation that the new owner writes into its metadata together with the recovered topics. Without it, a
    /// cluster lacks these topics, and would take them for deleted. 0 if an earlier owner has got the archive back.
    pub generation: u64,
}

impl ArchiveMark {
    /// The generation that proves that a cluster has finished its recovery; 0 if it has begun none.
    pub fn recovery_generation(&self, cluster_id: &str) -> u64 {
        let own = self
            .takeovers
            .iter()
            .filter(|takeover| takeover.to == cluster_id);
        own.map(|takeover| takeover.generation).max().unwrap_or(0)
    }

    /// Whether the archive was this cluster's before another one took it over.
    pub fn was_taken_from(&self, cluster_id: &str) -> bool {
        let recorded = self.takeovers.iter().map(|takeover| &takeover.from);
        let mut earlier_owners = recorded.chain(&self.previous).chain([&self.founder]);
        self.cluster_id != cluster_id && earlier_owners.any(|owner| owner == cluster_id)
    }

    /// When the archive was last taken from this cluster; 0 if a release that did not record it has done so.
    pub fn taken_from_at(&self, cluster_id: &str) -> Option<Timestamp> {
        let last = self
            .takeovers
            .iter()
            .rfind(|takeover| takeover.from == cluster_id);
        let unrecorded = self.was_taken_from(cluster_id).then_some(Timestamp(0));
        last.map(|takeover| takeover.at).or(unrecorded)
    }

    /// A generation above all that this archive has had.
    fn unused_generation(&self) -> u64 {
        let recovered = self.takeovers.iter().map(|takeover| takeover.generation);
        let highest = recovered.fold(self.generation, u64::max);
        highest.saturating_add(GENERATIONS_SKIPPED)
    }

    /// This mark with another owner.
    fn handed_to(mut self, cluster_id: &str, at: Timestamp, generation: u64) -> Self {
        let from = std::mem::replace(&mut self.cluster_id, cluster_id.to_owned());
        self.previous = (generation > 0).then(|| from.clone());
        self.takeovers.push(Takeover {
            from,
            to: cluster_id.to_owned(),
            at,
            generation,
        });
        let excess = self.takeovers.len().saturating_sub(TAKEOVERS_MAX);
        self.takeovers.drain(..excess);
        self
    }
}

/// Claims the location for this cluster: creates the mark if there is none, and otherwise checks
/// it. This is safe to repeat, and to do concurrently on several brokers. Returns the cluster that
/// is named in the manifests, which is the one that created the archive.
///
/// # Errors
/// The archive belongs to another cluster or has a newer version, or the store does not answer.
pub async fn claim_archive(
    store: &dyn ObjectStore,
    cluster_id: &str,
) -> Result<String, ArchiveMarkError> {
    let mark = ArchiveMark {
        cluster_id: cluster_id.to_owned(),
        founder: cluster_id.to_owned(),
        previous: None,
        generation: 0,
        takeovers: Vec::new(),
    };
    match create(store, &mark_key(), encode(&mark)).await {
        Ok(_) => return Ok(cluster_id.to_owned()),
        Err(StoreError::ConditionFailed(_)) => {}
        Err(error) => return Err(error.into()),
    }
    check_archive(store, cluster_id).await
}

/// Like [`claim_archive`], but only checks an existing mark.
async fn check_archive(
    store: &dyn ObjectStore,
    cluster_id: &str,
) -> Result<String, ArchiveMarkError> {
    let mark = read(store).await?;
    match mark.cluster_id == cluster_id {
        true => Ok(mark.founder),
        false => Err(ArchiveMarkError::OtherCluster {
            cluster_id: mark.cluster_id,
        }),
    }
}

/// The cluster that created an archive, and is named in its manifests, whoever owns it now.
pub async fn founder_of_archive(store: &dyn ObjectStore) -> Result<String, ArchiveMarkError> {
    Ok(read(store).await?.founder)
}

/// The mark of the archive; `None` if there is no archive.
///
/// # Errors
/// The mark is invalid, or the store does not answer.
pub async fn archive_mark(
    store: &dyn ObjectStore,
) -> Result<Option<ArchiveMark>, ArchiveMarkError> {
    match read(store).await {
        Ok(mark) => Ok(Some(mark)),
        Err(ArchiveMarkError::Store(StoreError::NotFound(_))) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Makes this cluster the owner of another cluster's archive, and returns its
/// [`recovery_generation`](ArchiveMark::recovery_generation). This is safe to repeat.
///
/// # Errors
/// The mark cannot be read or replaced.
pub async fn take_over_archive(
    store: &dyn ObjectStore,
    cluster_id: &str,
    now: Timestamp,
) -> Result<u64, ArchiveMarkError> {
    let mark = replace(store, |mark| {
        let generation = mark.unused_generation();
        (mark.cluster_id != cluster_id).then(|| mark.handed_to(cluster_id, now, generation))
    });
    Ok(mark.await?.recovery_generation(cluster_id))
}

/// Returns an archive that this cluster has taken over to its previous owner. Has no effect on
/// other archives.
///
/// # Errors
/// The mark cannot be read or replaced.
pub async fn give_back_archive(
    store: &dyn ObjectStore,
    cluster_id: &str,
    now: Timestamp,
) -> Result<(), ArchiveMarkError> {
    let given_back = replace(store, |mark| {
        let previous = mark
            .previous
            .clone()
            .filter(|_| mark.cluster_id == cluster_id)?;
        Some(mark.handed_to(&previous, now, 0))
    });
    given_back.await.map(drop)
}

/// Makes this cluster the owner of an archive that [was taken](ArchiveMark::was_taken_from) from it. Has no effect on
/// other archives.
///
/// # Errors
/// The mark cannot be read or replaced.
pub async fn take_back_archive(
    store: &dyn ObjectStore,
    cluster_id: &str,
    now: Timestamp,
) -> Result<(), ArchiveMarkError> {
    let taken_back = replace(store, |mark| {
        let was_own = mark.was_taken_from(cluster_id);
        was_own.then(|| mark.handed_to(cluster_id, now, 0))
    });
    taken_back.await.map(drop)
}

/// Raises the generation in the mark of this cluster's archive.
///
/// # Errors
/// The mark cannot be read or replaced.
pub async fn raise_generation(
    store: &dyn ObjectStore,
    cluster_id: &str,
    generation: u64,
) -> Result<(), ArchiveMarkError> {
    let raised = replace(store, |mark| {
        let is_lower = mark.cluster_id == cluster_id && mark.generation < generation;
        is_lower.then_some(ArchiveMark { generation, ..mark })
    });
    raised.await.map(drop)
}

/// Replaces the mark with the result of `change`, unless that is `None`. If another task replaces
/// it first, `change` is applied to that task's mark. Returns the mark as it is afterwards.
async fn replace(
    store: &dyn ObjectStore,
    change: impl Fn(ArchiveMark) -> Option<ArchiveMark>,
) -> Result<ArchiveMark, ArchiveMarkError> {
    let key = mark_key();
    let mut attempts = 1;
    loop {
        // Read the tag before the content. If the mark changes in between, the write fails and is retried.
        let tag = store.head(&key).await?.tag;
        let mark = read(store).await?;
        let Some(changed) = change(mark.clone()) else {
            return Ok(mark);
        };
        match store.put_if_match(&key, &tag, encode(&changed)).await {
            Err(StoreError::ConditionFailed(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
            replaced => return Ok(replaced.map(|_| changed)?),
        }
    }
}

fn encode(mark: &ArchiveMark) -> Bytes {
    let mut written = json!({
        "version": LAYOUT_VERSION,
        "cluster_id": mark.cluster_id,
        "founder": mark.founder,
    });
    if let Some(previous) = &mark.previous {
        written["previous"] = previous.as_str().into();
    }
    if mark.generation > 0 {
        written["generation"] = mark.generation.into();
    }
    if !mark.takeovers.is_empty() {
        written["takeovers"] = mark.takeovers.iter().map(encode_takeover).collect();
    }
    format!("{written}\n").into()
}

fn encode_takeover(takeover: &Takeover) -> Value {
    json!({
        "from": takeover.from,
        "to": takeover.to,
        "at": takeover.at.millis(),
        "generation": takeover.generation,
    })
}

/// `None` if an entry is damaged: it may have been that of an unfinished recovery.
fn decode_takeovers(takeovers: &Value) -> Option<Vec<Takeover>> {
    let decode = |takeover: &Value| {
        Some(Takeover {
            from: takeover["from"].as_str()?.to_owned(),
            to: takeover["to"].as_str()?.to_owned(),
            at: Timestamp(takeover["at"].as_i64()?),
            generation: takeover["generation"].as_u64()?,
        })
    };
    match takeovers {
        Value::Null => Some(Vec::new()),
        takeovers => takeovers.as_array()?.iter().map(decode).collect(),
    }
}

async fn read(store: &dyn ObjectStore) -> Result<ArchiveMark, ArchiveMarkError> {
    let found = match read_document(store, &mark_key(), MARK_BYTES_MAX, json_object).await? {
        Document::Found(found) => found,
        Document::Absent => return Err(StoreError::NotFound(mark_key()).into()),
        Document::Damaged => return Err(ArchiveMarkError::Unreadable),
    };
    match (found["version"].as_u64(), found["cluster_id"].as_str()) {
        (Some(version), _) if version > LAYOUT_VERSION => Err(ArchiveMarkError::Newer { version }),
        (Some(1..), Some(cluster_id)) => Ok(ArchiveMark {
            cluster_id: cluster_id.to_owned(),
            founder: found["founder"].as_str().unwrap_or(cluster_id).to_owned(),
            previous: found["previous"].as_str().map(str::to_owned),
            generation: found["generation"].as_u64().unwrap_or(0),
            takeovers: decode_takeovers(&found["takeovers"]).ok_or(ArchiveMarkError::Unreadable)?,
        }),
        _ => Err(ArchiveMarkError::Unreadable),
    }
}
