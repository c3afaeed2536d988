//! The values of a share group's [records](super::modern).

use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{LeaderEpoch, Offset};

use super::modern::{
    MemberAssignment, MemberProfile, Part, PartValue, decode_numbers, encode_numbers,
};
use super::wire::{Reader, Writer};
use super::{RecordError, consumer};
use crate::share_partition::{RecordState, SharePartitionState, StoredRun};

/// The states of records, in the order of their numbers.
const RECORD_STATES: [RecordState; 4] = [
    RecordState::Open,
    RecordState::Finished,
    RecordState::Rejected,
    RecordState::Exhausted,
];

pub(super) fn decode(part: &Part, reader: &mut Reader<'_>) -> Result<PartValue, RecordError> {
    Ok(match part {
        Part::Member(_) => PartValue::Member(Box::new(MemberProfile {
            rack: reader.compact_nullable_string()?,
            client_id: reader.compact_string()?,
            client_host: reader.compact_string()?,
            topics: Arc::new(reader.compact_array(Reader::compact_string)?),
            ..MemberProfile::default()
        })),
        Part::Assignment(_) => {
            let mut assignment = MemberAssignment::decode_head(reader, 0)?;
            (assignment.assigned).extend(decode_numbers(
                reader,
                |reader| reader.uuid(),
                assignment.epoch,
            )?);
            PartValue::Assignment(assignment)
        }
        Part::Delivery(_) => PartValue::Delivery(SharePartitionState::read(reader)?),
        _ => consumer::decode(part, reader)?,
    })
}

pub(super) fn encode(value: &PartValue, writer: &mut Writer) {
    match value {
        PartValue::Member(profile) => {
            writer.compact_nullable_string(profile.rack.as_deref());
            writer.compact_string(&profile.client_id);
            writer.compact_string(&profile.client_host);
            writer.compact_strings(profile.topics.iter());
        }
        PartValue::Assignment(assignment) => {
            assignment.encode_head(writer, 0);
            encode_numbers(
                writer,
                Writer::uuid,
                assignment
                    .assigned
                    .keys()
                    .map(|partition| (*partition, None)),
            );
        }
        PartValue::Delivery(state) => state.write(writer),
        _ => return consumer::encode(value, writer),
    }
    writer.no_tagged_fields();
}

impl SharePartitionState {
    /// The value of the state's record. Brokers send it to each other in the same form.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::new(0);
        self.write(&mut writer);
        writer.finish()
    }

    /// Decodes the result of [`encode`](Self::encode).
    pub fn decode(value: &[u8]) -> Result<Self, RecordError> {
        let reader = &mut Reader::new(value);
        match reader.i16()? {
            0 => Self::read(reader),
            version => Err(RecordError::UnknownVersion(version)),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, RecordError> {
        let generation = reader.i64()?;
        let sequence = reader.i64()?;
        let leader_epoch = Some(LeaderEpoch(reader.i32()?)).filter(|epoch| epoch.0 >= 0);
        let start = Some(reader.i64()?).filter(|start| *start >= 0);
        let mut end = start.unwrap_or(0);
        let runs = reader.compact_array(|reader| {
            let length = Some(reader.i64()?).filter(|length| *length > 0);
            end = (length.and_then(|length| end.checked_add(length)))
                .ok_or(RecordError::Malformed)?;
            let state = usize::try_from(reader.i8()?)
                .ok()
                .and_then(|index| RECORD_STATES.get(index));
            Ok(StoredRun {
                end: Offset::new(end),
                state: *state.ok_or(RecordError::Malformed)?,
                delivery_count: reader.i16()?,
            })
        })?;
        Ok(Self {
            generation,
            sequence,
            leader_epoch,
            start: start.map(Offset::new),
            runs,
        })
    }

    fn write(&self, writer: &mut Writer) {
        writer.i64(self.generation);
        writer.i64(self.sequence);
        writer.i32(self.leader_epoch.map_or(-1, |epoch| epoch.0));
        let mut first = self.start.map_or(-1, Offset::get);
        writer.i64(first);
        writer.compact_array(self.runs.iter(), |writer, run| {
            writer.i64(run.end.get() - std::mem::replace(&mut first, run.end.get()));
            let number = RECORD_STATES.iter().position(|state| *state == run.state);
            writer.i8(number.expect("each state has a number") as i8);
            writer.i16(run.delivery_count);
        });
    }
}
