//! Formats replies and records as short texts.

use klamm_coordinator::record::embedded::{Assignment, Subscription};
use klamm_coordinator::record::{CommittedOffset, GroupMetadata, Record};
use klamm_coordinator::reply::{
    DescribedGroup, FetchedTopic, JoinRefused, JoinResult, LeaveResult, ListedGroup, TopicResult,
};
use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{GroupError, LogRecord, Reply};

use crate::consumers;
use crate::world::Entry;

pub(crate) fn reply(reply: &Reply) -> String {
    match reply {
        Reply::Join(Ok(joined)) => self::joined(joined),
        Reply::Join(Err(JoinRefused { error, member_id })) => {
            format!("join: {} member={member_id:?}", self::error(*error))
        }
        Reply::Sync(Ok(synced)) => {
            format!("sync: assignment={}", assignment(&synced.assignment))
        }
        Reply::Sync(Err(error)) => format!("sync: {}", self::error(*error)),
        Reply::Heartbeat(result) => format!("heartbeat: {}", outcome(*result)),
        Reply::Leave(Ok(left)) => format!("leave: {}", join(left.iter().map(self::left))),
        Reply::Leave(Err(error)) => format!("leave: {}", self::error(*error)),
        Reply::MemberHeartbeat(result) => consumers::show::reply(result),
        Reply::StreamsHeartbeat(result) => crate::streams::show_reply(result),
        Reply::Share(Ok(Some(state))) => format!("loaded: {}", crate::sharers::show_state(state)),
        Reply::Share(result) => format!("share: {}", outcome(result.clone().map(drop))),
        Reply::OffsetCommit(result) => format!("commit: {}", topics(result)),
        Reply::TxnOffsetCommit(result) => format!("txn-commit: {}", topics(result)),
        Reply::OffsetDelete(result) => format!("offset-delete: {}", topics(result)),
        Reply::DeleteGroup(result) => format!("delete-group: {}", outcome(*result)),
    }
}

fn joined(joined: &JoinResult) -> String {
    let members = joined.members.iter().map(|member| {
        let instance = member
            .instance_id
            .as_deref()
            .map(|id| format!("/{id}"))
            .unwrap_or_default();
        format!("{}{instance}:{}", member.member_id, text(&member.metadata))
    });
    format!(
        "join: member={} generation={} protocol={} leader={}{}{}",
        joined.member_id,
        joined.generation,
        joined.protocol_name.as_deref().unwrap_or("-"),
        joined.leader,
        if joined.skip_assignment {
            " skip-assignment"
        } else {
            ""
        },
        if joined.members.is_empty() {
            String::new()
        } else {
            format!(" members={}", join(members))
        },
    )
}

fn left(left: &LeaveResult) -> String {
    let who = left.instance_id.as_deref().unwrap_or(&left.member_id);
    format!("{who}={}", outcome(left.error.map_or(Ok(()), Err)))
}

fn topics(result: &Result<Vec<TopicResult>, GroupError>) -> String {
    match result {
        Err(error) => self::error(*error),
        Ok(topics) => join(topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|(partition, error)| {
                format!(
                    "{}-{partition}={}",
                    topic.name,
                    outcome(error.map_or(Ok(()), Err))
                )
            })
        })),
    }
}

pub(crate) fn fetched(topics: &[FetchedTopic]) -> String {
    join(topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|(partition, offset)| match offset {
                Err(error) => format!("{}-{partition}={}", topic.name, self::error(*error)),
                Ok(None) => format!("{}-{partition}=none", topic.name),
                Ok(Some(offset)) => format!(
                    "{}-{partition}={} epoch={} metadata={:?}",
                    topic.name, offset.offset, offset.leader_epoch, offset.metadata
                ),
            })
    }))
}

pub(crate) fn described(group: Option<&DescribedGroup>) -> String {
    let Some(group) = group else {
        return "Dead".to_owned();
    };
    let members = group.members.iter().map(|member| {
        format!(
            "{}{} client={} host={} metadata={} assignment={}",
            member.member_id,
            member
                .instance_id
                .as_deref()
                .map(|id| format!("/{id}"))
                .unwrap_or_default(),
            member.client_id,
            member.client_host,
            text(&member.metadata),
            assignment(&member.assignment),
        )
    });
    let head = format!(
        "{} type={:?} protocol={:?}",
        group.state, group.protocol_type, group.protocol_name
    );
    std::iter::once(head)
        .chain(members)
        .collect::<Vec<_>>()
        .join("\n  ")
}

pub(crate) fn listed(groups: &[ListedGroup]) -> String {
    join(groups.iter().map(|group| {
        format!(
            "{} type={:?} {}",
            group.group_id, group.protocol_type, group.state
        )
    }))
}

pub(crate) fn entry(entry: &Entry) -> String {
    match entry {
        Entry::Record {
            record, producer, ..
        } => match producer {
            None => self::record(record),
            Some(Producer { id, epoch }) => {
                format!(
                    "{} producer={} epoch={}",
                    self::record(record),
                    id.0,
                    epoch.0
                )
            }
        },
        Entry::Marker {
            producer_id,
            commits,
        } => {
            let result = if *commits { "commit" } else { "abort" };
            format!("log: {result} producer={}", producer_id.0)
        }
    }
}

fn record(record: &LogRecord) -> String {
    match Record::decode(&record.key, record.value.as_deref()).expect("we wrote it") {
        Record::Offset {
            group_id,
            topic,
            partition,
            value,
        } => {
            let value = value.as_ref().map_or("deleted".to_owned(), self::offset);
            format!("log: offset {group_id} {topic}-{partition} {value}")
        }
        Record::Group { group_id, value } => {
            let value = value.as_ref().map_or("deleted".to_owned(), self::group);
            format!("log: group {group_id} {value}")
        }
        Record::Part {
            group_id,
            part,
            value,
            ..
        } => {
            format!(
                "log: {group_id} {}",
                consumers::show::part(&part, value.as_ref())
            )
        }
        Record::Unknown => "log: ?".to_owned(),
    }
}

fn offset(offset: &CommittedOffset) -> String {
    let expiry = match offset.expire_timestamp {
        Some(expiry) => format!(" expires after {} ms", expiry.0 - offset.commit_timestamp.0),
        None => String::new(),
    };
    format!("{}{expiry}", offset.offset)
}

fn group(group: &GroupMetadata) -> String {
    let members = group.members.iter().map(|member| {
        let instance = member
            .instance_id
            .as_deref()
            .map(|id| format!("/{id}"))
            .unwrap_or_default();
        format!(
            "{}{instance}:{}",
            member.member_id,
            assignment(&member.assignment)
        )
    });
    format!(
        "generation={} type={:?} protocol={} leader={} members=[{}]",
        group.generation,
        group.protocol_type,
        group.protocol.as_deref().unwrap_or("-"),
        group.leader.as_deref().unwrap_or("-"),
        join(members)
    )
}

fn outcome(result: Result<(), GroupError>) -> String {
    result.err().map_or("ok".to_owned(), error)
}

/// The name of the variant, which is the same as in Kafka.
fn error(error: GroupError) -> String {
    format!("{error:?}")
}

/// Formats bytes as in the script. A subscription is shown as the letters of its topics.
fn text(bytes: &[u8]) -> String {
    match Subscription::topics_of(bytes) {
        Ok(topics) => topics.into_iter().collect(),
        Err(_) => bytes.escape_ascii().to_string(),
    }
}

fn assignment(bytes: &[u8]) -> String {
    match Assignment::decode(bytes) {
        Ok(assignment) => {
            let topics = assignment.partitions.iter();
            let topics = topics.map(|(topic, numbers)| format!("{topic}{numbers:?}"));
            format!("<{}>", join(topics))
        }
        Err(_) => bytes.escape_ascii().to_string(),
    }
}

fn join(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}
