//! A connection to a broker, whose requests and responses are JSON.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::schema::Schema;

/// A broker that does not respond for so long has a fault.
const LIMIT: Duration = Duration::from_secs(30);
const CLIENT_ID: &str = "compared";

/// The schemas of requests and responses, by the API's name.
pub(crate) struct Schemas(BTreeMap<&'static str, Api>);

struct Api {
    key: i16,
    request: Schema,
    response: Schema,
}

impl Schemas {
    pub(crate) fn load(
        dir: &Path,
        apis: impl Iterator<Item = (i16, &'static str)>,
    ) -> Result<Self, String> {
        let load = |(key, name)| {
            let api = Api {
                key,
                request: Schema::load(dir, &format!("{name}Request"))?,
                response: Schema::load(dir, &format!("{name}Response"))?,
            };
            Ok((name, api))
        };
        Ok(Self(apis.map(load).collect::<Result<_, String>>()?))
    }
}

/// A connection of a client.
pub(crate) struct Connection<'a> {
    schemas: &'a Schemas,
    stream: TcpStream,
    client_id: String,
}

impl<'a> Connection<'a> {
    /// Connects without a login.
    pub(crate) fn open(schemas: &'a Schemas, port: u16, client_id: &str) -> Result<Self, String> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))
            .and_then(|stream| {
                stream.set_nodelay(true)?;
                stream.set_read_timeout(Some(LIMIT))?;
                Ok(stream)
            })
            .map_err(|error| format!("no connection {error}"))?;
        Ok(Self {
            schemas,
            stream,
            client_id: client_id.to_owned(),
        })
    }

    /// Logs in with a password that equals the user's name.
    pub(super) fn login(schemas: &'a Schemas, port: u16, user: &str) -> Result<Self, String> {
        let mut connection = Self::open(schemas, port, CLIENT_ID)?;
        connection.call("SaslHandshake", 1, &json!({"mechanism": "PLAIN"}))?;
        let message = format!("\0{user}\0{user}");
        let message = format!("0x{}", super::schema::hexadecimal(message.as_bytes()));
        let done = connection.call("SaslAuthenticate", 2, &json!({"authBytes": message}))?;
        match done["errorCode"] == 0 {
            true => Ok(connection),
            false => Err(format!("login refused user={user} {done}")),
        }
    }

    /// Sends a request, and returns its response.
    pub(crate) fn call(&mut self, api: &str, version: i16, body: &Value) -> Result<Value, String> {
        self.write(&self.frame(api, version, 0, body)?)?;
        self.receive(api, version, 0)
    }

    /// Encodes a request with its size and header.
    pub(crate) fn frame(
        &self,
        api: &str,
        version: i16,
        correlation_id: u32,
        body: &Value,
    ) -> Result<Vec<u8>, String> {
        let api = &self.schemas.0[api];
        let mut frame = vec![0; 4];
        frame.extend(api.key.to_be_bytes());
        frame.extend(version.to_be_bytes());
        frame.extend(correlation_id.to_be_bytes());
        frame.extend([0, self.client_id.len() as u8]);
        frame.extend(self.client_id.as_bytes());
        if api.request.is_flexible(version) {
            frame.push(0); // no tagged fields
        }
        api.request.write(version, body, &mut frame)?;
        let size = u32::try_from(frame.len() - 4).expect("requests are small");
        frame[..4].copy_from_slice(&size.to_be_bytes());
        Ok(frame)
    }

    /// Sends any number of frames in one write.
    pub(crate) fn write(&mut self, frames: &[u8]) -> Result<(), String> {
        let written = self.stream.write_all(frames);
        written.map_err(|error| format!("the request is not sent {error}"))
    }

    /// Reads the next response, which has to have this correlation id.
    pub(crate) fn receive(
        &mut self,
        api: &str,
        version: i16,
        correlation_id: u32,
    ) -> Result<Value, String> {
        let api = &self.schemas.0[api];
        let response = self.read_frame();
        let response = response.map_err(|error| format!("no response {error}"))?;
        if !response.starts_with(&correlation_id.to_be_bytes()) {
            return Err("the response belongs to another request".to_owned());
        }
        let has_tags = api.response.is_flexible(version) && api.key != API_VERSIONS;
        api.response
            .read(version, &response[if has_tags { 5 } else { 4 }..])
    }

    fn read_frame(&mut self) -> std::io::Result<Vec<u8>> {
        let mut size = [0; 4];
        self.stream.read_exact(&mut size)?;
        let mut response = vec![0; u32::from_be_bytes(size) as usize];
        self.stream.read_exact(&mut response)?;
        Ok(response)
    }
}

/// The API whose response headers never have tagged fields.
const API_VERSIONS: i16 = 18;
