//! The errors of a [`UserClient`](crate::UserClient).

use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;

/// Why a lookup or read has failed. A `partition` is a name such as `orders-0`.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the texts describe the variants")]
pub enum ClientError {
    #[error(transparent)]
    Unreachable(#[from] UnreachableBroker),
    /// A broker has responded with an error about `subject`, such as `topic orders`.
    #[error("{subject}: {}", code.message())]
    Response { subject: String, code: ErrorCode },
    #[error("topic {topic} has no partition {number}")]
    NoPartition { topic: String, number: i32 },
    #[error("{partition} has no leader; it is on broker {}", replicas.join(" and broker "))]
    NoLeader {
        partition: String,
        replicas: Vec<String>,
    },
    #[error("the offsets of {partition} are unavailable at the moment")]
    OffsetsUnavailable { partition: String },
    #[error("{partition} cannot be read at offset {offset} at the moment")]
    RecordUnavailable { partition: String, offset: i64 },
    #[error("{partition}: {reason}")]
    DamagedBatch { partition: String, reason: String },
}

/// A broker that has not responded.
#[derive(Clone, Debug, thiserror::Error)]
#[error("broker {} is unreachable: {reason}", broker.0)]
pub struct UnreachableBroker {
    /// The broker's id.
    pub broker: BrokerId,
    /// The cause, to be shown to a user.
    pub reason: String,
}

impl ClientError {
    /// Checks the error code of a response about `subject`.
    pub(crate) fn check(subject: &str, code: ErrorCode) -> Result<(), Self> {
        if code.is_none() {
            return Ok(());
        }
        let subject = subject.to_owned();
        Err(Self::Response { subject, code })
    }
}

/// Decodes an error code. A code that only newer brokers know becomes `UnknownServerError`.
pub fn code_of(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}
