//! A leader's answers about timestamps, before and after it knows the high watermark.

use klamm_storage::Attempt;

use super::group::Group;
use super::*;

#[test]
fn a_new_leader_reports_no_missing_records_before_it_knows_the_high_watermark() {
    let mut group = Group::of_voters(3);
    group.produce(0, 3);
    group.announce();
    // The next leader has both records, but does not know that they are visible.
    group.produce(0, 2);
    let heir = group.driver(1).replica_id();
    group
        .driver(0)
        .transfer_leadership(NOW, heir, &mut Vec::new());
    for _ in 0..10 {
        if group.driver(1).is_leader() {
            break;
        }
        let mut messages = Vec::new();
        for (fixture, driver) in &mut group.nodes {
            fixture.sync_journal(driver);
            messages.extend(driver.take_outgoing());
        }
        group.deliver(messages);
    }
    let look_up = |driver: &mut PartitionDriver, wanted| {
        let upper = driver.high_watermark();
        match driver.look_up(wanted, upper, true) {
            Ok(Attempt::Done(found)) => Ok(found.map(|found| found.offset.get())),
            Ok(Attempt::Cold(_)) => panic!("the lookup may wait for the disk"),
            Err(LookupError::NotKnownYet) => Err(()),
            Err(LookupError::Read(error)) => panic!("{error}"),
        }
    };
    let later = ByTime::From(WALL.plus_millis(1));
    let heir = group.driver(1);
    assert!(heir.is_leader() && heir.is_high_watermark_behind());
    assert_eq!(look_up(heir, ByTime::From(WALL)), Ok(Some(0)));
    assert_eq!(look_up(heir, later), Err(()));
    assert_eq!(look_up(heir, ByTime::Newest), Err(()));
    group.exchange();
    let heir = group.driver(1);
    assert!(!heir.is_high_watermark_behind());
    assert_eq!(look_up(heir, ByTime::From(WALL)), Ok(Some(0)));
    assert_eq!(look_up(heir, later), Ok(None));
    assert_eq!(look_up(heir, ByTime::Newest), Ok(Some(0)));
}

#[test]
fn a_record_above_the_high_watermark_is_not_the_newest() {
    let mut group = Group::of_voters(3);
    group.produce(0, 3);
    let mut builder = BatchBuilder::new();
    builder.append(WALL.plus_millis(9), None, Some(b"v"), &[]);
    let leader = group.driver(0);
    leader.stage(builder.build(), AppendOrigin::Client).unwrap();
    turn(leader);
    assert_eq!(leader.log_end_offset(), Offset::new(4));
    let newest = |driver: &mut PartitionDriver| {
        let upper = driver.high_watermark();
        match driver.look_up(ByTime::Newest, upper, true) {
            Ok(Attempt::Done(Some(found))) => found.offset.get(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(newest(leader), 0);
    group.exchange();
    assert_eq!(newest(group.driver(0)), 3);
}
