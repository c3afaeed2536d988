//! The requests of an archive to its store: reading small objects, and listings.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::Offset;
use klamm_storage::GroupId;

use super::ArchiveError;
use crate::archive_view::List;
use crate::archived_object::ArchivedObject;
use crate::chain::{Hole, ObjectList};
use crate::layout::{self, ObjectName};
use crate::listing::list_pages;
use crate::manifest::{
    ArchiveOwner, MANIFEST_BYTES_MAX, ManifestError, ManifestHead, SealedList, SealedRange,
};
use crate::object_store::{Completion, ObjectKey, ObjectStore, ObjectTag, StoreError};
use crate::segment_index::{SegmentIndex, SegmentIndexError};

/// Size limit for reading an index. The index of an object with a million batches and an entry for
/// each takes a tenth of it.
const INDEX_BYTES_MAX: u64 = 256 << 20;

/// The result of reading the head of a manifest.
#[derive(Debug)]
pub(super) enum FoundHead {
    Missing,
    /// There is no valid head of this partition. The existing object may be replaced.
    Damaged(ObjectTag, ManifestError),
    Read {
        tag: ObjectTag,
        head: Box<ManifestHead>,
        bytes: Bytes,
    },
}

/// Reads the head. A head of a newer version or another cluster is an error, since it must not be
/// replaced.
pub(super) async fn read_head(
    store: &dyn ObjectStore,
    owner: &ArchiveOwner,
) -> Result<FoundHead, ArchiveError> {
    let key = layout::head_key(owner.group);
    // Request the tag first. The content is then at least as new as the tag. If it is newer,
    // replacing it will fail, and so reveal the change.
    let tag = match store.head(&key).await {
        Ok(object) => object.tag,
        Err(StoreError::NotFound(_)) => return Ok(FoundHead::Missing),
        Err(error) => return Err(error.into()),
    };
    let bytes = match store.get_range(&key, 0..MANIFEST_BYTES_MAX).await {
        Ok(bytes) => bytes,
        Err(StoreError::NotFound(_)) => return Ok(FoundHead::Missing),
        Err(error) => return Err(error.into()),
    };
    let head = ManifestHead::decode(&bytes).and_then(|head| {
        head.check_owner(owner)?;
        Ok(head)
    });
    match head {
        Ok(head) => Ok(FoundHead::Read {
            tag,
            head: Box::new(head),
            bytes,
        }),
        Err(error @ (ManifestError::Newer { .. } | ManifestError::Foreign)) => {
            Err(ArchiveError::Manifest { key, error })
        }
        Err(error @ (ManifestError::Damaged(_) | ManifestError::Ranges { .. })) => {
            Ok(FoundHead::Damaged(tag, error))
        }
    }
}

/// The objects of a sealed list. If the list is missing or damaged, they are determined with a
/// listing.
pub(crate) async fn list_of(
    store: &dyn ObjectStore,
    owner: &ArchiveOwner,
    summary: &SealedRange,
) -> Result<List, ArchiveError> {
    let key = layout::sealed_key(owner.group, &summary.range);
    let error = match store.get_range(&key, 0..MANIFEST_BYTES_MAX).await {
        Ok(bytes) => match read_list(&bytes, owner, summary) {
            Ok(objects) => return Ok(objects.into()),
            Err(error @ ManifestError::Newer { .. }) => {
                return Err(ArchiveError::Manifest { key, error });
            }
            Err(error) => error.to_string(),
        },
        Err(StoreError::NotFound(_)) => "it does not exist".to_owned(),
        Err(error) => return Err(error.into()),
    };
    tracing::warn!(%key, error, "a list of archived objects is unusable, so the store is listed instead");
    let objects = chain_of(store, owner.group, summary.range.clone()).await?;
    Ok(objects.into())
}

fn read_list(
    bytes: &[u8],
    owner: &ArchiveOwner,
    summary: &SealedRange,
) -> Result<Vec<ArchivedObject>, ManifestError> {
    let list = SealedList::decode(bytes)?;
    list.check(owner, summary)?;
    Ok(list.objects)
}

/// The objects of `range` according to a listing. The range must start with an object.
pub(super) async fn chain_of(
    store: &dyn ObjectStore,
    group: GroupId,
    range: Range<Offset>,
) -> Result<Vec<ArchivedObject>, ArchiveError> {
    let after = layout::before_objects_from(group, range.start);
    let listed = list(store, group, Some(after), range.end).await?;
    listed.chain(range).map_err(|hole| hole_error(group, hole))
}

/// Like [`chain_of`], but the first object may start before `range`.
pub(super) async fn whole_chain_of(
    store: &dyn ObjectStore,
    group: GroupId,
    range: Range<Offset>,
) -> Result<Vec<ArchivedObject>, ArchiveError> {
    let listed = list(store, group, None, range.end).await?;
    listed.chain(range).map_err(|hole| hole_error(group, hole))
}

pub(super) async fn list(
    store: &dyn ObjectStore,
    group: GroupId,
    after: Option<ObjectKey>,
    end: Offset,
) -> Result<ObjectList, ArchiveError> {
    let prefix = layout::objects_prefix(group);
    let mut listed = ObjectList::default();
    let listing = list_pages(store, &prefix, after, |page| {
        let mut flow = ControlFlow::Continue(());
        for object in &page {
            if listed.add(group, object, end) {
                flow = ControlFlow::Break(());
            }
        }
        flow
    });
    listing.await?;
    Ok(listed)
}

pub(super) fn hole_error(group: GroupId, hole: Hole) -> ArchiveError {
    ArchiveError::Hole {
        from: hole.from,
        to: hole.to,
        half: hole.half.map(|half| half.key(group)),
    }
}

/// Reads the index of an object.
pub(crate) async fn index_of(
    store: &dyn ObjectStore,
    group: GroupId,
    name: &ObjectName,
) -> Result<SegmentIndex, ArchiveError> {
    let key = layout::index_key(group, name);
    let bytes = store.get_range(&key, 0..INDEX_BYTES_MAX).await?;
    let index = SegmentIndex::decode(&bytes).and_then(|index| {
        let facts = index.facts();
        let matches_object = facts.base == name.base() && facts.end == name.end();
        matches_object
            .then_some(index)
            .ok_or(SegmentIndexError::Damaged("it belongs to another object"))
    });
    index.map_err(|error| ArchiveError::Index { key, error })
}

/// Creates a small object, if the key does not exist. All such objects are created here.
pub(crate) fn create<'a>(
    store: &'a dyn ObjectStore,
    key: &'a ObjectKey,
    body: Bytes,
) -> Completion<'a, ObjectTag> {
    store.put_if_absent(key, Arc::new(body))
}
