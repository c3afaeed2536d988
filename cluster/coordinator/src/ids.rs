//! The ids of groups, members and transactional producers, and the epochs of groups.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

/// The id of a group: any text, even an empty one, under which old tools commit offsets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(Arc<str>);

/// The id of a member within its group: its client id or instance id, `-`, and a random UUID. In a
/// request, empty means that the member has no id yet.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(Arc<str>);

/// A transactional id (`transactional.id`): the name under which a producer continues after a
/// restart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionalId(Arc<str>);

/// The epoch of a group, of its target assignment, or of a member. The target follows the epoch of
/// the group, and each member follows that of the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Epoch(pub i32);

impl Epoch {
    /// The epoch of a member that joins.
    pub const JOIN: Self = Self(0);
    /// The epoch of a member that leaves.
    pub const LEAVE: Self = Self(-1);
    /// The epoch of a static member that leaves and will return.
    pub const AWAY: Self = Self(-2);
    /// The epoch of a new group.
    pub(crate) const FIRST: Self = Self(1);

    /// The following epoch. After the highest one it starts again, and members with the old epochs
    /// move on to it as to any other.
    pub(crate) fn next(self) -> Self {
        self.0.checked_add(1).map_or(Self::FIRST, Self)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

macro_rules! text_id {
    ($name:ident) => {
        impl $name {
            /// An id with this text, which is not checked.
            pub fn new(text: &str) -> Self {
                Self(text.into())
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// Whether the text is empty.
            pub fn is_empty(&self) -> bool {
                self.0.is_empty()
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &*self.0)
            }
        }
    };
}

text_id!(GroupId);
text_id!(MemberId);
text_id!(TransactionalId);
