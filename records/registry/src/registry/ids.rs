//! Assigns ids. An id that meant two schemas would make consumers decode wrong values, without an error.

use std::collections::BTreeSet;

use super::{Decision, Registry, VersionEntry};
use crate::definition::Definition;
use crate::error::Refusal;
use crate::names::{Id, Subject};
use crate::record::{Key, Record};

/// The ids that a lost end of the log is assumed to have assigned at most, in each context.
const SKIPPED_IDS: i32 = 10_000;

impl Registry {
    /// The highest id that may be in use in the subject's context.
    pub fn highest_id(&self, subject: &Subject) -> Id {
        let highest = |context| self.highest_ids.get(&context).copied().unwrap_or_default();
        highest(subject.context()).max(highest(Subject::global_context()))
    }

    /// Skips ids after the end of the log may have been lost. Records of other topics can still have the ids from there.
    pub fn skip_ids(&self) -> Decision<()> {
        // The global context stands for those contexts that were lost entirely. Its record comes last, and so shows that
        // the others were written.
        let global = Subject::global_context();
        let contexts = self
            .highest_ids
            .keys()
            .filter(|context| **context != global);
        let skip = |context| {
            Record::highest_id(
                context,
                Id(self.highest_id(context).0.saturating_add(SKIPPED_IDS)),
            )
        };
        Decision {
            records: contexts.chain([&global]).map(skip).collect(),
            response: (),
        }
    }

    pub(super) fn has_skipped_ids(&self) -> bool {
        self.highest_ids.contains_key(&Subject::global_context())
    }

    /// The id that the definition has in the subject's context, or else the next one.
    pub(super) fn id_for(&self, subject: &Subject, definition: &Definition) -> Result<Id, Refusal> {
        for id in self.ids_with(definition.guid()) {
            let stored = &self.schemas[id].definition;
            // A GUID leaves out the type, and some texts are valid both in Avro and in JSON Schema.
            if !stored.has_same_schema(definition) {
                let reason = format!(
                    "another schema has the same GUID, so change the text id={}",
                    id.id.0
                );
                return Err(Refusal::NotPermitted(reason));
            }
            if id.context.covers(subject) && **stored == *definition {
                return Ok(id.id);
            }
        }
        let next = self.highest_id(subject).0.checked_add(1).map(Id);
        next.ok_or_else(|| Refusal::NotPermitted("the context has used all ids".to_owned()))
    }

    /// The records that delete versions permanently.
    pub(super) fn removal_of(&self, entries: &[VersionEntry]) -> Vec<Record> {
        // 1. Keep the highest id. Compaction may remove the only record that has it.
        let contexts: BTreeSet<_> = entries
            .iter()
            .map(|entry| entry.key.subject.context())
            .collect();
        let highest_ids = contexts
            .iter()
            .map(|context| Record::highest_id(context, self.highest_id(context)));
        // 2. Remove the highest ids first, since they can reference the lower ones.
        let mut entries: Vec<_> = entries.iter().collect();
        entries.sort_by_key(|entry| entry.id);
        let tombstones = entries
            .iter()
            .rev()
            .flat_map(|entry| self.tombstones(&Key::Schema(entry.key.clone())));
        highest_ids.chain(tombstones).collect()
    }
}
