//! Decides about changes of push subscriptions.

use super::{Controller, Decision};
use crate::image::{PUSH_LEVEL, PushImage};
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// The limit of subscriptions. On every broker, each subscription runs a consumer with its own threads and buffers.
const PUSHES_MAX: usize = 100;

impl Controller<'_> {
    /// Replaces the subscription `old` by `new`. Either is `None` if there is none.
    ///
    /// # Errors
    /// The subscription is no longer `old`, there are too many, or the level is too low.
    pub fn replace_push(
        &self,
        name: &str,
        old: Option<&PushImage>,
        new: Option<PushImage>,
    ) -> Result<Decision<()>, Refusal> {
        self.image
            .require_level(PUSH_LEVEL, "A push subscription")?;
        if self.image.push(name).map(|there| &**there) != old {
            return Err(Refusal::PushChanged);
        }
        if old.is_none() && self.image.pushes().count() >= PUSHES_MAX {
            return Err(Refusal::PushesMax(PUSHES_MAX));
        }
        let records = vec![MetadataRecord::Push {
            name: name.to_owned(),
            push: new,
        }];
        Ok(Decision { records, reply: () })
    }
}
