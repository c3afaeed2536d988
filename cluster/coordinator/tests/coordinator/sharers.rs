//! Requests about share groups, for scripts.

use klamm_coordinator::request::{ShareAction, ShareHeartbeat};
use klamm_coordinator::share_partition::SharePartitionState;
use klamm_coordinator::{GroupCoordinator, Request};
use klamm_model::{LeaderEpoch, Offset};

use crate::catalog::name_of;
use crate::consumers::{self, partitions};
use crate::script::Command;

/// The generation of a partition's first state is a time. Scripts count from it.
const GENERATIONS: i64 = 1_000;

pub(crate) fn request(command: &Command<'_>, coordinator: &GroupCoordinator) -> Request {
    let group_id = command.text("g").to_owned();
    let named = partitions(command.get("p").unwrap_or_default());
    let first = || *named.first().unwrap();
    let start = command
        .number("start")
        .map(|start| Offset::new(start.into()));
    let action = match command.name {
        "load" => ShareAction::Load(first(), LeaderEpoch(command.number("leader").unwrap())),
        "store" => {
            let current = &coordinator.deliveries(&group_id).unwrap()[&first()];
            ShareAction::Store(
                first(),
                SharePartitionState {
                    generation: current.generation - i64::from(command.words.contains(&"old")),
                    sequence: command.number("seq").unwrap().into(),
                    start,
                    ..current.clone()
                },
            )
        }
        "set-starts" => ShareAction::SetStarts(named.iter().map(|one| (*one, start)).collect()),
        "delete-topics" => {
            ShareAction::DeleteTopics(named.iter().map(|(topic, _)| *topic).collect())
        }
        _ => {
            let mut heartbeat = consumers::heartbeat(command);
            heartbeat.member.owned = None;
            heartbeat.member.rebalance_timeout_ms = None;
            let member = heartbeat.member;
            let topics = heartbeat.topics;
            return Request::ShareHeartbeat(Box::new(ShareHeartbeat { member, topics }));
        }
    };
    Request::Share { group_id, action }
}

pub(crate) fn show_state(state: &SharePartitionState) -> String {
    let start = state
        .start
        .map_or("-".to_owned(), |start| start.to_string());
    format!(
        "start={start} generation={}",
        state.generation % GENERATIONS
    )
}

pub(crate) fn show_states(coordinator: &GroupCoordinator, group_id: &str) -> Vec<String> {
    let states = coordinator.deliveries(group_id).into_iter().flatten();
    states
        .map(|((topic, number), state)| {
            format!("{}{number} {}", name_of(*topic), show_state(state))
        })
        .collect()
}
