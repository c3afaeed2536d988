//! The protocol of the minimal server: five requests in one version each.

use std::io;

use crate::contestant::PARTITIONS;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const LIST_OFFSETS: i16 = 2;
const METADATA: i16 = 3;
const API_VERSIONS: i16 = 18;
/// The supported APIs and their versions.
const SERVED: [(i16, i16); 5] = [
    (PRODUCE, 3),
    (FETCH, 4),
    (LIST_OFFSETS, 1),
    (METADATA, 4),
    (API_VERSIONS, 0),
];
const UNSUPPORTED_VERSION: i16 = 35;

/// A request, reduced to the necessary fields.
pub(super) enum Request<'a> {
    Produce(Vec<Batch<'a>>),
    Fetch(Fetch),
    ListOffsets(Vec<(String, i32)>),
    Metadata(Vec<String>),
    ApiVersions { is_known: bool },
}

/// The records for one partition.
pub(super) struct Batch<'a> {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) records: &'a [u8],
}

impl Batch<'_> {
    /// The number of records: the last offset delta in the header, plus one.
    pub(super) fn record_count(&self) -> i64 {
        let last = self.records.get(23..).and_then(|rest| rest.first_chunk());
        last.map_or(0, |last| i64::from(i32::from_be_bytes(*last)) + 1)
    }

    /// Copies the batch and sets its base offset, which the checksum does not include.
    pub(super) fn stamped(&self, base: i64) -> Vec<u8> {
        let mut records = self.records.to_vec();
        if let Some(place) = records.get_mut(..8) {
            place.copy_from_slice(&base.to_be_bytes());
        }
        records
    }
}

/// A fetch request: the topic, partition and offset of each requested partition.
pub(super) struct Fetch {
    pub(super) partitions: Vec<(String, i32, i64)>,
}

/// Returns the first complete frame without its length prefix.
pub(super) fn frame(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*length) as usize)
}

/// Decodes a frame into its correlation ID and request.
pub(super) fn decode(frame: &[u8]) -> io::Result<(i32, Request<'_>)> {
    let mut reader = Reader(frame);
    let api = reader.i16()?;
    let version = reader.i16()?;
    let correlation_id = reader.i32()?;
    reader.text()?;
    let request = match api {
        PRODUCE => {
            reader.text()?;
            reader.skip(2 + 4)?;
            let batches = reader.partitions(|reader, topic, partition| {
                let length = reader.i32()?;
                let records = reader.take(length.max(0) as usize)?;
                Ok(Batch {
                    topic,
                    partition,
                    records,
                })
            })?;
            Request::Produce(batches)
        }
        FETCH => {
            reader.skip(4 + 4 + 4 + 4 + 1)?;
            let partitions = reader.partitions(|reader, topic, partition| {
                let offset = reader.i64()?;
                reader.skip(4)?;
                Ok((topic, partition, offset))
            })?;
            Request::Fetch(Fetch { partitions })
        }
        LIST_OFFSETS => {
            reader.skip(4)?;
            Request::ListOffsets(reader.partitions(|reader, topic, partition| {
                reader.skip(8)?;
                Ok((topic, partition))
            })?)
        }
        METADATA => {
            let count = reader.i32()?;
            Request::Metadata(
                (0..count)
                    .map(|_| reader.text())
                    .collect::<io::Result<_>>()?,
            )
        }
        API_VERSIONS => Request::ApiVersions {
            is_known: version == 0,
        },
        other => return Err(io::Error::other(format!("the floor has no API {other}"))),
    };
    Ok((correlation_id, request))
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> io::Result<&'a [u8]> {
        let (taken, rest) = self
            .0
            .split_at_checked(count)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        self.0 = rest;
        Ok(taken)
    }

    fn skip(&mut self, count: usize) -> io::Result<()> {
        self.take(count).map(|_| ())
    }

    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let taken = self.take(N)?;
        Ok(taken.try_into().expect("as many as were taken"))
    }

    fn i16(&mut self) -> io::Result<i16> {
        self.array().map(i16::from_be_bytes)
    }

    fn i32(&mut self) -> io::Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    fn i64(&mut self) -> io::Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads a string; null becomes an empty string.
    fn text(&mut self) -> io::Result<String> {
        let length = self.i16()?;
        let text = self.take(length.max(0) as usize)?;
        Ok(String::from_utf8_lossy(text).into_owned())
    }

    /// Reads topics with their partitions. `read` reads the remaining fields of each partition.
    fn partitions<T>(
        &mut self,
        read: impl Fn(&mut Self, String, i32) -> io::Result<T>,
    ) -> io::Result<Vec<T>> {
        let mut all = Vec::new();
        for _ in 0..self.i32()? {
            let topic = self.text()?;
            for _ in 0..self.i32()? {
                let partition = self.i32()?;
                all.push(read(self, topic.clone(), partition)?);
            }
        }
        Ok(all)
    }
}

/// A response. Each partition has its topic, index and an offset.
pub(super) enum Response {
    Produced(Vec<(String, i32, i64)>),
    /// Also contains the records of each partition.
    Fetched(Vec<(String, i32, i64, Vec<u8>)>),
    Offsets(Vec<(String, i32, i64)>),
    Metadata {
        port: u16,
        topics: Vec<String>,
    },
    ApiVersions {
        is_known: bool,
    },
}

impl Response {
    /// Appends the response as a frame. Each partition gets its own topic entry, which clients
    /// accept.
    pub(super) fn encode(&self, correlation_id: i32, out: &mut Vec<u8>) {
        let begin = out.len();
        let mut writer = Writer(out);
        writer.i32(0);
        writer.i32(correlation_id);
        match self {
            Self::Produced(partitions) => {
                writer.count(partitions.len());
                for (topic, partition, offset) in partitions {
                    writer.partition(topic, *partition);
                    writer.i16(0);
                    writer.i64(*offset);
                    writer.i64(-1);
                }
                writer.i32(0);
            }
            Self::Fetched(partitions) => {
                writer.i32(0);
                writer.count(partitions.len());
                for (topic, partition, end, records) in partitions {
                    writer.partition(topic, *partition);
                    writer.i16(0);
                    writer.i64(*end);
                    writer.i64(*end);
                    writer.i32(0);
                    writer.count(records.len());
                    writer.0.extend_from_slice(records);
                }
            }
            Self::Offsets(partitions) => {
                writer.count(partitions.len());
                for (topic, partition, offset) in partitions {
                    writer.partition(topic, *partition);
                    writer.i16(0);
                    writer.i64(-1);
                    writer.i64(*offset);
                }
            }
            Self::Metadata { port, topics } => writer.metadata(*port, topics),
            Self::ApiVersions { is_known } => {
                writer.i16(if *is_known { 0 } else { UNSUPPORTED_VERSION });
                writer.count(SERVED.len());
                for (api, version) in SERVED {
                    for number in [api, version, version] {
                        writer.i16(number);
                    }
                }
            }
        }
        let length = u32::try_from(out.len() - begin - 4).expect("answers are small");
        out[begin..begin + 4].copy_from_slice(&length.to_be_bytes());
    }
}

struct Writer<'a>(&'a mut Vec<u8>);

impl Writer<'_> {
    fn i16(&mut self, number: i16) {
        self.0.extend_from_slice(&number.to_be_bytes());
    }

    fn i32(&mut self, number: i32) {
        self.0.extend_from_slice(&number.to_be_bytes());
    }

    fn i64(&mut self, number: i64) {
        self.0.extend_from_slice(&number.to_be_bytes());
    }

    fn count(&mut self, count: usize) {
        self.i32(i32::try_from(count).expect("answers are small"));
    }

    fn text(&mut self, text: &str) {
        self.i16(i16::try_from(text.len()).expect("names are short"));
        self.0.extend_from_slice(text.as_bytes());
    }

    /// Writes a topic entry with one partition.
    fn partition(&mut self, topic: &str, partition: i32) {
        self.text(topic);
        self.i32(1);
        self.i32(partition);
    }

    /// Writes metadata with a single broker, which has the ID 1 and leads all partitions.
    fn metadata(&mut self, port: u16, topics: &[String]) {
        self.i32(0);
        self.i32(1);
        self.i32(1);
        self.text("127.0.0.1");
        self.i32(port.into());
        // No rack and no cluster ID.
        self.i16(-1);
        self.i16(-1);
        self.i32(1);
        self.count(topics.len());
        for topic in topics {
            self.i16(0);
            self.text(topic);
            self.0.push(0);
            self.i32(PARTITIONS);
            for partition in 0..PARTITIONS {
                self.i16(0);
                self.i32(partition);
                self.i32(1);
                // The replicas and the in-sync replicas.
                for _ in 0..2 {
                    self.i32(1);
                    self.i32(1);
                }
            }
        }
    }
}
