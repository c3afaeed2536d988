//! Decodes the links of mirror topics.

use klamm_model::{Offset, Term};

use super::{CorruptRecord, Input};
use crate::image::{Fence, FenceState, LinkNote, LinkedPartition, MirrorLink, MirrorPhase};

impl Input<'_> {
    pub(super) fn link(&mut self) -> Result<Option<MirrorLink>, CorruptRecord> {
        let Some(mirror) = self.optional()? else {
            return Ok(None);
        };
        let fence_states = [FenceState::Absent, FenceState::Unknown, FenceState::Set];
        Ok(Some(MirrorLink {
            mirror,
            source_id: self.uuid()?,
            origin: self.text()?,
            phase: self.one_of("phase", MirrorPhase::ALL)?,
            operation: self.long()?,
            deadline: self.timestamp()?,
            note: LinkNote::from_stored(&self.text()?),
            fence: self.one_of(
                "fence",
                [Fence::None, Fence::Size, Fence::Acl, Fence::Switch],
            )?,
            fence_state: self.one_of("fence state", fence_states)?,
            size_before: self.optional()?,
            is_forced: self.one_of("is forced", [false, true])?,
            translates: self.one_of("translates", [false, true])?,
            accepts_gap: self.one_of("accepts gap", [false, true])?,
            complete_at: self.timestamp()?,
            shared_ids_end: self.producer_id()?,
            partitions: self.list(Self::linked_partition)?,
        }))
    }

    fn linked_partition(&mut self) -> Result<LinkedPartition, CorruptRecord> {
        let start = Offset::checked(i64::from_be_bytes(self.array()?));
        let start = start.ok_or_else(|| self.invalid("start"))?;
        let term = Term::new(self.number_from_zero("term")? as u64);
        let end = match i64::from_be_bytes(self.array()?) {
            -1 => None,
            end => Some(Offset::checked(end).ok_or_else(|| self.invalid("end"))?),
        };
        Ok(LinkedPartition { start, term, end })
    }
}
