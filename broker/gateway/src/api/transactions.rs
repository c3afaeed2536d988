//! Lists the open transactions of the cluster, or of one topic.

use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::ApiError;
use crate::transactions::{describe, unstable};

pub(super) async fn list(caller: &Caller, topic: Option<&str>) -> Result<Value, ApiError> {
    let topics = match topic {
        Some(name) => vec![caller.kafka.topic(name).await?],
        None => caller.kafka.topics().await?.into_values().collect(),
    };
    let partitions: Vec<_> = topics.iter().flat_map(|topic| &topic.partitions).collect();
    let unstable = unstable(caller, &partitions).await;
    let transactions = describe(caller, &partitions, &unstable).await;
    Ok(json!({
        "transactions": transactions,
        "unchecked_partitions": partitions.len() - unstable.len(),
        "unreachable": caller.unreachable_brokers(),
    }))
}
