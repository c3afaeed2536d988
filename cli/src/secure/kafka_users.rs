//! `klamm secure users`: reads the users of a Kafka cluster from its metadata log.
//!
//! Kafka's protocol never reveals the keys of a user's password, but its files contain them. With
//! these keys, users keep their passwords in the new cluster.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Buf;
use clap::Args;
use klamm_identity::initial_users;
use klamm_model::{ByteReader, ScramCredential, ScramMechanism};

use crate::dump::Batches;

/// `klamm secure users`.
#[derive(Debug, Args)]
pub struct KafkaUsers {
    /// The metadata of a Kafka broker or controller: its `metadata.log.dir` or `log.dirs`
    #[arg(long, value_name = "DIR")]
    kafka_metadata: PathBuf,
}

pub(super) const EXAMPLES: &str = "Examples:\n  \
    klamm secure users --kafka-metadata /var/lib/kafka >> secured/initial-users\n\n\
    Prints all users that log in with SCRAM, in the form of klamm.initial.users: append them to the\n\
    file before the new cluster starts for the first time. Their passwords stay valid. The output is\n\
    as secret as passwords. Nothing is changed, and Kafka may be running.";

/// Why the users cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KafkaUsersError {
    /// The path is wrong, or the cluster uses ZooKeeper.
    #[error(
        "there is no metadata log of Kafka: name the metadata.log.dir or log.dirs of a broker or \
        controller that runs without ZooKeeper dir={}", .0.display()
    )]
    NoMetadata(PathBuf),
    /// A file cannot be read, or is damaged.
    #[error("cannot read the metadata log: {reason} file={}", path.display())]
    Unreadable { path: PathBuf, reason: String },
    /// All users log in with other mechanisms.
    #[error("no user of this cluster logs in with SCRAM")]
    NoUsers,
    /// The name cannot be written as a line of text.
    #[error("create this user with `klamm user set`, its name does not fit into a line: {0:?}")]
    Name(String),
}

type Credentials = BTreeMap<(String, ScramMechanism), ScramCredential>;

/// The folder of the partition with the metadata.
const METADATA_LOG: &str = "__cluster_metadata-0";
/// Limit for the decompressed size of a batch. Kafka writes at most 8 MiB.
const INFLATED_BYTES_MAX: usize = 64 << 20;

impl KafkaUsers {
    /// Returns the lines for `klamm.initial.users`.
    pub(super) fn lines(&self) -> Result<String, KafkaUsersError> {
        let credentials = read(&self.kafka_metadata)?;
        if credentials.is_empty() {
            return Err(KafkaUsersError::NoUsers);
        }
        let mut lines = String::new();
        for ((name, mechanism), credential) in &credentials {
            let line = line(name, *mechanism, credential);
            let parsed = initial_users::parse(&line);
            if !parsed.is_ok_and(|users| users.len() == 1 && users[0].name == *name) {
                return Err(KafkaUsersError::Name(name.clone()));
            }
            lines.push_str(&line);
        }
        Ok(lines)
    }
}

fn line(name: &str, mechanism: ScramMechanism, credential: &ScramCredential) -> String {
    let encode = |bytes: &Vec<u8>| BASE64.encode(bytes);
    let salt = encode(&credential.salt);
    let iterations = credential.iterations;
    let stored = encode(&credential.stored_key);
    let server = encode(&credential.server_key);
    let mechanism = mechanism.name();
    format!(
        "{name}={mechanism}=[salt={salt},stored_key={stored},server_key={server},iterations={iterations}]\n"
    )
}

/// Reads the latest snapshot, and all changes since.
fn read(dir: &Path) -> Result<Credentials, KafkaUsersError> {
    let nested = dir.join(METADATA_LOG);
    let dir = if nested.is_dir() { &nested } else { dir };
    let names = names(dir)?;
    let mut credentials = Credentials::new();
    let mut next = 0;
    // The names begin with an offset of 20 digits, so the last one is the latest.
    if let Some(snapshot) = names.iter().rfind(|name| name.ends_with(".checkpoint")) {
        apply(&dir.join(snapshot), 0, &mut credentials)?;
        let end = snapshot.get(..20).and_then(|digits| digits.parse().ok());
        next = end.unwrap_or_default();
    }
    for log in names.iter().filter(|name| name.ends_with(".log")) {
        apply(&dir.join(log), next, &mut credentials)?;
    }
    Ok(credentials)
}

/// The names of the snapshots and segments, in order.
fn names(dir: &Path) -> Result<Vec<String>, KafkaUsersError> {
    let no_metadata = || KafkaUsersError::NoMetadata(dir.to_owned());
    let files = fs::read_dir(dir).map_err(|_| no_metadata())?;
    let names = files.filter_map(|file| file.ok()?.file_name().into_string().ok());
    let is_metadata = |name: &String| {
        let has_offset = name.bytes().take_while(u8::is_ascii_digit).count() == 20;
        has_offset && (name.ends_with(".checkpoint") || name.ends_with(".log"))
    };
    let mut names: Vec<_> = names.filter(is_metadata).collect();
    names.sort();
    match names.is_empty() {
        true => Err(no_metadata()),
        false => Ok(names),
    }
}

/// Applies the changes in a file, from this offset on.
fn apply(path: &Path, from: i64, credentials: &mut Credentials) -> Result<(), KafkaUsersError> {
    let unreadable = |reason: String| KafkaUsersError::Unreadable {
        path: path.to_owned(),
        reason,
    };
    let mut batches = Batches::open(path).map_err(unreadable)?;
    while let Some((_, batch)) = batches.next() {
        let batch = batch.map_err(unreadable)?;
        if batch.header().is_control() || batch.last_offset().get() < from {
            continue;
        }
        let records = batch.records(INFLATED_BYTES_MAX);
        for record in records.map_err(|error| unreadable(error.to_string()))? {
            let record = record.map_err(|error| unreadable(error.to_string()))?;
            let value = record.value.unwrap_or_default();
            let change = Change::decode(&value)
                .ok_or_else(|| unreadable(format!("unknown record at {}", record.offset)))?;
            if record.offset.get() >= from {
                change.apply(credentials);
            }
        }
    }
    Ok(())
}

/// A record of the metadata log.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    /// `UserScramCredentialRecord`.
    Set(String, ScramMechanism, ScramCredential),
    /// `RemoveUserScramCredentialRecord`.
    Remove(String, ScramMechanism),
    /// Any other record.
    Other,
}

impl Change {
    /// `None` if the record is malformed.
    fn decode(mut value: &[u8]) -> Option<Self> {
        let fields = &mut value;
        let mut number = || fields.try_get_varint().ok();
        let frame_version = number()?;
        let kind = number()?;
        let _version = number()?;
        match (frame_version, kind) {
            (1, 11) => Some(Self::Set(
                String::from_utf8(bytes(fields)?).ok()?,
                mechanism(fields)?,
                ScramCredential {
                    salt: bytes(fields)?,
                    stored_key: bytes(fields)?,
                    server_key: bytes(fields)?,
                    iterations: fields.try_get_u32().ok()?,
                },
            )),
            (1, 22) => Some(Self::Remove(
                String::from_utf8(bytes(fields)?).ok()?,
                mechanism(fields)?,
            )),
            (1, _) => Some(Self::Other),
            _ => None,
        }
    }

    fn apply(self, credentials: &mut Credentials) {
        match self {
            Self::Set(name, mechanism, credential) => {
                credentials.insert((name, mechanism), credential);
            }
            Self::Remove(name, mechanism) => {
                credentials.remove(&(name, mechanism));
            }
            Self::Other => {}
        }
    }
}

/// Compact bytes, whose length is stored plus one.
fn bytes(fields: &mut &[u8]) -> Option<Vec<u8>> {
    let length = fields.try_get_varint().ok()?.checked_sub(1)?;
    Some(fields.try_split(length as usize).ok()?.to_vec())
}

fn mechanism(fields: &mut &[u8]) -> Option<ScramMechanism> {
    ScramMechanism::from_code(fields.try_get_i8().ok()?)
}
