//! Tests listings whose pages are short or empty, as S3 sends them where delete markers pile up.

use klamm_tiering::{StoreError, list_keys};

use crate::headers::check;
use crate::recorder::{Answer, Request};
use crate::suite::key;

const EMPTY_FIRST_PAGE: &str = "<ListBucketResult><IsTruncated>true</IsTruncated>\
    <NextContinuationToken>second</NextContinuationToken></ListBucketResult>";
const SHORT_SECOND_PAGE: &str = "<ListBucketResult><IsTruncated>true</IsTruncated>\
    <NextContinuationToken>third</NextContinuationToken>\
    <Contents><Key>a</Key><Size>1</Size><ETag>t</ETag></Contents></ListBucketResult>";
const EMPTY_THIRD_PAGE: &str = "<ListBucketResult><IsTruncated>true</IsTruncated>\
    <NextContinuationToken>last</NextContinuationToken></ListBucketResult>";
const LAST_PAGE: &str = "<ListBucketResult><IsTruncated>false</IsTruncated>\
    <Contents><Key>b</Key><Size>1</Size><ETag>t</ETag></Contents></ListBucketResult>";
const PAGE_WITHOUT_TOKEN: &str =
    "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";

fn page(body: &'static str) -> Answer {
    ("200 OK\r\n".to_owned(), body)
}

fn sparse_pages(request: &Request) -> Answer {
    let has_token = |token| {
        request
            .line
            .contains(&format!("continuation-token={token}"))
    };
    page(match () {
        () if has_token("second") => SHORT_SECOND_PAGE,
        () if has_token("third") => EMPTY_THIRD_PAGE,
        () if has_token("last") => LAST_PAGE,
        () => EMPTY_FIRST_PAGE,
    })
}

#[test]
fn a_listing_continues_after_empty_and_short_pages() {
    check(
        sparse_pages,
        |_| {},
        async |store, _| {
            let keys = list_keys(&*store, "", |_| true).await;
            assert_eq!(keys, Ok(vec![key("a"), key("b")]));
            let first = store.list("", None, 1).await.unwrap();
            assert_eq!(first[0].key, key("a"));
        },
    );
}

#[test]
fn a_listing_that_cannot_be_continued_is_not_taken_for_complete() {
    let without_token = |_: &Request| page(PAGE_WITHOUT_TOKEN);
    let same_token = |_: &Request| page(EMPTY_FIRST_PAGE);
    for answer in [without_token, same_token] {
        check(
            answer,
            |_| {},
            async |store, _| {
                let listed = store.list("", None, 10).await;
                let is_unavailable = matches!(listed, Err(StoreError::Unavailable { .. }));
                assert!(is_unavailable, "{listed:?}");
            },
        );
    }
}
