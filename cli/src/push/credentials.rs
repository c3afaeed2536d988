//! The options of `klamm push create` that are secrets.

use std::path::Path;

use clap::Args;
use serde_json::{Map, Value, json};

use crate::error::CliError;
use crate::files;

#[derive(Debug, Args)]
pub(super) struct Credentials {
    /// A header for each call, such as 'X-Api-Key: KEY', or @FILE with one header per line. The status never shows
    /// its value
    #[arg(long = "header", value_name = "HEADER")]
    headers: Vec<String>,
    /// The OAuth endpoint that issues bearer tokens for the calls (client credentials grant)
    #[arg(long, value_name = "URL", requires_all = ["oauth_client_id", "oauth_client_secret"])]
    oauth_token_url: Option<String>,
    /// The id of the OAuth client
    #[arg(long, value_name = "ID", requires = "oauth_token_url")]
    oauth_client_id: Option<String>,
    /// The secret of the OAuth client, or @FILE
    #[arg(
        long,
        value_name = "SECRET",
        requires = "oauth_token_url",
        allow_hyphen_values = true
    )]
    oauth_client_secret: Option<String>,
    /// The scopes of the tokens, separated by spaces
    #[arg(long, value_name = "SCOPES", requires = "oauth_token_url")]
    oauth_scope: Option<String>,
    /// The audience of the tokens, for providers that ask for one
    #[arg(long, value_name = "AUDIENCE", requires = "oauth_token_url")]
    oauth_audience: Option<String>,
    /// With --replace: remove the headers and the OAuth client, which otherwise stay
    #[arg(long, requires = "replace", conflicts_with_all = ["headers", "oauth_token_url"])]
    no_credentials: bool,
}

impl Credentials {
    /// The request's field `credentials`. It is null if no option is given, which keeps the existing credentials.
    pub(super) fn to_json(&self) -> Result<Value, CliError> {
        if self.headers.is_empty() && self.oauth_token_url.is_none() && !self.no_credentials {
            return Ok(Value::Null);
        }
        let secret = self
            .oauth_client_secret
            .as_deref()
            .map(text_or_file)
            .transpose()?;
        let oauth = secret.map(|secret| {
            json!({
                "token_url": self.oauth_token_url, "client_id": self.oauth_client_id, "client_secret": secret.trim(),
                "scope": self.oauth_scope, "audience": self.oauth_audience,
            })
        });
        Ok(json!({ "headers": self.parse_headers()?, "oauth": oauth }))
    }

    fn parse_headers(&self) -> Result<Map<String, Value>, CliError> {
        let invalid = |why: &str| CliError::Refused {
            what: "--header".to_owned(),
            why: why.to_owned(),
        };
        let mut headers = Map::new();
        for argument in &self.headers {
            let text = text_or_file(argument)?;
            if text.trim().is_empty() || argument.contains(['\r', '\n']) {
                return Err(invalid(
                    "give one line NAME: VALUE, or a file with such lines",
                ));
            }
            for line in text
                .split(['\r', '\n'])
                .filter(|line| !line.trim().is_empty())
            {
                let (name, value) = line
                    .split_once(':')
                    .ok_or_else(|| invalid("write NAME: VALUE"))?;
                if headers
                    .insert(name.trim().to_ascii_lowercase(), value.trim().into())
                    .is_some()
                {
                    return Err(invalid("two headers have the same name"));
                }
            }
        }
        Ok(headers)
    }
}

/// The argument itself, or the contents of `@FILE`. A file is safer for secrets, because other users of the machine
/// can see a command's arguments.
fn text_or_file(argument: &str) -> Result<String, CliError> {
    match argument.strip_prefix('@') {
        Some(path) => files::read_text(Path::new(path)),
        None => Ok(argument.to_owned()),
    }
}
