//! The headers of a copy, which name its original.

use rdkafka::message::{Header, Headers as _, Message, OwnedHeaders};

use super::scope::Scope;

/// The header that contains the name of the replay.
const REPLAY: &str = "klamm.replay";
/// The header that contains topic, partition and offset of the original record.
const SOURCE: &str = "klamm.source";
/// The header that counts the replay's copies in the partition, up to this one.
const COUNT: &str = "klamm.count";
/// The header that says which records the replay has selected.
const SCOPE: &str = "klamm.scope";

/// The replay that made a copy, and the original record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lineage {
    pub(super) replay: String,
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
    /// The number of copies in the partition, including this one. `None` if this copy or an earlier one was made by
    /// a version that does not count.
    pub(super) count: Option<u64>,
    /// `None` if the copy was made by a version that does not record it.
    pub(super) scope: Option<Scope>,
}

impl Lineage {
    /// The lineage of a record; `None` if it is not a copy. If headers occur several times, the
    /// last ones count: the others come from earlier replays.
    pub(super) fn of(message: &impl Message) -> Option<Self> {
        let headers = message.headers()?;
        let last = |name: &str| {
            let named = headers.iter().filter(|header| header.key == name);
            let value = named.last()?.value?;
            std::str::from_utf8(value).ok()
        };
        let mut source = last(SOURCE)?.rsplitn(3, ':');
        let offset = source.next()?.parse().ok()?;
        let partition = source.next()?.parse().ok()?;
        // A copy of a copy has the headers of both replays. A count or a scope belongs to the last replay only if it
        // follows the last source header. Other clients may have appended further headers.
        let own = |name: &str| {
            let ours = headers
                .iter()
                .filter(|header| [SOURCE, name].contains(&header.key));
            last(name).filter(|_| ours.last().is_some_and(|header| header.key == name))
        };
        Some(Self {
            count: own(COUNT).and_then(|text| text.parse().ok()),
            scope: own(SCOPE).and_then(Scope::parse),
            replay: last(REPLAY)?.to_owned(),
            topic: source.next()?.to_owned(),
            partition,
            offset,
        })
    }

    /// The original headers of `message`, followed by those of the lineage.
    pub(super) fn append_to_headers(&self, message: &impl Message) -> OwnedHeaders {
        let mut headers = OwnedHeaders::new();
        for header in message
            .headers()
            .into_iter()
            .flat_map(|headers| headers.iter())
        {
            headers = headers.insert(header);
        }
        let source = format!("{}:{}:{}", self.topic, self.partition, self.offset);
        let ours = [(REPLAY, &self.replay), (SOURCE, &source)];
        let count = self.count.map(|count| count.to_string());
        let count = count.as_ref().map(|count| (COUNT, count));
        let scope = self.scope.as_ref().map(Scope::to_string);
        let scope = scope.as_ref().map(|scope| (SCOPE, scope));
        ours.into_iter()
            .chain(count)
            .chain(scope)
            .fold(headers, |headers, (key, value)| {
                headers.insert(Header {
                    key,
                    value: Some(value),
                })
            })
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::Timestamp;
    use rdkafka::message::OwnedMessage;

    use super::*;

    fn message(headers: Option<OwnedHeaders>) -> OwnedMessage {
        let time = Timestamp::CreateTime(7);
        OwnedMessage::new(None, None, "t".to_owned(), time, 3, 9, headers)
    }

    #[test]
    fn copies_name_their_origin_after_the_original_headers() {
        let lineage = |offset| Lineage {
            replay: "again".to_owned(),
            topic: "orders".to_owned(),
            partition: 3,
            offset,
            count: (offset == 9).then_some(4),
            scope: (offset == 9).then(Scope::default),
        };
        assert_eq!(Lineage::of(&message(None)), None);
        let own = OwnedHeaders::new().insert(Header {
            key: "a",
            value: Some("b"),
        });
        let copy = message(Some(lineage(9).append_to_headers(&message(Some(own)))));
        assert_eq!(copy.headers().unwrap().get(0).key, "a");
        assert_eq!(Lineage::of(&copy), Some(lineage(9)));
        let copy_of_copy = message(Some(lineage(77).append_to_headers(&copy)));
        assert_eq!(Lineage::of(&copy_of_copy), Some(lineage(77)));
    }
}
