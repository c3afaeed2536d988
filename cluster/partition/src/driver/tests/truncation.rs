//! A former leader truncates its log while its messages still wait for a slow connection.

use bytes::Bytes;
use klamm_model::raft::LogEntry;
use klamm_storage::FileDisk;

use super::group::{Group, id};
use super::*;

/// Lets the leader repeat a lost append for the third replica, and returns it instead of delivering it.
fn repeated_append(group: &mut Group) -> OutgoingMessage {
    group.driver(0).peer_restarted(NOW, id(2), &mut Vec::new());
    group.driver(0).announce(NOW, &mut Vec::new());
    loop {
        let messages = group.driver(0).take_outgoing();
        assert!(!messages.is_empty(), "the leader repeats nothing");
        if let Some(append) = messages.iter().find(|message| !batches(message).is_empty()) {
            return append.clone();
        }
        group.deliver(messages);
        let replies = group.driver(2).take_outgoing();
        group.deliver(replies);
    }
}

/// Copies of the batches that a socket would get now.
fn batches(message: &OutgoingMessage) -> Vec<Bytes> {
    let batches = message.entries.iter().filter_map(|entry| match entry {
        LogEntry::Records(entry) => Some(entry.batch.to_bytes()),
        LogEntry::Meta(_) => None,
    });
    batches.collect()
}

#[test]
fn a_truncation_does_not_change_a_message_that_waits_to_be_sent() {
    // The leader needs real files, because a disk in memory copies what is read through its mappings.
    let directory = tempfile::tempdir().unwrap();
    let with_real_files = Fixture {
        dir: log_dir(Arc::new(FileDisk::new()), &directory.path().join("data")),
        ..Fixture::new()
    };
    let mut group = Group::of_voters_on(vec![with_real_files, Fixture::new(), Fixture::new()]);
    group.produce(0, 1);
    group.isolated = Some(id(0));
    group.produce(0, 3);
    let waiting = repeated_append(&mut group);
    let before = batches(&waiting);

    group.elect(1, 0);
    group.isolated = None;
    group.driver(1).peer_restarted(NOW, id(0), &mut Vec::new());
    group.driver(1).announce(NOW, &mut Vec::new());
    group.exchange();

    assert_eq!(group.driver(0).log_end_offset(), Offset::new(1));
    assert_eq!(batches(&waiting), before);
}
