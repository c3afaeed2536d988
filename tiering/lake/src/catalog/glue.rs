//! AWS Glue's Data Catalog, through its own API, which is the only one that Athena reads. Its SDK would be
//! a large crate for three requests. Source: "AWS Glue Web API Reference".

use std::sync::Arc;

use klamm_model::TopicId;
use serde_json::{Value, json};

use super::{
    CatalogClient, CatalogEntry, CatalogReply, CatalogRequest, Lookup, Pointer, Resolution,
    SwapToken, TOPIC_PROPERTY, excerpt, resolve,
};
use crate::error::LakeError;
use crate::files::Files;
use crate::format::metadata::Metadata;
use crate::format::schema::Field;

/// One database.
#[derive(Clone)]
pub struct Glue {
    client: Arc<dyn CatalogClient>,
    endpoint: Option<String>,
    pub(super) database: String,
}

/// The responses of Glue that a caller has to expect.
enum GlueReply {
    Success(Value),
    NotFound,
    /// The table exists, or has another version.
    Conflict,
}

impl Glue {
    /// `endpoint` is `None` for AWS itself.
    pub fn new(client: Arc<dyn CatalogClient>, endpoint: Option<String>, database: &str) -> Self {
        Self {
            client,
            endpoint,
            database: database.to_owned(),
        }
    }

    /// Creates or updates a table that is defined by its folders. `input` is Glue's `TableInput`. Returns
    /// the name that the table has got.
    ///
    /// # Errors
    /// Glue does not answer or refuses, or has a foreign table of this name.
    pub async fn define(&self, topic_id: TopicId, mut input: Value) -> Result<String, LakeError> {
        let find = |name: String| async move { Ok(classify(self.get(&name).await?, topic_id)) };
        let name = input["Name"].as_str().unwrap_or_default().to_owned();
        input["Parameters"][TOPIC_PROPERTY] = topic_id.to_string().into();
        let is_written = match resolve(&name, topic_id, find).await? {
            Resolution::Found(table) => {
                input["Name"] = table["Name"].clone();
                // Another broker may know already that the topic has switched to Iceberg.
                let is_done = location_of(&table).is_some() || contains(&table, &input);
                is_done
                    || self
                        .update(&table, with_user_additions(&table, &input))
                        .await?
            }
            Resolution::Free(free) => {
                input["Name"] = free.into();
                self.create(&input).await?
            }
        };
        let name = input["Name"].as_str().unwrap_or_default().to_owned();
        is_written.then_some(name).ok_or(LakeError::Contended)
    }

    pub(super) async fn find(
        &self,
        files: &Files,
        name: String,
    ) -> Result<Lookup<CatalogEntry>, LakeError> {
        let table = self.get(&name).await?;
        let location = table.as_ref().and_then(location_of).map(str::to_owned);
        let is_in_own_folder = location
            .as_ref()
            .is_some_and(|location| files.folder.contains(location));
        Ok(match (table, location) {
            // Other engines may not keep the parameter with the topic's id.
            (Some(table), Some(location)) if is_in_own_folder => Lookup::Own(CatalogEntry {
                pointer: Pointer {
                    name,
                    location,
                    token: SwapToken::Glue(table),
                },
                metadata: None,
            }),
            (table, location) => match (classify(table, files.folder.topic_id), location) {
                (Lookup::Own(_), Some(location)) => {
                    return Err(LakeError::OutsideArchive(location));
                }
                // The Iceberg table replaces one that is defined by its folders.
                (Lookup::Nothing | Lookup::Own(_), _) => Lookup::Nothing,
                (Lookup::OfOtherTopic, _) => Lookup::OfOtherTopic,
                (Lookup::Foreign, _) => Lookup::Foreign,
            },
        })
    }

    pub(super) async fn register(
        &self,
        files: &Files,
        name: &str,
        location: &str,
        metadata: &Metadata,
    ) -> Result<(), LakeError> {
        let input = iceberg_input(files, name, location, metadata);
        match classify(self.get(name).await?, files.folder.topic_id) {
            Lookup::Own(table) if location_of(&table).is_none() => {
                self.update(&table, input).await?
            }
            _ => self.create(&input).await?,
        };
        Ok(())
    }

    pub(super) async fn swap(
        &self,
        files: &Files,
        from: &Pointer,
        location: &str,
        metadata: &Metadata,
    ) -> Result<bool, LakeError> {
        let SwapToken::Glue(table) = &from.token else {
            unreachable!("a table commits to the catalogue in which it was found");
        };
        let mut input = iceberg_input(files, &from.name, location, metadata);
        input["Parameters"]["previous_metadata_location"] = from.location.as_str().into();
        self.update(table, with_user_additions(table, &input)).await
    }

    async fn get(&self, name: &str) -> Result<Option<Value>, LakeError> {
        Ok(match self.call("GetTable", json!({"Name": name})).await? {
            GlueReply::Success(mut reply) => reply.get_mut("Table").map(Value::take),
            GlueReply::NotFound | GlueReply::Conflict => None,
        })
    }

    /// Returns `false` if the name is taken.
    async fn create(&self, input: &Value) -> Result<bool, LakeError> {
        match self
            .call("CreateTable", json!({"TableInput": input}))
            .await?
        {
            GlueReply::Success(_) => Ok(true),
            GlueReply::Conflict => Ok(false),
            GlueReply::NotFound => Err(LakeError::Refused {
                remedy: format!(
                    "create the database {} in Glue, or correct klamm.table.catalog",
                    self.database
                ),
                reason: "EntityNotFoundException".to_owned(),
            }),
        }
    }

    /// Returns `false` if the table has changed since it was read.
    async fn update(&self, table: &Value, input: Value) -> Result<bool, LakeError> {
        if !table["VersionId"].is_string() {
            return Err(LakeError::Unavailable(
                "the table has no VersionId".to_owned(),
            ));
        }
        // Glue keeps 100,000 versions of a table at most.
        let request =
            json!({"TableInput": input, "VersionId": table["VersionId"], "SkipArchive": true});
        let reply = self.call("UpdateTable", request).await?;
        Ok(matches!(reply, GlueReply::Success(_)))
    }

    async fn call(&self, operation: &str, mut body: Value) -> Result<GlueReply, LakeError> {
        body["DatabaseName"] = self.database.as_str().into();
        let reply = send_to_glue(&*self.client, self.endpoint.as_deref(), operation, &body).await;
        let reply = reply.map_err(LakeError::Unavailable)?;
        self.parse_reply(operation, &reply)
    }

    fn parse_reply(&self, operation: &str, reply: &CatalogReply) -> Result<GlueReply, LakeError> {
        let json: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
        let kind = json["__type"]
            .as_str()
            .and_then(|kind| kind.rsplit('#').next());
        let reason = || {
            format!(
                "{} {}",
                reply.status,
                excerpt(&String::from_utf8_lossy(&reply.body))
            )
        };
        let remedy = match (reply.status, kind.unwrap_or_default()) {
            (200, _) if json.is_object() || reply.body.is_empty() && operation != "GetTable" => {
                return Ok(GlueReply::Success(json));
            }
            (_, "EntityNotFoundException") => return Ok(GlueReply::NotFound),
            (_, "AlreadyExistsException" | "ConcurrentModificationException") => {
                return Ok(GlueReply::Conflict);
            }
            (500.., _) | (_, "" | "ThrottlingException" | "OperationTimeoutException") => {
                return Err(LakeError::Unavailable(reason()));
            }
            (_, "AccessDeniedException") => format!(
                "allow the brokers glue:{operation} in the database {}, as `klamm table policy` prints",
                self.database
            ),
            _ => "check the brokers' credentials for AWS, and klamm.catalog.region".to_owned(),
        };
        let reason = reason();
        Err(LakeError::Refused { remedy, reason })
    }
}

/// Sends a signed request to Glue. `endpoint` is `None` for AWS itself.
///
/// # Errors
/// The region or the credentials are missing, or Glue does not answer.
pub async fn send_to_glue(
    client: &dyn CatalogClient,
    endpoint: Option<&str>,
    operation: &str,
    body: &Value,
) -> Result<CatalogReply, String> {
    let url = match endpoint {
        Some(endpoint) => format!("{}/", endpoint.trim_end_matches('/')),
        None => {
            let region = client.region().await?;
            let china = if region.starts_with("cn-") { ".cn" } else { "" };
            format!("https://glue.{region}.amazonaws.com{china}/")
        }
    };
    let request = CatalogRequest {
        url,
        headers: vec![
            ("content-type", "application/x-amz-json-1.1".to_owned()),
            ("x-amz-target", format!("AWSGlue.{operation}")),
        ],
        body: Some(body.to_string().into()),
        signing_name: Some("glue".to_owned()),
    };
    client.send(request).await
}

fn classify(table: Option<Value>, topic_id: TopicId) -> Lookup<Value> {
    let Some(table) = table else {
        return Lookup::Nothing;
    };
    match table["Parameters"][TOPIC_PROPERTY]
        .as_str()
        .map(TopicId::parse)
    {
        Some(id) if id == Some(topic_id) => Lookup::Own(table),
        Some(_) => Lookup::OfOtherTopic,
        None => Lookup::Foreign,
    }
}

/// The URI of the metadata, if this is an Iceberg table.
fn location_of(table: &Value) -> Option<&str> {
    table["Parameters"]["metadata_location"].as_str()
}

/// Whether a table has everything that `input` has. Glue adds fields of its own.
fn contains(table: &Value, input: &Value) -> bool {
    match (table, input) {
        (_, Value::Object(fields)) => fields
            .iter()
            .all(|(name, value)| contains(&table[name], value)),
        (Value::Array(own), Value::Array(items)) => {
            own.len() == items.len() && own.iter().zip(items).all(|(own, item)| contains(own, item))
        }
        _ => table == input,
    }
}

/// `input` with the description, the owner, the comments and the parameters that users have added to a table. An update
/// replaces everything.
fn with_user_additions(table: &Value, input: &Value) -> Value {
    let mut input = input.clone();
    for name in ["Description", "Owner"] {
        if input[name].is_null() && !table[name].is_null() {
            input[name] = table[name].clone();
        }
    }
    keep_comments(table, &mut input);
    let is_ours =
        |name: &str| name.starts_with("projection.") || name == "storage.location.template";
    for (name, value) in table["Parameters"].as_object().into_iter().flatten() {
        if input["Parameters"][name].is_null() && !is_ours(name) {
            input["Parameters"][name] = value.clone();
        }
    }
    input
}

/// Copies the comments of the table's columns to the columns of `input` that have none.
fn keep_comments(table: &Value, input: &mut Value) {
    const COLUMNS: &str = "/StorageDescriptor/Columns";
    let known = table.pointer(COLUMNS).and_then(Value::as_array);
    let columns = input.pointer_mut(COLUMNS).and_then(Value::as_array_mut);
    for column in columns
        .into_iter()
        .flatten()
        .filter(|column| column["Comment"].is_null())
    {
        let same_name = known
            .into_iter()
            .flatten()
            .find(|stored| stored["Name"] == column["Name"]);
        if let Some(comment) = same_name.and_then(|stored| stored.get("Comment")) {
            column["Comment"] = comment.clone();
        }
    }
}

/// A comment as Glue accepts it: one line of 255 characters at most.
fn short_comment(comment: &str) -> String {
    let mut line = comment.replace(char::is_control, " ");
    line.truncate(line.floor_char_boundary(255));
    line
}

/// Glue's `TableInput` for an Iceberg table. Engines take the columns from the metadata; these are for
/// people, and for Lake Formation.
fn iceberg_input(files: &Files, name: &str, location: &str, metadata: &Metadata) -> Value {
    let column = |column: &Field| {
        let parameters = json!({
            "iceberg.field.id": column.id.to_string(),
            "iceberg.field.optional": (!column.is_required).to_string(),
            "iceberg.field.current": "true",
        });
        let mut described =
            json!({"Name": column.name, "Type": column.kind.hive_name(), "Parameters": parameters});
        if let Some(comment) = column.comment() {
            described["Comment"] = short_comment(comment).into();
        }
        described
    };
    let columns: Vec<_> = metadata.columns.iter().map(column).collect();
    json!({
        "Name": name,
        "TableType": "EXTERNAL_TABLE",
        "Parameters": {
            "table_type": "ICEBERG",
            "metadata_location": location,
            TOPIC_PROPERTY: files.folder.topic_id.to_string(),
        },
        "StorageDescriptor": {"Location": files.folder.location(), "Columns": columns},
    })
}

#[test]
fn an_update_keeps_the_comments_of_columns() {
    let table = |columns| json!({"StorageDescriptor": {"Columns": columns}});
    let old = json!([{"Name": "a", "Comment": "kept"}, {"Name": "b", "Comment": "old"}]);
    let new = json!([{"Name": "b", "Comment": "new"}, {"Name": "a"}]);
    let expected = json!([{"Name": "b", "Comment": "new"}, {"Name": "a", "Comment": "kept"}]);
    assert_eq!(
        with_user_additions(&table(old), &table(new)),
        table(expected)
    );
}
