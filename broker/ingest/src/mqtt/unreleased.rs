//! The messages with QoS 2 that are written, and that their client may send again.

use std::collections::BTreeMap;

use klamm_mqtt::Message;
use serde::{Deserialize, Serialize};

use crate::refusal::Refusal;

/// The whole state of a session: the checksum of each such message, by its packet identifier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnreleasedMessages(BTreeMap<u16, u32>);

/// What a message has in common with its repetitions.
///
/// The flag DUP is not a part of it, because some clients never set it. The identifier alone is not enough, because
/// a device that has lost its session uses it for another message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) id: u16,
    pub(super) checksum: u32,
}

impl Fingerprint {
    pub(super) fn of(id: u16, message: &Message<'_>) -> Self {
        let mut hasher = crc32fast::Hasher::new();
        let headers = message
            .headers
            .iter()
            .flat_map(|(name, value)| [name.as_bytes(), value]);
        for part in [message.topic.as_bytes(), message.payload]
            .into_iter()
            .chain(headers)
        {
            hasher.update(&(part.len() as u32).to_be_bytes());
            hasher.update(part);
        }
        Self {
            id,
            checksum: hasher.finalize(),
        }
    }
}

impl UnreleasedMessages {
    pub(super) fn contains(&self, message: Fingerprint) -> bool {
        self.0.get(&message.id) == Some(&message.checksum)
    }

    pub(super) fn insert(&mut self, message: Fingerprint) {
        self.0.insert(message.id, message.checksum);
    }

    /// Takes the outcomes of the last messages of a connection, in their order. Their client will repeat them all.
    pub(super) fn insert_unacknowledged(
        &mut self,
        outcomes: impl IntoIterator<Item = Result<Fingerprint, Refusal>>,
    ) {
        for outcome in outcomes {
            match outcome {
                Ok(message) => self.insert(message),
                // The later ones have to be written again after its repetition, or it would be the device's last state.
                Err(refusal) if refusal.is_temporary() => return,
                Err(_) => {}
            }
        }
    }

    pub(super) fn release(&mut self, id: u16) {
        self.0.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_has_overtaken_another_is_written_again() {
        let messages = [1, 3, 5].map(|id| Fingerprint { id, checksum: 0 });
        let mut unreleased = UnreleasedMessages::default();
        unreleased.insert_unacknowledged([
            Ok(messages[0]),
            Err(Refusal::malformed("no key")),
            Ok(messages[1]),
            Err(Refusal::not_serving()),
            Ok(messages[2]),
        ]);
        assert_eq!(
            messages.map(|message| unreleased.contains(message)),
            [true, true, false]
        );
    }
}
