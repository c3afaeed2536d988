//! Encodes the links of mirror topics.

use klamm_model::Offset;

use super::Output;
use crate::image::MirrorLink;

impl Output {
    pub(super) fn link(&mut self, link: Option<&MirrorLink>) {
        self.optional(link.map(|link| link.mirror.as_str()));
        let Some(link) = link else {
            return;
        };
        self.uuid(&link.source_id);
        self.text(&link.origin);
        self.byte(link.phase as u8);
        self.array(link.operation.to_be_bytes());
        self.array(link.deadline.millis().to_be_bytes());
        self.text(&link.note.to_string());
        self.array([link.fence as u8, link.fence_state as u8]);
        self.optional(link.size_before.as_deref());
        self.array([link.is_forced, link.translates, link.accepts_gap].map(u8::from));
        self.array(link.complete_at.millis().to_be_bytes());
        self.array(link.shared_ids_end.0.to_be_bytes());
        self.list(&link.partitions, |output, partition| {
            output.array(partition.start.get().to_be_bytes());
            output.array(partition.term.leader_epoch().0.to_be_bytes());
            output.array(partition.end.map_or(-1, Offset::get).to_be_bytes());
        });
    }
}
