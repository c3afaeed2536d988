//! The ids of groups, members and transactional producers.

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
