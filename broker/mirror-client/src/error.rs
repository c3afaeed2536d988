//! The errors of requests to a source.

use klamm_model::Offset;
use klamm_protocol::{ApiKey, ErrorCode};

use crate::{Address, CLIENT_ID};

/// Why a request to a source has failed. No text contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// The request was not sent.
    #[error("{0} cannot be reached: {1}")]
    Unreachable(Address, String),
    /// The request may have been carried out.
    #[error("{0} has not answered: {1}")]
    Interrupted(Address, String),
    /// The broker has refused the login, or no token could be obtained.
    #[error("the login at {0} has failed: {1}")]
    Login(Address, String),
    /// The address belongs to another cluster now.
    #[error("{0} belongs to another cluster than the mirror follows found={1}")]
    OtherCluster(Address, String),
    /// The source has no version of an API that is needed.
    #[error("the source does not serve {0} in a version that Klamm can use")]
    Unsupported(ApiKey),
    /// The response makes no sense.
    #[error("the source has sent a malformed response: {0}")]
    Malformed(String),
    /// The source leaves its responses empty, and asks for pauses.
    #[error(
        "a quota at the source lets no records through: raise it for the mirror's user, or the client id {CLIENT_ID}"
    )]
    Throttled,
    /// The source has records, and leaves them out of its responses.
    #[error("the source sends no records from offset {0} on: check its log and its tiered store")]
    NoRecords(Offset),
    /// The source has answered with an error, and perhaps a message.
    #[error("the source answers {}{}", .0.name(), explanation(*.0, .1.as_deref()))]
    Refused(ErrorCode, Option<String>),
}

fn explanation(code: ErrorCode, message: Option<&str>) -> String {
    let remedy = match code {
        ErrorCode::UnknownTopicOrPartition => {
            Some("the topic is deleted there, or the mirror's user may not see it")
        }
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed => {
            Some("the mirror's user lacks a permission there")
        }
        _ => None,
    };
    remedy
        .or(message)
        .map_or(String::new(), |text| format!(": {text}"))
}

impl SourceError {
    /// Checks the error code of a response.
    pub(crate) fn check(code: i16, message: Option<&str>) -> Result<(), Self> {
        match ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => Ok(()),
            code => Err(Self::Refused(
                code,
                message.filter(|text| !text.is_empty()).map(printable),
            )),
        }
    }

    /// A response that lacks something that was asked for.
    pub(crate) fn incomplete() -> Self {
        Self::Malformed("it lacks a part that was asked for".to_owned())
    }

    /// The source's error code, if it has answered with one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(code, _) => Some(*code),
            _ => None,
        }
    }

    /// The kind of error, for metrics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Unreachable(..) | Self::Interrupted(..) => "unreachable",
            Self::Login(..) => "login",
            Self::OtherCluster(..) | Self::Unsupported(_) | Self::Malformed(_) => "protocol",
            Self::Refused(..) | Self::Throttled | Self::NoRecords(_) => "refused",
        }
    }
}

/// The beginning of a text from the source, without characters that would change a log or a terminal.
pub(crate) fn printable(text: &str) -> String {
    let letters = text
        .chars()
        .map(|letter| if letter.is_control() { ' ' } else { letter });
    letters.take(300).collect()
}
