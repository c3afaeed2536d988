//! The listeners of a broker under test: one for client programs, and one for the test runner, which
//! uses neither TLS nor a login.

use klamm_test_support::ports::Ports;

use crate::security::Protocol;

/// The host name in the broker's certificate.
const HOST: &str = "localhost";
const ADDRESS: &str = "127.0.0.1";

/// Two ports, or one if client programs use neither TLS nor a login.
#[derive(Clone, Copy)]
pub(crate) struct Listeners {
    protocol: Protocol,
    clients: u16,
    plaintext: u16,
    /// The advertised port, if a proxy of the client program listens there.
    proxy: Option<u16>,
}

impl Listeners {
    /// Reserves a port for client programs, unless they can use `plaintext`.
    pub(crate) fn add(plaintext: u16, ports: &mut Ports, protocol: Protocol) -> Self {
        let clients = match protocol {
            Protocol::Plaintext => plaintext,
            _ => ports.add(),
        };
        Self {
            protocol,
            clients,
            plaintext,
            proxy: None,
        }
    }

    /// Advertises another port than the one that the broker listens on. Only for plaintext.
    pub(crate) fn behind_proxy(self, ports: &mut Ports) -> Self {
        let proxy = Some(ports.add());
        Self { proxy, ..self }
    }

    pub(crate) fn proxy_address(self) -> Option<String> {
        self.proxy.map(|port| format!("{ADDRESS}:{port}"))
    }

    /// The port for client programs.
    pub(crate) fn clients(self) -> u16 {
        self.clients
    }

    /// The port for the test runner.
    pub(crate) fn plaintext(self) -> u16 {
        self.plaintext
    }

    pub(crate) fn plaintext_address(self) -> String {
        format!("{ADDRESS}:{}", self.plaintext)
    }

    /// The address for client programs.
    pub(crate) fn address(self) -> String {
        match self.protocol {
            Protocol::Plaintext => self.plaintext_address(),
            _ => format!("{HOST}:{}", self.clients),
        }
    }

    /// The value of the setting `listeners`.
    pub(crate) fn bound(self) -> String {
        self.endpoints(&format!("{ADDRESS}:{}", self.clients))
    }

    /// The value of the setting `advertised.listeners`.
    pub(crate) fn advertised(self) -> String {
        match self.proxy_address() {
            Some(proxy) => format!("PLAINTEXT://{proxy}"),
            None => self.endpoints(&self.address()),
        }
    }

    fn endpoints(self, clients: &str) -> String {
        let plaintext = format!("PLAINTEXT://{}", self.plaintext_address());
        match self.protocol {
            Protocol::Plaintext => plaintext,
            protocol => format!("{plaintext},{}://{clients}", protocol.name()),
        }
    }
}
