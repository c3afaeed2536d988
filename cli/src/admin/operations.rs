//! Requests under `/cluster`. Any broker can answer them. Responses are JSON, and a rejection lists its reasons.

use klamm_admin_api::cluster::Findings;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::header::AUTHORIZATION;
use ureq::http::{Method, Request, StatusCode};

use super::{Admin, BrokerResponse, receive, refusal, unreachable};
use crate::error::{CliError, FAILED, UNREACHABLE};
use crate::output::printable;

/// The response of a broker.
pub(crate) struct Reply {
    status: StatusCode,
    pub(crate) body: BrokerResponse<Findings>,
}

impl Admin {
    /// Sends a GET request, and returns the response if it is accepted.
    pub(crate) fn query<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<BrokerResponse<T>, CliError> {
        self.operate(Method::GET, path, "")
    }

    /// Sends a request, and returns the response if it is accepted.
    pub(crate) fn operate<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &str,
    ) -> Result<BrokerResponse<T>, CliError> {
        BrokerResponse::from_json(self.send(method, path, body)?.into_result()?)
    }

    /// Sends a request to the first port that answers. Requests are idempotent, so it does no harm
    /// if an earlier port has received it, too.
    pub(crate) fn send(&self, method: Method, path: &str, body: &str) -> Result<Reply, CliError> {
        self.on_first_reachable(|port| {
            let answer = self.client()?.with_any_scheme(port, path, |client, url| {
                let mut request = Request::builder().method(method.clone()).uri(url);
                if let Some(login) = client.properties.authorization(url) {
                    request = request.header(AUTHORIZATION, login);
                }
                match body {
                    "" => client.run(request, ()),
                    _ => client.run(request, body),
                }
            });
            let (status, text) = receive(port, answer)?;
            let json =
                serde_json::from_str(&text).map_err(|_| not_understood(port, status, &text))?;
            match BrokerResponse::<Findings>::from_json(json) {
                Ok(body)
                    if body.json.is_object() && (body.reasons.is_some() || status.is_success()) =>
                {
                    Ok(Reply { status, body })
                }
                _ => Err(refusal(port, &text)),
            }
        })
    }
}

/// The error for a response in plain text.
fn not_understood(port: &str, status: StatusCode, text: &str) -> CliError {
    match status {
        StatusCode::NOT_FOUND => refusal(port, "it is too old for this command: upgrade it"),
        StatusCode::SERVICE_UNAVAILABLE => unreachable(port, text.trim_end()),
        _ => refusal(port, text),
    }
}

impl Reply {
    /// Whether the broker does not know the answer at the moment.
    pub(crate) fn is_transient(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    /// The content if the request was accepted, or else an error with one line for each reason.
    pub(crate) fn into_result(self) -> Result<Value, CliError> {
        if self.status.is_success() {
            return Ok(self.body.json);
        }
        let reasons = self.body.reasons.iter().flatten();
        let lines = reasons.map(|reason| printable(&reason.text));
        let code = if self.is_transient() {
            UNREACHABLE
        } else {
            FAILED
        };
        Err(CliError::rejected(
            code,
            lines.collect::<Vec<_>>().join("\n"),
        ))
    }
}
