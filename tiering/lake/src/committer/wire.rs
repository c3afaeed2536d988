//! The JSON in which brokers send each other files and positions.

use bytes::Bytes;
use klamm_model::PartitionIndex;
use klamm_tiering::ObjectKey;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::format::data_file::{DataFile, NewFile};
use crate::format::schema;

pub(crate) fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message)
        .expect("maps have only numbers and texts as keys")
        .into()
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "PartitionIndex")]
pub(crate) struct PartitionNumber(i32);

/// A [`NewFile`] that was made from records. Sending its description saves the receiver two requests to the store.
#[derive(Serialize, Deserialize)]
pub(crate) struct FileDescription {
    key: String,
    file: DataFile,
    schema: Value,
}

impl From<NewFile> for FileDescription {
    fn from(new: NewFile) -> Self {
        Self {
            key: new.key.to_string(),
            file: new.file,
            schema: json!({"fields": schema::to_json(&new.columns)}),
        }
    }
}

impl TryFrom<FileDescription> for NewFile {
    type Error = &'static str;

    fn try_from(sent: FileDescription) -> Result<Self, Self::Error> {
        Ok(Self {
            key: ObjectKey::new(&sent.key).map_err(|_| "the key is invalid")?,
            file: sent.file,
            columns: schema::parse(&sent.schema)
                .ok_or("the schema is invalid")?
                .into(),
            sequence: None,
        })
    }
}
