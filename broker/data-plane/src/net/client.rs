//! Information that the client of a connection has sent about itself.

use std::cell::RefCell;

use crate::telemetry::ClientInstance;

/// A client's description of itself.
#[derive(Debug, Default)]
pub struct ClientInfo {
    /// Name and version of the client library from ApiVersions (KIP-511); empty if unknown.
    software: RefCell<(String, String)>,
    /// The client's instance id and subscription for metrics, if it sends any.
    instance: RefCell<Option<Box<ClientInstance>>>,
}

impl ClientInfo {
    pub fn software(&self) -> (String, String) {
        self.software.borrow().clone()
    }

    pub fn is_software(&self, name: &str) -> bool {
        self.software.borrow().0 == name
    }

    pub fn set_software(&self, name: &str, version: &str) {
        let software = (name.to_owned(), version.to_owned());
        self.software.replace(software);
    }

    pub fn take_instance(&self) -> Option<ClientInstance> {
        self.instance.take().map(|instance| *instance)
    }

    pub fn set_instance(&self, instance: ClientInstance) {
        self.instance.replace(Some(Box::new(instance)));
    }
}
