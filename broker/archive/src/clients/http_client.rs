//! The interface of an HTTP client. The binary passes an implementation in, so that the library
//! does not link one.

use std::pin::Pin;
use std::sync::Arc;

use klamm_data_plane::clock::Clock;
use klamm_lake::CatalogClient;
use klamm_settings::{ArchiveConfig, ClientTls};

/// A `GET` request.
#[derive(Clone, Default)]
pub struct WebRequest {
    /// An `http:` or `https:` URL.
    pub url: String,
    /// `user:password`, which is sent only to the server in the URL.
    pub user_info: Option<String>,
    /// The certificates to trust, and the client's own.
    pub tls: ClientTls,
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebAnswer {
    /// The status code, such as 200.
    pub status: u16,
    /// The whole body.
    pub body: Vec<u8>,
}

/// A pending response, or an error message.
pub type ResponseFuture = Pin<Box<dyn Future<Output = Result<WebAnswer, String>> + Send>>;

/// Sends a request, and follows redirects. Always completes, because there is a timeout.
pub type WebClient = fn(WebRequest) -> ResponseFuture;

/// Creates the client for the catalogues of tables. It keeps its connections, and signs requests to AWS.
pub type CatalogConnector = fn(&ArchiveConfig, Clock) -> Arc<dyn CatalogClient>;
