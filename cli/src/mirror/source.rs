//! The address and the login of another cluster, from a client's properties file.
//!
//! The command reads all files itself, and sends only their contents to the brokers. If a broker opened paths for
//! its callers, they could make it send them its own keys.

use std::path::PathBuf;

use clap::Args;
use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};

use crate::connection::{ClientFile, access};
use crate::error::CliError;

/// Options that name a source.
#[derive(Debug, Args)]
#[command(next_help_heading = "The source")]
pub(crate) struct SourceOptions {
    /// Brokers of the other cluster as HOST:PORT, separated by commas [default: bootstrap.servers of
    /// --from-config]
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<String>,
    /// A file of client properties for the other cluster, with the names of Java or librdkafka
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
}

impl SourceOptions {
    /// `None` if no source is named.
    pub(crate) fn read(&self) -> Result<Option<(SourceAccess, SourceSecrets)>, CliError> {
        if self.from.is_none() && self.from_config.is_none() {
            return Ok(None);
        }
        let mut file = ClientFile::read_with_login(self.from_config.as_deref())?;
        file.properties.extend(
            self.from
                .clone()
                .map(|from| ("bootstrap.servers".to_owned(), from)),
        );
        let (access, secrets) = access::convert(&file.properties)?;
        if access.tls {
            file.check_tls()?;
        }
        Ok(Some((access, secrets)))
    }

    pub(crate) fn require(&self) -> Result<(SourceAccess, SourceSecrets), CliError> {
        self.read()?
            .ok_or_else(|| CliError::Usage("name the other cluster with --from".to_owned()))
    }
}
