//! An S3 server for a test, and the settings for it.

use std::net::SocketAddr;

use klamm_s3::{S3Keys, S3Settings};
use tempfile::TempDir;

use klamm_test_support::s3_server::{ACCESS_KEY, BUCKET, S3Server, SECRET_KEY};

/// A running server with one empty bucket. Dropping it removes all its objects.
pub(crate) struct Gateway {
    server: S3Server,
    pub(crate) address: SocketAddr,
    _directory: TempDir,
}

impl Gateway {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    pub(crate) fn start_with(arguments: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let server = S3Server::start(directory.path(), arguments);
        Self {
            address: server.address,
            server,
            _directory: directory,
        }
    }

    pub(crate) fn settings(&self) -> S3Settings {
        settings(self.address)
    }

    /// Stops the server, so that nothing listens on its port.
    pub(crate) fn kill(&mut self) {
        self.server.kill();
    }
}

/// Settings for the server's bucket, with full permissions.
pub(crate) fn settings(address: SocketAddr) -> S3Settings {
    S3Settings {
        endpoint: Some(format!("http://{address}")),
        keys: Some(S3Keys {
            access_key_id: ACCESS_KEY.to_owned(),
            secret_access_key: SECRET_KEY.to_owned(),
        }),
        ..S3Settings::new(BUCKET)
    }
}
