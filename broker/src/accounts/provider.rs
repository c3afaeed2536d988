//! The public keys of an identity provider (`sasl.oauthbearer.jwks.endpoint.url`).
//!
//! Old keys stay in use while the provider cannot be reached.

use std::cell::{Cell, RefCell};
use std::io::Read;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_archive::http_client::{WebClient, WebRequest};
use klamm_data_plane::clock::Clock;
use klamm_data_plane::tasks::{self, AbortOnDrop};
use klamm_identity::oauth::{Jwks, JwksRefresh, UnknownKeyFetch};
use klamm_settings::IdentityProvider;
use tokio::runtime::Handle;
use tokio::sync::Notify;

/// One identity provider, with its last known keys.
pub(super) struct Provider {
    config: IdentityProvider,
    clock: Clock,
    refresh: RefCell<JwksRefresh>,
    /// Notified when a fetch has ended.
    fetched: Notify,
    /// Whether the last fetch has failed.
    is_unreachable: Cell<bool>,
    http_client: WebClient,
    runtime: Handle,
}

/// Maximum size of a file with keys.
const FILE_BYTES_MAX: u64 = 1 << 20;

impl Provider {
    pub(super) fn new(
        config: &IdentityProvider,
        clock: Clock,
        http_client: WebClient,
        runtime: Handle,
    ) -> Self {
        Self {
            config: config.clone(),
            is_unreachable: Cell::new(false),
            clock,
            refresh: RefCell::new(JwksRefresh::new(config.refresh_interval)),
            fetched: Notify::new(),
            http_client,
            runtime,
        }
    }

    /// The known keys. Fetches them again in the background if they are old.
    pub(super) fn keys(self: &Rc<Self>) -> Arc<Jwks> {
        if self.refresh.borrow_mut().start_regular(self.clock.now()) {
            let provider = self.clone();
            tasks::spawn(async move { provider.fetch().await });
        }
        self.refresh.borrow().keys().clone()
    }

    /// Fetches the keys because a token has an unknown one, unless that happened a moment ago.
    pub(super) async fn fetch_unknown_key(self: &Rc<Self>) {
        let start = self
            .refresh
            .borrow_mut()
            .start_for_unknown_key(self.clock.now());
        match start {
            UnknownKeyFetch::Start => {
                // Others wait for this fetch, so it continues if the client disconnects.
                let provider = self.clone();
                let fetching = tasks::spawn(async move { provider.fetch().await });
                fetching.await.ok();
            }
            UnknownKeyFetch::Wait => self.fetched.notified().await,
            UnknownKeyFetch::TooSoon => {}
        }
    }

    /// Whether the provider may have keys that are not known here.
    pub(super) fn is_unreachable(&self) -> bool {
        self.is_unreachable.get()
    }

    async fn fetch(&self) {
        let end = self.clock.now() + self.config.retry_time;
        let mut pause = self.config.retry_pause.max(Duration::from_millis(1));
        let keys = loop {
            match self.download().await {
                Err(_) if self.clock.now() + pause < end => tokio::time::sleep(pause).await,
                result => break result,
            }
            pause *= 2;
        };
        if let Err(error) = &keys {
            tracing::warn!(%error, url = self.config.keys_url, "cannot fetch the keys of the identity provider");
        }
        self.is_unreachable.set(keys.is_err());
        self.refresh
            .borrow_mut()
            .finish(keys.ok(), self.clock.now());
        self.fetched.notify_waiters();
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "no simulation has an identity provider"
    )]
    async fn download(&self) -> Result<Jwks, String> {
        let document = match self.config.keys_url.strip_prefix("file:") {
            Some(path) => {
                // `file:/path`, or `file:///path` with an empty host.
                let path = path.strip_prefix("//").unwrap_or(path).to_owned();
                let reading = self.runtime.spawn_blocking(move || read(&path));
                AbortOnDrop(reading)
                    .ended()
                    .await
                    .map_err(|error| error.to_string())?
            }
            None => {
                let asking = tasks::run_on(
                    &self.runtime,
                    (self.http_client)(WebRequest {
                        url: self.config.keys_url.clone(),
                        user_info: None,
                        tls: self.config.tls.clone(),
                    }),
                );
                let answer = asking.await?;
                if answer.status != 200 {
                    return Err(format!("the answer has status {}", answer.status));
                }
                answer.body
            }
        };
        Jwks::parse(&document).map_err(|error| error.to_string())
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the file belongs to the identity provider; it is not data"
)]
fn read(path: &str) -> std::io::Result<Vec<u8>> {
    let mut document = Vec::new();
    let file = std::fs::File::open(path)?;
    file.take(FILE_BYTES_MAX).read_to_end(&mut document)?;
    Ok(document)
}
