//! The conditions for promoting, reverting and switching a topic.

use klamm_metadata::MirrorPhase;

use super::*;
use crate::report::BrokerReport;
use crate::testing::{image, reports};

fn topic() -> TopicImage {
    TopicImage::clone(
        image(MirrorPhase::Following, false)
            .topic("orders")
            .unwrap(),
    )
}

fn obstacles(fence: Fence, groups: &[&str], change: impl FnOnce(&mut PartitionReport)) -> String {
    let conditions = Conditions {
        quiet: QUIET_TIME_DEFAULT,
        fence,
        now: Timestamp(60_000),
    };
    let groups: Vec<_> = groups.iter().map(|group| (*group).to_owned()).collect();
    conditions
        .obstacles(&topic(), &groups, &reports(change))
        .join("; ")
}

#[test]
fn a_topic_is_ready_once_it_has_caught_up_and_nobody_uses_the_source() {
    let check = |groups, change: fn(&mut PartitionReport)| obstacles(Fence::Size, groups, change);
    assert_eq!(check(&[], |report| report.foreign = vec![(7, 10_000)]), "");
    assert_eq!(
        check(&[], |report| report.complete_at = Some(54_000)),
        "partitions are more than 5 s behind: 0"
    );
    assert_eq!(
        check(&[], |report| report.foreign = vec![(7, 9_000), (-1, 0)]),
        "producers have written at the source in the last 10s (--idle-for): one without an id, id 7"
    );
    assert_eq!(
        check(&[], |report| report.watched_ms = 3_000),
        "the source has been watched for producers for only 3 of 10s"
    );
    assert_eq!(
        check(&[], |report| report.open_transactions = vec![4]),
        "producers have open transactions at the source: 4"
    );
    assert_eq!(
        check(&["billing"], |_| ()),
        "groups still read at the source: billing"
    );
    assert_eq!(
        check(&[], |report| report.partition = 1),
        "orders-0 has no leader that answers"
    );
    assert_eq!(
        obstacles(Fence::Switch, &["billing"], |report| report.foreign =
            vec![(7, 0)]),
        ""
    );
}

#[test]
fn a_partition_is_sealed_when_a_majority_has_synced_the_sources_log_end() {
    let check = |change: fn(&mut PartitionReport)| {
        end_offsets_if_caught_up(&topic(), Fence::Size, &reports(change))
    };
    assert_eq!(check(|_| ()), Ok(vec![Offset::new(100)]));
    assert!(matches!(
        check(|report| report.committed = 99),
        Err(StepError::Retry(_))
    ));
    assert!(matches!(
        check(|report| report.source_log_end = Some(101)),
        Err(StepError::Retry(_))
    ));
    assert!(matches!(
        check(|report| report.source_log_end = None),
        Err(StepError::Retry(_))
    ));
    assert!(matches!(
        check(|report| (report.source_log_end, report.is_stopped) = (None, true)),
        Err(StepError::Abort(_))
    ));
    assert!(matches!(
        check(|report| report.open_transactions = vec![4]),
        Err(StepError::Abort(_))
    ));
    assert!(check_no_forwarded_writes(&topic(), &reports(|report| report.forwarding = 1)).is_err());
    assert!(
        end_offsets_if_no_open_transactions(
            &topic(),
            &reports(|report| (report.source_log_end, report.is_stopped) = (None, true))
        )
        .is_ok()
    );
}

#[test]
fn a_topic_is_closed_only_when_all_its_replicas_know() {
    assert!(check_fully_exported(&topic(), &reports(|_| ())).is_ok());
    assert!(check_fully_exported(&topic(), &reports(|report| report.exported = Some(99))).is_err());
    let mut silent = reports(|_| ());
    silent.missing.insert(3, String::new());
    assert!(check_ready_to_yield(&topic(), &silent).is_ok());
    silent.missing.insert(2, String::new());
    assert!(check_ready_to_yield(&topic(), &silent).is_err());
    let mut deposed = reports(|_| ());
    deposed.add(
        2,
        BrokerReport {
            replica_ends: vec![("orders".to_owned(), 0, 101)],
            ..BrokerReport::default()
        },
    );
    assert!(check_ready_to_yield(&topic(), &deposed).is_err());
}

#[test]
fn a_batch_that_passes_the_fence_ends_a_promotion() {
    let check = |age_ms| {
        let reports = reports(|report| report.tiny_batch_age_ms = age_ms);
        check_no_tiny_batches(&topic(), Duration::from_millis(300), &reports)
    };
    assert_eq!(check(None), Ok(()));
    assert_eq!(check(Some(301)), Ok(()));
    assert!(matches!(check(Some(20)), Err(StepError::Abort(_))));
}
