//! Why a request has failed, and the response that says so.

use hyper::StatusCode;
use klamm_client::{ClientError, UnreachableBroker, code_of};
use klamm_http::ParameterError;
use klamm_http::response::{self, Response};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::StrBytes;
use klamm_search::FilterError;
use klamm_view::search::Refusal;
use serde_json::json;

/// Why a request has failed. The variant selects the status of the response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    #[error("{0}")]
    Malformed(String),
    #[error(transparent)]
    Parameter(#[from] ParameterError),
    #[error(transparent)]
    Filter(#[from] FilterError),
    #[error("{0}")]
    NeedsLogin(String),
    /// The user lacks a permission.
    #[error("{0}")]
    Denied(String),
    /// The request is unsafe for any user: it comes from another site, or needs TLS.
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    NotFound(String),
    #[error("this path supports only {0}")]
    Method(String),
    /// The request conflicts with the state of the cluster.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    TooLarge(String),
    #[error("{0}")]
    Busy(String),
    #[error("{0}")]
    Unavailable(String),
    #[error(transparent)]
    Unreachable(#[from] UnreachableBroker),
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Unreachable(failure) => Self::Unreachable(failure),
            ClientError::Response { subject, code } => Self::from_kafka(&subject, code, None),
            ClientError::NoPartition { .. } => Self::NotFound(error.to_string()),
            ClientError::DamagedBatch { .. } => Self::Refused(error.to_string()),
            ClientError::NoLeader { .. }
            | ClientError::OffsetsUnavailable { .. }
            | ClientError::RecordUnavailable { .. } => Self::Unavailable(error.to_string()),
        }
    }
}

impl ApiError {
    /// Checks the error code of a Kafka response about `subject`, such as `topic orders`.
    pub(crate) fn check(subject: &str, code: i16, message: Option<&StrBytes>) -> Result<(), Self> {
        match code_of(code) {
            code if code.is_none() => Ok(()),
            code => Err(Self::from_kafka(subject, code, message.map(|text| &**text))),
        }
    }

    pub(crate) fn from_kafka(subject: &str, code: ErrorCode, message: Option<&str>) -> Self {
        use ErrorCode as E;
        let message = message.filter(|text| !text.is_empty());
        let usual = match code {
            // Kafka's text suggests that another broker has the topic.
            E::UnknownTopicOrPartition => "there is no such topic or partition",
            _ => code.message(),
        };
        let text = format!(
            "{subject}: {}",
            message
                .filter(|text| *text != code.message())
                .unwrap_or(usual)
        );
        match code {
            E::TopicAuthorizationFailed
            | E::GroupAuthorizationFailed
            | E::ClusterAuthorizationFailed => Self::Denied(text),
            E::UnknownTopicOrPartition | E::GroupIdNotFound | E::ResourceNotFound => {
                Self::NotFound(text)
            }
            E::InvalidConfig
            | E::InvalidGroupId
            | E::InvalidPartitions
            | E::InvalidRecord
            | E::InvalidReplicationFactor
            | E::InvalidRequest
            | E::InvalidTimestamp
            | E::InvalidTopicException
            | E::UnacceptableCredential => Self::Malformed(text),
            E::MessageTooLarge | E::RecordListTooLarge => Self::TooLarge(text),
            E::ThrottlingQuotaExceeded => Self::Busy(text),
            code if code.is_retriable() => Self::Unavailable(text),
            _ => Self::Refused(text),
        }
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Malformed(_) | Self::Parameter(_) | Self::Filter(_) => StatusCode::BAD_REQUEST,
            Self::NeedsLogin(_) => StatusCode::UNAUTHORIZED,
            Self::Denied(_) | Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::Refused(_) => StatusCode::CONFLICT,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Busy(_) => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable(_) | Self::Unreachable(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub(crate) fn response(&self) -> Response {
        let filter = match self {
            Self::Filter(error) => Some(error),
            _ => None,
        };
        let body = Refusal {
            error: self.to_string(),
            length: filter.map(|error| error.length),
            position: filter.map(|error| error.position),
        };
        let mut response = response::json(self.status(), &json!(body));
        match self {
            Self::Method(methods) => response::allow(&mut response, methods),
            Self::Busy(_) | Self::Unavailable(_) | Self::Unreachable(_) => {
                response::ask_to_retry(&mut response);
            }
            _ => {}
        }
        response
    }
}
