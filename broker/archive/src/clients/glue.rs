//! Client of AWS Glue's schema registry. Source: `GetSchemaVersion` in the "AWS Glue Web API Reference".

use std::sync::Arc;

use futures_util::future::BoxFuture;
use klamm_lake::{CatalogClient, CatalogReply, send_to_glue};
use klamm_table::{Reference, RegisteredSchema, Relation, SchemaId, SchemaKind};
use serde_json::{Value, json};

/// The registries of one account and region. Nothing is cached here.
pub struct GlueSchemas {
    client: Arc<dyn CatalogClient>,
    endpoint: Option<String>,
}

/// Why it is unknown whether Glue has a schema.
#[derive(Debug, thiserror::Error)]
pub enum GlueError {
    /// There is no response.
    #[error("the schema registry of AWS Glue cannot be reached: {0}")]
    Unavailable(String),
    /// A policy forbids the request.
    #[error(
        "the schema registry of AWS Glue denies access: allow glue:GetSchemaVersion on the resource * reason={0}"
    )]
    Denied(String),
    /// Any other response.
    #[error("the schema registry of AWS Glue answers with {status}: {text}")]
    Refused {
        /// The status code.
        status: u16,
        /// The start of the body.
        text: String,
    },
}

impl GlueSchemas {
    /// `endpoint` is `None` for AWS itself.
    pub fn new(client: Arc<dyn CatalogClient>, endpoint: Option<String>) -> Self {
        Self { client, endpoint }
    }

    /// Returns the schema version with this id; `None` if Glue says that it has none.
    ///
    /// # Errors
    /// Glue does not answer, or refuses.
    pub fn schema(
        &self,
        id: SchemaId,
    ) -> BoxFuture<'_, Result<Option<RegisteredSchema>, GlueError>> {
        Box::pin(async move {
            let body = json!({"SchemaVersionId": id.to_string()});
            let reply = send_to_glue(
                &*self.client,
                self.endpoint.as_deref(),
                "GetSchemaVersion",
                &body,
            );
            parse_reply(&reply.await.map_err(GlueError::Unavailable)?)
        })
    }
}

fn parse_reply(reply: &CatalogReply) -> Result<Option<RegisteredSchema>, GlueError> {
    let status = reply.status;
    let json: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
    if status == 200
        && let Some(schema) = json["SchemaDefinition"].as_str()
    {
        let kind = json["DataFormat"].as_str().and_then(SchemaKind::from_name);
        return Ok(Some(RegisteredSchema {
            schema: schema.to_owned(),
            relation: Relation::default(),
            kind,
            references: if kind == Some(SchemaKind::Protobuf) {
                built_in_files()
            } else {
                Vec::new()
            },
        }));
    }
    let text = String::from_utf8_lossy(&reply.body)
        .chars()
        .take(400)
        .collect();
    match json["__type"]
        .as_str()
        .and_then(|kind| kind.rsplit('#').next())
    {
        Some("EntityNotFoundException") => Ok(None),
        Some("AccessDeniedException") => Err(GlueError::Denied(text)),
        _ => Err(GlueError::Refused { status, text }),
    }
}

/// Glue has no references. Besides the files that all registries know, its serializers let schemas import these.
fn built_in_files() -> Vec<Reference> {
    let file = |name: &str, content: &str| Reference {
        name: name.to_owned(),
        schema: Some(format!("syntax = 'proto3'; {content}")),
    };
    vec![
        file(
            "additionalTypes/decimal.proto",
            "package additionalTypes;
            message Decimal { int64 units = 1; int32 fraction = 2; uint32 precision = 3; int32 scale = 4; }",
        ),
        file(
            "google/type/localized_text.proto",
            "package google.type; message LocalizedText { string text = 1; string language_code = 2; }",
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_is_unknown_only_if_glue_says_so() {
        let parse = |status, body: &'static str| {
            parse_reply(&CatalogReply {
                status,
                body: body.into(),
            })
        };
        let unknown = parse(
            400,
            r#"{"__type": "com.amazonaws.glue#EntityNotFoundException"}"#,
        );
        assert_eq!(unknown.unwrap(), None);
        assert!(parse(400, r#"{"__type": "ThrottlingException"}"#).is_err());
        assert!(parse(404, "no such page").is_err());
        assert!(parse(200, "{}").is_err());
    }
}
