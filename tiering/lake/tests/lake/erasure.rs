//! Erased rows are in no file afterwards, and all others stay.

use std::sync::Arc;

use klamm_lake::{Keeper, RowFilter, RowSearch};
use klamm_model::{LeaderEpoch, Offset, PartitionIndex};
use klamm_table::{PlanNote, is_whole};
use klamm_tiering::{ObjectName, ObjectStore};

use crate::world::{TOPIC_ID, World, check_all, commits, tend};

/// The keys of the offsets 3 and 19, which is an error.
struct Keys;

impl RowFilter for Keys {
    fn selects(&self, _: PartitionIndex, _: Offset, key: Option<&[u8]>) -> bool {
        matches!(key, Some(b"k3" | b"k19"))
    }

    fn needs_keys(&self) -> bool {
        true
    }
}

async fn search(world: &Arc<World>) -> RowSearch {
    let mut search = RowSearch::new(world.clone(), TOPIC_ID, &[String::new()], Arc::new(Keys));
    search.search().await.unwrap();
    assert_eq!(search.damages, []);
    search
}

#[tokio::test(start_paused = true)]
async fn rows_leave_all_snapshots_although_a_merge_copies_them() {
    for seed in 0..10 {
        let world = World::new(seed);
        let lake = world.broker();
        world.fill(&lake, 0, 8).await;
        let mut found = search(&world).await;
        assert_eq!(found.found.len(), 2);
        let merge = async {
            tokio::time::sleep(std::time::Duration::from_millis(seed * 8)).await;
            tend(&mut Keeper::default(), &world.broker(), 12_000).await
        };
        let (erased, merged) = tokio::join!(found.erase(Some(&lake)), merge);
        erased.unwrap();
        merged.unwrap();
        check_all(&lake, 0, (0..40).filter(|offset| ![3, 19].contains(offset))).await;
        // A merge that has failed may have written its file after the last search.
        search(&world).await.erase(Some(&lake)).await.unwrap();
        assert_eq!(search(&world).await.found.len(), 0, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn small_files_share_commits() {
    let world = World::new(0);
    let lake = world.broker();
    world.fill(&lake, 0, 40).await;
    let sequence = async || commits(&lake.rows).await;
    let before = sequence().await;
    let in_each_file = |_: PartitionIndex, offset: Offset| offset.get() % 5 == 0;
    let mut search = RowSearch::new(
        world.clone(),
        TOPIC_ID,
        &[String::new()],
        Arc::new(in_each_file),
    );
    search.search().await.unwrap();
    search.erase(Some(&lake)).await.unwrap();
    check_all(&lake, 0, (0..200).filter(|offset| offset % 5 != 0)).await;
    assert_eq!(sequence().await - before, 3, "the last ends the history");
}

#[tokio::test(start_paused = true)]
async fn files_in_folders_keep_their_names_and_their_plans() {
    let world = World::new(0);
    let plan = ObjectName::new(Offset::new(15), Offset::new(20), LeaderEpoch(0), 1).unwrap();
    let files = world.build(PartitionIndex(0), plan, false);
    world.put(&files).await;
    search(&world).await.erase(None).await.unwrap();
    assert_eq!(search(&world).await.found.len(), 0);
    for file in files {
        let content = world.get_range(&file.key, 0..u64::MAX).await.unwrap();
        assert!(is_whole(&content));
        assert_eq!(
            PlanNote::of_file(&content),
            PlanNote::of_file(&file.content)
        );
    }
}
