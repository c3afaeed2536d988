//! Replies that wait for an append.

use std::collections::BTreeMap;

use super::Reply;
use crate::{AppendId, Token, TransactionalId};

/// An append in progress.
#[derive(Debug)]
struct Promise {
    transactional_id: TransactionalId,
    /// Sent when the append has succeeded. If it fails, they become refusals.
    replies: Vec<(Token, Reply)>,
}

/// All appends in progress, with the replies that wait for them.
#[derive(Debug, Default)]
pub(super) struct Promises {
    next: u64,
    under_way: BTreeMap<AppendId, Promise>,
}

impl Promises {
    /// Registers an append for a transactional id.
    pub(super) fn begin(&mut self, transactional_id: TransactionalId) -> AppendId {
        let append_id = self.skip();
        let promise = Promise {
            transactional_id,
            replies: Vec::new(),
        };
        self.under_way.insert(append_id, promise);
        append_id
    }

    /// An id that no append has.
    pub(super) fn skip(&mut self) -> AppendId {
        self.next += 1;
        AppendId(self.next - 1)
    }

    /// Holds a reply until the append is finished.
    pub(super) fn hold(&mut self, append_id: AppendId, token: Token, reply: Reply) {
        let promise = self.under_way.get_mut(&append_id);
        let promise = promise.expect("the append is under way");
        promise.replies.push((token, reply));
    }

    /// Removes a finished append. `None` if it dates from before a resignation.
    pub(super) fn end(
        &mut self,
        append_id: AppendId,
    ) -> Option<(TransactionalId, Vec<(Token, Reply)>)> {
        let promise = self.under_way.remove(&append_id)?;
        Some((promise.transactional_id, promise.replies))
    }

    /// Removes all appends, which no longer count, and returns the replies.
    pub(super) fn abandon(&mut self) -> impl Iterator<Item = (Token, Reply)> + use<> {
        let promises = std::mem::take(&mut self.under_way).into_values();
        promises.flat_map(|promise| promise.replies)
    }
}
