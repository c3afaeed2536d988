//! A minimal HTTP client for the admin port.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use crate::support::LIMIT;

/// An HTTP response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

/// Connects to a port of this machine.
pub(crate) fn connect(port: u16) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.set_write_timeout(Some(LIMIT))?;
    Ok(stream)
}

/// Sends a request and returns the response; `None` if there is none.
pub(crate) fn ask(port: u16, method: &str, path: &str, body: &str) -> Option<Answer> {
    ask_over(connect(port).ok()?, (method, path, ""), body)
}

/// Like [`ask`], over a connection that exists. The request is a method, a path, and the value of
/// the `Authorization` header, which is left out if it is empty.
pub(crate) fn ask_over(
    mut stream: impl Read + Write,
    (method, path, authorization): (&str, &str, &str),
    body: &str,
) -> Option<Answer> {
    let length = body.len();
    let authorization = match authorization {
        "" => String::new(),
        value => format!("Authorization: {value}\r\n"),
    };
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n{authorization}\r\n{body}"
    );
    stream.write_all(request.as_bytes()).ok()?;
    read_answer(stream)
}

/// Reads a response until the connection is closed.
pub(crate) fn read_answer(mut stream: impl Read) -> Option<Answer> {
    let mut text = String::new();
    // The broker may reset the connection after it has refused a request.
    let _ = stream.read_to_string(&mut text);
    let (head, body) = text.split_once("\r\n\r\n")?;
    let status = head.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok()?;
    Some(Answer {
        status,
        head: head.to_ascii_lowercase(),
        body: body.to_owned(),
    })
}
