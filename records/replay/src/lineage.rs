//! The headers of a copy, which name its original.

use crate::client::Record;
use crate::scope::Scope;

/// The header that contains the name of the replay.
const REPLAY: &str = "klamm.replay";
/// The header that contains topic, partition and offset of the original record.
const SOURCE: &str = "klamm.source";
/// The header that counts the replay's copies in the partition, up to this one.
const COUNT: &str = "klamm.count";
/// The header that says which records the replay has selected. After a comma, it has the [gap](Lineage::gap).
const SCOPE: &str = "klamm.scope";

/// The replay that made a copy, and the original record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// The name of the replay.
    pub replay: String,
    /// The topic of the original.
    pub topic: String,
    /// The partition of the original, and of the copy.
    pub partition: i32,
    /// The offset of the original.
    pub offset: i64,
    /// The number of copies in the partition, including this one. `None` if this copy or an earlier one was made by
    /// a version that does not count.
    pub count: Option<u64>,
    /// `None` if the copy was made by a version that does not record it.
    pub(crate) scope: Option<Scope>,
    /// The offset before which the source had deleted records that the replay may have selected, or 0. Only from the copies
    /// can the next process learn of a gap that lies behind them. `None` if that is unknown, as in copies by earlier versions.
    pub(crate) gap: Option<i64>,
}

impl Lineage {
    /// The lineage of a record; `None` if it is not a copy. If headers occur several times, the
    /// last ones count: the others come from earlier replays.
    pub fn of(record: &impl Record) -> Option<Self> {
        let last = |name: &str| {
            let named = record.headers().filter(|header| header.name == name);
            let value = named.last()?.value?;
            std::str::from_utf8(value).ok()
        };
        let mut source = last(SOURCE)?.rsplitn(3, ':');
        let offset = source.next()?.parse().ok()?;
        let partition = source.next()?.parse().ok()?;
        // A copy of a copy has the headers of both replays. A count or a scope belongs to the last replay only if it
        // follows the last source header. Other clients may have appended further headers.
        let own = |name: &str| {
            let ours = record
                .headers()
                .filter(|header| [SOURCE, name].contains(&header.name));
            last(name).filter(|_| ours.last().is_some_and(|header| header.name == name))
        };
        Some(Self {
            count: own(COUNT).and_then(|text| text.parse().ok()),
            scope: own(SCOPE).and_then(Scope::parse),
            gap: own(SCOPE).and_then(|text| text.split(',').nth(Scope::FIELD_COUNT)?.parse().ok()),
            replay: last(REPLAY)?.to_owned(),
            topic: source.next()?.to_owned(),
            partition,
            offset,
        })
    }

    /// The names and values of the headers, which a copy has after those of its original.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let source = format!("{}:{}:{}", self.topic, self.partition, self.offset);
        let count = self.count.map(|count| (COUNT, count.to_string()));
        let gap = self
            .gap
            .map(|offset| format!(",{offset}"))
            .unwrap_or_default();
        let scope = self
            .scope
            .as_ref()
            .map(|scope| (SCOPE, format!("{scope}{gap}")));
        [(REPLAY, self.replay.clone()), (SOURCE, source)]
            .into_iter()
            .chain(count)
            .chain(scope)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::SampleRecord;

    #[test]
    fn the_last_headers_name_the_origin_of_a_copy() {
        let lineage = |offset| Lineage {
            replay: "again".to_owned(),
            topic: "orders".to_owned(),
            partition: 3,
            offset,
            count: (offset == 9).then_some(4),
            scope: (offset == 9).then(Scope::default),
            gap: (offset == 9).then_some(5),
        };
        let mut record = SampleRecord::default();
        assert_eq!(Lineage::of(&record), None);
        record.headers.push(("a", "b".to_owned()));
        record.headers.extend(lineage(9).headers());
        assert_eq!(Lineage::of(&record), Some(lineage(9)));
        record.headers.extend(lineage(77).headers());
        assert_eq!(Lineage::of(&record), Some(lineage(77)));
    }
}
