//! Recognises clients on the container's host, which cannot resolve the name that the engine has generated for it.

use std::net::{IpAddr, Ipv4Addr};

use super::Image;
use crate::source::read_text;

/// Docker and Podman name a container by this many hexadecimal digits of its id.
const GENERATED_NAME_LENGTH: usize = 12;
/// With Docker Desktop, connections to a published port may come from here instead of from the gateway.
const HOST_OF_DOCKER_DESKTOP: Ipv4Addr = Ipv4Addr::new(192, 168, 65, 1);

/// A container whose host name is generated, and so is known only to the containers beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnnamedContainer {
    generated_name: String,
    gateway: Ipv4Addr,
}

impl UnnamedContainer {
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.generated_name == name
    }

    pub(crate) fn is_its_host(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        client == self.gateway || client == HOST_OF_DOCKER_DESKTOP
    }
}

impl Image<'_> {
    /// `None` if the container was given a host name, or has no network.
    pub(crate) fn unnamed_container(self) -> Option<UnnamedContainer> {
        let name = read_text(&self.root.join("etc/hostname")).ok()?;
        let name = name.trim();
        if name.len() != GENERATED_NAME_LENGTH || !name.bytes().all(|byte| byte.is_ascii_hexdigit())
        {
            return None;
        }
        let routes = read_text(&self.root.join("proc/net/route")).ok()?;
        Some(UnnamedContainer {
            generated_name: name.to_owned(),
            gateway: routes.lines().find_map(default_gateway)?,
        })
    }
}

/// The kernel prints an address as a hexadecimal number in the machine's byte order.
fn default_gateway(route: &str) -> Option<Ipv4Addr> {
    let fields: Vec<_> = route.split_whitespace().collect();
    let [_interface, "00000000", gateway, ..] = fields[..] else {
        return None;
    };
    let number = u32::from_str_radix(gateway, 16).ok()?;
    Some(Ipv4Addr::from(number.to_ne_bytes()))
}
