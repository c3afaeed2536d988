//! The end of a plan with a standby. Whatever the commands and faults have left, the steps of the manual have to lead
//! back to a primary and a standby that can swap their roles.

use std::time::Duration;

use klamm_admin_api::mirror::{Mirrors, TopicState};
use klamm_metadata::{Fence, MirrorPhase};
use klamm_storage::Crash;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::super::super::clients::Client;
use super::super::super::regions::Region;
use super::super::cluster::Outcome;
use super::super::ending::PATIENCE;
use super::super::plan::{Feature, Plan};
use super::super::workload::locate;
use super::commits::COPY_TIME;
use super::group::{Placement, fetch_committed};
use super::ledger::PlacedRecord;
use super::{PAUSE, Standby, TOPICS, UNMIRRORED};

/// The time between two looks at the status. A mirror compares the topics every five seconds.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);
/// The operator resyncs a copy that has been failing for this long without any fault.
const FAILING_MAX: Duration = Duration::from_secs(20);

/// The role of a topic in one region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Primary,
    Standby,
    /// A command is at work, or the topic is about to be created again.
    Changing,
}

impl Standby {
    /// Call when the west has no faults any more.
    pub(in super::super) async fn finish(&self, plan: &Plan) {
        self.east.end_faults().await;
        for region in Region::BOTH {
            self.repeat(region, "resume", json!({})).await;
        }
        self.producing.replace(Region::BOTH.to_vec());
        for topic in TOPICS {
            self.restore_standby(topic).await;
        }
        // After any history, a standby has to be as good as a new one. The producers keep writing.
        self.ledger.borrow_mut().commits.begin();
        for region in [Region::East, Region::West] {
            self.switch_to(region).await;
            if plan.has(Feature::MovingGroup) {
                self.move_group_twice().await;
            }
        }
        if let Some(devices) = &self.devices {
            devices.check_each_broker_accepts().await;
        }
        self.check_records().await;
        self.remove_mirrors().await;
        if let Some(push) = &self.push {
            push.unsubscribe().await;
        }
        self.east.check_end().await;
        let east = &self.east.world;
        for place in east.in_use() {
            east.stop(place, Crash::Kill);
        }
    }

    /// Moves the group to the other region and back. It may stay on each side for longer than offsets need to be copied.
    async fn move_group_twice(&self) {
        let world = &self.east.world;
        for _ in 0..2 {
            self.placement.set(Placement {
                region: self.placement.get().region.other(),
                kills: world.one_in(3),
            });
            sleep(world.millis(0, 2 * COPY_TIME.as_millis() as u64)).await;
        }
    }

    /// Repeats a command until it succeeds.
    async fn repeat(&self, region: Region, action: &str, options: Value) {
        let repeating = async {
            while self.command(region, action, options.clone()).await != Outcome::Done {
                sleep(STATUS_INTERVAL).await;
            }
        };
        let result = timeout(PATIENCE, repeating).await;
        assert!(
            result.is_ok(),
            "a mirror refuses a command without a fault: {action}"
        );
    }

    fn role(&self, region: Region, topic: &str) -> Role {
        if self.world(region).operator.image().topic(topic).is_none() {
            return Role::Changing;
        }
        match self.link(region, topic).map(|link| link.phase) {
            None | Some(MirrorPhase::Promoted) => Role::Primary,
            Some(MirrorPhase::Following | MirrorPhase::Stopped) => Role::Standby,
            Some(_) => Role::Changing,
        }
    }

    /// Whether a region has promoted a topic, and closes the other region's topic to producers.
    fn fences_other(&self, region: Region, topic: &str) -> bool {
        let link = self.link(region, topic);
        link.is_some_and(|link| {
            link.phase == MirrorPhase::Promoted && matches!(link.fence, Fence::Size | Fence::Acl)
        })
    }

    /// Follows the manual until one region follows the other.
    async fn restore_standby(&self, topic: &'static str) {
        let deadline = Instant::now() + PATIENCE;
        let preferred = self.east.world.any_of(&Region::BOTH);
        let mut failing_since = Instant::now();
        loop {
            let roles = Region::BOTH.map(|region| self.role(region, topic));
            assert!(
                Instant::now() < deadline,
                "the manual does not lead back to a standby: {roles:?} of {topic}"
            );
            match roles {
                [Role::Primary, Role::Primary] => {
                    let fencing = Region::BOTH.map(|region| self.fences_other(region, topic));
                    let winner = match fencing {
                        [true, false] => Region::West,
                        [false, true] => Region::East,
                        _ => preferred,
                    };
                    self.replace_copy(winner.other(), topic).await;
                    failing_since = Instant::now();
                }
                [Role::Primary, Role::Standby] | [Role::Standby, Role::Primary] => {
                    let standby = match roles[0] {
                        Role::Standby => Region::West,
                        _ => Region::East,
                    };
                    if self.is_following(standby, topic).await {
                        return;
                    }
                    if failing_since.elapsed() > FAILING_MAX {
                        assert!(
                            self.ledger.borrow().has_override,
                            "a standby fails without an override: {topic}"
                        );
                        self.replace_copy(standby, topic).await;
                        failing_since = Instant::now();
                    }
                }
                _ => {
                    self.help_resync(preferred, topic).await;
                    self.help_resync(preferred.other(), topic).await;
                    failing_since = Instant::now();
                }
            }
            sleep(STATUS_INTERVAL).await;
        }
    }

    /// Follows the advice of a resync that waits.
    async fn help_resync(&self, region: Region, topic: &str) {
        let Some(link) = self.link(region, topic) else {
            return;
        };
        let advice = link.note.to_string();
        if advice.contains("move them to the source") {
            self.placement.set(Placement {
                region: region.other(),
                kills: false,
            });
        } else if advice.contains("`promote --force --fence none` cancels") {
            self.ledger.borrow_mut().has_override = true;
            let options = json!({"topics": [topic], "force": true, "fence": "none"});
            self.command(region, "promote", options).await;
            sleep(STATUS_INTERVAL).await;
        }
    }

    async fn replace_copy(&self, region: Region, topic: &str) {
        let options = json!({"topics": [topic]});
        if self.command(region, "resync", options.clone()).await == Outcome::Refused {
            // This is what the refusal advises if this region has fenced the other one.
            self.command(region, "unfence", options).await;
        }
    }

    /// Whether `klamm mirror status` says that a topic follows, and that nothing stands in the way of its promotion.
    async fn is_following(&self, region: Region, topic: &str) -> bool {
        let world = self.world(region);
        let status = world.query_admin(world.any_broker(), "GET /mirrors", &Value::Null);
        let Ok(status) = status.await else {
            return false;
        };
        let status: Mirrors = serde_json::from_value(status).expect("the status of the mirrors");
        let mut topics = status.mirrors.into_iter().flat_map(|mirror| mirror.topics);
        let Some(status) = topics.find(|status| status.name == topic) else {
            return false;
        };
        world.note(format!("operator: {status:?}"));
        status.state == TopicState::Following
            && status.lag_seconds.is_some_and(|seconds| seconds < 2.0)
            && status.partitions.iter().all(|row| row.reason.is_none())
    }

    /// Makes a region the primary of all topics, with planned switches.
    async fn switch_to(&self, region: Region) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let is_left = |topic: &&str| {
                self.role(region, topic) != Role::Primary
                    || self.role(region.other(), topic) != Role::Standby
            };
            let left = Vec::from_iter(TOPICS.into_iter().filter(is_left));
            if left.is_empty() {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "a planned switch fails without a fault: {left:?} to {region:?}"
            );
            let options = json!({"topics": left, "fence": "switch"});
            self.command(region, "promote", options).await;
            sleep(STATUS_INTERVAL).await;
        }
    }

    /// Stops the producers, and checks that both regions and the group have all records.
    async fn check_records(&self) {
        let mut clients = self.clients.take().into_iter();
        let group = clients.next().expect("the group is started first");
        clients.for_each(|producer| producer.abort());
        self.placement.set(Placement {
            region: Region::West,
            kills: false,
        });
        let comparing = async {
            loop {
                sleep(STATUS_INTERVAL).await;
                let at_primary = self.read_all(Region::West, &TOPICS).await;
                let at_standby = self.read_all(Region::East, &TOPICS).await;
                if let Some(records) = at_primary.filter(|all| Some(all) == at_standby.as_ref()) {
                    return records;
                }
            }
        };
        let kept = timeout(PATIENCE, comparing).await;
        let kept = kept.expect("the standby has the same records as the primary");
        let mut saved = Vec::new();
        for region in Region::BOTH {
            let reading = async {
                loop {
                    match self.read_all(region, &UNMIRRORED).await {
                        Some(records) => return records,
                        None => sleep(PAUSE).await,
                    }
                }
            };
            let records = timeout(PATIENCE, reading).await;
            saved.extend(records.expect("the saved records can be read"));
        }
        self.ledger.borrow().check(&kept, &saved);

        let find_skipped = || self.ledger.borrow().find_unprocessed(&kept);
        let world = &self.east.world;
        world.wait_for(PATIENCE, |_| find_skipped().is_none()).await;
        if let Some(record) = find_skipped() {
            panic!("a group skips a mirrored record: {record:?}");
        }
        group.abort();
        if let Some(push) = &self.push {
            push.check_delivered(&kept).await;
        }
        let acknowledged = self.ledger.borrow().acknowledged_count();
        world.note(format!(
            "{acknowledged} records were acknowledged, {} are kept, {} are saved",
            kept.len(),
            saved.len()
        ));
    }

    /// The committed records of the topics that exist. `None` if a request fails, or a transaction is open.
    async fn read_all(&self, region: Region, topics: &[&'static str]) -> Option<Vec<PlacedRecord>> {
        let world = self.world(region);
        let mut client = Client::new(&world, "last reader");
        let mut records = Vec::new();
        for topic in topics {
            let image = world.operator.image();
            let partitions = image.topic(topic).map_or(0, |topic| topic.partitions.len());
            let mut leaders = locate(&mut client, topic).await;
            if leaders.len() != partitions {
                return None;
            }
            leaders.sort_by_key(|leader| leader.group.partition);
            for leader in leaders {
                let mut offset = 0;
                loop {
                    let fetched = fetch_committed(&mut client, topic, leader, offset).await?;
                    records.extend(fetched.records);
                    if fetched.next_offset == fetched.high_watermark {
                        break;
                    }
                    if fetched.next_offset == offset {
                        return None;
                    }
                    offset = fetched.next_offset;
                }
            }
        }
        Some(records)
    }

    /// Leaves two separate clusters, so that each can be checked for leftovers.
    async fn remove_mirrors(&self) {
        self.ledger.borrow_mut().has_override = true;
        self.ledger.borrow_mut().commits.end();
        let options = json!({"fence": "none", "force": true});
        self.repeat(Region::East, "promote", options).await;
        for region in Region::BOTH {
            self.repeat(region, "delete", Value::Null).await;
        }
    }
}
