//! The report that a broker sends about itself when another broker asks. Reports are never stored.
//!
//! ```text
//! report   condition u8, total u64, free u64, deleted u64, moved u64, version: length u8, text,
//!          count u32, count x replica, count u8, count x alarm, replicas max u32 (0: none)
//! replica  topic id 16 bytes, partition i32, size u64, in u64, out u64, end offset i64 (-1: none)
//! alarm    problem u8, code: length u16, name, text: length u16, text
//! ```
//! Numbers are big-endian. Earlier versions end after the replicas, and later ones may add bytes.

use bytes::{Buf, BufMut, Bytes};
use klamm_model::{Offset, PartitionIndex, TopicId};

use crate::reason::Code;
use crate::snapshot::PartitionKey;

/// The state of one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Whether the broker is ready, or why not.
    pub condition: Condition,
    /// The version of Klamm.
    pub version: String,
    /// The size of the disks of all log directories; 0 if it is unknown.
    pub total_bytes: u64,
    /// The free space on these disks.
    pub free_bytes: u64,
    /// The size of logs that are no longer needed, and whose files are about to be deleted.
    pub deleted_bytes: u64,
    /// Bytes that the broker has copied from others since its start.
    pub moved_bytes: u64,
    /// The open replicas.
    pub replicas: Vec<ReplicaReport>,
    /// The number of replicas that the broker can hold, if there is a limit.
    pub replicas_max: Option<usize>,
    /// The faults that the broker has noticed.
    pub alarms: Vec<Alarm>,
}

/// A fault that only the broker itself can notice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The kind of fault.
    pub code: Code,
    /// Whether the cluster is unhealthy because of it. Otherwise it is a note.
    pub is_problem: bool,
    /// The fault and what to do, without the broker's id: equal alarms of several brokers are merged.
    pub text: String,
}

impl Alarm {
    /// Whether the broker lets others lead because of this fault.
    pub fn is_withdrawal(&self) -> bool {
        self.is_problem
            && matches!(
                self.code,
                Code::DiskHangs | Code::Network | Code::Clock | Code::Repair
            )
    }
}

/// The state of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaReport {
    /// The partition.
    pub key: PartitionKey,
    /// The size of its log, or of the copy that is about to replace it.
    pub size_bytes: u64,
    /// Average bytes per second from producers. Only leaders have any.
    pub in_rate: u64,
    /// Average bytes per second to consumers.
    pub out_rate: u64,
    /// The high watermark, if the replica leads.
    pub end_offset: Option<Offset>,
}

/// Whether a broker is ready, or why not. The numbers are sent to other brokers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// The broker serves clients, and its replicas have caught up.
    #[default]
    Ready = 0,
    /// Its partitions are not open yet, so their sizes are unknown.
    Starting = 1,
    /// The broker serves clients, but some replicas are not open or lack records.
    CatchingUp = 2,
    /// The broker is handing over its partitions.
    Stopping = 3,
    /// A log directory has no room.
    DiskFull = 4,
    /// A log directory has failed.
    DiskFailed = 5,
}

impl Condition {
    const ALL: [Self; 6] = [
        Self::Ready,
        Self::Starting,
        Self::CatchingUp,
        Self::Stopping,
        Self::DiskFull,
        Self::DiskFailed,
    ];
}

const REPLICA_BYTES: usize = 52;

/// Longer texts of alarms are cut. They can quote the errors of other programs.
const TEXT_BYTES_MAX: usize = 2_000;

impl Report {
    /// The used space on the disks of all log directories.
    pub fn used_bytes(&self) -> u64 {
        self.total_bytes.saturating_sub(self.free_bytes)
    }

    /// Encodes the report for another broker.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(64 + REPLICA_BYTES * self.replicas.len());
        out.put_u8(self.condition as u8);
        out.put_u64(self.total_bytes);
        out.put_u64(self.free_bytes);
        out.put_u64(self.deleted_bytes);
        out.put_u64(self.moved_bytes);
        out.put_u8(u8::try_from(self.version.len()).expect("a version is a few numbers"));
        out.put_slice(self.version.as_bytes());
        out.put_u32(u32::try_from(self.replicas.len()).expect("each replica has open files"));
        for replica in &self.replicas {
            let (topic, partition) = replica.key;
            out.put_slice(topic.as_bytes());
            out.put_i32(partition.0);
            out.put_u64(replica.size_bytes);
            out.put_u64(replica.in_rate);
            out.put_u64(replica.out_rate);
            out.put_i64(replica.end_offset.map_or(-1, Offset::get));
        }
        out.put_u8(u8::try_from(self.alarms.len()).unwrap_or(u8::MAX));
        for alarm in self.alarms.iter().take(u8::MAX.into()) {
            out.put_u8(alarm.is_problem.into());
            for text in [alarm.code.name(), &alarm.text] {
                let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
                out.put_u16(text.len() as u16);
                out.put_slice(text.as_bytes());
            }
        }
        out.put_u32(u32::try_from(self.replicas_max.unwrap_or(0)).unwrap_or(0));
        out.into()
    }

    /// Decodes a report; `None` if it is malformed.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let bytes = &mut bytes;
        let condition = *Condition::ALL.get(usize::from(bytes.try_get_u8().ok()?))?;
        let total_bytes = take_amount(bytes)?;
        let free_bytes = take_amount(bytes)?;
        let deleted_bytes = take_amount(bytes)?;
        let moved_bytes = take_amount(bytes)?;
        let length = usize::from(bytes.try_get_u8().ok()?);
        let version = String::from_utf8(bytes.split_off(..length)?.to_vec()).ok()?;
        let count = bytes.try_get_u32().ok()?;
        // A wrong count is harmless: the loop ends when the bytes run out.
        let replicas = (0..count)
            .map(|_| take_replica(bytes))
            .collect::<Option<_>>()?;
        let count = bytes.try_get_u8().unwrap_or(0);
        let alarms = (0..count)
            .map(|_| take_alarm(bytes))
            .collect::<Option<_>>()?;
        let replicas_max = bytes.try_get_u32().ok().filter(|max| *max > 0);
        Some(Self {
            replicas_max: replicas_max.map(|max| max as usize),
            alarms,
            condition,
            version,
            total_bytes,
            free_bytes,
            deleted_bytes,
            moved_bytes,
            replicas,
        })
    }
}

fn take_replica(bytes: &mut &[u8]) -> Option<ReplicaReport> {
    let topic = TopicId::from_bytes(bytes.split_off(..16)?.try_into().ok()?);
    Some(ReplicaReport {
        key: (topic, PartitionIndex(bytes.try_get_i32().ok()?)),
        size_bytes: take_amount(bytes)?,
        in_rate: take_amount(bytes)?,
        out_rate: take_amount(bytes)?,
        end_offset: Offset::checked(bytes.try_get_i64().ok()?),
    })
}

fn take_alarm(bytes: &mut &[u8]) -> Option<Alarm> {
    let is_problem = bytes.try_get_u8().ok()? != 0;
    let mut text = || {
        let length = usize::from(bytes.try_get_u16().ok()?);
        String::from_utf8(bytes.split_off(..length)?.to_vec()).ok()
    };
    let name = text()?;
    let text = text()?;
    // A later version may have more codes.
    let code = Code::ALL.iter().find(|code| code.name() == name);
    Some(Alarm {
        code: code.copied().unwrap_or(Code::BrokerNotReady),
        is_problem,
        text,
    })
}

/// A number of bytes. Some network file systems claim 8 EiB; it is capped at 1 PiB, so that sums
/// do not overflow.
fn take_amount(bytes: &mut &[u8]) -> Option<u64> {
    Some(bytes.try_get_u64().ok()?.min(1 << 50))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_decoded_only_if_it_is_complete() {
        let replica = |partition, end_offset| ReplicaReport {
            key: (TopicId::from_bytes([7; 16]), PartitionIndex(partition)),
            size_bytes: 5,
            in_rate: 6,
            out_rate: 7,
            end_offset,
        };
        let mut report = Report {
            condition: Condition::DiskFailed,
            version: "0.1.0".to_owned(),
            total_bytes: 1,
            free_bytes: 2,
            deleted_bytes: 3,
            moved_bytes: 4,
            replicas: vec![replica(0, None), replica(1, Some(Offset::new(8)))],
            alarms: Vec::new(),
            replicas_max: None,
        };
        let bytes = report.encode();
        // As an earlier version sends it.
        let bytes = bytes.slice(..bytes.len() - 5);
        for length in 0..bytes.len() {
            assert_eq!(Report::decode(&bytes[..length]), None, "{length}");
        }
        assert_eq!(Report::decode(&bytes).as_ref(), Some(&report));
        report.replicas_max = Some(9);
        report.alarms.push(Alarm {
            code: Code::Clock,
            is_problem: true,
            text: "Zürich".to_owned(),
        });
        let of_later_version = [&report.encode()[..], &[1, 2, 3]].concat();
        assert_eq!(Report::decode(&of_later_version), Some(report));
    }
}
