//! Exactly-once for devices that number their records. Each such device is an idempotent producer of
//! its own, so the log recognises a repeated request, also after a failover.

use aws_lc_rs::digest;
use bytes::Bytes;
use klamm_client::{ProduceError, Stamp};
use klamm_model::{Principal, ProducerEpoch, ProducerId};
use klamm_protocol::ErrorCode;

use crate::refusal::Refusal;

/// The names of the HTTP headers or MQTT user properties, in lower case.
pub(crate) const FIELDS: [&str; 3] = ["klamm-producer", "klamm-epoch", "klamm-sequence"];

/// The exactly-once fields of a request or message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sequence {
    /// The device's name, which is the key of its records.
    pub(crate) name: Bytes,
    epoch: i16,
    /// The sequence of the request's first record.
    first: i32,
}

impl Sequence {
    /// Parses the values of [`FIELDS`]. Returns `None` if all three are absent.
    pub(crate) fn parse(values: [Option<&[u8]>; 3]) -> Result<Option<Self>, Refusal> {
        fn number<T: std::str::FromStr>(text: Option<&[u8]>) -> Option<T> {
            let text = std::str::from_utf8(text?).ok()?;
            text.parse().ok().filter(|_| !text.starts_with('-'))
        }
        let [name, epoch, first] = values;
        if values == [None; 3] {
            return Ok(None);
        }
        let name = name.filter(|name| (1..=256).contains(&name.len()));
        let (Some(name), Some(epoch), Some(first)) = (name, number(epoch), number(first)) else {
            return Err(Refusal::malformed(
                "exactly-once needs all of Klamm-Producer (1 to 256 bytes), Klamm-Epoch (0 to 32767) \
                 and Klamm-Sequence (0 to 2147483647)",
            ));
        };
        let name = Bytes::copy_from_slice(name);
        Ok(Some(Self { name, epoch, first }))
    }

    /// The stamp of the batch. Its producer id is the same on all brokers and in all versions, differs
    /// between users, and is far above those that the controller assigns.
    pub(crate) fn stamp(&self, user: &Principal) -> Stamp {
        let user = user.to_string();
        let text = [
            &(user.len() as u64).to_be_bytes()[..],
            user.as_bytes(),
            &self.name,
        ]
        .concat();
        let hash = digest::digest(&digest::SHA256, &text);
        let hash = u64::from_be_bytes(*hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes"));
        Stamp {
            id: ProducerId((hash >> 2 | 1 << 62).cast_signed()),
            epoch: ProducerEpoch(self.epoch),
            sequence: self.first,
        }
    }

    /// Explains an error of the batch in terms of the device's headers.
    pub(crate) fn refusal(&self, error: ProduceError) -> Refusal {
        match (error.code, error.expected_sequence()) {
            (ErrorCode::OutOfOrderSequenceNumber, Some(expected)) => {
                let advice = if self.first < expected {
                    "this Klamm-Sequence is used up, so a repetition is written already; after a reboot, \
                     raise Klamm-Epoch"
                } else {
                    "Klamm-Sequence counts the records that were written in this epoch, from 0"
                };
                Refusal::OutOfSequence {
                    message: format!("{advice} sequence={} expected={expected}", self.first),
                    expected: Some(expected),
                }
            }
            (ErrorCode::InvalidProducerEpoch, _) => Refusal::OutOfSequence {
                message: format!(
                    "this producer has already written with a higher Klamm-Epoch epoch={}",
                    self.epoch
                ),
                expected: None,
            },
            _ => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(values: [&str; 3]) -> Result<Option<Sequence>, Refusal> {
        Sequence::parse(values.map(|value| (value != "-").then_some(value.as_bytes())))
    }

    #[test]
    fn the_fields_come_all_together_and_in_their_ranges() {
        assert_eq!(parse(["-", "-", "-"]), Ok(None));
        assert!(parse(["d", "32767", "2147483647"]).is_ok());
        for values in [
            ["d", "-", "0"],
            ["", "0", "0"],
            ["d", "32768", "0"],
            ["d", "0", "-1"],
            ["d", "0", "x"],
        ] {
            assert!(parse(values).is_err(), "{values:?}");
        }
    }

    /// Logs remember the id, so another one would let a duplicate through after an upgrade.
    #[test]
    fn the_producer_id_depends_on_user_and_name_and_never_changes() {
        let id = |user, name| {
            let sequence = parse([name, "0", "0"]).unwrap().unwrap();
            sequence.stamp(&Principal::user(user)).id.0
        };
        assert_eq!(id("alice", "device-7"), 9_150_433_807_770_304_646);
        assert_ne!(id("alic", "edevice-7"), id("alice", "device-7"));
    }
}
