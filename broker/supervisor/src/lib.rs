//! Supervises the broker's child processes: the one that delivers [`push`] subscriptions, and one for each of the
//! [`replays`]. The metadata says which of them should run, so this crate also makes those changes.
//!
//! Not here: the work of the processes, which is in `klamm-push-worker` and `klamm-cli`.
#![forbid(unsafe_code)]

mod jobs;
pub mod push;
pub mod replays;
