//! A catalogue with Iceberg's REST API. It checks the conditions of a commit, and writes the metadata
//! itself. Source: "Apache Iceberg REST Catalog API".

use std::sync::Arc;

use klamm_model::TopicId;
use klamm_tiering::{RestLogin, RestSettings};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::{
    CatalogClient, CatalogEntry, CatalogRequest, CommittedMetadata, Lookup, Pointer, SwapToken,
    TOPIC_PROPERTY, excerpt,
};
use crate::error::LakeError;
use crate::files::Files;
use crate::format::metadata::{Document, Metadata};

/// One namespace.
pub struct Rest {
    client: Arc<dyn CatalogClient>,
    settings: RestSettings,
    /// Levels are separated by dots.
    pub(super) namespace: String,
    /// The URL of the namespace. It is cached, because its prefix has to be requested from the catalogue.
    url: Mutex<Option<String>>,
    /// The last token from OAuth. It is used until the catalogue refuses it.
    token: Mutex<Option<String>>,
}

/// A response.
struct Reply {
    status: u16,
    json: Value,
    /// The status and the message, for error texts.
    reason: String,
}

impl Rest {
    /// Sends no request yet.
    pub fn new(client: Arc<dyn CatalogClient>, settings: RestSettings, namespace: &str) -> Self {
        Self {
            client,
            settings,
            namespace: namespace.to_owned(),
            url: Mutex::default(),
            token: Mutex::default(),
        }
    }

    pub(super) async fn find(
        &self,
        files: &Files,
        name: String,
    ) -> Result<Lookup<CatalogEntry>, LakeError> {
        let mut reply = self
            .call(format!("{}/tables/{name}", self.url().await?), None)
            .await?;
        match reply.status {
            200 => {}
            // A proxy may answer 404 while the catalogue is away, but not with this body.
            404 if reply.json["error"].is_object() => return Ok(Lookup::Nothing),
            _ => return Err(self.failure(reply)),
        }
        // Ownership is checked before the metadata is parsed, because a foreign table may have any format.
        let document = take_document(&mut reply.json).unwrap_or_default();
        let location = document.location();
        let data_folder = format!("{}/data", location.trim_end_matches('/'));
        if !files.folder.contains(&data_folder) {
            return match document.property(TOPIC_PROPERTY).map(TopicId::parse) {
                Some(id) if id == Some(files.folder.topic_id) => {
                    Err(LakeError::OutsideArchive(location.to_owned()))
                }
                Some(_) => Ok(Lookup::OfOtherTopic),
                None => Ok(Lookup::Foreign),
            };
        }
        let location = metadata_location(&reply.json)?;
        let metadata = Metadata::parse(document)?;
        Ok(Lookup::Own(CatalogEntry {
            pointer: Pointer {
                name,
                location,
                token: SwapToken::Rest,
            },
            metadata: Some(metadata),
        }))
    }

    pub(super) async fn register(&self, name: &str, location: &str) -> Result<(), LakeError> {
        let body = json!({"name": name, "metadata-location": location});
        let reply = self
            .call(format!("{}/register", self.url().await?), Some(body))
            .await?;
        match reply.status {
            200 | 409 => Ok(()),
            _ => Err(self.failure(reply)),
        }
    }

    pub(super) async fn commit(
        &self,
        name: &str,
        mut request: Value,
    ) -> Result<Option<CommittedMetadata>, LakeError> {
        let levels: Vec<_> = self.namespace.split('.').collect();
        request["identifier"] = json!({"namespace": levels, "name": name});
        let mut reply = self
            .call(
                format!("{}/tables/{name}", self.url().await?),
                Some(request),
            )
            .await?;
        match reply.status {
            200 => {
                let location = metadata_location(&reply.json)?;
                let document = take_document(&mut reply.json).ok_or_else(missing_metadata)?;
                let metadata = Metadata::parse(document)?;
                Ok(Some(CommittedMetadata { location, metadata }))
            }
            404 | 409 => Ok(None),
            _ => Err(self.failure(reply)),
        }
    }

    async fn url(&self) -> Result<String, LakeError> {
        if let Some(url) = self.url.lock().clone() {
            return Ok(url);
        }
        let uri = &self.settings.uri;
        let query = self
            .settings
            .warehouse
            .as_ref()
            .map(|name| format!("?warehouse={}", percent_encode(name)));
        let reply = self
            .call(
                format!("{uri}/v1/config{}", query.unwrap_or_default()),
                None,
            )
            .await?;
        if reply.status != 200 || !reply.json.is_object() {
            return Err(match reply.status {
                200 | 400 | 404 => refused(
                    "check klamm.catalog.rest.uri and klamm.catalog.rest.warehouse",
                    reply,
                ),
                _ => self.failure(reply),
            });
        }
        let config_value = |name| {
            reply.json["overrides"][name]
                .as_str()
                .or(reply.json["defaults"][name].as_str())
        };
        let prefix = config_value("prefix")
            .map(|prefix| format!("{prefix}/"))
            .unwrap_or_default();
        let levels: Vec<_> = self.namespace.split('.').map(percent_encode).collect();
        let namespace = levels.join(config_value("namespace-separator").unwrap_or("%1F"));
        let url = format!("{uri}/v1/{prefix}namespaces/{namespace}");
        Ok(self.url.lock().insert(url).clone())
    }

    /// Sends a request, and again with a new token if the last one has expired.
    async fn call(&self, url: String, body: Option<Value>) -> Result<Reply, LakeError> {
        let body = body.map(|body| bytes::Bytes::from(body.to_string()));
        let mut may_retry = self.token.lock().is_some();
        loop {
            let mut headers = vec![("content-type", "application/json".to_owned())];
            headers.extend(
                self.token()
                    .await?
                    .map(|token| ("authorization", format!("Bearer {token}"))),
            );
            let request = CatalogRequest {
                url: url.clone(),
                headers,
                body: body.clone(),
                signing_name: match &self.settings.login {
                    RestLogin::SigV4(name) => Some(name.clone()),
                    _ => None,
                },
            };
            let reply = self.send(request).await?;
            if !matches!(reply.status, 401 | 419) || !std::mem::take(&mut may_retry) {
                return Ok(reply);
            }
            self.token.lock().take();
        }
    }

    /// The bearer token for the next request; `None` if the login does not use one.
    async fn token(&self) -> Result<Option<String>, LakeError> {
        match &self.settings.login {
            RestLogin::None | RestLogin::SigV4(_) => Ok(None),
            RestLogin::Token(token) => Ok(Some(token.clone())),
            RestLogin::OAuth {
                server,
                client_id,
                secret,
                scope,
            } => {
                if let Some(token) = self.token.lock().clone() {
                    return Ok(Some(token));
                }
                let fields = [
                    ("client_id", client_id),
                    ("client_secret", secret),
                    ("scope", scope),
                ];
                let form = form_urlencoded::Serializer::new(String::new())
                    .append_pair("grant_type", "client_credentials")
                    .extend_pairs(fields.iter().filter(|(_, value)| !value.is_empty()))
                    .finish();
                self.request_token(server, form).await.map(Some)
            }
        }
    }

    /// Requests a token from an OAuth server, and caches it.
    async fn request_token(&self, server: &str, form: String) -> Result<String, LakeError> {
        let request = CatalogRequest {
            url: server.to_owned(),
            headers: vec![(
                "content-type",
                "application/x-www-form-urlencoded".to_owned(),
            )],
            body: Some(form.into()),
            signing_name: None,
        };
        let reply = self.send(request).await?;
        // The text of the response might repeat the secret.
        let reason = format!(
            "{} {}",
            reply.status,
            excerpt(reply.json["error"].as_str().unwrap_or_default())
        );
        match reply.json["access_token"].as_str() {
            Some(token) => Ok(self.token.lock().insert(token.to_owned()).clone()),
            None if reply.status >= 500 => Err(LakeError::Unavailable(reason)),
            None => Err(refused(
                "check klamm.catalog.rest.credential and its scope",
                Reply { reason, ..reply },
            )),
        }
    }

    async fn send(&self, request: CatalogRequest) -> Result<Reply, LakeError> {
        let reply = self
            .client
            .send(request)
            .await
            .map_err(LakeError::Unavailable)?;
        let json: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
        let message = match json["error"]["message"].as_str() {
            Some(message) => excerpt(message),
            None if reply.status == 200 => String::new(),
            None => excerpt(&String::from_utf8_lossy(&reply.body)),
        };
        Ok(Reply {
            status: reply.status,
            reason: format!("{} {message}", reply.status),
            json,
        })
    }

    fn failure(&self, reply: Reply) -> LakeError {
        let namespace = &self.namespace;
        match reply.status {
            408 | 429 | 500.. => LakeError::Unavailable(reply.reason),
            401 | 419 => refused(
                "check the login in the settings klamm.catalog.rest.*",
                reply,
            ),
            403 => refused(
                &format!("allow the brokers to register, read and change tables in {namespace}"),
                reply,
            ),
            404 => refused(
                &format!("create the namespace {namespace}, or correct klamm.table.catalog"),
                reply,
            ),
            _ => refused(
                "it must be able to register tables, and to read and write the archive",
                reply,
            ),
        }
    }
}

fn refused(remedy: &str, reply: Reply) -> LakeError {
    LakeError::Refused {
        remedy: remedy.to_owned(),
        reason: reply.reason,
    }
}

fn take_document(reply: &mut Value) -> Option<Document> {
    reply
        .get_mut("metadata")
        .map(Value::take)
        .map(Document::new)
}

fn metadata_location(reply: &Value) -> Result<String, LakeError> {
    let location = reply["metadata-location"].as_str();
    location.map(str::to_owned).ok_or_else(missing_metadata)
}

fn missing_metadata() -> LakeError {
    LakeError::Unavailable("a response has no metadata".to_owned())
}

fn percent_encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}
