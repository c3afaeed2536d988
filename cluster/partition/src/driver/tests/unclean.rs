//! Effects of an unclean election on the log on disk.

use klamm_metadata::LogCut;
use klamm_model::Term;
use klamm_model::archive::ArchiveState;
use klamm_model::raft::{DataEntry, LogEntry, MetaEntry, MetaKind, Placement};
use klamm_replication::{EntryId, Envelope, PeerMessage, UncleanElection};

use super::*;
use crate::cut::{CutAftermath, CutOrder};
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

/// The order for replica `own` to cut a log of [`follower_with`] three batches. Replica 1 survives.
fn cut_at(end: i64, own: u64) -> CutOrder {
    CutOrder {
        replica: id(own),
        election: election(1, 4, 6),
        cut: LogCut {
            end: Offset::new(end),
            archive: Some(ArchiveState::recovered(Offset::ZERO, Offset::new(2), 7)),
            is_done: false,
        },
        start: Offset::ZERO,
    }
}

#[test]
fn after_a_crash_at_any_operation_of_a_cut_the_survivor_leads_with_the_new_archive() {
    let order = cut_at(4, 1);
    for operation in 1.. {
        let fixture = Fixture::new();
        follower_with(&fixture, 3);
        let disk = fixture.disk.clone();
        disk.crash_at(disk.operations() + operation);
        let log = fixture.log(0, strict());
        drop(log.map(|mut log| order.apply(&mut log)));
        drop(fixture);
        let is_through = !disk.is_crashed();
        disk.restart(Crash::PowerLoss);
        let fixture = Fixture::on(disk);
        let mut log = fixture.log(0, strict()).unwrap();
        assert_eq!(order.apply(&mut log).unwrap(), CutAftermath::GoesOn);
        drop(log);
        let mut driver = fixture.driver_of(0, strict(), Members::default());
        driver.start(NOW, &mut Vec::new());
        fixture.sync_journal(&mut driver);
        assert!(driver.is_leader(), "after a crash at {operation}");
        assert_eq!(driver.high_watermark(), Offset::new(4));
        assert_eq!(driver.archive(), order.cut.archive);
        if is_through {
            break;
        }
    }
}

#[test]
fn records_after_a_cut_are_not_cut_again() {
    let fixture = Fixture::new();
    follower_with(&fixture, 3);
    let order = cut_at(4, 1);
    let apply = || {
        let mut log = fixture.log(0, strict()).unwrap();
        assert_eq!(order.apply(&mut log).unwrap(), CutAftermath::GoesOn);
        log.log_end_offset()
    };
    assert_eq!(apply(), Offset::new(4));
    let mut driver = fixture.driver_of(0, strict(), Members::default());
    driver.start(NOW, &mut Vec::new());
    fixture.sync_journal(&mut driver);
    driver.stage(batch(5), AppendOrigin::Client).unwrap();
    turn(&mut driver);
    driver.close().unwrap();
    drop(driver);
    assert_eq!(apply(), Offset::new(9));
}

#[test]
fn only_the_survivor_of_an_unfinished_cut_continues_alone() {
    let mut done = cut_at(4, 1);
    done.cut.is_done = true;
    for order in [cut_at(4, 4), done] {
        let fixture = Fixture::new();
        follower_with(&fixture, 3);
        let mut log = fixture.log(0, strict()).unwrap();
        assert_eq!(order.apply(&mut log).unwrap(), CutAftermath::GoesOn);
        assert_eq!(log.log_end_offset(), Offset::new(4));
        assert_eq!(log.last_term(), Term::new(1));
    }
}

#[test]
fn a_log_that_cannot_be_cut_is_not_used() {
    let apply = |order: CutOrder, batches, log_start| {
        let fixture = Fixture::new();
        follower_with(&fixture, batches);
        let mut log = fixture.log(0, strict()).unwrap();
        log.raise_start(Offset::new(log_start));
        order.apply(&mut log).unwrap()
    };
    let is_replaced_at_end_of_archive = |aftermath| match aftermath {
        CutAftermath::IsReplacedWith(manifest) => manifest.end().offset == Offset::new(2),
        _ => false,
    };
    // The records between the archive and the start of the log would be missing.
    assert_eq!(apply(cut_at(4, 4), 3, 4), CutAftermath::IsGivenUp);
    assert!(is_replaced_at_end_of_archive(apply(cut_at(4, 1), 3, 4)));
    // A follower may lag, but a survivor with such a log has lost records.
    assert_eq!(apply(cut_at(4, 4), 1, 0), CutAftermath::GoesOn);
    assert!(is_replaced_at_end_of_archive(apply(cut_at(4, 1), 1, 0)));
}
