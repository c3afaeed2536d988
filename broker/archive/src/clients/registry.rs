//! Client of the schema registry that values refer to. It uses Confluent's API: `GET
//! /schemas/ids/{id}` and `/schemas/guids/{guid}`. Ids in the format of AWS Glue go to [`GlueSchemas`].
//!
//! If the registry is unavailable or refuses a request, the tables that need it wait. Records only
//! become errors if the registry says that it does not know a schema. Answers are cached for a
//! limited time, because a schema can be registered late, and a registry can be replaced.
//!
//! Each *context* of a registry counts its own ids. The subject in a request tells the registry in
//! which context to look, and the references of a schema are in the context of its subject.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use klamm_model::Instant;
use klamm_settings::RegistryConfig;
use klamm_table::{Reference, RegisteredSchema, Relation, SchemaId, SchemaKind};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::runtime::Handle;

use super::glue::{GlueError, GlueSchemas};
use super::http_client::{WebAnswer, WebClient, WebRequest};

/// How long a schema is cached.
const SCHEMA_CACHE_TIME: Duration = Duration::from_secs(60 * 60);

/// How long the answer that an id is unknown is cached.
const UNKNOWN_ID_CACHE_TIME: Duration = Duration::from_secs(30);

/// Limit for nested references.
const DEPTH_MAX: usize = 32;

/// Why a schema could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    #[error(
        "values refer to schemas, but none are registered here, and klamm.schema.registry.url is not set"
    )]
    None,
    #[error("the schema registry does not answer: {0}")]
    Unavailable(String),
    #[error("the schema registry answers with {status}: {text}")]
    Refused { status: u16, text: String },
    #[error("the schema registry did not return a valid schema: {0}")]
    Malformed(&'static str),
    #[error(
        "schema {id} belongs to the subject {found}, and {wanted} does not exist: if the records have this schema, register it \
        under {wanted} too; if their ids are from another registry, set klamm.schema.registry.url"
    )]
    Unrelated {
        id: SchemaId,
        found: String,
        wanted: String,
    },
    #[error(transparent)]
    Glue(#[from] GlueError),
}

/// The broker's own registry, which is used unless `klamm.schema.registry.url` is set.
pub trait BuiltInRegistry: Send + Sync {
    /// Whether it has its topic. Until then tables wait, since the URL of another registry may have been forgotten.
    fn is_in_use(&self) -> bool;

    /// Like [`Registry::schema`]. The error says why the registry is unavailable.
    fn schema(&self, subject: &str, id: SchemaId) -> SchemaFuture<'_>;
}

type SchemaFuture<'a> =
    Pin<Box<dyn Future<Output = Result<Option<RegisteredSchema>, String>> + Send + 'a>>;

/// The client, with its cached answers.
pub struct Registry {
    config: Option<RegistryConfig>,
    built_in: OnceLock<Box<dyn BuiltInRegistry>>,
    /// `None` unless `klamm.schema.glue.enable` is set.
    glue: Option<GlueSchemas>,
    /// The index of the server that answered last.
    current: AtomicUsize,
    client: WebClient,
    runtime: Handle,
    known: Mutex<BTreeMap<(String, SchemaId), CachedAnswer>>,
}

/// A cached answer.
struct CachedAnswer {
    schema: Option<Arc<RegisteredSchema>>,
    since: Instant,
    /// Glue never changes a version or reuses its id.
    is_permanent: bool,
}

impl CachedAnswer {
    fn is_recent(&self, now: Instant) -> bool {
        let limit = if self.is_complete() {
            SCHEMA_CACHE_TIME
        } else {
            UNKNOWN_ID_CACHE_TIME
        };
        self.is_permanent || now.since(self.since) < limit
    }

    /// Whether the registry had the schema and all its references.
    fn is_complete(&self) -> bool {
        let has_all = |schema: &RegisteredSchema| {
            schema
                .references
                .iter()
                .all(|reference| reference.schema.is_some())
        };
        self.schema.as_deref().is_some_and(has_all)
    }
}

/// The references that were collected for one schema.
#[derive(Default)]
struct References {
    /// Each comes after those that it refers to itself.
    found: Vec<Reference>,
    /// Their names and paths, including those whose own references are still being collected.
    asked: BTreeSet<(String, String)>,
}

impl Registry {
    pub(crate) fn new(config: Option<RegistryConfig>, client: WebClient, runtime: Handle) -> Self {
        Self {
            config,
            built_in: OnceLock::new(),
            glue: None,
            current: AtomicUsize::new(0),
            client,
            runtime,
            known: Mutex::default(),
        }
    }

    pub(crate) fn with_glue(self, glue: Option<GlueSchemas>) -> Self {
        Self { glue, ..self }
    }

    /// Sets the broker's own registry, once that runs.
    pub fn set_built_in(&self, registry: Box<dyn BuiltInRegistry>) {
        self.built_in.get_or_init(|| registry);
    }

    fn built_in(&self) -> Option<&dyn BuiltInRegistry> {
        let registry = self.built_in.get()?.as_ref();
        (self.config.is_none() && registry.is_in_use()).then_some(registry)
    }

    /// Whether `klamm.schema.glue.enable` is set.
    pub fn has_glue(&self) -> bool {
        self.glue.is_some()
    }

    /// Returns the schema of an id that a record of a subject has, such as `orders-value`; `None` if
    /// the registry has none. Blocks on the network, so only background threads may call it.
    #[expect(
        clippy::disallowed_methods,
        reason = "only the gateway and erasures of encoded keys call it, which no simulation runs"
    )]
    pub fn schema(
        &self,
        subject: &str,
        id: SchemaId,
        now: Instant,
    ) -> Result<Option<Arc<RegisteredSchema>>, RegistryError> {
        self.runtime.block_on(self.look_up(subject, id, now))
    }

    async fn look_up(
        &self,
        subject: &str,
        id: SchemaId,
        now: Instant,
    ) -> Result<Option<Arc<RegisteredSchema>>, RegistryError> {
        // It has all schemas in memory, so a cache could only be out of date.
        if let Some(built_in) = self.built_in().filter(|_| !id.is_in_glue()) {
            let schema = built_in.schema(subject, id).await;
            return Ok(schema.map_err(RegistryError::Unavailable)?.map(Arc::new));
        }
        let known = || self.known.lock();
        // The ids of Glue mean the same in all topics.
        let subject = if id.is_in_glue() { "" } else { subject };
        let key = (subject.to_owned(), id);
        if let Some(known) = known().get(&key).filter(|known| known.is_recent(now)) {
            return Ok(known.schema.clone());
        }
        let schema = self.fetch(subject, id).await?.map(Arc::new);
        let answer = CachedAnswer {
            schema: schema.clone(),
            since: now,
            is_permanent: id.is_in_glue() && schema.is_some(),
        };
        let mut known = known();
        // Values that only seem to name a schema must not fill the memory.
        known.retain(|_, known| known.is_recent(now));
        known.insert(key, answer);
        Ok(schema)
    }

    /// Like [`schema`](Self::schema), but fails if the id may be from another registry. Rows and columns are permanent, so a
    /// table waits for the operator instead of guessing.
    pub(crate) async fn schema_for_rows(
        &self,
        subject: &str,
        id: SchemaId,
        now: Instant,
    ) -> Result<Option<Arc<RegisteredSchema>>, RegistryError> {
        let schema = self.look_up(subject, id, now).await?;
        match schema.as_ref().map(|schema| schema.relation.clone()) {
            Some(Relation::OtherTopic(found)) => Err(RegistryError::Unrelated {
                id,
                found,
                wanted: subject.to_owned(),
            }),
            Some(Relation::SameTopic | Relation::NoTopic) | None => Ok(schema),
        }
    }

    /// Drops cached answers for unknown ids, so that the registry is asked again.
    pub(crate) fn forget_unknown(&self) {
        let mut known = self.known.lock();
        known.retain(|_, known| known.is_complete());
    }

    async fn fetch(
        &self,
        subject: &str,
        id: SchemaId,
    ) -> Result<Option<RegisteredSchema>, RegistryError> {
        let paths = match id {
            // If Glue is the only registry, one stray value must not make the table wait for another.
            SchemaId::Number(_) | SchemaId::Guid(_) if self.config.is_none() && self.has_glue() => {
                return Ok(None);
            }
            // Some registries find only the ids of the subject itself, but producers may name their
            // subjects after the type.
            SchemaId::Number(_) => vec![path_of_id(&id, subject), format!("schemas/ids/{id}")],
            SchemaId::Guid(_) => vec![format!("schemas/guids/{id}")],
            SchemaId::Glue(_) => return self.fetch_from_glue(id).await,
        };
        for path in paths {
            if let Some(answer) = self.ask(&path).await? {
                let mut references = References::default();
                self.collect(&answer, 0, &mut references).await?;
                return Ok(Some(RegisteredSchema {
                    schema: self.text(&path, &answer).await?,
                    references: references.found,
                    // The operator has chosen this registry for all topics.
                    relation: Relation::default(),
                    kind: answer["schemaType"]
                        .as_str()
                        .and_then(SchemaKind::from_name),
                }));
            }
        }
        Ok(None)
    }

    async fn fetch_from_glue(
        &self,
        id: SchemaId,
    ) -> Result<Option<RegisteredSchema>, RegistryError> {
        match &self.glue {
            Some(glue) => Ok(glue.schema(id).await?),
            // An error would stop the table for good, whereas its error rows can be redriven.
            None => Ok(None),
        }
    }

    /// Collects the references of the schema in an answer.
    async fn collect(
        &self,
        answer: &Value,
        depth: usize,
        references: &mut References,
    ) -> Result<(), RegistryError> {
        if depth > DEPTH_MAX {
            return Err(RegistryError::Malformed(
                "its references are nested too deeply",
            ));
        }
        for reference in answer["references"].as_array().into_iter().flatten() {
            let target = reference["subject"]
                .as_str()
                .zip(reference["version"].as_i64());
            let (subject, version) =
                target.ok_or(RegistryError::Malformed("a malformed reference"))?;
            let subject = in_context_of(answer["subject"].as_str().unwrap_or_default(), subject);
            // Records outlive the subjects of their schemas.
            let path = format!(
                "subjects/{}/versions/{version}?deleted=true",
                escaped(&subject)
            );
            let name = reference["name"].as_str().unwrap_or(&subject).to_owned();
            if !references.asked.insert((name.clone(), path.clone())) {
                continue;
            }
            let mut schema = None;
            if let Some(referred) = self.ask(&path).await? {
                Box::pin(self.collect(&referred, depth + 1, references)).await?;
                let subject = referred["subject"].as_str().unwrap_or(&subject);
                let path = referred["id"]
                    .as_i64()
                    .map_or(path, |id| path_of_id(&id, subject));
                schema = Some(self.text(&path, &referred).await?);
            }
            references.found.push(Reference { name, schema });
        }
        Ok(())
    }

    /// The schema in an answer. `path` is the URL path under which the registry offers it in other
    /// formats.
    async fn text(&self, path: &str, answer: &Value) -> Result<String, RegistryError> {
        if answer["schemaType"] == "PROTOBUF"
            && let Some(descriptor) = self.descriptor(path).await?
        {
            return Ok(descriptor);
        }
        match &answer["schema"] {
            Value::String(text) => Ok(text.clone()),
            Value::Null => Err(RegistryError::Malformed("no schema")),
            // The schema is plain JSON instead of a string that contains JSON.
            schema => Ok(schema.to_string()),
        }
    }

    /// Returns the compiled form of a Protobuf file; `None` if the registry has only the text. Some
    /// registries ignore the requested format, and some refuse it, always or for files that import
    /// others.
    async fn descriptor(&self, path: &str) -> Result<Option<String>, RegistryError> {
        let separator = if path.contains('?') { '&' } else { '?' };
        match self
            .ask(&format!("{path}{separator}format=serialized"))
            .await
        {
            Ok(answer) => Ok(answer.and_then(|answer| Some(answer["schema"].as_str()?.to_owned()))),
            Err(RegistryError::Refused { .. } | RegistryError::Malformed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether `klamm.schema.registry.url` is set, or the built-in registry is in use.
    pub fn is_configured(&self) -> bool {
        self.config.is_some() || self.built_in().is_some()
    }

    /// Sends a request to the servers in turn, until one of them answers without a failure of its own.
    async fn request(&self, path: &str) -> Result<WebAnswer, RegistryError> {
        let config = self.config.as_ref().ok_or(RegistryError::None)?;
        let servers = config.servers.iter().enumerate().cycle();
        let servers = servers.skip(self.current.load(Ordering::Relaxed));
        let mut failure = None;
        let mut reasons = Vec::new();
        for (index, server) in servers.take(config.servers.len()) {
            let asked = (self.client)(WebRequest {
                url: format!("{}/{path}", server.url),
                user_info: server.user_info.clone(),
                tls: config.tls.clone(),
            });
            match asked.await {
                Ok(answer) if answer.status < 500 => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok(answer);
                }
                Ok(answer) => failure = Some(answer),
                Err(reason) => reasons.push(format!("{}: {reason}", server.url)),
            }
        }
        failure.ok_or_else(|| RegistryError::Unavailable(reasons.join("; ")))
    }

    /// Requests a path; `None` if the registry answers that nothing is there.
    async fn ask(&self, path: &str) -> Result<Option<Value>, RegistryError> {
        let WebAnswer { status, body } = self.request(path).await?;
        let value: Option<Value> = serde_json::from_slice(&body).ok();
        match (status, value) {
            (200, Some(value)) => Ok(Some(value)),
            (200, None) => Err(RegistryError::Malformed("no JSON")),
            // Only with the registry's own error code, because any web server answers 404 for an
            // unknown path.
            (404, Some(value)) if value["error_code"].as_i64().is_some_and(is_unknown) => Ok(None),
            // Older registries do not support GUIDs at all.
            (404, _) if path.starts_with("schemas/guids/") => Ok(None),
            _ => {
                let text = String::from_utf8_lossy(&body).chars().take(200).collect();
                Err(RegistryError::Refused { status, text })
            }
        }
    }
}

/// Whether the error code means an unknown subject, version or schema.
fn is_unknown(code: i64) -> bool {
    (40_401..=40_403).contains(&code)
}

fn path_of_id(id: &dyn Display, subject: &str) -> String {
    format!("schemas/ids/{id}?subject={}", escaped(subject))
}

/// A subject in the context of another one, unless it names its own: `:.context:subject`.
fn in_context_of(parent: &str, subject: &str) -> String {
    match parent
        .strip_prefix(":.")
        .and_then(|rest| rest.split_once(':'))
    {
        Some((context, _)) if !subject.starts_with(":.") => format!(":.{context}:{subject}"),
        _ => subject.to_owned(),
    }
}

fn escaped(subject: &str) -> String {
    let escape = |octet: u8| match octet {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' => {
            char::from(octet).to_string()
        }
        _ => format!("%{octet:02X}"),
    };
    subject.bytes().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use klamm_settings::{ClientTls, RegistryServer};

    use super::*;
    use crate::clients::http_client::ResponseFuture;

    const SUBJECT: &str = "t-value";
    const ORDER: &str = "syntax = \"proto3\"; import \"id.proto\"; message Order { Id id = 1; }";
    const ID: &str = "message Id { optional int32 value = 1; }";

    /// Simulates a registry that has files as text only, and fails when asked for descriptors.
    fn answer(WebRequest { url, .. }: WebRequest) -> ResponseFuture {
        let path = url.strip_prefix("http://registry/").expect("its URL");
        let (status, body) = match path {
            "schemas/ids/1?subject=t-value" => {
                let references = r#"[{"name": "id.proto", "subject": "an id", "version": 3}]"#;
                let schema = Value::from(ORDER);
                let body = format!(
                    r#"{{"subject": ":.eu:t-value", "schemaType": "PROTOBUF", "schema": {schema}, "references": {references}}}"#
                );
                (200, body)
            }
            "schemas/ids/1?subject=t-value&format=serialized" => {
                (500, "not with references".to_owned())
            }
            "subjects/%3A.eu%3Aan%20id/versions/3?deleted=true"
            | "schemas/ids/2?subject=%3A.eu%3Aan%20id&format=serialized" => {
                let schema = Value::from(ID);
                let body = format!(r#"{{"id": 2, "schemaType": "PROTOBUF", "schema": {schema}}}"#);
                (200, body)
            }
            "schemas/guids/00000000-0000-0000-0000-000000000001" => {
                (200, r#"{"schema": {"type": "object"}}"#.to_owned())
            }
            "schemas/ids/5" => {
                let references = r#"[{"name": "Gone", "subject": "gone", "version": 1}]"#;
                (
                    200,
                    format!(r#"{{"schema": "Gone", "references": {references}}}"#),
                )
            }
            "schemas/ids/3" | "schemas/ids/3?subject=t-value" | "schemas/ids/5?subject=t-value" => {
                (404, r#"{"error_code": 40403}"#.to_owned())
            }
            "subjects/gone/versions/1?deleted=true" => (404, r#"{"error_code": 40401}"#.to_owned()),
            "schemas/ids/4?subject=t-value" => (404, r#"{"error_code": 404}"#.to_owned()),
            _ => (404, "no such page".to_owned()),
        };
        let body = body.into_bytes();
        Box::pin(async move { Ok(WebAnswer { status, body }) })
    }

    fn with_registry(check: impl FnOnce(&Registry)) {
        let runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = { runtime }.build().expect("a runtime");
        let server = RegistryServer {
            url: "http://registry".to_owned(),
            user_info: None,
        };
        let config = RegistryConfig {
            servers: vec![server],
            tls: ClientTls::default(),
        };
        check(&Registry::new(
            Some(config),
            answer,
            runtime.handle().clone(),
        ));
    }

    #[test]
    fn files_are_taken_as_text_from_registries_without_descriptors() {
        with_registry(|registry| {
            let schema = registry.schema(SUBJECT, SchemaId::Number(1), Instant::START);
            let expected = RegisteredSchema {
                schema: ORDER.to_owned(),
                relation: Relation::default(),
                kind: Some(SchemaKind::Protobuf),
                references: vec![Reference {
                    name: "id.proto".to_owned(),
                    schema: Some(ID.to_owned()),
                }],
            };
            assert_eq!(schema.unwrap().as_deref(), Some(&expected));
            let schema = registry
                .schema(SUBJECT, SchemaId::Guid(1), Instant::START)
                .unwrap();
            assert_eq!(schema.unwrap().schema, r#"{"type":"object"}"#);
            let unknown = registry.schema(SUBJECT, SchemaId::Guid(2), Instant::START);
            assert_eq!(unknown.unwrap(), None);
            let refused = registry.schema(SUBJECT, SchemaId::Number(4), Instant::START);
            assert!(matches!(refused, Err(RegistryError::Refused { .. })));
        });
    }

    #[test]
    fn a_reference_that_is_gone_is_an_answer_until_it_is_forgotten() {
        with_registry(|registry| {
            let schema = registry.schema(SUBJECT, SchemaId::Number(5), Instant::START);
            let gone = Reference {
                name: "Gone".to_owned(),
                schema: None,
            };
            assert_eq!(schema.unwrap().unwrap().references, [gone]);
            registry.forget_unknown();
            assert!(registry.known.lock().is_empty());
        });
    }

    #[test]
    fn answers_are_kept_for_a_while() {
        with_registry(|registry| {
            let is_known = |id, now| {
                let known = registry.known.lock();
                known
                    .get(&(SUBJECT.to_owned(), id))
                    .is_some_and(|known| known.is_recent(now))
            };
            let known = SchemaId::Number(1);
            let unknown = SchemaId::Number(3);
            for id in [known, unknown] {
                registry.schema(SUBJECT, id, Instant::START).unwrap();
                assert!(is_known(id, Instant::START));
            }
            let later = Instant::START + UNKNOWN_ID_CACHE_TIME;
            assert!(is_known(known, later) && !is_known(unknown, later));
            assert!(!is_known(known, Instant::START + SCHEMA_CACHE_TIME));
        });
    }
}
