//! The errors that all protocols share. Each protocol maps them to its own codes.

use std::time::Duration;

use klamm_client::ProduceError;
use klamm_data_plane::counters::ingest::Cause;
use klamm_http::ParameterError;
use klamm_model::TopicName;
use klamm_protocol::ErrorCode;

/// Why a request or record is not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{0}")]
    Malformed(String),
    #[error("{0}")]
    TooLarge(String),
    /// The content type or encoding is not supported.
    #[error("{0}")]
    Unsupported(String),
    #[error("{0}")]
    NeedsLogin(String),
    #[error("{0}")]
    Denied(String),
    #[error("{0}")]
    NoTopic(String),
    #[error("{0}")]
    NoPartition(String),
    /// The epoch or sequence of an exactly-once request does not continue the device's earlier requests.
    #[error("{message}")]
    OutOfSequence {
        message: String,
        /// The sequence that the log expects; `None` if the epoch is too old.
        expected: Option<i32>,
    },
    #[error("the quota producer_byte_rate is exceeded: wait {} ms", .0.as_millis())]
    Throttled(Duration),
    /// The sender should try again.
    #[error("{0}")]
    Unavailable(String),
}

impl Refusal {
    pub(crate) fn malformed(text: impl ToString) -> Self {
        Self::Malformed(text.to_string())
    }

    pub(crate) fn not_serving() -> Self {
        Self::Unavailable("this broker is starting, stopping or stuck: use another".to_owned())
    }

    /// A fence is temporary for a device: the topic is opened again, or the device is sent to the other cluster.
    pub(crate) fn fenced(topic: &TopicName) -> Self {
        Self::Unavailable(format!(
            "topic {topic} is fenced: try again, or write to the cluster that has taken it over"
        ))
    }

    /// The label in the metrics.
    pub(crate) fn cause(&self) -> Cause {
        match self {
            Self::Malformed(_)
            | Self::TooLarge(_)
            | Self::Unsupported(_)
            | Self::OutOfSequence { .. } => Cause::Invalid,
            Self::NeedsLogin(_) => Cause::Login,
            Self::Denied(_) => Cause::Denied,
            Self::NoTopic(_) | Self::NoPartition(_) => Cause::NoDestination,
            Self::Throttled(_) => Cause::Quota,
            Self::Unavailable(_) => Cause::Unavailable,
        }
    }

    /// Whether a retry may succeed without any change to the request or the cluster's settings.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self, Self::Throttled(_) | Self::Unavailable(_))
    }
}

impl From<ProduceError> for Refusal {
    fn from(error: ProduceError) -> Self {
        use ErrorCode as E;
        let text = error.to_string();
        match error.code {
            E::UnknownTopicOrPartition => Self::NoTopic(text),
            E::MessageTooLarge | E::RecordListTooLarge => {
                Self::TooLarge(format!("{text}; see the topic's max.message.bytes"))
            }
            E::InvalidRecord | E::InvalidTimestamp => Self::Malformed(text),
            // The producer uses the broker's own principal, which only an older version of Klamm refuses.
            E::TopicAuthorizationFailed => Self::Unavailable(
                "the partition's leader has to be upgraded before devices can write".to_owned(),
            ),
            _ => Self::Unavailable(text),
        }
    }
}

impl From<ParameterError> for Refusal {
    fn from(error: ParameterError) -> Self {
        Self::malformed(error)
    }
}
