//! Client of the schema registry that values refer to. It uses Confluent's API: `GET
//! /schemas/ids/{id}` and `/schemas/guids/{guid}`.
//!
//! If the registry is unavailable or refuses a request, the tables that need it wait. Records only
//! become errors if the registry says that it does not know a schema. Answers are cached for a
//! limited time, because a schema can be registered late, and a registry can be replaced.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use klamm_model::Instant;
use klamm_settings::RegistryConfig;
use klamm_table::{Reference, RegisteredSchema, SchemaId};
use serde_json::Value;
use tokio::runtime::Handle;

use crate::http_client::{WebAnswer, WebClient};

/// How long a schema is cached.
const KEPT_FOR: Duration = Duration::from_secs(60 * 60);

/// How long the answer that an id is unknown is cached.
const UNKNOWN_FOR: Duration = Duration::from_secs(30);

/// Limit for nested references. Schemas that exceed it refer to each other in a circle.
const DEPTH_MAX: usize = 32;

/// Why a schema could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    #[error("values refer to schemas, but klamm.schema.registry.url is not set")]
    None,
    #[error("the schema registry does not answer: {0}")]
    Unavailable(String),
    #[error("the schema registry answers with {status}: {text}")]
    Refused { status: u16, text: String },
    #[error("the schema registry did not return a valid schema: {0}")]
    Malformed(&'static str),
}

/// See the [module](self).
pub struct Registry {
    config: Option<RegistryConfig>,
    client: WebClient,
    runtime: Handle,
    known: Mutex<BTreeMap<SchemaId, Known>>,
}

/// A cached answer.
struct Known {
    schema: Option<Arc<RegisteredSchema>>,
    since: Instant,
}

impl Known {
    fn is_recent(&self, now: Instant) -> bool {
        let limit = match self.schema {
            Some(_) => KEPT_FOR,
            None => UNKNOWN_FOR,
        };
        now.since(self.since) < limit
    }
}

impl Registry {
    pub(crate) fn new(config: Option<RegistryConfig>, client: WebClient, runtime: Handle) -> Self {
        Self {
            config,
            client,
            runtime,
            known: Mutex::default(),
        }
    }

    /// Returns the schema of an id; `None` if the registry has none. Blocks on the network, so only
    /// background threads may call it.
    pub fn schema(
        &self,
        id: SchemaId,
        now: Instant,
    ) -> Result<Option<Arc<RegisteredSchema>>, RegistryError> {
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known().get(&id).filter(|known| known.is_recent(now)) {
            return Ok(known.schema.clone());
        }
        let path = match id {
            SchemaId::Number(number) => format!("schemas/ids/{number}"),
            SchemaId::Guid(_) => format!("schemas/guids/{id}"),
        };
        let schema = match self.ask(&path)? {
            Some(answer) => Some(Arc::new(self.with_references(&path, &answer)?)),
            None => None,
        };
        let answer = Known {
            schema: schema.clone(),
            since: now,
        };
        let mut known = known();
        // Values that only seem to name a schema must not fill the memory.
        known.retain(|_, known| known.is_recent(now));
        known.insert(id, answer);
        Ok(schema)
    }

    /// Drops cached answers for unknown ids, so that the registry is asked again.
    pub(super) fn forget_unknown(&self) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|_, known| known.schema.is_some());
    }

    fn with_references(
        &self,
        path: &str,
        answer: &Value,
    ) -> Result<RegisteredSchema, RegistryError> {
        let mut references = Vec::new();
        self.collect("", path, answer, 0, &mut references)?;
        let schema = references.pop().expect("the schema itself comes last");
        let schema = schema.schema.unwrap_or_default();
        Ok(RegisteredSchema { schema, references })
    }

    /// Appends a schema to `texts`, after all schemas that it refers to. `path` is the URL path
    /// under which the registry offers it in other formats.
    fn collect(
        &self,
        name: &str,
        path: &str,
        answer: &Value,
        depth: usize,
        texts: &mut Vec<Reference>,
    ) -> Result<(), RegistryError> {
        if depth > DEPTH_MAX {
            return Err(RegistryError::Malformed(
                "its references are nested too deeply or circular",
            ));
        }
        for reference in answer["references"].as_array().into_iter().flatten() {
            let path =
                path_of(reference).ok_or(RegistryError::Malformed("a malformed reference"))?;
            let referred = self.ask(&path)?;
            let referred =
                referred.ok_or(RegistryError::Malformed("a reference to a missing schema"))?;
            let path = match referred["id"].as_i64() {
                Some(id) => format!("schemas/ids/{id}"),
                None => path,
            };
            let name = reference["name"].as_str().unwrap_or_default();
            self.collect(name, &path, &referred, depth + 1, texts)?;
        }
        let descriptor = match answer["schemaType"] == "PROTOBUF" {
            true => self.descriptor(path)?,
            false => None,
        };
        let text = match (descriptor, &answer["schema"]) {
            (Some(descriptor), _) => descriptor,
            (None, Value::String(text)) => text.clone(),
            (None, Value::Null) => return Err(RegistryError::Malformed("no schema")),
            // The schema is plain JSON instead of a string that contains JSON.
            (None, schema) => schema.to_string(),
        };
        let text = Reference {
            name: name.to_owned(),
            schema: Some(text),
        };
        if !texts.contains(&text) {
            texts.push(text);
        }
        Ok(())
    }

    /// Returns the compiled form of a Protobuf file; `None` if the registry has only the text. Some
    /// registries ignore the requested format, and some refuse it, always or for files that import
    /// others.
    fn descriptor(&self, path: &str) -> Result<Option<String>, RegistryError> {
        match self.ask(&format!("{path}?format=serialized")) {
            Ok(answer) => Ok(answer.and_then(|it| Some(it["schema"].as_str()?.to_owned()))),
            Err(RegistryError::Refused { .. } | RegistryError::Malformed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Requests a path; `None` if the registry answers that nothing is there.
    fn ask(&self, path: &str) -> Result<Option<Value>, RegistryError> {
        let config = self.config.as_ref().ok_or(RegistryError::None)?;
        let url = format!("{}/{path}", config.url.trim_end_matches('/'));
        let asked = (self.client)(url, config.user_info.clone());
        let answer = self.runtime.block_on(asked);
        let WebAnswer { status, body } = answer.map_err(RegistryError::Unavailable)?;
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

fn path_of(reference: &Value) -> Option<String> {
    let subject = reference["subject"].as_str()?;
    let version = reference["version"].as_i64()?;
    let is_plain = |octet: u8| octet.is_ascii_alphanumeric() || b"-_.".contains(&octet);
    let subject = subject.bytes().map(|octet| match is_plain(octet) {
        true => char::from(octet).to_string(),
        false => format!("%{octet:02X}"),
    });
    let subject: String = subject.collect();
    Some(format!("subjects/{subject}/versions/{version}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http_client::Asked;

    const ORDER: &str = "syntax = \"proto3\"; import \"id.proto\"; message Order { Id id = 1; }";
    const ID: &str = "message Id { optional int32 value = 1; }";

    /// Simulates a registry that has files as text only, and fails when asked for descriptors.
    fn answer(url: String, _: Option<String>) -> Asked {
        let path = url.strip_prefix("http://registry/").expect("its URL");
        let (status, body) = match path {
            "schemas/ids/1" => {
                let references = r#"[{"name": "id.proto", "subject": "an id", "version": 3}]"#;
                let schema = Value::from(ORDER);
                let body = format!(
                    r#"{{"schemaType": "PROTOBUF", "schema": {schema}, "references": {references}}}"#
                );
                (200, body)
            }
            "schemas/ids/1?format=serialized" => (500, "not with references".to_owned()),
            "subjects/an%20id/versions/3" | "schemas/ids/2?format=serialized" => {
                let schema = Value::from(ID);
                let body = format!(r#"{{"id": 2, "schemaType": "PROTOBUF", "schema": {schema}}}"#);
                (200, body)
            }
            "schemas/guids/00000000-0000-0000-0000-000000000001" => {
                (200, r#"{"schema": {"type": "object"}}"#.to_owned())
            }
            "schemas/ids/3" => (404, r#"{"error_code": 40403}"#.to_owned()),
            "schemas/ids/4" => (404, r#"{"error_code": 404}"#.to_owned()),
            _ => (404, "no such page".to_owned()),
        };
        let body = body.into_bytes();
        Box::pin(async move { Ok(WebAnswer { status, body }) })
    }

    fn with_registry(check: impl FnOnce(&Registry)) {
        let runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = { runtime }.build().expect("a runtime");
        let config = RegistryConfig {
            url: "http://registry/".to_owned(),
            user_info: None,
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
            let schema = registry.schema(SchemaId::Number(1), Instant::START);
            let expected = RegisteredSchema {
                schema: ORDER.to_owned(),
                references: vec![Reference {
                    name: "id.proto".to_owned(),
                    schema: Some(ID.to_owned()),
                }],
            };
            assert_eq!(schema.unwrap().as_deref(), Some(&expected));
            let schema = registry.schema(SchemaId::Guid(1), Instant::START).unwrap();
            assert_eq!(schema.unwrap().schema, r#"{"type":"object"}"#);
            let unknown = registry.schema(SchemaId::Guid(2), Instant::START);
            assert_eq!(unknown.unwrap(), None);
            let refused = registry.schema(SchemaId::Number(4), Instant::START);
            assert!(matches!(refused, Err(RegistryError::Refused { .. })));
        });
    }

    #[test]
    fn answers_are_kept_for_a_while() {
        with_registry(|registry| {
            let is_known = |id, now| {
                let known = registry.known.lock().unwrap();
                known.get(&id).is_some_and(|known| known.is_recent(now))
            };
            let (known, unknown) = (SchemaId::Number(1), SchemaId::Number(3));
            for id in [known, unknown] {
                registry.schema(id, Instant::START).unwrap();
                assert!(is_known(id, Instant::START));
            }
            let later = Instant::START + UNKNOWN_FOR;
            assert!(is_known(known, later) && !is_known(unknown, later));
            assert!(!is_known(known, Instant::START + KEPT_FOR));
        });
    }
}
