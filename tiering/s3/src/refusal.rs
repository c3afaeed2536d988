//! Converts error responses into errors for the caller.

use std::error::Error;

use aws_credential_types::provider::error::CredentialsError;
use aws_sdk_s3::config::http::HttpResponse;
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use klamm_tiering::{ObjectKey, StoreError};

/// S3's error codes that persist until a person changes something, in addition to all with status
/// 401 and 403.
const FOR_A_PERSON: [&str; 8] = [
    "AuthorizationHeaderMalformed",
    "ExpiredToken",
    "InvalidBucketName",
    "InvalidToken",
    "KMS.DisabledException",
    "KMS.NotFoundException",
    "PermanentRedirect",
    "UserKeyMustBeSpecified",
];

/// The target of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestTarget<'a> {
    pub(crate) bucket: &'a str,
    /// The key of the object, if the request concerns a single one.
    pub(crate) key: Option<&'a ObjectKey>,
}

/// An error response: S3's code (missing if the response has no body, as for HEAD), text and
/// status.
#[derive(Clone, Copy, Debug)]
struct Answer<'a> {
    code: Option<&'a str>,
    message: Option<&'a str>,
    status: u16,
}

impl RequestTarget<'_> {
    /// The error for the caller.
    pub(crate) fn refused<E>(self, error: &SdkError<E, HttpResponse>) -> StoreError
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        if let SdkError::ServiceError(service) = error {
            return self.answered(Answer {
                code: service.err().code(),
                message: service.err().message(),
                status: service.raw().status().as_u16(),
            });
        }
        let reason = causes(error);
        match lacks_credentials(error) {
            true => StoreError::Denied { reason },
            false => StoreError::Unavailable { reason },
        }
    }

    fn answered(self, answer: Answer<'_>) -> StoreError {
        match (answer.code, answer.status, self.key) {
            (Some("NoSuchBucket"), ..) => StoreError::Denied {
                reason: format!("the bucket does not exist bucket={}", self.bucket),
            },
            // The multipart upload is missing, and not the object.
            (Some("NoSuchUpload"), ..) => StoreError::Unavailable {
                reason: self.text(answer),
            },
            (None | Some("NoSuchKey" | "NotFound"), 404, Some(key)) => {
                StoreError::NotFound(key.clone())
            }
            (_, 412, Some(key)) => StoreError::ConditionFailed(key.clone()),
            // Some stores answer 404 if they do not know the user.
            (_, 401 | 403 | 404, _) => StoreError::Denied {
                reason: self.text(answer),
            },
            (Some(code), ..) if FOR_A_PERSON.contains(&code) => StoreError::Denied {
                reason: self.text(answer),
            },
            // This includes 409 for concurrent writes. A retry shows which write came first.
            _ => StoreError::Unavailable {
                reason: self.text(answer),
            },
        }
    }

    /// Formats the error in one line, with its details at the end.
    fn text(self, answer: Answer<'_>) -> String {
        let status = answer.status;
        let bucket = self.bucket;
        let mut text = match (answer.code, answer.message) {
            (Some(code), Some(message)) => format!("{code}: {message}"),
            (Some(one), None) | (None, Some(one)) => one.to_owned(),
            (None, None) => "the store gave no reason".to_owned(),
        };
        text.push_str(&format!(" status={status} bucket={bucket}"));
        if let Some(key) = self.key {
            text.push_str(&format!(" key={key}"));
        }
        text
    }
}

/// Whether there are no credentials, which no retry changes. A credentials service that cannot be
/// reached is different.
fn lacks_credentials(error: &(dyn Error + 'static)) -> bool {
    chain(error)
        .filter_map(|cause| cause.downcast_ref::<CredentialsError>())
        .any(|cause| {
            matches!(
                cause,
                CredentialsError::CredentialsNotLoaded(_)
                    | CredentialsError::InvalidConfiguration(_)
            )
        })
}

/// The error with all its causes, in one line.
pub(crate) fn causes(error: &(dyn Error + 'static)) -> String {
    let mut texts: Vec<String> = chain(error).map(ToString::to_string).collect();
    texts.dedup();
    texts.join(": ")
}

fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |cause| (*cause).source())
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_sdk_s3::error::ConnectorError;
    use aws_sdk_s3::operation::get_object::GetObjectError;

    const BUCKET: &str = "logs";

    fn check(code: Option<&str>, status: u16, expected: &StoreError) {
        let key = ObjectKey::new("a").unwrap();
        let asked = RequestTarget {
            bucket: BUCKET,
            key: Some(&key),
        };
        let message = None;
        let answer = Answer {
            code,
            message,
            status,
        };
        assert_eq!(asked.answered(answer), *expected, "{code:?} {status}");
    }

    #[test]
    fn responses_are_classified_by_code_and_status() {
        let key = ObjectKey::new("a").unwrap();
        let missing = StoreError::NotFound(key.clone());
        check(None, 404, &missing);
        check(Some("NoSuchKey"), 404, &missing);
        let there = StoreError::ConditionFailed(key);
        check(Some("PreconditionFailed"), 412, &there);
        let denied = |reason: &str| StoreError::Denied {
            reason: reason.to_owned(),
        };
        let no_bucket = denied("the bucket does not exist bucket=logs");
        check(Some("NoSuchBucket"), 404, &no_bucket);
        let refused = denied("AccessDenied status=403 bucket=logs key=a");
        check(Some("AccessDenied"), 403, &refused);
        let silent = denied("the store gave no reason status=403 bucket=logs key=a");
        check(None, 403, &silent);
        let expired = denied("ExpiredToken status=400 bucket=logs key=a");
        check(Some("ExpiredToken"), 400, &expired);
        let unknown = denied("NoSuchUser status=404 bucket=logs key=a");
        check(Some("NoSuchUser"), 404, &unknown);
        let unavailable = |reason: &str| StoreError::Unavailable {
            reason: reason.to_owned(),
        };
        let race = unavailable("ConditionalRequestConflict status=409 bucket=logs key=a");
        check(Some("ConditionalRequestConflict"), 409, &race);
        let busy = unavailable("SlowDown status=503 bucket=logs key=a");
        check(Some("SlowDown"), 503, &busy);
        let gone = unavailable("NoSuchUpload status=404 bucket=logs key=a");
        check(Some("NoSuchUpload"), 404, &gone);
    }

    fn dispatched(cause: CredentialsError) -> StoreError {
        let asked = RequestTarget {
            bucket: BUCKET,
            key: None,
        };
        let cause = ConnectorError::other(cause.into(), None);
        let error: SdkError<GetObjectError, HttpResponse> = SdkError::dispatch_failure(cause);
        asked.refused(&error)
    }

    #[test]
    fn missing_credentials_are_a_denial_and_delayed_ones_a_temporary_error() {
        let none = dispatched(CredentialsError::not_loaded("no provider has any"));
        match none {
            StoreError::Denied { reason } => assert!(reason.contains("no provider has any")),
            other => panic!("{other:?}"),
        }
        let waits = dispatched(CredentialsError::provider_error("the machine is silent"));
        match waits {
            StoreError::Unavailable { reason } => assert!(reason.contains("the machine is silent")),
            other => panic!("{other:?}"),
        }
    }
}
