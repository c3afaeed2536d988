//! The client for which a broker forwards a request.

use std::net::{IpAddr, SocketAddr};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::{ByteReader, Principal};

use super::WireError;

/// Precedes each forwarded request, so that the controller can decide what the client may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedClient {
    /// For whom the client acts.
    pub principal: Principal,
    /// Whether the client has logged in with a delegation token.
    pub by_token: bool,
    /// The client's own address.
    pub address: SocketAddr,
}

const IPV4: u8 = 4;
const IPV6: u8 = 6;

impl ForwardedClient {
    /// A broker that acts for itself.
    pub fn broker() -> Self {
        Self {
            principal: Principal::broker(),
            by_token: false,
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
        }
    }

    /// Writes the client. The request has to follow.
    pub fn put(&self, out: &mut BytesMut) {
        let principal = self.principal.to_string();
        // Not as a text, because a cut name could be that of somebody else.
        out.put_u32(u32::try_from(principal.len()).expect("it has arrived in a request"));
        out.put_slice(principal.as_bytes());
        out.put_u8(u8::from(self.by_token));
        match self.address.ip() {
            IpAddr::V4(address) => {
                out.put_u8(IPV4);
                out.put_slice(&address.octets());
            }
            IpAddr::V6(address) => {
                out.put_u8(IPV6);
                out.put_slice(&address.octets());
            }
        }
        out.put_u16(self.address.port());
    }

    /// Takes the client from the front of `bytes`, which leaves the request.
    pub fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        let principal = bytes.try_split_u32()?;
        let principal = std::str::from_utf8(&principal).map_err(|_| WireError::Text)?;
        let principal = Principal::parse(principal).ok_or(WireError::Text)?;
        let by_token = match bytes.try_get_u8()? {
            0 => false,
            1 => true,
            _ => return Err(WireError::Number("by token")),
        };
        let ip = match bytes.try_get_u8()? {
            IPV4 => IpAddr::from(take_octets::<4>(bytes)?),
            IPV6 => IpAddr::from(take_octets::<16>(bytes)?),
            other => return Err(WireError::Kind(other)),
        };
        let port = bytes.try_get_u16()?;
        Ok(Self {
            principal,
            by_token,
            address: SocketAddr::new(ip, port),
        })
    }
}

fn take_octets<const N: usize>(bytes: &mut Bytes) -> Result<[u8; N], WireError> {
    let mut octets = [0; N];
    let taken = bytes.try_copy_to_slice(&mut octets);
    taken?;
    Ok(octets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_decoded_completely_or_not_at_all() {
        let long = format!("CN={}", "x".repeat(100_000));
        for (name, by_token, address) in [
            ("ANONYMOUS", false, "10.0.0.7:50000"),
            (long.as_str(), true, "[2001:db8::1]:1"),
        ] {
            let client = ForwardedClient {
                principal: Principal::user(name),
                by_token,
                address: address.parse().expect("an address"),
            };
            let mut encoded = BytesMut::new();
            client.put(&mut encoded);
            let head = encoded.len();
            encoded.put_slice(b"request");
            let encoded = encoded.freeze();
            for end in (0..head).rev().take(30).chain([0, 3, 4]) {
                let cut = ForwardedClient::take(&mut encoded.slice(..end));
                assert_eq!(cut, Err(WireError::Truncated), "{end}");
            }
            let mut rest = encoded;
            assert_eq!(ForwardedClient::take(&mut rest), Ok(client));
            assert_eq!(rest, "request");
        }
    }

    #[test]
    fn a_request_without_a_client_is_refused() {
        // ApiVersions, version 3, with a client-id.
        let mut request = Bytes::from_static(&[0, 18, 0, 3, 0, 0, 0, 1, 0, 1, b'c', 0]);
        assert!(ForwardedClient::take(&mut request).is_err());
    }
}
