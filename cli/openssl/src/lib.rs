//! Links OpenSSL for librdkafka. There are no functions here, because no Rust code calls OpenSSL.
//!
//! The build script uses the system's OpenSSL if its headers are installed, and builds it
//! otherwise.
#![no_std]
#![forbid(unsafe_code)]
