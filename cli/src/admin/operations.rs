//! Requests under `/cluster`. Any broker answers them, in JSON, and with reasons if it rejects them.

use serde_json::Value;
use ureq::http::header::AUTHORIZATION;
use ureq::http::{Method, Request, StatusCode};

use super::client::url;
use super::{Admin, receive, refusal};
use crate::error::{CliError, FAILED, UNREACHABLE};
use crate::output::printable;

/// The response of a broker.
pub(crate) struct Reply {
    status: StatusCode,
    pub(crate) body: Value,
}

impl Admin {
    /// Asks a question, and returns the answer.
    pub(crate) fn query(&self, path: &str) -> Result<Value, CliError> {
        self.operate(Method::GET, path, "")
    }

    /// Sends a request, and returns the response if it is accepted.
    pub(crate) fn operate(
        &self,
        method: Method,
        path: &str,
        body: &str,
    ) -> Result<Value, CliError> {
        self.send(method, path, body)?.accepted()
    }

    /// Sends a request to the first port that answers. Requests are idempotent, so it does no harm
    /// if an earlier port has received it, too.
    pub(crate) fn send(&self, method: Method, path: &str, body: &str) -> Result<Reply, CliError> {
        self.first(|port| {
            let (client, url) = (self.client()?, url(port, path));
            let mut request = Request::builder().method(method.clone()).uri(&url);
            if let Some(login) = client.properties.authorization(&url) {
                request = request.header(AUTHORIZATION, login);
            }
            let answer = match body {
                "" => request.body(()).map(|request| client.agent.run(request)),
                _ => request.body(body).map(|request| client.agent.run(request)),
            };
            let (status, text) = receive(port, answer.unwrap_or_else(|error| Err(error.into())))?;
            match serde_json::from_str::<Value>(&text) {
                Ok(body)
                    if body["reasons"].is_array() || body.is_object() && status.is_success() =>
                {
                    Ok(Reply { status, body })
                }
                Ok(_) => Err(refusal(port, &text)),
                _ => Err(not_understood(port, status, &text)),
            }
        })
    }
}

/// The error for a response in plain text.
fn not_understood(port: &str, status: StatusCode, text: &str) -> CliError {
    match status {
        StatusCode::NOT_FOUND => refusal(port, "it is too old for this command: upgrade it"),
        StatusCode::SERVICE_UNAVAILABLE => CliError::Unreachable {
            bootstrap: format!("the admin port {port}"),
            why: text.trim_end().to_owned(),
        },
        _ => refusal(port, text),
    }
}

impl Reply {
    /// Whether the broker does not know the answer at the moment.
    pub(crate) fn is_transient(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    /// The content if the request was accepted, or else an error with one line for each reason.
    pub(crate) fn accepted(self) -> Result<Value, CliError> {
        if self.status.is_success() {
            return Ok(self.body);
        }
        let reasons = self.body["reasons"].as_array().into_iter().flatten();
        let lines = reasons.filter_map(|reason| reason["text"].as_str().map(printable));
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
