//! Reads complete listings, which stores return page by page.

use std::ops::ControlFlow;

use klamm_model::Limit;

use crate::object_store::{ListedObject, ObjectKey, ObjectStore, StoreError};

/// Number of keys per page, the maximum in S3.
const PAGE_KEYS: Limit<usize> = Limit::new(1_000, 3);

/// The keys with this prefix, in order, up to the first one for which `is_wanted` is false.
pub async fn list_keys(
    store: &dyn ObjectStore,
    prefix: &str,
    is_wanted: impl Fn(&ObjectKey) -> bool,
) -> Result<Vec<ObjectKey>, StoreError> {
    let mut keys = Vec::new();
    let listed = list_pages(store, prefix, None, |page| {
        for object in page {
            if !is_wanted(&object.key) {
                return ControlFlow::Break(());
            }
            keys.push(object.key);
        }
        ControlFlow::Continue(())
    });
    listed.await?;
    Ok(keys)
}

/// Passes each object with this prefix to `each`, in order. Only one page is in memory at a time.
pub async fn list_each(
    store: &dyn ObjectStore,
    prefix: &str,
    mut each: impl FnMut(ListedObject),
) -> Result<(), StoreError> {
    let listed = list_pages(store, prefix, None, |page| {
        page.into_iter().for_each(&mut each);
        ControlFlow::Continue(())
    });
    listed.await
}

/// Passes the pages of the objects with this prefix that sort after `after` to `each`, until it breaks.
pub async fn list_pages(
    store: &dyn ObjectStore,
    prefix: &str,
    mut after: Option<ObjectKey>,
    mut each: impl FnMut(Vec<ListedObject>) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    loop {
        let page = store.list(prefix, after.as_ref(), PAGE_KEYS.get()).await?;
        // Only a full page can be followed by another.
        after = page
            .get(PAGE_KEYS.get() - 1)
            .map(|object| object.key.clone());
        if each(page).is_break() || after.is_none() {
            return Ok(());
        }
    }
}
