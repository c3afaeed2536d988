//! Records for the tests.

use crate::client::{Header, Record};

/// A record of partition 0 that has only an offset and headers.
#[derive(Default)]
pub(crate) struct SampleRecord {
    pub(crate) offset: i64,
    pub(crate) headers: Vec<(&'static str, String)>,
}

impl Record for SampleRecord {
    fn partition(&self) -> i32 {
        0
    }

    fn offset(&self) -> i64 {
        self.offset
    }

    fn timestamp(&self) -> Option<i64> {
        None
    }

    fn key(&self) -> Option<&[u8]> {
        None
    }

    fn value(&self) -> Option<&[u8]> {
        None
    }

    fn headers(&self) -> impl Iterator<Item = Header<'_>> {
        self.headers.iter().map(|(name, value)| Header {
            name,
            value: Some(value.as_bytes()),
        })
    }
}
