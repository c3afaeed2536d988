//! Sends requests to the catalogues of tables and to Glue's schema registry. Part of the binary, because the
//! library links neither an HTTP client nor AWS's credentials.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request};
use klamm_archive::GlueSchemas;
use klamm_data_plane::clock::Clock;
use klamm_lake::{CatalogClient, CatalogReply, CatalogRequest, ClientFuture};
use klamm_s3::Signer;
use klamm_settings::{ArchiveConfig, ArchivePlace, ClientTls, process_environment};
use klamm_table::{RegisteredSchema, SchemaId};
use tokio::sync::OnceCell;

use crate::https::{self, HttpClient, with_causes};

/// Timeout for the whole request and response.
const LIMIT: Duration = Duration::from_secs(30);
/// Maximum size of a response. It may contain all metadata of a table.
const BODY_BYTES_MAX: usize = 64 << 20;

struct Client {
    tls: ClientTls,
    /// Without and with TLS.
    clients: [OnceCell<HttpClient>; 2],
    signer: Signer,
}

/// See [`CatalogConnector`](klamm_broker::server::CatalogConnector).
pub(crate) fn connect(config: &ArchiveConfig, clock: Clock) -> Arc<dyn CatalogClient> {
    let (region, keys) = match &config.place {
        Some(ArchivePlace::Bucket(bucket)) => (bucket.region.clone(), bucket.keys.clone()),
        _ => (None, None),
    };
    Arc::new(Client {
        tls: config.catalog_tls.clone(),
        clients: Default::default(),
        signer: Signer::new(config.catalogs.region.clone().or(region), keys, move || {
            clock.wall()
        }),
    })
}

/// Asks Glue for a schema on behalf of a command, which has the environment of the AWS CLI instead of settings.
pub(crate) fn glue_schema(id: SchemaId) -> Result<Option<RegisteredSchema>, String> {
    let environment = process_environment();
    let variable = |wanted: &str| {
        let (_, value) = environment
            .iter()
            .find(|(name, value)| name == wanted && !value.is_empty())?;
        Some(value.clone())
    };
    let endpoint = variable("AWS_ENDPOINT_URL_GLUE").or_else(|| variable("AWS_ENDPOINT_URL"));
    let clock = Clock::start();
    let client = Client {
        tls: ClientTls::default(),
        clients: Default::default(),
        signer: Signer::new(None, None, move || clock.wall()),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let region = client.signer.region().await;
        region.map_err(|_| "--glue needs a region: set AWS_REGION or AWS_PROFILE")?;
        let glue = GlueSchemas::new(Arc::new(client), endpoint);
        glue.schema(id).await.map_err(|error| error.to_string())
    })
}

impl CatalogClient for Client {
    fn send(&self, request: CatalogRequest) -> ClientFuture<'_, CatalogReply> {
        Box::pin(async {
            let reply = tokio::time::timeout(LIMIT, self.exchange(request)).await;
            reply.unwrap_or_else(|_| Err(format!("no answer within {} s", LIMIT.as_secs())))
        })
    }

    fn region(&self) -> ClientFuture<'_, String> {
        Box::pin(async {
            let region = self.signer.region().await;
            region.map_err(|reason| format!("{reason}: set klamm.catalog.region"))
        })
    }
}

impl Client {
    /// Follows no redirects, because requests carry credentials.
    async fn exchange(&self, request: CatalogRequest) -> Result<CatalogReply, String> {
        let method = if request.body.is_some() {
            Method::POST
        } else {
            Method::GET
        };
        let mut builder = Request::builder().method(method).uri(request.url);
        for (name, value) in request.headers {
            builder = builder.header(name, value);
        }
        let mut built = builder
            .body(request.body.unwrap_or_default())
            .map_err(|error| error.to_string())?;
        if let Some(service) = request.signing_name {
            self.region().await?;
            self.signer.sign(&mut built, &service).await?;
        }
        let has_tls = built.uri().scheme_str() == Some("https");
        let client = self.clients[usize::from(has_tls)]
            .get_or_try_init(async || https::client(&self.tls, has_tls));
        let response = client.await?.request(built.map(Full::new)).await;
        let (head, body) = response.map_err(|error| with_causes(&error))?.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
        Ok(CatalogReply {
            status: head.status.as_u16(),
            body: body.map_err(|error| error.to_string())?.to_bytes(),
        })
    }
}
