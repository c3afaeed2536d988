//! Single cases, and a seeded source that compacts, deletes and truncates.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::*;
use crate::testing::batch;

fn tail(end: i64) -> Tail {
    Tail {
        end: Offset::new(end),
        ..Tail::default()
    }
}

/// The offsets and the number of records of each appended batch.
fn check(
    tail: &Tail,
    fetched: &[RecordBatch],
    high_watermark: i64,
) -> Result<Vec<(Range<i64>, i32)>, StopReason> {
    let next = tail.continuation(fetched.to_vec(), high_watermark, Timestamp(9))?;
    let described = |batch: &RecordBatch| {
        (
            batch.base_offset().get()..batch.next_offset().get(),
            batch.header().record_count(),
        )
    };
    Ok(next.batches.iter().map(described).collect())
}

#[test]
fn gaps_are_filled_with_empty_batches() {
    assert_eq!(
        check(&tail(3), &[batch(3..5, 0), batch(8..9, 0)], 9),
        Ok(vec![(3..5, 2), (5..8, 0), (8..9, 1)])
    );
    let far = (1 << 30) + 2;
    assert_eq!(
        check(&tail(0), &[batch(far..far + 1, 0)], 0),
        Ok(vec![(0..1 << 30, 0), (1 << 30..far, 0), (far..far + 1, 1)])
    );
    assert!(matches!(
        check(&tail(0), &[batch(1 << 41..(1 << 41) + 1, 0)], 0),
        Err(StopReason::Damage(_))
    ));
    assert!(matches!(
        check(&tail(3), &[batch(3..5, 0), batch(2..3, 0)], 9),
        Err(StopReason::Damage(_))
    ));
}

#[test]
fn a_last_batch_that_differs_is_a_divergence() {
    let tail = Tail {
        unconfirmed: Some(*batch(3..5, 0).header()),
        ..tail(5)
    };
    let diverged = Err(StopReason::Diverged(Offset::new(5)));
    assert_eq!(
        check(&tail, &[batch(3..5, 0), batch(5..6, 0)], 6),
        Ok(vec![(5..6, 1)])
    );
    assert_eq!(check(&tail, &[batch(3..5, 1), batch(5..6, 0)], 6), diverged);
    assert_eq!(check(&tail, &[batch(2..4, 0)], 6), diverged);
    assert_eq!(check(&tail, &[batch(5..6, 0)], 6), diverged);
    assert!(
        !tail
            .continuation(Vec::new(), 6, Timestamp(0))
            .unwrap()
            .is_confirmed
    );

    let compacted = Tail {
        is_compacted: true,
        ..tail
    };
    assert_eq!(check(&compacted, &[batch(5..6, 0)], 6), Ok(vec![(5..6, 1)]));
    assert_eq!(
        check(&compacted, &[batch(3..5, 0).emptied()], 6),
        Ok(vec![])
    );
    assert_eq!(check(&compacted, &[batch(3..5, 1)], 6), diverged);
}

#[test]
fn deleted_records_abort_open_transactions_or_stop_a_topic_with_its_own_history() {
    let open = OpenTransaction {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(1),
        coordinator_epoch: 3,
        first: Offset::ZERO,
    };
    let tail = Tail {
        source_start: Some(Offset::new(10)),
        open: vec![open],
        ..tail(3)
    };
    assert_eq!(
        check(&tail, &[batch(9..12, 0)], 12),
        Ok(vec![(3..4, 1), (4..9, 0), (9..12, 3)])
    );
    assert_eq!(check(&tail, &[], 10), Ok(vec![(3..4, 1), (4..10, 0)]));
    assert_eq!(check(&tail, &[], 12), Ok(vec![]));
    let strict = Tail {
        needs_all_records: true,
        ..tail
    };
    assert_eq!(
        check(&strict, &[batch(10..12, 0)], 12),
        Err(StopReason::Gap(Offset::new(3)..Offset::new(10)))
    );
    assert_eq!(
        check(&strict, &[batch(3..12, 0)], 12),
        Ok(vec![(3..12, 9)]),
        "the log starts within the batch"
    );
}

#[test]
fn an_overdue_copy_stops_only_where_compaction_has_been() {
    let tail = Tail {
        is_compacted: true,
        is_overdue: true,
        ..tail(3)
    };
    assert_eq!(check(&tail, &[batch(3..5, 0)], 5), Ok(vec![(3..5, 2)]));
    assert_eq!(check(&tail, &[batch(4..5, 0)], 5), Err(StopReason::Overdue));
    assert_eq!(
        check(&tail, &[batch(3..5, 0).emptied()], 5),
        Err(StopReason::Overdue)
    );
}

#[test]
fn a_partial_batch_is_ignored_and_a_damaged_one_is_reported() {
    let whole = [batch(0..2, 0).to_bytes(), batch(2..3, 0).to_bytes()].concat();
    let partial = SourceBatches::parse(whole[..whole.len() - 1].to_vec().into());
    assert_eq!((partial.batches.len(), partial.damage), (1, None));
    let mut flipped = whole;
    *flipped.last_mut().unwrap() ^= 1;
    let damaged = SourceBatches::parse(flipped.into());
    assert_eq!((damaged.batches.len(), damaged.damage.is_some()), (1, true));
}

#[test]
fn terms_begin_above_the_sources_epochs() {
    assert_eq!(first_term(LeaderEpoch(-1)), Some(Term::new(1 << 20)));
    assert_eq!(first_term(LeaderEpoch(5)), Some(Term::new((1 << 20) + 5)));
    assert_eq!(first_term(LeaderEpoch(i32::MAX - (1 << 24))), None);
}

#[test]
fn a_mirror_has_the_sources_batches_or_stops() {
    let mut stops = 0;
    let mut completions = 0;
    for seed in 0..500 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |bound: usize| random.next_u32() as usize % bound.max(1);
        let is_compacted = seed % 2 == 0;
        let mut source = Vec::<RecordBatch>::new();
        let mut mirror = Vec::<RecordBatch>::new();
        let end = |log: &[RecordBatch]| log.last().map_or(Offset::ZERO, RecordBatch::next_offset);
        let mut is_confirmed = false;
        let mut has_lost_records = false;
        let mut stop = None;
        for step in 0..300 {
            match below(if step < 200 { 40 } else { 1 }) {
                0..15 => {
                    let last = mirror
                        .last()
                        .map(|last| *last.header())
                        .filter(|last| !is_confirmed && last.record_count() > 0);
                    let tail = Tail {
                        end: end(&mirror),
                        unconfirmed: last,
                        is_compacted,
                        ..Tail::default()
                    };
                    let from = source
                        .iter()
                        .filter(|batch| batch.next_offset() > tail.fetch_offset());
                    let fetched = from.take(1 + below(3)).cloned().collect();
                    match tail.continuation(fetched, end(&source).get(), Timestamp(0)) {
                        Ok(next) => {
                            (is_confirmed, _) = (next.is_confirmed, mirror.extend(next.batches))
                        }
                        Err(stopped) => {
                            stop = Some(stopped);
                            break;
                        }
                    }
                }
                15..20 if is_compacted && source.len() > 1 => {
                    drop(source.remove(below(source.len() - 1)))
                }
                // Compaction could hide a truncation, which a source with clean elections never has.
                20 if !is_compacted && seed % 3 == 0 => {
                    source.truncate(source.len().saturating_sub(below(4)));
                    is_confirmed = false;
                    has_lost_records = has_lost_records || end(&source) < end(&mirror);
                }
                21 if !has_lost_records => {
                    mirror.truncate(mirror.len().saturating_sub(below(3)));
                    is_confirmed = false;
                }
                _ => source.push(batch(
                    end(&source).get()..end(&source).get() + 1 + below(3) as i64,
                    step,
                )),
            }
            assert!(
                mirror
                    .windows(2)
                    .all(|pair| pair[0].next_offset() == pair[1].base_offset()),
                "seed {seed}"
            );
        }
        if stop.is_some() || !is_confirmed {
            assert!(has_lost_records, "seed {seed}: {stop:?}");
            stops += 1;
        } else {
            assert!(
                source.iter().all(|batch| mirror.contains(batch)),
                "seed {seed}"
            );
            completions += 1;
        }
    }
    assert!(stops > 10 && completions > 300, "{stops} {completions}");
}
