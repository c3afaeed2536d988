//! Tests the statuses with which S3 refuses a request for the moment, or because of its condition.

use bytes::Bytes;
use klamm_tiering::{ObjectTag, StoreError};

use crate::headers::check;
use crate::recorder::{Answer, Request};
use crate::suite::{Store, body, key};

/// The errors of both conditional writes.
async fn write_errors(store: &Store) -> [StoreError; 2] {
    let tag = ObjectTag("\"old\"".to_owned());
    let created = store.put_if_absent(&key("a"), body("1")).await;
    let replaced = store.put_if_match(&key("a"), &tag, Bytes::new()).await;
    [created.unwrap_err(), replaced.unwrap_err()]
}

fn assert_unavailable(error: &StoreError, code: &str) {
    let is_expected = matches!(error, StoreError::Unavailable { reason } if reason.contains(code));
    assert!(is_expected, "{error:?}");
}

#[test]
fn status_412_means_that_another_write_came_first() {
    let answer = |_: &Request| -> Answer {
        let body = "<Error><Code>PreconditionFailed</Code></Error>";
        ("412 Precondition Failed\r\n".to_owned(), body)
    };
    check(
        answer,
        |_| {},
        async |store, _| {
            for error in write_errors(&store).await {
                assert_eq!(error, StoreError::ConditionFailed(key("a")));
            }
        },
    );
}

/// Callers take a failed condition as proof that the object exists. After a 409, the other write may still fail.
#[test]
fn status_409_says_nothing_about_the_object() {
    let answer = |_: &Request| -> Answer {
        let body = "<Error><Code>ConditionalRequestConflict</Code></Error>";
        ("409 Conflict\r\n".to_owned(), body)
    };
    check(
        answer,
        |_| {},
        async |store, _| {
            for error in write_errors(&store).await {
                assert_unavailable(&error, "ConditionalRequestConflict");
            }
        },
    );
}

#[test]
fn status_503_is_never_taken_for_an_absent_object() {
    let answer = |_: &Request| -> Answer {
        let body = "<Error><Code>SlowDown</Code></Error>";
        ("503 Slow Down\r\n".to_owned(), body)
    };
    check(
        answer,
        |_| {},
        async |store, _| {
            let object = key("a");
            let (read, head, listed) = tokio::join!(
                store.get_range(&object, 0..1),
                store.head(&object),
                store.list("", None, 1),
            );
            for error in [read.unwrap_err(), head.unwrap_err(), listed.unwrap_err()] {
                assert_unavailable(&error, "status=503");
            }
        },
    );
}
