//! Requests for the cluster, its users and their permissions.

use serde_json::{Value, json};

use super::{RequestCase, ask, each_topic};

/// Matches every type, operation and permission of an ACL.
const ANY: i8 = 1;

pub(super) fn reads() -> Vec<RequestCase> {
    let partitions = each_topic(|name| json!({"name": name, "partitionIndexes": [0]}));
    let sizes = each_topic(|name| json!({"topic": name, "partitions": [0]}));
    vec![
        ask(
            "ApiVersions",
            json!({"clientSoftwareName": "a", "clientSoftwareVersion": "1"}),
        ),
        ask(
            "DescribeCluster",
            json!({"includeClusterAuthorizedOperations": true}),
        ),
        ask(
            "DescribeQuorum",
            json!({"topics": [
                {"topicName": "__cluster_metadata", "partitions": [{"partitionIndex": 0}]},
            ]}),
        ),
        ask("DescribeLogDirs", json!({"topics": sizes})),
        ask("ListPartitionReassignments", json!({})),
        ask("ListPartitionReassignments", json!({"topics": partitions})),
        ask(
            "DescribeAcls",
            json!({
                "resourceTypeFilter": ANY,
                "resourceNameFilter": null,
                "patternTypeFilter": ANY,
                "principalFilter": null,
                "hostFilter": null,
                "operation": ANY,
                "permissionType": ANY,
            }),
        ),
        ask("DescribeClientQuotas", json!({})),
        // Without a list, Kafka does not respond to users without permission: it throws a
        // NullPointerException.
        ask("DescribeUserScramCredentials", json!({"users": []})),
        ask("DescribeDelegationToken", json!({"owners": null})),
        ask(
            "DescribeDelegationToken",
            json!({"owners": [{"principalType": "User", "principalName": "u01"}]}),
        ),
        ask("GetTelemetrySubscriptions", json!({})),
        ask("PushTelemetry", json!({})),
        ask("SaslHandshake", json!({"mechanism": "PLAIN"})),
        ask("SaslAuthenticate", json!({"authBytes": "again"})),
    ]
}

pub(super) fn changes() -> Vec<RequestCase> {
    let partitions =
        |key: &'static str| each_topic(move |name| json!({key: name, "partitions": [0]}));
    let moved = |replicas: Value| {
        let partition = json!([{"partitionIndex": 0, "replicas": replicas}]);
        json!({"topics": each_topic(|name| json!({"name": name, "partitions": partition}))})
    };
    vec![
        ask(
            "ElectLeaders",
            json!({"topicPartitions": partitions("topic"), "timeoutMs": 5_000}),
        ),
        ask("AlterPartitionReassignments", moved(Value::Null)),
        ask(
            "AlterReplicaLogDirs",
            json!({"dirs": [{"path": "/nowhere", "topics": partitions("name")}]}),
        ),
        ask("UnregisterBroker", json!({"brokerId": 99})),
        ask(
            "UpdateFeatures",
            json!({
                "featureUpdates": [{"feature": "nothing", "maxVersionLevel": 1}],
                "validateOnly": true,
            }),
        ),
        ask(
            "AlterClientQuotas",
            json!({
                "entries": [{
                    "entity": [{"entityType": "user", "entityName": "~"}],
                    "ops": [{"key": "producer_byte_rate", "value": 1e12}],
                }],
            }),
        ),
        ask(
            "AlterUserScramCredentials",
            json!({
                "upsertions": [{
                    "name": "~",
                    "mechanism": 1,
                    "iterations": 4096,
                    "salt": "a salt for somebody",
                    "saltedPassword": "32 bytes of a salted password...",
                }],
            }),
        ),
    ]
    .into_iter()
    .chain(acls())
    .chain(tokens())
    .collect()
}

fn acls() -> [RequestCase; 2] {
    let acl = |name: &str| {
        json!({
            "resourceType": 2,
            "resourceName": "~-acl",
            name: 3,
            "operation": 3,
            "permissionType": 3,
        })
    };
    let mut created = acl("resourcePatternType");
    created["principal"] = json!("User:nobody");
    created["host"] = json!("*");
    let deleted = json!({
        "resourceTypeFilter": 2,
        "resourceNameFilter": "~-acl",
        "patternTypeFilter": 3,
        "principalFilter": null,
        "hostFilter": null,
        "operation": ANY,
        "permissionType": ANY,
    });
    [
        ask("CreateAcls", json!({"creations": [created]})),
        ask("DeleteAcls", json!({"filters": [deleted]})),
    ]
}

fn tokens() -> [RequestCase; 5] {
    const HOUR: i32 = 3_600_000;
    let create = |owner: Value| {
        json!({
            "ownerPrincipalType": owner.is_string().then_some("User"),
            "ownerPrincipalName": owner,
            "renewers": [{"principalType": "User", "principalName": "u02"}],
            "maxLifetimeMs": HOUR,
        })
    };
    // Kafka's controller knows a new token only after a while. So these requests name a token from
    // an earlier pass, or of the previous user.
    [
        ask(
            "RenewDelegationToken",
            json!({"hmac": "$hmac", "renewPeriodMs": HOUR}),
        ),
        ask(
            "ExpireDelegationToken",
            json!({"hmac": "$hmac", "expiryTimePeriodMs": -1}),
        ),
        ask(
            "ExpireDelegationToken",
            json!({"hmac": "no token", "expiryTimePeriodMs": -1}),
        ),
        ask("CreateDelegationToken", create(json!("u01"))).since(3),
        ask("CreateDelegationToken", create(Value::Null)),
    ]
}
