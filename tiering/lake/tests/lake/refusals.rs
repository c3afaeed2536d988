//! A REST catalogue may refuse a commit only because another one was first. Iceberg's Java library has answered 400
//! if an engine had used the same sequence number in a branch. Source: issue 15001 of apache/iceberg.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use klamm_lake::{
    Catalog, CatalogClient, CatalogReply, CatalogRequest, ClientFuture, LakeError, Rest,
};
use klamm_model::PartitionIndex;
use klamm_tiering::{RestLogin, RestSettings};
use serde_json::{Value, json};

use crate::world::{START, World, metadata};

/// A catalogue with one table that answers the first commit with 400.
struct RefusingCatalog {
    metadata: Value,
    /// Whether an engine changes the table just before that commit.
    has_rival: bool,
    commits: AtomicU64,
}

impl CatalogClient for RefusingCatalog {
    fn send(&self, request: CatalogRequest) -> ClientFuture<'_, CatalogReply> {
        let is_commit = request.body.is_some();
        let earlier_commits = self.commits.fetch_add(is_commit.into(), Ordering::Relaxed);
        let reply = if is_commit && earlier_commits == 0 {
            reply(400, &json!({"error": {"type": "ValidationException"}}))
        } else {
            let version = if self.has_rival { earlier_commits } else { 0 };
            let location = format!("s3://bucket/{version}.metadata.json");
            let table = json!({"metadata-location": location, "metadata": self.metadata});
            reply(200, &table)
        };
        Box::pin(async move { Ok(reply) })
    }

    fn region(&self) -> ClientFuture<'_, String> {
        unreachable!("no request is signed")
    }
}

fn reply(status: u16, body: &Value) -> CatalogReply {
    CatalogReply {
        status,
        body: body.to_string().into(),
    }
}

async fn commit_a_plan(has_rival: bool) -> Result<bool, LakeError> {
    let mut empty_table = metadata(&World::new(0).broker().rows).await;
    empty_table["properties"]["klamm.listed"] = format!("0:{}", String::from(START)).into();
    let client = RefusingCatalog {
        metadata: empty_table,
        has_rival,
        commits: AtomicU64::new(0),
    };
    let settings = RestSettings {
        uri: "http://catalog.test".to_owned(),
        warehouse: None,
        login: RestLogin::None,
    };
    let world = World::new(0);
    let lake = world.broker_in(Catalog::Rest(Rest::new(Arc::new(client), settings, "lake")));
    let (plan, files) = world.write(0, START, 5).await;
    lake.list_plan(PartitionIndex(0), START, plan, files).await
}

#[tokio::test(start_paused = true)]
async fn a_refused_commit_is_repeated_if_the_table_has_changed() {
    assert_eq!(commit_a_plan(true).await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn the_refusal_is_reported_if_the_table_has_not_changed() {
    let committed = commit_a_plan(false).await;
    assert!(matches!(committed, Err(LakeError::Refused { .. })));
}
