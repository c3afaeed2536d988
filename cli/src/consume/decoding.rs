//! `klamm consume --decode`: prints keys and values that name a schema as JSON.
//!
//! A record that does not fit its schema is printed as it is. A registry that cannot be asked ends the command, so
//! that a group does not commit records that a second attempt could decode.

use std::sync::Arc;

use bytes::Bytes;
use clap::Args;
use klamm_model::record_batch::{Header, Record};
use klamm_model::{Offset, Timestamp};
use klamm_search::{RecordDecoder, RegisteredSchema, SchemaId, Schemas};
use parking_lot::Mutex;
use rdkafka::message::{Headers as _, Message};

use super::template::Template;
use crate::connection::Connection;
use crate::error::{CliError, FAILED};
use crate::output::{Printer, note, printable};
use crate::registry::{RegistryClient, RegistryOptions};

/// Asks AWS Glue for a schema version, with the region and the credentials of the environment.
pub(crate) type GlueLookup = fn(SchemaId) -> Result<Option<RegisteredSchema>, String>;

/// Number of values whose problem is reported.
const NOTES_MAX: u64 = 5;

#[derive(Debug, Args)]
pub(super) struct DecodeOptions {
    /// Print keys and values with a schema (Avro, Protobuf, JSON Schema) as JSON
    #[arg(long)]
    decode: bool,
    /// Like --decode, but also for the format of AWS Glue Schema Registry. Finds the region and the
    /// credentials as the AWS CLI does
    #[arg(long)]
    glue: bool,
    #[command(flatten)]
    registry: RegistryOptions,
}

impl DecodeOptions {
    /// `None` if records are to be printed as they are.
    pub(super) fn start(
        &self,
        topic: &str,
        connection: &Connection,
        glue: GlueLookup,
    ) -> Option<DecodingPrinter> {
        if !self.decode && !self.glue {
            return None;
        }
        let registries = Arc::new(Registries {
            options: self.registry.clone(),
            connection: connection.clone(),
            client: Mutex::default(),
            last_error: Mutex::default(),
            glue: self.glue.then_some(glue),
        });
        Some(DecodingPrinter {
            decoder: RecordDecoder::new(topic, registries.clone()),
            registries,
            problems: 0,
        })
    }
}

/// Decodes and prints the records of one topic.
pub(super) struct DecodingPrinter {
    decoder: RecordDecoder,
    registries: Arc<Registries>,
    problems: u64,
}

impl DecodingPrinter {
    pub(super) fn print(
        &mut self,
        printer: &mut Printer,
        format: &Template,
        message: &impl Message,
    ) -> Result<(), CliError> {
        let record = record_of(message);
        let decoded = match self.decoder.decode(&record) {
            Ok(decoded) => decoded,
            Err(reason) => {
                printer.flush()?;
                let error = self.registries.last_error.lock().take();
                let error = error.filter(|error| error.to_string() == reason);
                return Err(error.unwrap_or_else(|| CliError::rejected(FAILED, printable(&reason))));
            }
        };
        let partition = message.partition();
        if printer.is_json() {
            return printer.raw(&decoded.json_line(partition));
        }
        if let Some(problem) = decoded.problem() {
            self.problems += 1;
            if self.problems <= NOTES_MAX {
                printer.flush()?;
                note(&format!(
                    "partition {partition}, offset {}: {}",
                    record.offset,
                    printable(problem)
                ));
            }
        }
        printer.raw(&format.fill_with(message, decoded.key(), decoded.value()))
    }

    /// Reports the number of problems, unless each has been reported.
    pub(super) fn finish(self) {
        if self.problems > NOTES_MAX {
            note(&format!(
                "{} values could not be decoded; --output json shows each reason",
                self.problems
            ));
        }
    }
}

fn record_of(message: &impl Message) -> Record {
    let headers = message
        .headers()
        .into_iter()
        .flat_map(|headers| headers.iter());
    let headers = headers.map(|header| Header {
        key: header.key.to_owned(),
        value: header.value.map(Bytes::copy_from_slice),
    });
    Record {
        offset: Offset::checked(message.offset()).unwrap_or(Offset::ZERO),
        timestamp: message
            .timestamp()
            .to_millis()
            .map_or(Timestamp::NONE, Timestamp),
        key: message.key().map(Bytes::copy_from_slice),
        value: message.payload().map(Bytes::copy_from_slice),
        headers: headers.collect(),
    }
}

/// The sources of schemas.
struct Registries {
    options: RegistryOptions,
    connection: Connection,
    /// Created for the first id, because a cluster whose schemas are in Glue may have no other registry.
    client: Mutex<Option<RegistryClient>>,
    /// Kept for its exit code, since the decoder passes on only the text.
    last_error: Mutex<Option<CliError>>,
    glue: Option<GlueLookup>,
}

impl Registries {
    fn ask_registry(
        &self,
        subject: &str,
        id: SchemaId,
    ) -> Result<Option<RegisteredSchema>, CliError> {
        let mut client = self.client.lock();
        let client = match &mut *client {
            Some(client) => client,
            missing => missing.insert(self.options.connect(&self.connection)?),
        };
        Ok(client.registered_schema(id, subject)?)
    }
}

impl Schemas for Registries {
    fn schema(&self, subject: &str, id: SchemaId) -> Result<Option<Arc<RegisteredSchema>>, String> {
        let schema = match self.glue.filter(|_| id.is_in_glue()) {
            Some(glue) => glue(id)?,
            None => self
                .ask_registry(subject, id)
                .map_err(|error| self.last_error.lock().insert(error).to_string())?,
        };
        Ok(schema.map(Arc::new))
    }

    fn exists(&self) -> bool {
        // Beside Glue, it is no failure if the cluster offers no registry.
        self.glue.is_none() || self.client.lock().is_some()
    }

    fn allows_unlimited_misses(&self) -> bool {
        true
    }

    fn has_glue(&self) -> bool {
        self.glue.is_some()
    }
}
