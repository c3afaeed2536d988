//! Responses: whole ones, and streams.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::StatusCode;
use hyper::body::{Body, Frame};
use hyper::header::{
    ALLOW, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE,
};
use serde_json::Value;
use tokio::sync::mpsc;

/// A response that is whole or a stream.
pub type Response = hyper::Response<Either<Full<Bytes>, Stream>>;

/// The content type of JSON.
pub const JSON: &str = "application/json";

/// A body that is sent while it is written. It is complete only after [`Part::End`]: if its writer
/// just disappears, the client sees a broken connection.
pub struct Stream(mpsc::Receiver<Part>);

/// The next part of a [`Stream`].
pub enum Part {
    /// Bytes of the body.
    Data(Bytes),
    /// The body is complete.
    End,
}

/// The writer of a stream has given up.
#[derive(Debug, thiserror::Error)]
#[error("the response is incomplete")]
pub struct IncompleteStream;

impl Body for Stream {
    type Data = Bytes;
    type Error = IncompleteStream;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, IncompleteStream>>> {
        self.0.poll_recv(context).map(|part| match part {
            Some(Part::Data(bytes)) => Some(Ok(Frame::data(bytes))),
            Some(Part::End) => None,
            None => Some(Err(IncompleteStream)),
        })
    }
}

/// A response whose body is known.
pub fn whole(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    with_body(status, content_type, Either::Left(Full::new(body.into())))
}

/// A response with one line of JSON.
pub fn json(status: StatusCode, body: &Value) -> Response {
    whole(status, JSON, format!("{body}\n"))
}

/// A response with lines of JSON, and the sender of its parts. The sender waits while the client
/// does not read.
pub fn lines() -> (Response, mpsc::Sender<Part>) {
    let (sender, parts) = mpsc::channel(1);
    let body = Either::Right(Stream(parts));
    let mut response = with_body(StatusCode::OK, "application/x-ndjson", body);
    // Otherwise nginx collects the lines until its buffer is full.
    let at_once = HeaderValue::from_static("no");
    response.headers_mut().insert("x-accel-buffering", at_once);
    (response, sender)
}

/// Makes browsers save a response instead of showing it.
pub fn offer_as_file(response: &mut Response, name: &str) {
    let is_plain = |letter: &char| letter.is_ascii_alphanumeric() || "._-".contains(*letter);
    let name: String = name.chars().filter(is_plain).collect();
    let value = HeaderValue::try_from(format!("attachment; filename=\"{name}\""));
    let value = value.expect("only plain characters are left");
    response.headers_mut().insert(CONTENT_DISPOSITION, value);
}

/// Sets the header `Allow` to the methods of a [`NoRoute::Method`](crate::NoRoute::Method).
pub fn allow(response: &mut Response, methods: &str) {
    let methods = HeaderValue::from_str(methods).expect("methods are plain text");
    response.headers_mut().insert(ALLOW, methods);
}

/// Asks the client to repeat its request with name and password.
pub fn ask_for_login(response: &mut Response) {
    let challenge = HeaderValue::from_static("Basic realm=\"klamm\"");
    response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
}

/// Asks the client to repeat its request in two seconds.
pub fn ask_to_retry(response: &mut Response) {
    response.headers_mut().insert(RETRY_AFTER, 2.into());
}

fn with_body(
    status: StatusCode,
    content_type: &'static str,
    body: Either<Full<Bytes>, Stream>,
) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
