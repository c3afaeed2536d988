//! Effects of an unclean election on the log on disk.

use klamm_model::Term;
use klamm_model::raft::{DataEntry, LogEntry, MetaEntry, MetaKind, Placement};
use klamm_replication::{EntryId, Envelope, PeerMessage, UncleanElection};

use super::*;
use crate::unclean::{ElectionAftermath, settle};

fn id(id: u64) -> ReplicaId {
    ReplicaId::new(id).unwrap()
}

fn three() -> Members {
    Members::of_voters([id(1), id(2), id(3)])
}

/// Replica `survivor` continues with a log whose last entry has term 1.
fn election(survivor: u64, last: u64, end: i64) -> UncleanElection {
    UncleanElection {
        number: 1,
        survivor: id(survivor),
        last: EntryId {
            index: LogIndex(last),
            term: Term::new(1),
        },
        end_offset: Offset::new(end),
        term: Term::new(1_001),
    }
}

/// Replica 1 of three, after replica 2 has sent it a no-op and `batches` batches of two records.
fn follower_with(fixture: &Fixture, batches: u64) {
    let mut driver = fixture.driver_of(0, strict(), three());
    driver.start(NOW, &mut Vec::new());
    let meta = MetaEntry {
        index: LogIndex(1),
        term: Term::new(1),
        at_offset: Offset::ZERO,
        kind: MetaKind::Noop,
    };
    let mut entries = vec![LogEntry::Meta(meta)];
    for nth in 0..batches {
        let mut batch = batch(2);
        batch.stamp(Offset::new(2 * nth as i64), LeaderEpoch(1));
        entries.push(LogEntry::Records(DataEntry {
            index: LogIndex(2 + nth),
            term: Term::new(1),
            placement: Placement::Undecided,
            batch,
        }));
    }
    let envelope = Envelope {
        from: id(2),
        to: id(1),
        term: Term::new(1),
        visible: LogIndex::ZERO,
        message: PeerMessage::Append {
            previous: EntryId::default(),
            commit: LogIndex::ZERO,
            count: entries.len() as u32,
            flush: true,
        },
    };
    driver.received(NOW, envelope, entries, &mut Vec::new());
    fixture.sync_journal(&mut driver);
    turn(&mut driver);
    assert_eq!(driver.log_end_offset(), Offset::new(2 * batches as i64));
    driver.close().unwrap();
}

#[test]
fn a_survivor_continues_alone_however_often_the_election_is_applied() {
    let fixture = Fixture::new();
    follower_with(&fixture, 3);
    let election = election(1, 4, 6);
    let mut log = fixture.log(0, strict()).unwrap();
    assert_eq!(
        settle(&mut log, id(1), &election).unwrap(),
        ElectionAftermath::GoesOnAlone
    );
    assert_eq!(
        settle(&mut log, id(1), &election).unwrap(),
        ElectionAftermath::GoesOn
    );
    drop(log);
    let mut log = fixture.log(0, strict()).unwrap();
    assert_eq!(
        settle(&mut log, id(1), &election).unwrap(),
        ElectionAftermath::GoesOn
    );
    drop(log);
    let mut driver = fixture.driver_of(0, strict(), Members::default());
    driver.start(NOW, &mut Vec::new());
    fixture.sync_journal(&mut driver);
    assert!(driver.is_leader());
    assert_eq!(driver.leader_epoch(), LeaderEpoch(1_002));
    assert_eq!(driver.high_watermark(), Offset::new(6));
    assert_eq!(driver.members().to_string(), "1!1");
    assert!(driver.stage(batch(1), AppendOrigin::Client).is_ok());
}

#[test]
fn a_discarded_log_reports_the_first_lost_offset() {
    let check = |election: UncleanElection, settled| {
        let fixture = Fixture::new();
        follower_with(&fixture, 3);
        let mut log = fixture.log(0, strict()).unwrap();
        assert_eq!(settle(&mut log, id(4), &election).unwrap(), settled);
    };
    check(election(2, 4, 6), ElectionAftermath::GoesOn);
    check(election(2, 9, 16), ElectionAftermath::GoesOn);
    let lost_from = Offset::new(4);
    check(
        election(2, 3, 4),
        ElectionAftermath::IsGivenUp { lost_from },
    );
    // The second unclean election of a group. The replica missed the first one, so its log matches
    // the others' at most up to its own end.
    let second = UncleanElection {
        number: 2,
        ..election(2, 9, 16)
    };
    let lost_from = Offset::new(6);
    check(second, ElectionAftermath::IsGivenUp { lost_from });
}

#[test]
fn after_a_crash_at_any_operation_the_election_was_applied_or_can_be_repeated() {
    let election = election(1, 4, 6);
    let mut at = 1;
    let mut told_again = 0;
    loop {
        let fixture = Fixture::new();
        follower_with(&fixture, 3);
        let disk = fixture.disk.clone();
        disk.crash_at(disk.operations() + at);
        let mut log = fixture.log(0, strict()).ok();
        let settled = log.as_mut().map(|log| settle(log, id(1), &election));
        drop((log, fixture));
        let is_through = !disk.is_crashed();
        assert_eq!(
            is_through,
            matches!(settled, Some(Ok(ElectionAftermath::GoesOnAlone)))
        );
        disk.restart(Crash::PowerLoss);
        let fixture = Fixture::on(disk);
        let mut log = fixture.log(0, strict()).unwrap();
        match settle(&mut log, id(1), &election).unwrap() {
            ElectionAftermath::GoesOnAlone => told_again += 1,
            ElectionAftermath::GoesOn => {}
            given_up @ ElectionAftermath::IsGivenUp { .. } => panic!("{given_up:?}"),
        }
        assert_eq!(log.log_end_offset(), Offset::new(6));
        drop(log);
        let mut driver = fixture.driver_of(0, strict(), Members::default());
        driver.start(NOW, &mut Vec::new());
        fixture.sync_journal(&mut driver);
        assert!(driver.is_leader(), "after a crash at {at}");
        if is_through {
            break;
        }
        at += 1;
    }
    assert!(told_again > 0 && told_again < at, "{told_again} of {at}");
}
