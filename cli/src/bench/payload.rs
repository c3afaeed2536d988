//! The contents of the messages: generated sensor readings of vehicles, or the messages of a file.

mod table;

use std::path::Path;

use klamm_view::json;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use serde::{Deserialize, Serialize};

use crate::error::CliError;
use crate::files;
use crate::text::Lines;

/// A message without its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Body {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Vec<u8>,
}

/// The messages, which are sent in turn, again and again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Payload(Vec<Body>);

/// A file of messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Source {
    /// The path. Its extension determines the format.
    pub(super) path: String,
    #[serde(rename = "base64", with = "super::team::fields::bytes")]
    pub(super) bytes: Vec<u8>,
}

/// Number of generated messages. It is more than a batch contains, so that compression does not
/// benefit from repetitions that real messages would not have.
const GENERATED: u64 = 10_000;
/// Approximate limit for the total size of generated messages.
const GENERATED_BYTES_MAX: usize = 64 << 20;
/// Number of devices that send readings. Each device is a key.
const DEVICES: u64 = 1_000;
/// Limit for the part of a file that is used. The rest is ignored.
const FILE_BYTES_MAX: usize = 256 << 20;

impl Payload {
    /// Generated readings of `size_bytes` each. The same seed yields the same messages.
    pub(super) fn generated(seed: u64, size_bytes: usize) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let fits = GENERATED_BYTES_MAX / size_bytes.max(1);
        let count = GENERATED
            .min(u64::try_from(fits).unwrap_or(GENERATED))
            .max(1);
        let bodies = (0..count).map(|number| reading(&mut random, number, size_bytes));
        Self(bodies.collect())
    }

    /// The lines of a file, or the rows of a `.csv` file without its header. `key` names the JSON
    /// field or the column that contains the key.
    ///
    /// # Errors
    /// The file is empty, or has no such field.
    pub(super) fn of_file(source: &Source, key: Option<&str>) -> Result<Self, CliError> {
        let Source { path, bytes } = source;
        let is_csv = Path::new(path)
            .extension()
            .is_some_and(|ending| ending.eq_ignore_ascii_case("csv"));
        let bodies = match is_csv {
            true => table::rows(bytes, key),
            false => lines(bytes, key),
        };
        let wrong = |why: String| CliError::Refused {
            what: path.clone(),
            why,
        };
        let bodies = bodies.map_err(wrong)?;
        match bodies.is_empty() {
            true => Err(wrong("the file contains no messages".to_owned())),
            false => Ok(Self(bodies)),
        }
    }

    /// The message with this sequence number.
    pub(super) fn of(&self, sequence: u64) -> &Body {
        let index = sequence % self.0.len() as u64;
        &self.0[usize::try_from(index).unwrap_or(0)]
    }

    /// Average size of a value in bytes.
    pub(super) fn mean_bytes(&self) -> u64 {
        let all: usize = self.0.iter().map(|body| body.value.len()).sum();
        (all / self.0.len()) as u64
    }
}

impl Source {
    /// Reads the file.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(super) fn read(path: &Path) -> Result<Self, CliError> {
        Ok(Self {
            path: path.display().to_string(),
            bytes: files::read_bytes(path, FILE_BYTES_MAX as u64)?,
        })
    }
}

fn reading(random: &mut ChaCha8Rng, number: u64, size_bytes: usize) -> Body {
    let mut below = |bound: u64| random.next_u64() % bound;
    let device = format!("device-{:04}", below(DEVICES));
    let mut text = format!(
        "{{\"device\":\"{device}\",\"n\":{number},\"lat\":{:.5},\"lon\":{:.5},\"speed\":{:.1}",
        47.0 + below(800_000) as f64 / 1e5,
        6.0 + below(900_000) as f64 / 1e5,
        below(2_500) as f64 / 10.0,
    );
    let mut sensor = 0;
    loop {
        let next = format!(",\"s{sensor}\":{:.2}", below(100_000) as f64 / 100.0);
        // The remaining bytes are filled with letters below.
        if text.len() + next.len() + ",\"x\":\"\"}".len() > size_bytes {
            break;
        }
        text.push_str(&next);
        sensor += 1;
    }
    let filling = size_bytes.saturating_sub(text.len() + ",\"x\":\"\"}".len());
    let filling: String = (0..filling).map(|_| letter(below(26))).collect();
    text.push_str(&format!(",\"x\":\"{filling}\"}}"));
    // If the requested size is smaller than any reading, cut it off.
    text.truncate(size_bytes);
    Body {
        key: Some(device.into_bytes()),
        value: text.into_bytes(),
    }
}

fn letter(number: u64) -> char {
    char::from(b'a' + u8::try_from(number % 26).unwrap_or(0))
}

fn lines(bytes: &[u8], key: Option<&str>) -> Result<Vec<Body>, String> {
    let mut bodies = Vec::new();
    for (index, line) in Lines::new(bytes).enumerate() {
        let line = line.map_err(|error| error.to_string())?;
        if line.trim_ascii().is_empty() {
            continue;
        }
        let key = match key {
            None => None,
            Some(name) => Some(field(&line, name).map_err(|why| {
                let number = index + 1;
                format!("line {number}: {why}")
            })?),
        };
        bodies.push(Body { key, value: line });
    }
    Ok(bodies)
}

fn field(line: &[u8], name: &str) -> Result<Vec<u8>, String> {
    let fields = json::fields(line)?;
    let value = match fields.get(name) {
        Some(value) => json::payload(value)?,
        None => None,
    };
    value.ok_or_else(|| {
        let known: Vec<_> = fields.into_keys().collect();
        format!(
            "there is no field {name}; the fields are {}",
            known.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_always_yields_the_same_messages_of_the_requested_size() {
        for size in [1, 100, 200, 2_000] {
            let payload = Payload::generated(7, size);
            assert_eq!(payload, Payload::generated(7, size));
            assert!(
                payload.0.iter().all(|body| body.value.len() == size),
                "{size}"
            );
            assert_eq!(payload.mean_bytes(), size as u64);
        }
        assert_ne!(Payload::generated(7, 200), Payload::generated(8, 200));
    }

    #[test]
    fn a_generated_message_is_json_with_its_device_as_key() {
        let payload = Payload::generated(1, 200);
        for body in &payload.0[..100] {
            let value: serde_json::Value = serde_json::from_slice(&body.value).expect("JSON");
            let device = value["device"].as_str().expect("a device");
            assert_eq!(body.key.as_deref(), Some(device.as_bytes()));
        }
    }

    #[test]
    fn each_line_is_a_message() {
        let text = b"{\"id\":\"a\",\"x\":1}\r\n\n{\"id\":327267367867168100000}\n".as_slice();
        let bodies = lines(text, Some("id")).expect("valid");
        let keys: Vec<_> = bodies.iter().map(|body| body.key.as_deref()).collect();
        assert_eq!(
            keys,
            [Some(b"a".as_slice()), Some(b"327267367867168100000")]
        );
        assert_eq!(bodies[0].value, b"{\"id\":\"a\",\"x\":1}");
        let refused = lines(b"{\"a\":1,\"b\":2}", Some("id")).expect_err("no field");
        assert_eq!(refused, "line 1: there is no field id; the fields are a, b");
        assert_eq!(lines(b"no json", None).expect("valid").len(), 1);
    }

    #[test]
    fn the_file_extension_may_be_uppercase() {
        let source = |name: &str| Source {
            path: name.into(),
            bytes: b"Device;Temp\r\nd-1;21,5\r\n".to_vec(),
        };
        for name in ["rows.csv", "ROWS.CSV"] {
            let payload = Payload::of_file(&source(name), Some("Device")).expect("valid");
            let row = Body {
                key: Some(b"d-1".to_vec()),
                value: b"d-1;21,5".to_vec(),
            };
            assert_eq!(payload, Payload(vec![row]), "{name}");
        }
    }
}
