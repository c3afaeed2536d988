//! Decides which snapshots a commit removes.

use std::collections::BTreeSet;

use klamm_model::Timestamp;

use super::Metadata;

/// How long a snapshot stays after the next commit. An engine's change fails if it takes longer. With a commit
/// each second, Iceberg's default of five days would make the metadata larger than Glue accepts.
const AGE_MAX_MS: u64 = 60 * 60 * 1000;
const AGE_PROPERTY: &str = "history.expire.max-snapshot-age-ms";
/// Snapshots that stay whatever their age is.
const KEPT_MIN: u64 = 100;
const KEPT_PROPERTY: &str = "history.expire.min-snapshots-to-keep";

impl Metadata {
    /// The snapshots that are too old to outlast the next commit.
    pub(crate) fn expired(&self, now: Timestamp) -> BTreeSet<i64> {
        let number = |name| self.property(name)?.parse::<u64>().ok();
        let kept = number(KEPT_PROPERTY).unwrap_or(KEPT_MIN) as usize;
        let age_max = number(AGE_PROPERTY).unwrap_or(AGE_MAX_MS);
        let mut snapshots: Vec<_> = self.snapshots.iter().collect();
        snapshots.sort_by_key(|snapshot| snapshot.sequence);
        let surplus = (snapshots.len() + 1).saturating_sub(kept);
        // An engine may have begun its work with a snapshot until the next one was added.
        let old = snapshots
            .windows(2)
            .take(surplus)
            .filter(|pair| pair[1].time.saturating_add_unsigned(age_max) < now.millis());
        self.removable(old.map(|pair| pair[0].id).collect())
    }

    /// All snapshots that the next commit may remove.
    pub(crate) fn all_removable(&self) -> BTreeSet<i64> {
        self.removable(self.snapshots.iter().map(|snapshot| snapshot.id).collect())
    }

    /// The snapshots among these that no tag or other branch has.
    pub(crate) fn removable(&self, mut ids: BTreeSet<i64>) -> BTreeSet<i64> {
        if !self.allows_deleting() {
            return BTreeSet::new();
        }
        for pinned in self.document.pinned_snapshot_ids() {
            ids.remove(&pinned);
        }
        ids
    }

    /// Whether snapshots and files may be deleted. Iceberg's engines honour the same property.
    pub(crate) fn allows_deleting(&self) -> bool {
        self.property("gc.enabled") != Some("false")
    }
}

#[test]
fn snapshots_stay_as_long_as_the_properties_say() {
    use serde_json::{Value, json};

    let check = |properties: Value, seconds: i64, expected: usize| {
        let snapshot = |at: i64| json!({"snapshot-id": at, "sequence-number": at, "timestamp-ms": at * 1000, "manifest-list": ""});
        let empty = Metadata::new("", "", Timestamp(0));
        let mut json: Value = serde_json::from_str(&empty.to_text()).unwrap();
        json["snapshots"] = (0..300).map(snapshot).collect();
        json["properties"] = properties.clone();
        let expired = Metadata::parse(super::Document::new(json))
            .unwrap()
            .expired(Timestamp(seconds * 1000));
        assert_eq!(expired.len(), expected, "{properties} after {seconds} s");
    };
    check(json!({}), 3600, 0);
    check(json!({}), 3611, 10);
    check(json!({}), 9000, 201);
    check(json!({AGE_PROPERTY: "250000"}), 301, 50);
    check(json!({KEPT_PROPERTY: "200"}), 9000, 101);
    check(json!({KEPT_PROPERTY: "1"}), 9000, 299);
    check(json!({"gc.enabled": "false"}), 9000, 0);
}
