//! Tests that unsuitable stores and unnecessarily expensive buckets are detected.

use klamm_tiering::{ProbeError, probe};

use crate::headers::{check, obeys};
use crate::recorder::{Answer, Request};

const REFUSED: &str = "412 Precondition Failed\r\n";

fn is_probed(answer: fn(&Request) -> Answer, expected: ProbeError) {
    check(
        answer,
        |_| {},
        |store, _recorder| async move {
            assert_eq!(probe(&*store).await, Err(expected));
        },
    );
}

/// Supports conditions, but only for requests that write a whole object.
fn overwrites_by_parts(request: &Request) -> Answer {
    let is_part = request.line.contains("partNumber");
    match request.line.starts_with("PUT ") && !is_part {
        true => (REFUSED.to_owned(), ""),
        false => obeys(request),
    }
}

const UNSORTED: &str = "<ListBucketResult>\
    <Contents><Key>klamm-probe-in-parts</Key><Size>1</Size><ETag>a</ETag></Contents>\
    <Contents><Key>klamm-probe</Key><Size>1</Size><ETag>a</ETag></Contents></ListBucketResult>";

/// Supports conditions, but lists objects unsorted, as directory buckets do.
fn lists_unsorted(request: &Request) -> Answer {
    match request.line.as_str() {
        line if line.starts_with("GET ") => ("200 OK\r\n".to_owned(), UNSORTED),
        line if line.contains("uploadId=") && line.starts_with("POST ") => (REFUSED.to_owned(), ""),
        _ => overwrites_by_parts(request),
    }
}

#[test]
fn a_store_that_cannot_hold_an_archive_is_detected() {
    is_probed(obeys, ProbeError::Overwrites);
    is_probed(overwrites_by_parts, ProbeError::OverwritesByParts);
    is_probed(lists_unsorted, ProbeError::Listings);
}

const VERSIONED: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const RULES: &str = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>\
    <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>\
    </Rule></LifecycleConfiguration>";

fn keeps_versions(request: &Request) -> Answer {
    match request.line.contains("versioning") {
        true => ("200 OK\r\n".to_owned(), VERSIONED),
        false => ("404 Not Found\r\n".to_owned(), ""),
    }
}

fn keeps_versions_for_a_day(request: &Request) -> Answer {
    match request.line.contains("lifecycle") {
        true => ("200 OK\r\n".to_owned(), RULES),
        false => keeps_versions(request),
    }
}

fn deletes_nothing(request: &Request) -> Answer {
    match request.line.starts_with("DELETE ") {
        true => ("403 Forbidden\r\n".to_owned(), ""),
        false => obeys(request),
    }
}

fn has_warnings(answer: fn(&Request) -> Answer, expected: &[&str]) {
    check(
        answer,
        |_| {},
        |store, _recorder| async move {
            let warnings = store.warnings().await.unwrap();
            assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
            for (warning, text) in warnings.iter().zip(expected) {
                assert!(warning.contains(text), "{warning}");
            }
        },
    );
}

#[test]
fn a_bucket_that_keeps_all_versions_is_a_warning() {
    has_warnings(keeps_versions, &["NoncurrentVersionExpiration"]);
    has_warnings(keeps_versions_for_a_day, &[]);
    has_warnings(obeys, &[]);
}

#[test]
fn a_bucket_from_which_nothing_can_be_deleted_is_a_warning() {
    has_warnings(deletes_nothing, &["s3:DeleteObject is allowed"]);
}
