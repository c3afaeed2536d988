//! The commands of `klamm mirror`. Each is given in a random region, so half of them go to the wrong one.

use klamm_admin_api::job::PartitionResult;
use klamm_admin_api::mirror::MirrorVerification;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::super::super::clients::admin;
use super::super::super::regions::Region;
use super::super::Swarm;
use super::super::cluster::Outcome;
use super::super::plan::Step;
use super::{GROUP, Standby, TOPICS, create_mirror};

impl Swarm {
    /// A planned switch, a migration, or a failover.
    pub(in super::super) async fn promote(&self, step: &Step) {
        let fence = step.optional("fence").filter(|fence| *fence != "default");
        let is_forced = step.action.name == "failover";
        if !step.is("dry", "yes") {
            let mut ledger = self.standby().ledger.borrow_mut();
            ledger.has_override |= is_forced || fence == Some("none");
            ledger.has_size_fence |= matches!(fence, None | Some("size"));
            ledger.has_acl_fence |= matches!(fence, None | Some("acl"));
            ledger.may_lack_offsets |= is_forced && ledger.has_resync;
        }
        let options = json!({"fence": fence, "force": is_forced, "quiet_ms": 0});
        self.standby().run_step(step, "promote", options).await;
    }

    pub(in super::super) async fn revert(&self, step: &Step) {
        let translates = step.is("translate", "yes");
        if !step.is("dry", "yes") {
            let mut ledger = self.standby().ledger.borrow_mut();
            // A revert lifts the fence first, and producers may return to the source before it ends.
            ledger.has_override = true;
            ledger.has_translation |= translates;
        }
        let options = json!({"translate": translates});
        self.standby().run_step(step, "revert", options).await;
    }

    pub(in super::super) async fn resync(&self, step: &Step) {
        self.standby().ledger.borrow_mut().has_resync |= !step.is("dry", "yes");
        self.standby().run_step(step, "resync", json!({})).await;
    }

    pub(in super::super) async fn unfence(&self, step: &Step) {
        self.standby().ledger.borrow_mut().has_override |= !step.is("dry", "yes");
        self.standby().run_step(step, "unfence", json!({})).await;
    }

    pub(in super::super) async fn pause_mirror(&self, step: &Step) {
        let standby = self.standby();
        standby.command(step.region(), "pause", json!({})).await;
        sleep(step.time("for")).await;
        standby.command(step.region(), "resume", json!({})).await;
    }

    /// Moves the group's offsets, although it may have a member: here with `take`, or back with `revert`.
    pub(in super::super) async fn move_offsets(&self, step: &Step) {
        let options = json!({"groups": [GROUP]});
        let standby = self.standby();
        standby
            .command(step.region(), step.text("by"), options)
            .await;
    }

    /// Repeats the command that has created the mirror, as a deployment tool would.
    pub(in super::super) async fn create_mirror(&self, step: &Step) {
        create_mirror(&self.standby().world(step.region())).await;
    }

    /// Overrides a setting of the topics that follow.
    pub(in super::super) async fn set_mirror(&self, step: &Step) {
        let options = json!({"settings": {"segment.ms": step.text("segment.ms")}});
        self.standby().command(step.region(), "set", options).await;
    }

    /// Changes a topic in the region that takes its writes. The mirror copies the settings.
    pub(in super::super) async fn configure_mirrored(&self, step: &Step) {
        let standby = self.standby();
        let settings: &[_] = match step.text("to") {
            "broker-times" => {
                standby.ledger.borrow_mut().has_broker_times = true;
                &[("message.timestamp.type", "LogAppendTime")]
            }
            _ => &[
                ("segment.ms", "500"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("cleanup.policy", "compact"),
            ],
        };
        let topic = step.text("topic");
        let mut regions = Region::BOTH.into_iter();
        let Some(primary) = regions.find(|region| standby.takes_writes(*region, topic)) else {
            return;
        };
        for (name, value) in settings {
            admin::try_to_configure(&standby.world(primary), topic, name, value).await;
        }
    }

    /// A verification may fail, but records differ only after an override.
    pub(in super::super) async fn verify_mirror(&self, step: &Step) {
        let standby = self.standby();
        let world = standby.world(step.region());
        let line = format!("{}?topic={}", step.action.route, step.text("topic"));
        let running = world.run_job(world.any_broker(), &line, &Value::Null);
        let report: Vec<PartitionResult<MirrorVerification>> = running.await.unwrap_or_default();
        for difference in report.into_iter().filter_map(|row| row.result.difference) {
            assert!(
                !difference.contains(DIFFERENT_RECORDS) || standby.ledger.borrow().has_override,
                "a verification reports a difference that does not exist: {difference}"
            );
        }
    }
}

/// What a verification says if it has compared records, and they differ.
const DIFFERENT_RECORDS: &str = "differ";

impl Standby {
    /// Gives a command for the step's topics.
    async fn run_step(&self, step: &Step, action: &str, mut options: Value) -> Outcome {
        options["dry_run"] = step.is("dry", "yes").into();
        options["topics"] = match step.text("topics") {
            "all" => json!(TOPICS),
            topic => json!([topic]),
        };
        self.command(step.region(), action, options).await
    }
}
