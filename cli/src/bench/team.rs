//! Creates one load with several processes: on other hosts, in containers, or on this machine.
//!
//! One process is the [leader](mod@lead): it starts the others, assigns their shares, tells them
//! when to begin and end, and merges their results. Each of the others runs a [part](mod@part).
//! They exchange lines of JSON ([`protocol`]) through the parts' standard streams, even across ssh
//! or containers ([`launch`], [`links`]). No ports are opened and no files copied, and a part ends
//! when its input does.
//!
//! - Options of the load never appear on a command line. There, a shell could interpret them (a
//!   topic name), and other users could read them (a password).
//! - The leader does not need to reach the cluster: the first part creates and deletes the topic.
//! - Messages are due at the same time in all parts. Differences between their clocks are
//!   [measured](clocks), corrected, and reported.

mod clocks;
pub(super) mod fields;
mod launch;
mod lead;
mod links;
mod part;
mod protocol;

pub(super) use self::launch::Parts;
pub(super) use self::lead::lead;
pub(super) use self::part::part;
