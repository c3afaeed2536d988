//! Deletes the objects that their writers have left behind.
//!
//! No object is of use for longer than the relay's timeout. So a broker can list all objects of the cluster, wait that
//! long, and delete them, without knowing who wrote them or whether the writer lives.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::TopicId;
use klamm_tiering::{DeletionReason, ObjectKey, ObjectStore, delete_objects, list_keys};

use super::{RelayError, RelayObjects};

const INTERVAL: Duration = Duration::from_secs(20);
/// How many sweeps follow the last use of the store. They outlast the retries of a write that hangs, which may create
/// its object minutes late. After them, an idle broker sends no requests.
pub(super) const SWEEPS_AFTER_USE: u32 = 15;

/// Sweeps now, and then for as long as the store is in use.
pub(super) async fn run(objects: Rc<RelayObjects>) {
    loop {
        if objects.sweeps_left.get() > 0 {
            let prefix = objects.prefix.clone();
            let timeout = objects.config.timeout;
            objects.close_if_versioned().await;
            let swept = objects
                .clone()
                .run(|store| sweep(store, prefix, timeout))
                .await;
            // An outage only postpones the sweeps. But a store that cannot be opened is not tried for good.
            if swept.is_ok() || !objects.is_open() {
                objects.sweeps_left.update(|left| left - 1);
            }
            // The lanes report a store that fails.
            if let Err(error) = swept {
                tracing::debug!(error, "the relay's old objects cannot be deleted");
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn sweep(
    store: Arc<dyn ObjectStore>,
    prefix: String,
    timeout: Duration,
) -> Result<(), RelayError> {
    let mut keys = list_keys(&*store, &prefix, |_| true).await?;
    keys.retain(|key| is_relay_object(key, &prefix));
    tokio::time::sleep(timeout).await;
    Ok(delete_objects(&*store, &keys, DeletionReason::Temporary).await?)
}

/// Whether the relay has chosen this key. The location may be the archive's, where users choose the prefixes of tables.
fn is_relay_object(key: &ObjectKey, prefix: &str) -> bool {
    let parts = key
        .as_str()
        .strip_prefix(prefix)
        .and_then(|name| name.split_once('.'));
    parts.is_some_and(|(writer, number)| {
        TopicId::parse(writer).is_some() && number.parse::<u64>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_the_relay_are_swept() {
        let writer = TopicId::from_bytes([7; 16]);
        let check = |key: &str| is_relay_object(&ObjectKey::new(key).unwrap(), "relay/own/");
        assert!(check(&format!("relay/own/{writer}.12")));
        assert!(!check(&format!("relay/other/{writer}.12")));
        assert!(!check(&format!("relay/own/{writer}.parquet")));
        assert!(!check("relay/own/notes.1"));
    }
}
