//! Makes a plan from a seed.
//!
//! Most plans use only some of the features and actions. If topics are always being deleted, none grows old.

use std::time::Duration;

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_simulation::Random;

use super::super::regions::Region;
use super::super::rules::{DATA, Rules};
use super::NAMES;
use super::actions::{ACTIONS, Action, Argument, BREAK, CREATE, DAYS_PASS, FINALIZE, FLOOD, Kind};
use super::plan::{Feature, Plan, STANDBY_BROKERS, Step};

/// The features and actions that a plan may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Selection {
    Random,
    /// Like `Random`, and there is a standby.
    Standby,
    All,
}

/// The settings of topics, each with the values to choose from.
const SETTINGS: &[(&str, &[&str])] = &[
    (
        "retention.ms",
        &["-1", "-1", "-1", "1000", "4000", "10000", "20000"],
    ),
    ("cleanup.policy", &["delete", "compact", "compact,delete"]),
    ("retention.bytes", &["-1", "8000"]),
    ("segment.ms", &["500", "2000"]),
    ("delete.retention.ms", &["0", "2000"]),
    ("min.cleanable.dirty.ratio", &["0.01", "0.9"]),
    ("klamm.relay", &["none", "spare", "all"]),
];
/// How often each of [`SETTINGS`] is changed.
const SETTING_WEIGHTS: [u64; 7] = [6, 4, 2, 1, 1, 1, 2];

/// The brokers' settings in a plan with an archive.
const ARCHIVE_SETTINGS: &[(&str, &[&str])] = &[
    ("klamm.archive.interval.ms", &["500", "3000"]),
    ("klamm.archive.delete.delay.ms", &["0", "3000", "20000"]),
    ("log.local.retention.ms", &["500", "500", "-2"]),
    (
        "klamm.archive.new.topics.enable",
        &["false", "false", "false", "true"],
    ),
];
const ARCHIVED: &str = "remote.storage.enable=true";
const WITH_TABLE: &str =
    "klamm.table.enable=true klamm.table.value.format=raw klamm.table.flush.ms=1000";
const AS_ICEBERG: &str = "klamm.table.format=iceberg";
const WITH_CURRENT_TABLE: &str = "klamm.table.current.enable=true";

/// How long the first part of an old cluster's plan lasts.
const YOUTH_MS: u64 = 10_000;

/// A resync without faults has ended within this time.
const FAULT_AFTER_RESYNC_MS: u64 = 2_500;

struct Draft {
    random: Random,
    selection: Selection,
    plan: Plan,
    has_single_replicas: bool,
    /// How many of the topic names are used.
    names: usize,
    /// The longest time of the faults that are drawn next.
    fault_ms: u64,
    /// The region of the faults that are drawn next.
    region: Region,
}

pub(in super::super) fn draw(seed: u64, selection: Selection) -> Plan {
    let mut random = Random::new(seed);
    let mut draft = Draft {
        plan: Plan {
            timing: seed,
            brokers: 3 + random.weighted(&[3, 2, 1]),
            ..Plan::default()
        },
        has_single_replicas: random.one_in(4),
        names: 1 + random.place(&NAMES),
        fault_ms: 0,
        region: Region::West,
        selection,
        random,
    };
    draft.draw_features();
    draft.draw_steps();
    match selection {
        Selection::Random => draft.draw_upgrade(),
        Selection::Standby | Selection::All => draft.draw_standby(),
    }
    draft.draw_limits();
    draft.plan.steps.sort_by_key(|step| step.at);
    draft.plan
}

fn action_named(name: &str) -> &'static Action {
    let action = ACTIONS.iter().find(|action| action.name == name);
    action.expect("it is in the table")
}

impl Draft {
    fn selects(&mut self, one_in: u64) -> bool {
        self.random.one_in(one_in) || self.selection == Selection::All
    }

    fn between(&mut self, least: u64, most: u64) -> u64 {
        least + self.random.below(most - least + 1)
    }

    fn any_of<T: Copy>(&mut self, list: &[T]) -> T {
        list[self.random.place(list)]
    }

    fn draw_features(&mut self) {
        use Feature::*;

        for feature in [
            Producers,
            Transactions,
            Groups,
            Acls,
            Registry,
            Relay,
            Archive,
            TwoDirectories,
        ] {
            if self.selects(3) {
                self.plan.features.insert(feature);
            }
        }
        // These describe the machines, so a plan with all features has them no more often.
        for feature in [Strict, DistantBrokers, LossyNetwork, HardDisks, FastClock] {
            if self.random.one_in(4) {
                self.plan.features.insert(feature);
            }
        }
        let mut rules = Rules::plain(self.plan.brokers);
        rules.draw_logs(&mut self.random);
        rules.draw_planner(&mut self.random);
        if self.plan.has(Relay) {
            rules.draw_relay(&mut self.random);
        }
        if self.plan.has(Archive) {
            for (name, values) in ARCHIVE_SETTINGS {
                rules.set(name, self.any_of(values));
            }
        }
        self.plan.settings = rules.settings().to_vec();
    }

    fn draw_steps(&mut self) {
        let commands = self.select(&[Kind::Command]);
        for at_ms in 0..self.names as u64 {
            self.add_named(at_ms, CREATE);
        }
        let mut begin_ms = 0;
        if self.selects(5) {
            let all = Vec::from_iter(ACTIONS.iter().filter(|action| action.kind == Kind::Command));
            self.add_some(&all, 0..YOUTH_MS, 400);
            self.add_named(YOUTH_MS, DAYS_PASS);
            begin_ms = YOUTH_MS;
        }
        let has_long_faults = self.random.one_in(2);
        let end_ms = begin_ms
            + if has_long_faults {
                self.between(35_000, 75_000)
            } else {
                self.between(12_000, 30_000)
            };
        self.plan.length = Duration::from_millis(end_ms);
        let pause_ms = self.between(400, 2_500);
        self.add_some(&commands, begin_ms..end_ms, pause_ms);
        if self.plan.has(Feature::Archive) {
            let actions = self.select(&[Kind::OfArchive]);
            let pause_ms = self.between(1_000, 5_000);
            self.add_some(&actions, 1_000..end_ms, pause_ms);
            let long_commands = self.select(&[Kind::LongCommand]);
            for _ in 0..self.between(0, 2) {
                self.add_any(end_ms, &long_commands);
            }
        }
        if has_long_faults {
            // Some limits are only reached after half a minute, and progress is only due beside one broken broker.
            let faults = self.select(&[Kind::LastingFault]);
            self.fault_ms = end_ms - begin_ms;
            for _ in 0..self.between(1, 3) {
                let at_ms = begin_ms + self.between(2_000, 15_000);
                self.add_any(at_ms, &faults);
            }
        } else {
            let faults = self.select(&[Kind::Fault, Kind::LastingFault]);
            let pause_ms = self.between(500, 4_000);
            self.fault_ms = self.any_of(&[3_000, 7_000, 14_000]);
            self.add_some(&faults, begin_ms + 1_000..end_ms, pause_ms);
        }
        if self.random.one_in(6) {
            let at_ms = self.between(begin_ms + 1_000, end_ms - 1);
            self.add_named(at_ms, BREAK);
        }
        // A flood takes as long to simulate as several other plans, and matters only if something cannot take it.
        let is_bottleneck = |step: &Step| {
            ["narrow-link", "-disk"]
                .iter()
                .any(|part| step.action.name.contains(part))
        };
        if has_long_faults && self.plan.steps.iter().any(is_bottleneck) && self.random.one_in(4) {
            let at_ms = begin_ms + self.between(5_000, 15_000);
            self.add_named(at_ms, FLOOD);
        }
    }

    /// Some clusters have just been upgraded. The plan may finalize that, and otherwise its ending does.
    fn draw_upgrade(&mut self) {
        if self.random.one_in(6) {
            self.plan.features.insert(Feature::Released);
            let length_ms = self.plan.length.as_millis() as u64;
            let at_ms = self.between(0, length_ms + length_ms / 3);
            if at_ms < length_ms {
                self.add_named(at_ms, FINALIZE);
            }
        }
    }

    /// Megabytes in tiny pieces would take too long.
    fn draw_limits(&mut self) {
        let has_flood = self.plan.steps.iter().any(|step| step.action.name == FLOOD);
        if !has_flood && self.random.one_in(3) {
            self.plan.features.insert(Feature::TinyLimits);
        }
    }

    /// Adds a standby, with commands for both regions, and faults of its own.
    fn draw_standby(&mut self) {
        self.plan.features.insert(Feature::Standby);
        let mut steps = self.plan.steps.iter();
        let is_old = steps.any(|step| step.action.name == DAYS_PASS);
        let begin_ms = if is_old { YOUTH_MS } else { 0 } + 1_000;
        let end_ms = self.plan.length.as_millis() as u64;
        let actions = self.select(&[Kind::OfStandby]);
        let pause_ms = self.between(500, 3_000);
        self.add_some(&actions, begin_ms..end_ms, pause_ms);
        if !self.random.one_in(3) {
            let faults = self.select(&[Kind::Fault, Kind::LastingFault]);
            let pause_ms = self.between(2_000, 10_000);
            self.fault_ms = self.any_of(&[3_000, 7_000, 14_000]);
            self.region = Region::East;
            self.add_some(&faults, begin_ms..end_ms, pause_ms);
            self.region = Region::West;
        }
        if self.random.one_in(2) {
            self.draw_disaster(begin_ms..end_ms);
        }
        if self.selects(2) {
            self.plan.features.insert(Feature::Devices);
        }
        if self.selects(2) {
            self.plan.features.insert(Feature::Push);
            let actions = self.select(&[Kind::OfPush]);
            let pause_ms = self.between(1_000, 8_000);
            self.add_some(&actions, begin_ms..end_ms, pause_ms);
        }
        if self.selects(2) {
            self.plan.features.insert(Feature::MovingGroup);
        }
        if self.random.one_in(3) {
            self.plan.features.insert(Feature::ClassicGroup);
        }
        // The client that changes ACLs has to be a super user.
        if !self.plan.has(Feature::Acls) && self.selects(2) {
            self.plan.features.insert(Feature::TopicAcls);
        }
    }

    /// Lets the regions diverge, and resyncs one of them beside a fault. Random commands rarely come in this order.
    fn draw_disaster(&mut self, period_ms: std::ops::Range<u64>) {
        let cut_ms = self.between(period_ms.start, period_ms.start.midpoint(period_ms.end));
        let failover_ms = cut_ms + self.between(100, 1_500);
        let resync_ms = cut_ms + self.between(3_500, 6_000);
        if resync_ms + FAULT_AFTER_RESYNC_MS >= period_ms.end {
            return;
        }
        if self.plan.has(Feature::Archive) {
            self.add_named(period_ms.start, "archive-mirrored");
        }
        // After a drill, the east gives its records up instead.
        let resynced = self.any_of(&[Region::West, Region::West, Region::East]);
        let fence = match resynced {
            Region::West => self.any_of(&["size", "none"]),
            Region::East => "none",
        };
        self.add_step(
            cut_ms,
            "cut-regions",
            "region=west broker=all for=3000".to_owned(),
        );
        self.add_step(
            failover_ms,
            "failover",
            format!("region=east topics=all fence={fence}"),
        );
        self.add_step(failover_ms, "move-producers", "to=west,east".to_owned());
        self.add_step(
            resync_ms,
            "resync",
            format!("region={} topics=all", resynced.name()),
        );
        let faults = self.select(&[Kind::Fault, Kind::LastingFault]);
        let fault_ms = resync_ms + self.between(0, FAULT_AFTER_RESYNC_MS);
        self.region = resynced;
        self.add_any(fault_ms, &faults);
        self.region = Region::West;
    }

    /// Some of the actions of these kinds, but at least one.
    fn select(&mut self, kinds: &[Kind]) -> Vec<&'static Action> {
        loop {
            let all = ACTIONS.iter().filter(|action| kinds.contains(&action.kind));
            let selected =
                Vec::from_iter(all.filter(|action| action.name == CREATE || self.selects(2)));
            if !selected.is_empty() {
                return selected;
            }
        }
    }

    fn add_some(
        &mut self,
        actions: &[&'static Action],
        period_ms: std::ops::Range<u64>,
        pause_ms: u64,
    ) {
        let mut at_ms = period_ms.start + self.between(0, 2 * pause_ms);
        while at_ms < period_ms.end {
            self.add_any(at_ms, actions);
            // Some steps overlap.
            let most_ms = if self.random.one_in(6) {
                20
            } else {
                2 * pause_ms
            };
            at_ms += self.between(0, most_ms);
        }
    }

    fn add_any(&mut self, at_ms: u64, actions: &[&'static Action]) {
        let weights = Vec::from_iter(actions.iter().map(|action| action.weight));
        let action = actions[self.random.weighted(&weights)];
        self.add(at_ms, action);
    }

    fn add_named(&mut self, at_ms: u64, name: &str) {
        self.add(at_ms, action_named(name));
    }

    fn add_step(&mut self, at_ms: u64, name: &str, arguments: String) {
        self.plan.steps.push(Step {
            at: Duration::from_millis(at_ms),
            action: action_named(name),
            arguments,
        });
    }

    fn add(&mut self, at_ms: u64, action: &'static Action) {
        let broker_count = match self.region {
            Region::West => self.plan.brokers,
            Region::East => STANDBY_BROKERS,
        };
        let mut brokers = Vec::from_iter(1..=broker_count);
        let words = action.arguments.iter();
        let words =
            Vec::from_iter(words.map(|argument| self.draw_argument(*argument, &mut brokers)));
        let mut words = Vec::from_iter(words.into_iter().filter(|word| !word.is_empty()));
        if self.region == Region::East {
            words.push("region=east".to_owned());
        }
        self.plan.steps.push(Step {
            at: Duration::from_millis(at_ms),
            action,
            arguments: words.join(" "),
        });
    }

    /// `brokers` are the ids that the step has not used yet.
    fn draw_argument(&mut self, argument: Argument, brokers: &mut Vec<usize>) -> String {
        let mut take_broker =
            |random: &mut Random| brokers.remove(random.place(brokers)).to_string();
        match argument {
            Argument::AnyTopic if self.random.one_in(3) => {
                format!(
                    "topic={}",
                    self.any_of(&[DATA, OFFSETS_TOPIC, TRANSACTIONS_TOPIC])
                )
            }
            Argument::Name | Argument::AnyTopic => {
                format!("topic={}", self.any_of(&NAMES[..self.names]))
            }
            Argument::Broker => format!("broker={}", take_broker(&mut self.random)),
            Argument::Peer => format!("to={}", take_broker(&mut self.random)),
            Argument::Brokers => {
                let ids = [(); 3].map(|()| take_broker(&mut self.random));
                format!("to={}", ids.join(","))
            }
            Argument::Replicas if self.has_single_replicas && self.random.one_in(2) => {
                "replicas=1".to_owned()
            }
            Argument::Replicas => "replicas=3".to_owned(),
            Argument::Settings => {
                let mut words = Vec::new();
                for (name, values) in SETTINGS {
                    if self.random.one_in(2) {
                        words.push(format!("{name}={}", self.any_of(values)));
                    }
                }
                words.join(" ")
            }
            Argument::Setting => {
                let (name, values) = SETTINGS[self.random.weighted(&SETTING_WEIGHTS)];
                format!("{name}={}", self.any_of(values))
            }
            Argument::Archiving if !self.plan.has(Feature::Archive) => String::new(),
            Argument::Archiving => match self.random.below(5) {
                0 => String::new(),
                1 => ARCHIVED.to_owned(),
                2 => format!("{ARCHIVED} {WITH_TABLE}"),
                3 => format!("{ARCHIVED} {WITH_TABLE} {AS_ICEBERG}"),
                _ => format!("{ARCHIVED} {WITH_TABLE} {AS_ICEBERG} {WITH_CURRENT_TABLE}"),
            },
            Argument::For => format!("for={}", self.between(self.fault_ms / 20, self.fault_ms)),
            Argument::OneOf(name, values) => format!("{name}={}", self.any_of(values)),
        }
    }
}
