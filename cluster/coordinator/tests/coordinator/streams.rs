//! Requests about streams groups, for scripts. A task is its subtopology, its partition, and `s` if it
//! is a standby copy: `a0`, `b1s`.

use std::collections::BTreeMap;

use klamm_coordinator::reply::{Refusal, StreamsMembership};
use klamm_coordinator::request::{MemberHeartbeat, StreamsHeartbeat};
use klamm_coordinator::streams::{
    CopartitionGroup, Endpoint, InternalTopic, Role, Subtopology, Task, Topology,
};
use klamm_coordinator::{Epoch, Request};

use crate::script::Command;

pub(crate) fn request(command: &Command<'_>) -> Request {
    let epoch = Epoch(command.number("e").unwrap_or(0));
    let joins = epoch == Epoch::JOIN;
    let owned = command.list("owned").into_iter().map(|name| task(&name));
    let member = MemberHeartbeat {
        instance_id: command.get("i").map(str::to_owned),
        rebalance_timeout_ms: joins.then_some(60_000),
        owned: (joins || command.get("owned").is_some()).then(|| owned.collect()),
        ..MemberHeartbeat::new(command.text("g"), command.text("m"), epoch)
    };
    let offsets = command.list("disk").into_iter().map(|name| task(&name));
    Request::StreamsHeartbeat(Box::new(StreamsHeartbeat {
        member,
        topology: joins.then(|| topology(command)),
        process_id: joins.then(|| {
            command
                .get("process")
                .unwrap_or(command.text("m"))
                .to_owned()
        }),
        endpoint: command.get("host").map(|host| Endpoint {
            host: host.to_owned(),
            port: 80,
        }),
        endpoint_epoch: command.number("known").unwrap_or(0),
        tags: None,
        offsets: command.get("disk").map(|_| {
            offsets
                .map(|task| ((task.subtopology, task.partition), 9))
                .collect()
        }),
        end_offsets: None,
        shuts_down: command.words.contains(&"shutdown"),
    }))
}

/// Subtopology `a` joins its sources, and writes `r`. Subtopology `b` reads that, and keeps its state in `c`.
fn topology(command: &Command<'_>) -> Topology {
    let internal = |name: &str| InternalTopic {
        name: name.to_owned(),
        partitions: 0,
        replication_factor: 0,
        configs: BTreeMap::new(),
    };
    let sources = Vec::from_iter(
        command
            .get("sources")
            .unwrap_or("t")
            .split(',')
            .map(str::to_owned),
    );
    let joined = CopartitionGroup {
        sources: (0..sources.len() as i16).collect(),
        repartition_sources: Vec::new(),
    };
    let first = Subtopology {
        id: "a".into(),
        sources,
        changelogs: Vec::new(),
        repartition_sinks: vec![command.get("sink").unwrap_or("r").to_owned()],
        repartition_sources: Vec::new(),
        copartition_groups: vec![joined],
    };
    let second = Subtopology {
        id: "b".into(),
        sources: Vec::new(),
        changelogs: vec![internal("c")],
        repartition_sinks: Vec::new(),
        repartition_sources: vec![internal("r")],
        copartition_groups: Vec::new(),
    };
    Topology {
        epoch: command.number("topology").unwrap_or(0),
        subtopologies: vec![first, second],
    }
}

fn task(name: &str) -> Task {
    let role = if name.ends_with('s') {
        Role::Standby
    } else {
        Role::Active
    };
    Task::new(name[..1].into(), name[1..2].parse().unwrap(), role)
}

pub(crate) fn show_tasks<'a>(tasks: impl Iterator<Item = &'a Task>) -> String {
    let names = tasks.map(|task| {
        format!(
            "{}{}{}",
            task.subtopology,
            task.partition,
            if task.role == Role::Active { "" } else { "s" }
        )
    });
    format!("[{}]", Vec::from_iter(names).join(" "))
}

pub(crate) fn show_reply(result: &Result<StreamsMembership, Refusal>) -> String {
    let reply = match result {
        Ok(reply) => reply,
        Err(Refusal { error, message }) => return format!("{error:?}: {message}"),
    };
    let member = &reply.membership;
    let mut parts = vec![format!("{}: epoch={}", member.member_id, member.epoch)];
    parts.extend(
        member
            .assignment
            .iter()
            .map(|tasks| show_tasks(tasks.iter())),
    );
    parts.extend(
        reply
            .status
            .iter()
            .map(|one| format!("({:?}: {})", one.code, one.detail)),
    );
    parts.extend(
        reply
            .missing_topics
            .iter()
            .map(|one| format!("create {}:{}", one.name, one.partitions)),
    );
    let endpoints = reply.endpoints.iter().flatten();
    parts.extend(endpoints.map(|one| {
        format!(
            "{}@{}={:?}",
            one.endpoint.host, reply.endpoint_epoch, one.active
        )
    }));
    parts.join(" ")
}
