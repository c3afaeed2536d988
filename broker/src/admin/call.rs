//! What the handler of a route receives and returns.

use std::rc::Rc;

use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::StatusCode;
use hyper::body::Incoming;
use klamm_http::response::{self, Response};
use serde_json::Value;

use super::Subject;
use super::access_check::Client;
use crate::broker::Broker;

/// An authorized request.
pub(super) struct Call<'a> {
    pub(super) subject: &'a Subject,
    pub(super) client: Client,
    /// The part of the path for the route's placeholder; empty if it has none.
    pub(super) name: String,
    pub(super) query: &'a str,
    /// The URL at which the client has reached this port, without a path; `None` if the request was relayed.
    pub(super) origin: Option<String>,
    /// `Right` if the request was relayed, and has not arrived at this port.
    pub(super) body: Body,
}

pub(super) type Body = Either<Incoming, Full<Bytes>>;
pub(super) type Outcome = Result<Response, Failure>;

/// A status, and the line of text that explains it.
pub(super) struct Failure(StatusCode, String);

impl Call<'_> {
    pub(super) async fn read_body(&mut self, bytes_max: usize) -> Result<Bytes, Failure> {
        match Limited::new(&mut self.body, bytes_max).collect().await {
            Ok(body) => Ok(body.to_bytes()),
            Err(_) => Err(malformed("the request body is too long or incomplete")),
        }
    }

    /// Runs `work` on the data plane.
    pub(super) async fn ask<T: Send + 'static, F: Future<Output = T> + 'static>(
        &self,
        work: impl FnOnce(Rc<Broker>) -> F + Send + 'static,
    ) -> Result<T, Failure> {
        self.subject.data_plane.ask(work).await.ok_or_else(|| {
            let reason = "the broker is not serving requests at the moment";
            Failure::new(StatusCode::SERVICE_UNAVAILABLE, reason)
        })
    }
}

impl Failure {
    pub(super) fn new(status: StatusCode, reason: impl ToString) -> Self {
        Self(status, reason.to_string())
    }

    pub(super) fn response(self) -> Response {
        let Self(status, reason) = self;
        let mut response = text(status, reason + "\n");
        if status == StatusCode::UNAUTHORIZED {
            response::ask_for_login(&mut response);
        }
        response
    }
}

pub(super) fn malformed(reason: impl ToString) -> Failure {
    Failure::new(StatusCode::BAD_REQUEST, reason)
}

pub(super) fn text(status: StatusCode, body: impl Into<Bytes>) -> Response {
    response::whole(status, "text/plain; charset=utf-8", body)
}

pub(super) fn json(body: &Value) -> Response {
    response::json(StatusCode::OK, body)
}
