//! The settings of the catalogues in which tables are registered.

use std::fmt;

/// How to reach the catalogues. Each topic chooses one with `klamm.table.catalog`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogSettings {
    /// The region of Glue and of signed requests; `None` for that of the bucket or the machine.
    pub region: Option<String>,
    /// The URL of Glue; `None` for AWS's.
    pub glue_endpoint: Option<String>,
    /// `None` if there is no REST catalogue.
    pub rest: Option<RestSettings>,
}

/// A catalogue with Iceberg's REST API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestSettings {
    /// The URL before `/v1`, without a slash at the end.
    pub uri: String,
    /// The warehouse, for catalogues that have several.
    pub warehouse: Option<String>,
    /// How the brokers log in.
    pub login: RestLogin,
}

/// A way to log in to a REST catalogue. Secrets are never printed.
#[derive(Clone, PartialEq, Eq)]
pub enum RestLogin {
    /// No login.
    None,
    /// A bearer token.
    Token(String),
    /// OAuth 2's client credentials.
    OAuth {
        /// The URL that issues tokens.
        server: String,
        /// The client's id; may be empty.
        client_id: String,
        /// The client's secret.
        secret: String,
        /// The scope to ask for.
        scope: String,
    },
    /// AWS's signatures for the service with this name.
    SigV4(String),
}

impl fmt::Debug for RestLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "None",
            Self::Token(_) => "Token",
            Self::OAuth { .. } => "OAuth",
            Self::SigV4(_) => "SigV4",
        })
    }
}
