//! An archive has one owner. The other cluster in these cases is only what it writes to the store.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_tiering::{CONFIRMATION_TIME, layout, take_over_archive};
use serde_json::Value;
use tokio::time::sleep;

use super::super::clients::{Client, admin};
use super::super::mounts::{self, Location};
use super::super::relay_store::Condition;
use super::Swarm;
use super::long_commands::{ATTEMPTS_MAX, PAUSE, PUBLISHING};
use super::plan::Step;

/// The time within which a write that has passed its check reaches the store.
const WRITE_TIME: Duration = Duration::from_millis(100);

impl Swarm {
    /// Another cluster takes the archive while this one runs. This one must change nothing until its operator has undone that.
    pub(super) async fn take_back_with_interruption(self: &Rc<Self>, step: &Step) {
        let world = &self.world;
        if self.archived_topics().is_empty() {
            return;
        }
        let store = mounts::outside();
        let taken = take_over_archive(&store, "other", world.wall()).await;
        taken.expect("the archive has an owner");
        sleep(CONFIRMATION_TIME + WRITE_TIME).await;
        let before = mounts::copy();
        for name in self.archived_topics().keys() {
            self.write_last_records(name).await;
        }
        self.create_archived_topic().await;
        check_is_unchanged(&before, &mounts::copy(), "a former owner");

        let take_back = async || {
            self.order_recovery("?keep_disks=true&accept_loss=true")
                .await
        };
        self.interrupt(step, take_back).await;
        self.repeat_command(take_back, &[]).await;
        tracing::debug!("an archive is taken back");
    }

    /// Orders a recovery while the lost cluster still seems to write its progress.
    pub(super) async fn check_running_owner_keeps_archive(&self) {
        let before = without_progress(mounts::copy());
        if before.len() == mounts::copy().len() {
            return;
        }
        let world = self.world.clone();
        let owner = self.world.spawn(async move {
            loop {
                renew_progress(world.wall().0);
                sleep(PAUSE).await;
            }
        });
        // A cluster refuses for other reasons just after its founding.
        for _ in 0..ATTEMPTS_MAX {
            sleep(PAUSE).await;
            let result = self.order_recovery("").await;
            let reason = result.expect_err("a recovery takes the archive of a running cluster");
            if reason.contains("may still be running") {
                tracing::debug!("a running cluster keeps its archive");
                break;
            }
        }
        owner.abort();
        check_is_unchanged(
            &before,
            &without_progress(mounts::copy()),
            "a refused recovery",
        );
    }

    /// `klamm recover --start-fresh`, after which the cluster gets an archived topic. The lost cluster must still be
    /// recoverable.
    pub(super) async fn start_fresh(&self, store: Condition) {
        mounts::set_condition(store);
        self.repeat_command(async || self.order_recovery("?fresh=true").await, &[])
            .await;
        mounts::set_condition(Condition::Good);
        self.create_archived_topic().await;
    }

    /// Gives the cluster a reason to write to its archive, and the time to do so.
    async fn create_archived_topic(&self) {
        let name = format!("late-{}", self.world.elapsed().as_secs());
        admin::create_archived(&mut Client::new(&self.world, "creator"), &name).await;
        sleep(2 * PUBLISHING).await;
    }
}

fn without_progress(mut location: Location) -> Location {
    location.retain(|key, _| !key.as_str().starts_with(layout::PROGRESS_PREFIX));
    location
}

fn renew_progress(now_ms: i64) {
    for (key, body) in mounts::copy() {
        if key.as_str().starts_with(layout::PROGRESS_PREFIX) {
            let mut progress: Value = serde_json::from_slice(&body).expect("nothing damages it");
            progress["written"] = now_ms.into();
            mounts::overwrite(&key, Bytes::from(progress.to_string()));
        }
    }
}

pub(super) fn check_is_unchanged(before: &Location, after: &Location, writer: &str) {
    let mut keys = before.keys().chain(after.keys());
    if let Some(key) = keys.find(|key| before.get(*key) != after.get(*key)) {
        panic!("{writer} changes the archive: {}", key.as_str());
    }
}
