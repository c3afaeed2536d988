//! The beginning of a simulation: brokers start, and clients that create topics and use them.

use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::transactions::TransactionVersion;
use tokio::time::sleep;

use super::clients::reading::Isolation;
use super::clients::{
    admin, consumer, member, permissions, producer, reader, sharer, transactional,
};
use super::old_id::OLD_ID;
use super::relay_store;
use super::rules::data;
use super::world::World;

impl World {
    /// Starts the brokers, the clients and the faults.
    pub(super) fn begin(self: &Rc<Self>) {
        for place in self.in_use() {
            self.after(self.millis(0, 500), move |world| world.start(place));
        }
        self.start_client("admin", admin::run);
        self.start_client("permissions", permissions::run);
        self.start_producers();
        self.start_transactions();
        self.start_readers();
        self.start_groups();
        self.spawn(self.clone().cause_faults());
        self.spawn(self.clone().watch_disks());
        if self.rules.has_relay {
            relay_store::reset(self.below(u64::MAX));
            self.spawn(self.clone().disturb_relay());
        }
    }

    /// Starts the brokers and the clients without random faults and reassignments, and waits until the
    /// clients have worked for a while.
    pub(super) async fn begin_quietly(self: &Rc<Self>, working: Duration) {
        self.is_healed.set(true);
        self.clients.keeps_replicas.set(true);
        self.begin();
        sleep(working).await;
        assert!(
            self.wait_for(working, Self::is_led).await,
            "not every group has a leader"
        );
    }

    pub(super) fn start_readers(self: &Rc<Self>) {
        for isolation in [Isolation::Uncommitted, Isolation::Committed] {
            let read = async move |client| reader::run(client, isolation).await;
            self.start_client(&format!("reader {isolation:?}"), read);
        }
    }

    pub(super) fn start_groups(self: &Rc<Self>) {
        for nth in 1..=2 + self.below(2) {
            self.start_client(&format!("member {nth}"), member::run);
        }
        for nth in 1..=2 {
            self.start_client(&format!("consumer {nth}"), consumer::run);
            self.start_client(&format!("sharer {nth}"), sharer::run);
        }
    }

    pub(super) fn start_producers(self: &Rc<Self>) {
        for nth in 1..=1 + self.below(2) as u32 {
            let partition = self.any_of(&data());
            let produce = async move |client| producer::run(client, nth, partition).await;
            self.start_client(&format!("producer {nth}"), produce);
        }
    }

    pub(super) fn start_transactions(self: &Rc<Self>) {
        let [shared, own] = [(); 2].map(|()| {
            // In the older protocol, transactions share an epoch, so their results cannot always be
            // restored after a majority has lost power.
            if self.one_in(3) && !self.rules.loses_majority {
                TransactionVersion::V1
            } else {
                TransactionVersion::V2
            }
        });
        self.start_client("transactional 1", async move |client| {
            let world = client.world.clone();
            world.create_old_id().await;
            // Two producers with the same transactional id replace each other.
            let replace = async move |client| transactional::run(client, 2, OLD_ID, shared).await;
            world.start_client("transactional 2", replace);
            transactional::run(client, 1, OLD_ID, shared).await;
        });
        let produce = async move |client| transactional::run(client, 3, "own", own).await;
        self.start_client("transactional 3", produce);
    }
}
