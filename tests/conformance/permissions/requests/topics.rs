//! Requests for topics and for settings.

use serde_json::{Value, json};

use super::{MISSING, RequestCase, TOPICS, UNKNOWN_ID, ask, each_topic, id};

/// Types of resources that have settings.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const GROUP: i8 = 32;

pub(super) fn reads() -> Vec<RequestCase> {
    let metadata = |topics: Value| {
        json!({
            "topics": topics,
            "allowAutoTopicCreation": false,
            "includeClusterAuthorizedOperations": true,
            "includeTopicAuthorizedOperations": true,
        })
    };
    let named = TOPICS.into_iter().map(|name| json!({"name": name}));
    let by_id = TOPICS.into_iter().chain([MISSING]);
    let by_id = by_id.map(|name| json!({"topicId": id(name), "name": null}));
    let described = settings_of(|key| json!({"configurationKeys": [key]}));
    vec![
        ask("Metadata", metadata(Value::Null)),
        ask("Metadata", metadata(named.collect())),
        // Earlier versions would create the topic.
        ask(
            "Metadata",
            metadata(json!([{"name": MISSING}, {"name": "a b"}])),
        )
        .since(4),
        ask("Metadata", metadata(by_id.collect())).since(10),
        // Kafka creates the topic some time after its response, but before the next pass.
        ask("Metadata", json!({"topics": [{"name": "~-auto"}]})).since(4),
        ask("DescribeTopicPartitions", json!({})),
        ask(
            "DescribeTopicPartitions",
            json!({"topics": each_topic(|name| json!({"name": name}))}),
        ),
        ask("DescribeConfigs", json!({"resources": described})),
        ask("ListConfigResources", json!({})),
    ]
}

pub(super) fn changes() -> Vec<RequestCase> {
    let create = |names: &[&str], validate_only| {
        let topic = |name: &&str| {
            json!({
                "name": name,
                "numPartitions": 1,
                "replicationFactor": 1,
                "configs": [{"name": "retention.ms", "value": "3600000"}],
            })
        };
        let topics: Value = names.iter().map(topic).collect();
        json!({"topics": topics, "validateOnly": validate_only})
    };
    let more = each_topic(|name| json!({"name": name, "count": 5, "assignments": null}));
    let altered = |operation: Value| {
        let configs = |key: &str| {
            let mut config = json!({"name": key, "value": "3600000"});
            if !operation.is_null() {
                config["configOperation"] = operation.clone();
            }
            json!({"configs": [config]})
        };
        json!({"resources": settings_of(configs), "validateOnly": true})
    };
    vec![
        ask("CreateTopics", create(&["~-new", "orders", "a b"], false)),
        ask(
            "CreateTopics",
            create(&["~-valid", "orders-us", MISSING], true),
        ),
        ask(
            "CreatePartitions",
            json!({"topics": more, "timeoutMs": 5_000, "validateOnly": true}),
        ),
        ask("AlterConfigs", altered(Value::Null)),
        ask("IncrementalAlterConfigs", altered(json!(0))),
        ask(
            "DeleteTopics",
            json!({
                "topicNames": ["~-new", MISSING],
                "topics": [
                    {"name": "~-new"},
                    {"name": MISSING},
                    {"topicId": id("~-old")},
                    {"topicId": UNKNOWN_ID},
                ],
                "timeoutMs": 5_000,
            }),
        ),
    ]
}

/// Resources of every type, with the fields that `about` returns for one of their settings.
fn settings_of(about: impl Fn(&str) -> Value) -> Value {
    let topics = TOPICS.into_iter().chain([MISSING]);
    let topics = topics.map(|name| (TOPIC, name, "retention.ms"));
    let others = [
        (BROKER, "1", "log.retention.ms"),
        (BROKER, "", "log.retention.ms"),
        (BROKER_LOGGER, "1", "nothing"),
        (GROUP, "shop", "consumer.session.timeout.ms"),
        (GROUP, "audit", "consumer.session.timeout.ms"),
    ];
    let resource = |(kind, name, key)| {
        let mut resource = about(key);
        resource["resourceType"] = json!(kind);
        resource["resourceName"] = json!(name);
        resource
    };
    topics.chain(others).map(resource).collect()
}
