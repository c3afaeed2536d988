//! The interface through which the data plane reaches the relay's object store.

use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;
use klamm_model::TopicId;
use klamm_relay::{Frames, ObjectNumber, Pointer, SectionPlace};

/// The result of a request. An error is only shown to the operator: the reaction is always the same.
pub type StoreFuture<T> = Pin<Box<dyn Future<Output = Result<T, String>>>>;

/// Keeps encrypted sections for a moment. Encryption and requests run on other threads.
pub trait RelayStore {
    /// Called once, when the first partition on this broker uses the relay.
    fn start(self: Rc<Self>);

    /// Encrypts each section with a new key, and writes them as one object of this process.
    fn write(
        self: Rc<Self>,
        object: ObjectNumber,
        sections: Vec<Frames>,
    ) -> StoreFuture<Vec<SectionPlace>>;

    /// Reads and decrypts a section. `writer` identifies the process that has written the object.
    fn read(self: Rc<Self>, writer: TopicId, pointer: Pointer) -> StoreFuture<Bytes>;

    /// Deletes an object of this process in the background.
    fn delete(self: Rc<Self>, object: ObjectNumber);
}
