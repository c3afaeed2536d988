//! Parses which topics the members of a consumer group read.

use std::collections::BTreeSet;

use bytes::Buf;
use klamm_model::ByteReader;

use super::ClassicGroup;
use super::commit::CONSUMER;

impl ClassicGroup {
    /// The topics that the members read; `None` if they are not consumers, or if a subscription
    /// cannot be parsed.
    pub(super) fn parse_subscriptions(&self) -> Option<BTreeSet<String>> {
        if self.protocol_type.as_deref() != Some(CONSUMER) {
            return None;
        }
        let mut topics = BTreeSet::new();
        if self.members.is_empty() {
            return Some(topics);
        }
        let protocol_name = self.protocol_name.as_deref()?;
        for member in self.members.values() {
            parse_subscription(&member.metadata(protocol_name), &mut topics)?;
        }
        Some(topics)
    }
}

/// Parses the part of `ConsumerProtocolSubscription` that is the same in all versions: the version
/// and the list of topics.
fn parse_subscription(mut metadata: &[u8], topics: &mut BTreeSet<String>) -> Option<()> {
    if metadata.try_get_i16().ok()? < 0 {
        return None;
    }
    for _ in 0..u32::try_from(metadata.try_get_i32().ok()?).ok()? {
        let length = usize::try_from(metadata.try_get_i16().ok()?).ok()?;
        let topic = metadata.try_split(length).ok()?;
        topics.insert(std::str::from_utf8(topic).ok()?.to_owned());
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_read_from_any_version_but_not_from_damaged_bytes() {
        let whole = b"\x00\x03\x00\x00\x00\x02\x00\x01a\x00\x02bc and what later versions add";
        check(whole, Some(&["a", "bc"]));
        check(b"\x00\x00\x00\x00\x00\x00", Some(&[]));
        for length in 0..13 {
            check(&whole[..length], None);
        }
        check(b"\xff\xff\x00\x00\x00\x00", None);
        check(b"\x00\x00\xff\xff\xff\xff", None);
        check(b"\x00\x00\x7f\xff\xff\xff\x00\x01a", None);
        check(b"\x00\x00\x00\x00\x00\x01\x00\x01\xff", None);
    }

    fn check(metadata: &[u8], expected: Option<&[&str]>) {
        let mut topics = BTreeSet::new();
        let parsed = parse_subscription(metadata, &mut topics).map(|()| topics);
        let expected =
            expected.map(|topics| topics.iter().map(|&topic| topic.to_owned()).collect());
        assert_eq!(parsed, expected, "{metadata:?}");
    }
}
