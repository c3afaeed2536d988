//! What the handler of a route receives and returns.

use std::rc::Rc;

use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::StatusCode;
use hyper::body::Incoming;
use klamm_http::response::{self, Response};
use serde_json::{Map, Value};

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

    /// Refuses a body with options, for a route that has none there. It might ask for a dry run, or for only a part of the change.
    pub(super) async fn refuse_body(&mut self) -> Result<(), Failure> {
        const BYTES_MAX: usize = 1 << 10;
        let body = self.read_body(BYTES_MAX).await?;
        let fields = serde_json::from_slice::<Map<String, Value>>(&body);
        match body.trim_ascii().is_empty() || fields.is_ok_and(|fields| fields.is_empty()) {
            true => Ok(()),
            false => Err(malformed("this request has no body; nothing was changed")),
        }
    }

    /// Like [`refuse_body`](Self::refuse_body), for the query.
    pub(super) fn refuse_query(&self) -> Result<(), Failure> {
        match self.query.is_empty() {
            true => Ok(()),
            false => Err(malformed(
                "this request has no parameters; nothing was changed",
            )),
        }
    }

    /// The topic of a request whose only option is `?topic=NAME`.
    pub(super) async fn only_topic(&mut self) -> Result<String, Failure> {
        self.refuse_body().await?;
        let topic = self.query.strip_prefix("topic=");
        let topic = topic
            .filter(|topic| !topic.contains('&'))
            .map(str::to_owned);
        topic.ok_or_else(|| malformed("name the topic with ?topic=NAME"))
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
