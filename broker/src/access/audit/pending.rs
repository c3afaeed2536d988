//! The entries of the audit log that are not written yet. Equal ones are counted.

use std::collections::BTreeMap;
use std::mem;

use klamm_model::Timestamp;

use super::entry::{self, Entry, Event};

/// Entries that clients without permissions can cause. Others are only counted, so that the log
/// does not grow by more lines than this in a second.
const REFUSALS_MAX: usize = 1_000;
/// All entries. Clients that change something need permission for it, and one request may create or
/// delete 10,000 ACLs.
const ENTRIES_MAX: usize = 20_000;

/// Unwritten entries, each with its number of occurrences.
#[derive(Debug, Default)]
pub(super) struct PendingEntries {
    entries: BTreeMap<Entry, Occurrences>,
    omitted: u64,
}

/// When an entry was first added, and how often in all.
#[derive(Debug)]
struct Occurrences {
    first: Timestamp,
    count: u64,
}

impl PendingEntries {
    /// Adds an entry. Returns `false` if there are too many.
    pub(super) fn add(&mut self, now: Timestamp, entry: Entry) -> bool {
        let max = match entry.event {
            Event::Denied { .. } | Event::LoginRefused { .. } => REFUSALS_MAX,
            Event::Changed { .. } => ENTRIES_MAX,
        };
        if let Some(seen) = self.entries.get_mut(&entry) {
            seen.count += 1;
            return true;
        }
        if self.entries.len() >= max {
            self.omitted += 1;
            return false;
        }
        let first = Occurrences {
            first: now,
            count: 1,
        };
        self.entries.insert(entry, first);
        true
    }

    /// Removes all entries and returns their lines, in the order of time.
    pub(super) fn take(&mut self, now: Timestamp) -> Vec<String> {
        let Self { entries, omitted } = mem::take(self);
        let mut entries: Vec<_> = entries.into_iter().collect();
        entries.sort_by_key(|(_, seen)| seen.first);
        let lines = entries
            .iter()
            .map(|(entry, seen)| entry.line(seen.first, seen.count));
        let omission = (omitted > 0).then(|| entry::omission(now, omitted));
        lines.chain(omission).collect()
    }
}

#[cfg(test)]
mod tests {
    use klamm_metadata::acl::Operation;
    use klamm_model::Principal;

    use super::super::entry::{Access, Client};
    use super::*;

    fn entry(principal: Option<&str>, event: Event) -> Entry {
        let client = Client {
            principal: principal.map(Principal::user),
            address: "::ffff:10.0.0.7".parse().expect("an address"),
            listener: "SASL_SSL".to_owned(),
        };
        Entry { client, event }
    }

    fn access(resource: &str) -> Access {
        Access {
            api: "CreateTopics",
            operation: Operation::Create,
            resource: resource.to_owned(),
            rule: "no ACL".to_owned(),
        }
    }

    fn denied(resource: &str) -> Entry {
        let event = Event::Denied {
            access: access(resource),
            is_enforced: true,
        };
        entry(Some("bob"), event)
    }

    #[test]
    fn each_event_has_a_line() {
        let check = |entry: Entry, expected: &str| {
            let mut pending = PendingEntries::default();
            assert!(pending.add(Timestamp(1_000), entry));
            let client = r#""address":"10.0.0.7","listener":"SASL_SSL""#;
            let expected = expected.replace("CLIENT", client);
            assert_eq!(pending.take(Timestamp(2_000)), [expected]);
        };
        check(
            denied("Topic:a\n\"b"),
            r#"{"time":"1970-01-01T00:00:01.000Z","principal":"User:bob",CLIENT,"api":"CreateTopics","operation":"Create","resource":"Topic:a\n\"b","allowed":false,"rule":"no ACL","mode":"enforce","count":1}"#,
        );
        let access = access("Topic:t");
        let reported = Event::Denied {
            access: access.clone(),
            is_enforced: false,
        };
        check(
            entry(Some("bob"), reported),
            r#"{"time":"1970-01-01T00:00:01.000Z","principal":"User:bob",CLIENT,"api":"CreateTopics","operation":"Create","resource":"Topic:t","allowed":false,"rule":"no ACL","mode":"report","count":1}"#,
        );
        let change = "retention.ms".to_owned();
        check(
            entry(Some("bob"), Event::Changed { access, change }),
            r#"{"time":"1970-01-01T00:00:01.000Z","principal":"User:bob",CLIENT,"api":"CreateTopics","operation":"Create","resource":"Topic:t","allowed":true,"rule":"no ACL","change":"retention.ms","count":1}"#,
        );
        let reason = "wrong password user=eve".to_owned();
        check(
            entry(None, Event::LoginRefused { reason }),
            r#"{"time":"1970-01-01T00:00:01.000Z","principal":null,CLIENT,"operation":"Login","allowed":false,"rule":"wrong password user=eve","count":1}"#,
        );
    }

    #[test]
    fn equal_entries_become_one_line_with_a_count() {
        let mut pending = PendingEntries::default();
        for (time, resource) in [(5, "Topic:b"), (6, "Topic:a"), (7, "Topic:b")] {
            assert!(pending.add(Timestamp(time), denied(resource)));
        }
        let lines = pending.take(Timestamp(1_000));
        let check = |line: &String, texts: [&str; 3]| {
            assert!(texts.iter().all(|text| line.contains(text)), "{line}");
        };
        assert_eq!(lines.len(), 2);
        check(&lines[0], ["00.005Z", "Topic:b", r#""count":2}"#]);
        check(&lines[1], ["00.006Z", "Topic:a", r#""count":1}"#]);
        assert!(pending.take(Timestamp(1_000)).is_empty());
    }

    #[test]
    fn clients_without_permissions_cannot_displace_changes() {
        let mut pending = PendingEntries::default();
        for number in 0..REFUSALS_MAX + 3 {
            let is_added = pending.add(Timestamp(0), denied(&format!("Topic:{number}")));
            assert_eq!(is_added, number < REFUSALS_MAX);
        }
        assert!(pending.add(Timestamp(0), denied("Topic:0")));
        let access = access("Topic:t");
        let change = "retention.ms".to_owned();
        let changed = entry(Some("alice"), Event::Changed { access, change });
        assert!(pending.add(Timestamp(0), changed));
        let lines = pending.take(Timestamp(1_000));
        assert_eq!(lines.len(), REFUSALS_MAX + 2);
        let last = lines.last().expect("there are some");
        assert_eq!(last, r#"{"time":"1970-01-01T00:00:01.000Z","omitted":3}"#);
    }
}
