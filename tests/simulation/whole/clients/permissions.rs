//! A client that creates and deletes ACLs, and remembers which of them must exist.

use std::collections::BTreeMap;

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use klamm_metadata::MetadataImage;
use klamm_metadata::acl::AclFilter;
use tokio::time::sleep;

use super::{Client, text};

/// Kafka's numbers: a DENY of Write on a topic with a literal name.
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const WRITE: i8 = 4;
const DENY: i8 = 2;

/// Whether the ACL of each topic has to exist at the end.
#[derive(Default)]
pub(in super::super) struct ExpectedAcls(BTreeMap<String, bool>);

impl ExpectedAcls {
    pub(in super::super) fn check(&self, image: &MetadataImage) {
        for (topic, exists) in &self.0 {
            let filter = AclFilter {
                resource_type: TOPIC,
                pattern_type: LITERAL,
                name: Some(topic.clone()),
                principal: None,
                host: None,
                operation: WRITE,
                permission: DENY,
            };
            let found = image.acls().find(&filter).count();
            assert_eq!(found, usize::from(*exists), "the ACL of {topic}");
        }
    }
}

pub(in super::super) async fn run(mut client: Client) {
    let world = client.world.clone();
    for number in 1.. {
        let topic = format!("topic-{number}");
        // An attempt without a response can still take effect later.
        let deletes = create(&mut client, &topic).await == 1 && world.one_in(2);
        if deletes {
            delete(&mut client, &topic).await;
        }
        world.clients.acls.borrow_mut().0.insert(topic, !deletes);
        if client.is_ending() {
            return;
        }
        sleep(world.millis(100, 1_000)).await;
    }
}

/// Returns the number of attempts.
async fn create(client: &mut Client, topic: &str) -> u32 {
    let acl = AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_resource_pattern_type(LITERAL)
        .with_principal(text("User:app"))
        .with_host(text("*"))
        .with_operation(WRITE)
        .with_permission_type(DENY);
    let request = CreateAclsRequest::default().with_creations(vec![acl]);
    let mut attempts = 1;
    while client
        .call_any(2, &request)
        .await
        .is_none_or(|response| response.results[0].error_code != 0)
    {
        client.back_off().await;
        attempts += 1;
    }
    attempts
}

async fn delete(client: &mut Client, topic: &str) {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(Some(text(topic)))
        .with_pattern_type_filter(LITERAL)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(WRITE)
        .with_permission_type(DENY);
    let request = DeleteAclsRequest::default().with_filters(vec![filter]);
    while client
        .call_any(2, &request)
        .await
        .is_none_or(|response| response.filter_results[0].error_code != 0)
    {
        client.back_off().await;
    }
}
