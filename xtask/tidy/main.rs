//! Checks of the project's own rules: each test checks one rule that neither the compiler nor a
//! lint does.
//!
//! Every rule needs a check. A new rule gets a test here, a lint in `Cargo.toml`, or a type that
//! enforces it. `docs/development/style.md` explains the rules and their reasons.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "it reads the source tree and asks cargo about the workspace"
)]

mod apis;
mod commands;
mod dashboard;
mod headers;
mod layers;
mod links;
mod messages;
mod modules;
mod names;
mod tree;
mod words;
mod workspace;
