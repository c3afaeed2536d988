//! Identifies the other end of a connection: keys and certificates, logins, and the principals they stand for. The
//! crate is pure: time, random numbers and files are passed in.
#![forbid(unsafe_code)]

pub mod authority;
pub mod certificate;
pub mod cluster;
mod gs2;
pub mod http;
pub mod initial_users;
pub mod jaas;
pub mod keystore;
pub mod mapping;
pub mod oauth;
pub mod plain;
pub mod providers;
pub mod refusal;
pub mod sasl;
pub mod scram;
pub mod secret;
mod signature_methods;
pub mod sigv4;
pub mod stores;
pub mod tls;
pub mod token;
