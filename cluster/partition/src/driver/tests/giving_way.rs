//! A leader that hands over to another replica.

use super::group::{Group, config, id, voters};
use super::*;

#[test]
fn a_leader_that_hands_over_refuses_all_batches_with_the_same_error() {
    let mut group = Group::new(&[config(10_000), config(10_000)]);
    group.change_members(0, voters(&[0, 1]));
    let driver = group.driver(0);
    driver.transfer_leadership(NOW, id(1), &mut Vec::new());
    // The second batch is not refused as out of order, which would only be true because the first
    // was refused.
    for sequence in [0, 1] {
        let staged = driver.stage(sequenced(0, sequence, 1), AppendOrigin::Client);
        assert!(matches!(staged, Err(StageError::NotLeader)), "{staged:?}");
    }
}
