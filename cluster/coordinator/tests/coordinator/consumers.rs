//! Requests about consumer groups, for scripts and random schedules.

mod large;
mod properties;
pub(crate) mod show;

use bytes::Bytes;
use klamm_coordinator::pattern::TopicPattern;
use klamm_coordinator::record::embedded::Assignment;
use klamm_coordinator::record::modern::{Partition, Partitions};
use klamm_coordinator::request::{ConsumerHeartbeat, MemberHeartbeat, ResolvedPattern};
use klamm_coordinator::{ConnectionId, Epoch, Request};

use crate::catalog::{id_of, name_of};
use crate::script::{Command, millis};
use crate::world::World;

/// The heartbeat of a command. One that joins has all fields, unless it is `bare`.
pub(crate) fn heartbeat(command: &Command<'_>) -> ConsumerHeartbeat {
    let epoch = Epoch(command.number("e").unwrap_or(0));
    let is_full = epoch == Epoch::JOIN && !command.words.contains(&"bare");
    let text = |key| command.get(key).map(str::to_owned);
    let member = MemberHeartbeat {
        may_lack_id: command.number("v") == Some(0),
        connection: ConnectionId(command.number("conn").unwrap_or(1).try_into().unwrap()),
        instance_id: text("i"),
        client_id: "c".to_owned(),
        client_host: "/10.0.0.1".to_owned(),
        rebalance_timeout_ms: (command.get("rebalance").map(millis)).or(is_full.then_some(60_000)),
        owned: command
            .get("owned")
            .or(is_full.then_some(""))
            .map(partitions),
        ..MemberHeartbeat::new(command.text("g"), command.text("m"), epoch)
    };
    ConsumerHeartbeat {
        topics: text("topics").map(|_| command.list("topics").into_iter().collect()),
        pattern: text("regex"),
        assignor: text("assignor"),
        ..unchanged(member)
    }
}

/// The heartbeat of a member whose subscription has not changed.
pub(crate) fn unchanged(member: MemberHeartbeat<Partition>) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        member,
        topics: None,
        pattern: None,
        resolved: None,
        assignor: None,
    }
}

/// Completes a heartbeat as the driver does.
pub(crate) fn request(world: &World, mut heartbeat: ConsumerHeartbeat) -> Request {
    let now = world.now().wall;
    if let Some(pattern) = world.coordinator.pattern_to_resolve(&heartbeat, now) {
        let compiled = TopicPattern::new(&pattern).unwrap();
        let names = world.topics.counts.keys().cloned();
        heartbeat.resolved = Some(ResolvedPattern {
            topics: names.filter(|name| compiled.matches(name)).collect(),
            catalog_version: world.topics.version,
            pattern,
        });
    }
    Request::ConsumerHeartbeat(Box::new(heartbeat))
}

/// Parses `t0,t1,u0`.
pub(crate) fn partitions(text: &str) -> Partitions {
    let items = text.split(',').filter(|item| !item.is_empty());
    let partitions = items.map(|item| (id_of(item), item[1..].parse().unwrap()));
    partitions.collect()
}

/// The assignment of a classic consumer.
pub(crate) fn assignment(partitions: &Partitions) -> Bytes {
    let named = partitions
        .iter()
        .map(|(id, one)| (name_of(*id), vec![*one]));
    Assignment::encode(&named.collect(), &[0, 3])
}

/// The subscription of a classic consumer to the topics with these letters.
pub(crate) fn subscription(topics: &str, owned: &Partitions) -> Bytes {
    let mut bytes = vec![0, 3];
    bytes.extend(i32::try_from(topics.len()).unwrap().to_be_bytes());
    for topic in topics.bytes() {
        bytes.extend([0, 1, topic]);
    }
    // No user data, and the list of an assignment. Its null user data serves as the generation.
    bytes.extend([0xff; 4]);
    bytes.extend(&assignment(owned)[2..]);
    // No rack.
    bytes.extend([0xff; 2]);
    bytes.into()
}
