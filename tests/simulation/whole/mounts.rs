//! The locations that brokers have as their archive. Each broker's URL names a mount point, and a
//! simulation can put another location there at any time. The store may also delay requests, and fail before or after
//! their effect.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_broker::server::OpeningBucket;
use klamm_simulation::Random;
use klamm_tiering::{
    Completion, Crc64Nvme, ListedObject, ObjectBody, ObjectHead, ObjectKey, ObjectStore, ObjectTag,
    S3Settings, StoreError,
};

use super::host;
use super::interruption::{self, Interruption};
use super::relay_store::{self, Condition, RelayStore};
use crate::heap::uncounted;

/// The time that each request takes, unless it is delayed.
const LATENCY: Duration = Duration::from_millis(5);
const DELAY_MAX_MS: u64 = 3_000;

/// The objects of a location.
pub(super) type Location = BTreeMap<ObjectKey, Bytes>;

struct Mounts {
    /// The cluster's archive, which is at every mount point unless `wrong` has another location there.
    archive: Location,
    wrong: BTreeMap<usize, Location>,
    condition: Condition,
    random: Random,
}

thread_local! {
    // Brokers open their archive through a plain function, and each simulation has a thread.
    static MOUNTS: RefCell<Mounts> = RefCell::new(Mounts::new(0));
}

impl Mounts {
    fn new(seed: u64) -> Self {
        Self {
            archive: Location::new(),
            wrong: BTreeMap::new(),
            condition: Condition::Good,
            random: Random::new(seed),
        }
    }
}

/// Empties the archive, and mounts it everywhere. The seed decides which requests have faults.
pub(super) fn reset(seed: u64) {
    MOUNTS.set(Mounts::new(seed));
    interruption::cancel();
}

pub(super) fn set_condition(condition: Condition) {
    MOUNTS.with_borrow_mut(|mounts| mounts.condition = condition);
}

fn has_fault() -> bool {
    MOUNTS.with_borrow_mut(|mounts| matches!(mounts.condition, Condition::Flaky { one_in } if mounts.random.one_in(one_in)))
}

/// One direction of a request.
async fn travel() -> Result<(), StoreError> {
    if has_fault() {
        let delay_ms = MOUNTS.with_borrow_mut(|mounts| mounts.random.below(DELAY_MAX_MS));
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
    }
    let is_down = MOUNTS.with_borrow(|mounts| mounts.condition == Condition::Down);
    match is_down || has_fault() {
        true => Err(simulated_fault()),
        false => Ok(()),
    }
}

fn simulated_fault() -> StoreError {
    StoreError::Unavailable {
        reason: "a simulated fault".to_owned(),
    }
}

/// A copy of the cluster's archive.
pub(super) fn copy() -> Location {
    MOUNTS.with_borrow(|mounts| mounts.archive.clone())
}

/// The cluster's archive, as a program on another machine sees it.
pub(super) fn outside() -> impl ObjectStore {
    MountPoint(usize::MAX)
}

/// Replaces an object of the cluster's archive.
pub(super) fn overwrite(key: &ObjectKey, body: Bytes) {
    MOUNTS.with_borrow_mut(|mounts| put(&mut mounts.archive, key, body));
}

/// Puts another location at a broker's mount point, or the archive if it is `None`.
pub(super) fn mount(place: usize, location: Option<Location>) {
    MOUNTS.with_borrow_mut(|mounts| match location {
        Some(location) => mounts.wrong.insert(place, location),
        None => mounts.wrong.remove(&place),
    });
}

/// The value of `klamm.archive.url` for a broker.
pub(super) fn url(place: usize) -> String {
    format!("s3://mounts/{place}")
}

pub(super) fn open(settings: S3Settings) -> OpeningBucket {
    if settings.bucket == relay_store::BUCKET {
        return Box::pin(async { Ok(Arc::new(RelayStore) as Arc<dyn ObjectStore>) });
    }
    let place = settings.prefix.parse().expect("the prefix is a place");
    Box::pin(async move { Ok(Arc::new(MountPoint(place)) as Arc<dyn ObjectStore>) })
}

#[derive(Debug)]
struct MountPoint(usize);

impl MountPoint {
    fn run<'a, T: Send + 'a>(
        &'a self,
        work: impl FnOnce(&mut Location) -> Result<T, StoreError> + Send + 'a,
    ) -> Completion<'a, T> {
        Box::pin(async move {
            tokio::time::sleep(LATENCY).await;
            travel().await?;
            let result = MOUNTS.with_borrow_mut(|Mounts { archive, wrong, .. }| {
                work(wrong.get_mut(&self.0).unwrap_or(archive))
            });
            travel().await?;
            result
        })
    }

    /// Like [`run`](Self::run), for a request that changes the location.
    fn write<'a, T: Send + 'a>(
        &'a self,
        work: impl FnOnce(&mut Location) -> Result<T, StoreError> + Send + 'a,
    ) -> Completion<'a, T> {
        Box::pin(async move {
            let response = self.run(work).await?;
            match host::caller().and_then(interruption::note_write) {
                None => Ok(response),
                Some(Interruption::LostResponse) => Err(simulated_fault()),
                Some(Interruption::Kill | Interruption::KillAll) => std::future::pending().await,
            }
        })
    }
}

fn get<'a>(location: &'a Location, key: &ObjectKey) -> Result<&'a Bytes, StoreError> {
    location
        .get(key)
        .ok_or_else(|| StoreError::NotFound(key.clone()))
}

fn put(location: &mut Location, key: &ObjectKey, body: Bytes) -> ObjectTag {
    // The store's memory is not the broker's.
    let own_key = || ObjectKey::new(key.as_str()).expect("it is a key");
    uncounted(|| location.insert(own_key(), Bytes::copy_from_slice(&body)));
    tag_of(&body)
}

/// If the response to a conditional write is lost, the SDK repeats the request, whose condition then fails.
fn may_be_repeated<'a>(
    key: &'a ObjectKey,
    write: Completion<'a, ObjectTag>,
) -> Completion<'a, ObjectTag> {
    Box::pin(async move {
        let tag = write.await?;
        match has_fault() {
            true => Err(StoreError::ConditionFailed(key.clone())),
            false => Ok(tag),
        }
    })
}

pub(super) fn list(
    location: &Location,
    prefix: &str,
    after: Option<&ObjectKey>,
    count_max: usize,
) -> Vec<ListedObject> {
    let all = location.iter();
    let wanted = all.filter(|(key, _)| key.as_str().starts_with(prefix) && Some(*key) > after);
    let listed = wanted.map(|(key, body)| ListedObject {
        key: key.clone(),
        size_bytes: body.len() as u64,
        tag: tag_of(body),
    });
    listed.take(count_max).collect()
}

fn tag_of(body: &Bytes) -> ObjectTag {
    ObjectTag(Crc64Nvme::of(body).to_string())
}

impl ObjectStore for MountPoint {
    fn put_if_absent<'a>(
        &'a self,
        key: &'a ObjectKey,
        body: Arc<dyn ObjectBody>,
    ) -> Completion<'a, ObjectTag> {
        let write = self.write(move |location| match body.read(0..body.size_bytes()) {
            _ if location.contains_key(key) => Err(StoreError::ConditionFailed(key.clone())),
            Ok(body) => Ok(put(location, key, body)),
            Err(error) => Err(StoreError::Unavailable {
                reason: error.to_string(),
            }),
        });
        may_be_repeated(key, write)
    }

    fn put_if_match<'a>(
        &'a self,
        key: &'a ObjectKey,
        tag: &'a ObjectTag,
        body: Bytes,
    ) -> Completion<'a, ObjectTag> {
        let write = self.write(move |location| match tag_of(get(location, key)?) == *tag {
            true => Ok(put(location, key, body)),
            false => Err(StoreError::ConditionFailed(key.clone())),
        });
        may_be_repeated(key, write)
    }

    fn get_range<'a>(&'a self, key: &'a ObjectKey, range: Range<u64>) -> Completion<'a, Bytes> {
        self.run(move |location| {
            let bytes = get(location, key)?;
            let end = range.end.min(bytes.len() as u64) as usize;
            Ok(bytes.slice((range.start as usize).min(end)..end))
        })
    }

    fn head<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ObjectHead> {
        self.run(move |location| {
            let body = get(location, key)?;
            Ok(ObjectHead {
                size_bytes: body.len() as u64,
                tag: tag_of(body),
                checksum: Some(Crc64Nvme::of(body)),
            })
        })
    }

    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a ObjectKey>,
        count_max: usize,
    ) -> Completion<'a, Vec<ListedObject>> {
        self.run(move |location| Ok(list(location, prefix, after, count_max)))
    }

    fn delete<'a>(&'a self, key: &'a ObjectKey) -> Completion<'a, ()> {
        self.write(move |location| {
            location.remove(key);
            Ok(())
        })
    }

    fn abort_stale<'a>(&'a self, _prefix: &'a str, _older_than: Duration) -> Completion<'a, usize> {
        self.run(|_| Ok(0))
    }
}
