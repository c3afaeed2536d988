//! Lends connections to the command line, which has no asynchronous runtime.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use klamm_protocol::ApiKey;
use klamm_protocol::foreign::BlockingConnection;
use tokio::runtime::{Builder, Runtime};

use crate::connection::Dialer;
use crate::{Connection, Environment, TokenIssuer};

struct ConnectionWithRuntime {
    connection: Connection,
    runtime: Runtime,
}

/// Connects to the broker at `HOST:PORT`, and logs in. The error says why that has failed.
pub fn connect_blocking(
    access: &SourceAccess,
    secrets: &SourceSecrets,
    address: &str,
    issuer: TokenIssuer,
) -> Result<Box<dyn BlockingConnection>, String> {
    let environment = Environment {
        issuer,
        allows_aws_role: false,
    };
    let dialer = Dialer::new(access, secrets, None, environment)?;
    let runtime = Builder::new_current_thread()
        .enable_time()
        .build()
        .map_err(|error| error.to_string())?;
    let connection = runtime
        .block_on(dialer.connect(&address.parse()?))
        .map_err(|error| error.to_string())?;
    Ok(Box::new(ConnectionWithRuntime {
        connection,
        runtime,
    }))
}

impl BlockingConnection for ConnectionWithRuntime {
    fn versions(&self, api: ApiKey) -> Option<RangeInclusive<i16>> {
        self.connection.versions(api)
    }

    fn exchange(&mut self, frame: Bytes, timeout: Duration) -> Result<Bytes, String> {
        let exchange = self.connection.exchange(frame, timeout, Ok);
        self.runtime
            .block_on(exchange)
            .map_err(|error| error.to_string())
    }
}
