//! Detects duplicates of messages with QoS 2. A message is *unreleased* from its write until the client sends
//! PUBREL. During that time the client may resend it.

use std::collections::BTreeMap;

use klamm_mqtt::Message;
use serde::{Deserialize, Serialize};

use crate::refusal::Refusal;

/// The whole state of a session: the checksum of each unreleased message, by packet identifier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnreleasedMessages(BTreeMap<u16, u32>);

/// Identifies a message with QoS 2. A resent message has the same fingerprint as the original.
///
/// The DUP flag is ignored, because some clients never set it. The packet identifier alone is not enough, because a
/// device that has lost its session reuses identifiers for new messages.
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

    /// Adds the messages that were written but not acknowledged when their connection closed. `outcomes` must be in
    /// message order. The client will resend all of them.
    pub(super) fn insert_unacknowledged(
        &mut self,
        outcomes: impl IntoIterator<Item = Result<Fingerprint, Refusal>>,
    ) {
        for outcome in outcomes {
            match outcome {
                Ok(message) => self.insert(message),
                // This message will be written when it is resent. The later messages must then be written again
                // too, or this older one would end up as the device's latest state.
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
