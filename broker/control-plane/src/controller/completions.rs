//! Records completed reassignments, many in one change.
//!
//! Each change waits for an fsync, and for all brokers to apply it. With one change per partition, only a few dozen
//! partitions could move per second.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_data_plane::peer::{Answer, Group};
use klamm_metadata::Decision;
use klamm_protocol::ErrorCode;
use tokio::sync::Mutex;

use super::{Controller, change};

/// Completed reassignments that wait to be recorded.
#[derive(Default)]
pub(super) struct Completions {
    /// The groups that the next change completes, with their members.
    waiting: RefCell<BTreeMap<Group, Vec<u64>>>,
    writing: Mutex<()>,
}

/// Completes the reassignment of a group that has these members now, and all others that wait.
///
/// If the change fails, only the caller that made it gets the error. That is enough: a leader asks
/// again for as long as the metadata lists the reassignment.
pub(super) async fn complete(
    controller: &Rc<Controller>,
    group: Group,
    members: Vec<u64>,
) -> Result<Answer, ErrorCode> {
    if !controller.shard.is_controller() {
        return Err(ErrorCode::NotController);
    }
    let completions = &controller.completions;
    completions.waiting.borrow_mut().insert(group, members);
    let _writing = completions.writing.lock().await;
    if !completions.waiting.borrow().contains_key(&group) {
        return Ok(Answer::Done);
    }
    // Taken first, so that a failed change leaves nothing behind for a later term.
    let waiting = completions.waiting.take();
    change(controller, |decider| {
        let decisions = waiting.iter().map(|(group, members)| {
            decider.complete_reassignment(group.topic_id, group.partition, members)
        });
        Decision {
            records: decisions.flat_map(|decision| decision.records).collect(),
            reply: Answer::Done,
        }
    })
    .await
}
