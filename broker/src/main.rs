//! The `klamm` binary: the command line, and an exit code.
#![deny(unsafe_code)]

mod allocator;
mod bucket;
mod catalog_client;
mod cli;
mod first_process;
mod https;
mod tokens;

use std::process::ExitCode;

use crate::cli::Cli;

fn main() -> ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    klamm_cli::use_builtin_name_services();
    Cli::from_arguments().run()
}
