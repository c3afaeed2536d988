//! Child processes, and the binary under test.

use std::path::PathBuf;

pub(crate) use crate::support::process::{Process, command};

/// Path of the `klamm` binary to test.
pub(crate) fn binary() -> PathBuf {
    let chosen = std::env::var_os("KLAMM_BINARY");
    chosen.map_or_else(|| env!("CARGO_BIN_EXE_klamm").into(), PathBuf::from)
}
