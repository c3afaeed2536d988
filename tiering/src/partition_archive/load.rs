//! Loads the contents of an archive from its manifest and, if necessary, a listing.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use klamm_model::Offset;

use super::publish::PublishedHead;
use super::requests::{FoundHead, chain_of, read_head, whole_chain_of};
use super::{ArchiveError, PartitionArchive};
use crate::archive_view::ArchiveView;
use crate::archived_object::ArchivedObject;
use crate::layout::ObjectName;
use crate::manifest::{ArchiveOwner, ManifestHead, SealedRange};
use crate::object_store::ObjectStore;

impl PartitionArchive {
    /// Loads the archive of `range`, which is the range that the group has committed, or what is left
    /// of it according to the manifest. If the head of the manifest covers it, two small reads are
    /// enough. Otherwise the store is listed.
    ///
    /// # Errors
    /// The store does not answer, the objects do not cover the range, or the manifest belongs to
    /// another cluster or has a newer version.
    pub async fn load(
        store: Arc<dyn ObjectStore>,
        owner: ArchiveOwner,
        range: Range<Offset>,
    ) -> Result<Self, ArchiveError> {
        let found = read_head(&*store, &owner).await?;
        let published = PublishedHead::of(&found);
        let head = match found {
            FoundHead::Missing => None,
            FoundHead::Read { head, .. } => Some(head),
            FoundHead::Damaged(_, error) => {
                let topic = &owner.topic;
                let partition = owner.group.partition.0;
                tracing::warn!(%topic, partition, %error,
                    "the manifest of an archive is unusable, so the store is listed instead");
                None
            }
        };
        let manifest_epoch = head.as_ref().map(|head| head.leader_epoch);
        let extended_to = head.as_ref().map(|head| (head.end, head.leader_epoch));
        let extended_to = extended_to.filter(|(end, _)| *end > range.end);
        let start = head.as_ref().map(|head| head.start.min(range.end));
        let shortened_to = start.filter(|start| *start > range.start);
        let range = shortened_to.unwrap_or(range.start)..range.end;
        let view = match head {
            Some(head) => of_head(&*store, &head, range).await?,
            None if range.is_empty() => ArchiveView::of_objects(range, Vec::new()),
            None => {
                let objects = whole_chain_of(&*store, owner.group, range.clone()).await?;
                ArchiveView::of_objects(range, objects)
            }
        };
        let mut archive = Self::new(store, owner, view);
        archive.shortened_to = shortened_to;
        archive.extended_to = extended_to;
        archive.manifest_epoch = manifest_epoch;
        *archive.published.get_mut() = published;
        Ok(archive)
    }
}

/// The contents according to the head, completed with a listing if necessary.
async fn of_head(
    store: &dyn ObjectStore,
    head: &ManifestHead,
    range: Range<Offset>,
) -> Result<ArchiveView, ArchiveError> {
    if let Some(view) = ArchiveView::of_head(head, range.clone()) {
        return Ok(view);
    }
    let group = head.owner.group;
    // List the recent objects again as well: after an unclean election, the archive may consist of
    // other ones.
    let (sealed, from) = usable_lists(head, &range);
    let objects = match sealed.is_empty() {
        true => whole_chain_of(store, group, range.clone()).await?,
        false => match chain_of(store, group, from..range.end).await {
            Ok(objects) => objects,
            Err(ArchiveError::Hole { .. }) => return of_listing(store, head, range).await,
            Err(error) => return Err(error),
        },
    };
    let mut view = ArchiveView::of_objects(range.clone(), with_details(objects, head));
    view.sealed = sealed;
    view.note_epochs(&head.epochs);
    view.forget_below(range.start);
    Ok(view)
}

/// The contents according to a listing, ignoring the lists of the head.
async fn of_listing(
    store: &dyn ObjectStore,
    head: &ManifestHead,
    range: Range<Offset>,
) -> Result<ArchiveView, ArchiveError> {
    let objects = whole_chain_of(store, head.owner.group, range.clone()).await?;
    let objects = with_details(objects, head);
    Ok(ArchiveView::of_objects(range, objects))
}

/// The lists of the head that cover the beginning of `range`, and their end.
fn usable_lists(head: &ManifestHead, range: &Range<Offset>) -> (Vec<SealedRange>, Offset) {
    let lists = head.sealed.iter().filter(|list| {
        let end = list.range.end;
        end > range.start && end < range.end
    });
    let lists: Vec<_> = lists.cloned().collect();
    let begins = lists
        .first()
        .is_some_and(|list| list.range.start <= range.start);
    match lists.last() {
        Some(last) if begins && head.start <= range.start => {
            let end = last.range.end;
            (lists, end)
        }
        _ => (Vec::new(), range.start),
    }
}

/// Adds the details in the head to the objects found with a listing.
fn with_details(mut objects: Vec<ArchivedObject>, head: &ManifestHead) -> Vec<ArchivedObject> {
    let known: BTreeMap<ObjectName, &ArchivedObject> = head
        .recent
        .iter()
        .map(|object| (object.name, object))
        .collect();
    for object in &mut objects {
        let known = known.get(&object.name);
        object.details = known.and_then(|known| known.details.clone());
    }
    objects
}
