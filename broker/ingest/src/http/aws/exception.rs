//! The errors of AWS's APIs.

use hyper::StatusCode;

use crate::refusal::Refusal;

/// The failure of a whole request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Exception {
    pub(super) kind: ExceptionKind,
    /// Provides the message, and the cause in the metrics.
    pub(super) refusal: Refusal,
}

/// The exception types in AWS's API references.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExceptionKind {
    AccessDenied,
    DryRunOperation,
    IncompleteSignature,
    InternalFailure,
    InvalidArgument,
    InvalidSignature,
    MissingAuthenticationToken,
    ProvisionedThroughputExceeded,
    ResourceNotFound,
    Serialization,
    ServiceUnavailable,
    UnknownOperation,
    UnrecognizedClient,
    Validation,
}

impl Exception {
    pub(super) fn new(kind: ExceptionKind, refusal: Refusal) -> Self {
        Self { kind, refusal }
    }

    /// The field `__type` of the response.
    pub(super) fn name(&self) -> &'static str {
        use ExceptionKind as Kind;
        match self.kind {
            Kind::AccessDenied => "AccessDeniedException",
            Kind::DryRunOperation => "DryRunOperationException",
            Kind::IncompleteSignature => "IncompleteSignatureException",
            Kind::InternalFailure => "InternalFailureException",
            Kind::InvalidArgument => "InvalidArgumentException",
            Kind::InvalidSignature => "InvalidSignatureException",
            Kind::MissingAuthenticationToken => "MissingAuthenticationTokenException",
            Kind::ProvisionedThroughputExceeded => "ProvisionedThroughputExceededException",
            Kind::ResourceNotFound => "ResourceNotFoundException",
            Kind::Serialization => "SerializationException",
            Kind::ServiceUnavailable => "ServiceUnavailableException",
            Kind::UnknownOperation => "UnknownOperationException",
            Kind::UnrecognizedClient => "UnrecognizedClientException",
            Kind::Validation => "ValidationException",
        }
    }

    pub(super) fn status(&self) -> StatusCode {
        match self.kind {
            ExceptionKind::InternalFailure | ExceptionKind::ServiceUnavailable => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => StatusCode::BAD_REQUEST,
        }
    }
}
