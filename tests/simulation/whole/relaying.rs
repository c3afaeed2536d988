//! The relay in simulations: its setting and its store change at random, and no object may be left at the end.

mod scripted;

use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use klamm_data_plane::peer::wire::Frame;
use klamm_metadata::RelayMode;
use klamm_metadata::topic_config::RELAY_SETTING;
use klamm_replication::{PeerMessage, frame};
use tokio::time::sleep;

use super::clients::{Client, admin, keyed};
use super::mounts;
use super::relay_store::{self, Condition};
use super::rules::DATA;
use super::settle::RunResult;
use super::world::World;

/// Time until the brokers have deleted the objects that were left behind.
const SWEEPING: Duration = Duration::from_secs(60);
/// Time until a new cluster has all its topics and leaders.
const BEGINNING: Duration = Duration::from_secs(5);
/// How long the store has faults while nothing else has any.
const STORE_TROUBLE: Duration = Duration::from_secs(25);

const COMPACTED: &str = "compacted";

impl World {
    /// Changes the relay until the world is healed.
    pub(super) async fn disturb_relay(self: Rc<Self>) {
        while !self.is_healed.get() {
            self.change_relay(DATA).await;
        }
        relay_store::set_condition(Condition::Good);
    }

    /// Changes the setting of a topic, or the condition of the store, and then waits for a while.
    async fn change_relay(self: &Rc<Self>, topic: &str) {
        if self.one_in(2) {
            let mode = RelayMode::NAMES[self.random().weighted(&[1, 2, 2])];
            self.note(format!("admin: sets the relay of {topic} to {mode}"));
            admin::try_to_configure(self, topic, RELAY_SETTING, mode).await;
        } else {
            let flaky = |one_in| Condition::Flaky { one_in };
            let conditions = [Condition::Good, flaky(60), flaky(15), Condition::Down];
            let condition = conditions[self.random().weighted(&[6, 10, 2, 1])];
            self.note(format!("the relay's store is {condition:?}"));
            relay_store::set_condition(condition);
        }
        sleep(self.millis(0, 2_000)).await;
    }

    /// Checks that the brokers delete all objects, including those of processes that have died.
    pub(super) async fn check_relay_is_empty(self: &Rc<Self>) {
        let is_empty = |world: &Self| {
            relay_store::object_count() == 0
                && world
                    .brokers()
                    .all(|(_, broker)| broker.shard().relay_memory_bytes() == 0)
        };
        let is_in_use = self
            .replicas()
            .any(|(_, replica)| replica.relay_mode() != RelayMode::None);
        // Brokers that start while no topic has the relay do not touch the store. They sweep when one gets it again.
        if !is_in_use && !self.wait_for(SWEEPING, is_empty).await {
            admin::configure(self, DATA, RELAY_SETTING, "spare").await;
        }
        assert!(
            self.wait_for(SWEEPING, is_empty).await,
            "objects or memory of the relay are left"
        );
        for (_, replica) in self
            .replicas()
            .filter(|(_, replica)| replica.id().topic.as_str().starts_with("__"))
        {
            assert_eq!(replica.relay_mode(), RelayMode::None, "{}", replica.id());
        }
    }

    /// Only the store has faults, so no append may be rejected: that would show that one has overtaken another. The
    /// topics are compacted, or have transactions and a table.
    pub(super) async fn run_with_a_faulty_store(self: Rc<Self>) -> RunResult {
        mounts::reset(0);
        self.set_clocks_right();
        self.begin_quietly(BEGINNING).await;
        admin::create(&mut Client::new(&self, "creator"), (COMPACTED, 1)).await;
        for (topic, name, value) in [
            (COMPACTED, "cleanup.policy", "compact"),
            (DATA, "klamm.table.value.format", "raw"),
            (DATA, "klamm.table.flush.ms", "3000"),
            (DATA, "klamm.table.enable", "true"),
        ] {
            admin::configure(&self, topic, name, value).await;
        }
        assert!(self.wait_for(BEGINNING, Self::is_led).await);
        sleep(Duration::from_secs(1)).await;
        self.network.rejected_appends.set(0);
        self.start_client("keyed", async |mut client| {
            while !client.world.clients.are_ending.get() {
                keyed::produce(&mut client, COMPACTED, 3).await;
                sleep(client.world.millis(0, 200)).await;
            }
        });
        let end = self.elapsed() + STORE_TROUBLE;
        while self.elapsed() < end {
            self.change_relay(self.any_of(&[DATA, COMPACTED])).await;
        }
        relay_store::set_condition(Condition::Good);
        let result = self.clone().settle().await;
        assert_eq!(result.rejected_appends, 0, "appends were rejected");
        let counters: Vec<_> = self
            .brokers()
            .map(|(_, broker)| broker.shard().counters().clone())
            .collect();
        assert!(
            counters
                .iter()
                .any(|counters| counters.compactions.get() > 0),
            "nothing was compacted"
        );
        assert!(
            counters
                .iter()
                .any(|counters| counters.table_rows.get() > 0),
            "the table is empty"
        );
        result
    }
}

/// The number of rejected appends in one write to a connection between brokers. Other bytes are skipped.
pub(super) fn count_rejections(mut bytes: &[u8]) -> u64 {
    let mut rejections = 0;
    while let Ok(length) = bytes.try_get_u32()
        && let Some(payload) = bytes.split_off(..length as usize)
    {
        if let Ok(Frame::Message { envelope, .. }) = Frame::decode(Bytes::copy_from_slice(payload))
            && let Ok((envelope, _)) = frame::decode(envelope)
        {
            rejections += u64::from(matches!(envelope.message, PeerMessage::Rejected { .. }));
        }
    }
    rejections
}
