//! Adds the credentials of a subscription to its calls, and keeps them out of its status and dead letters.

use std::sync::Arc;

use bytes::Bytes;
use hyper::header::AUTHORIZATION;
use hyper::{HeaderMap, Request, StatusCode};
use klamm_push::{Credentials, MASK, secrets_in};
use percent_encoding::percent_decode_str;

use super::client::HttpClient;
use super::oauth::Tokens;
use crate::host::{Exchange, RequestError};

/// Shorter words, such as `Bearer`, are not masked in responses.
const SECRET_BYTES_MIN: usize = 7;

pub(super) struct Login {
    headers: HeaderMap,
    tokens: Option<Arc<Tokens>>,
    secrets: Vec<String>,
}

impl Login {
    pub(super) fn new(credentials: &Credentials, destination: &str) -> Result<Self, String> {
        let headers = credentials
            .headers
            .iter()
            .map(|(name, value)| Some((name.parse().ok()?, value.parse().ok()?)));
        let in_headers = credentials
            .headers
            .values()
            .flat_map(|value| value.split([' ', '=', ';', ',', '"']));
        let secrets = in_headers
            .chain(secrets_in(destination))
            .filter(|word| word.len() >= SECRET_BYTES_MIN);
        Ok(Self {
            headers: headers
                .collect::<Option<_>>()
                .ok_or("a header of the subscription is invalid")?,
            tokens: credentials.oauth.clone().map(Tokens::new).map(Arc::new),
            secrets: secrets.map(str::to_owned).collect(),
        })
    }

    pub(super) async fn post(
        &self,
        client: &HttpClient,
        mut request: Request<Bytes>,
    ) -> Result<Exchange, RequestError> {
        request.headers_mut().extend(self.headers.clone());
        let Some(tokens) = &self.tokens else {
            return Ok(Exchange {
                response: client.post(request).await?,
                token: None,
            });
        };
        let mut token = tokens
            .current(client)
            .await
            .map_err(RequestError::NotSent)?;
        request.headers_mut().insert(AUTHORIZATION, token.clone());
        let mut response = client.post(request.clone()).await?;
        if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status()) {
            // The token may have been revoked. Repeat the request here, so that this costs the records no attempt.
            let renewed = tokens
                .after_refusal(client, &token, response.status())
                .await
                .map_err(RequestError::NotSent)?;
            if renewed != token {
                request.headers_mut().insert(AUTHORIZATION, renewed.clone());
                response = client.post(request).await?;
                token = renewed;
            }
        }
        Ok(Exchange {
            response,
            token: Some(token),
        })
    }

    /// The body of a response without the secrets of its request. Services quote a key that they refuse.
    pub(super) fn masked_body(&self, exchange: &Exchange) -> String {
        let token = exchange
            .token
            .as_ref()
            .and_then(|header| header.to_str().ok()?.strip_prefix("Bearer "));
        let body = String::from_utf8_lossy(exchange.response.body()).into_owned();
        self.secrets
            .iter()
            .map(String::as_str)
            .chain(token)
            .fold(body, masked)
    }
}

/// Masks a secret in a text. A service may have decoded the secret or escaped its punctuation, so its runs of
/// letters and digits are masked too: they are the same in every spelling.
fn masked(text: String, secret: &str) -> String {
    const RUN_BYTES_MIN: usize = 4;
    let decoded = percent_decode_str(secret).decode_utf8_lossy();
    let runs = decoded
        .split(|character: char| !character.is_alphanumeric())
        .filter(|run| run.len() >= RUN_BYTES_MIN);
    [secret, &decoded]
        .into_iter()
        .chain(runs)
        .fold(text, |text, part| text.replace(part, MASK))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_masked_in_other_spellings() {
        for (quoted, expected) in [
            ("Abc1/Def2+Ghi3", "***"),
            (r"Abc1\/Def2\u002BGhi3", r"***\/***\u002B***"),
        ] {
            assert_eq!(masked(quoted.to_owned(), "Abc1%2FDef2%2BGhi3"), expected);
        }
    }
}
