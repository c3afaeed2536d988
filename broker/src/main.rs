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
    // The kernel clears a huge page as a whole, which stops the data plane whenever the allocator
    // touches a new one, and a broker that needs 50 MiB would take 125. An error means that the
    // kernel has no huge pages.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    klamm_cli::use_builtin_name_services();
    Cli::from_arguments().run()
}
