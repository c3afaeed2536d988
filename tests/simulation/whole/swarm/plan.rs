//! Everything that a run of the swarm does, and its form as text:
//!
//! ```text
//! # A comment.
//! reaches old segments are deleted
//! timing 7
//! brokers 3
//! length 20000
//! feature relay
//! set klamm.log.writer offload
//! at 1200 create topic=a partitions=2 replicas=3 retention.ms=3000
//! at 4000 isolate broker=2 for=9000
//! ```
//!
//! Times are in milliseconds. `timing` is the seed for everything that the plan leaves open, such as the time of each
//! message. A plan stays valid without any of its `feature`, `set` and `at` lines, which is how it shrinks.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::super::regions::Region;
use super::actions::{ACTIONS, Action, DAYS_PASS, Kind};

/// The number of brokers of a standby.
pub(super) const STANDBY_BROKERS: usize = 3;

/// Something that is on or off for a whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    /// Idempotent producers, and readers of their records.
    Producers,
    Transactions,
    /// Classic groups, consumer groups and share groups.
    Groups,
    Acls,
    Registry,
    Relay,
    /// Topics may be archived, and may have tables.
    Archive,
    /// Each broker has two log directories.
    TwoDirectories,
    /// Records are acknowledged only after a majority has fsynced them.
    Strict,
    DistantBrokers,
    LossyNetwork,
    HardDisks,
    /// Some records have timestamps in the future, so the timestamps of a log are not in order.
    FastClock,
    /// A second cluster in another region mirrors some topics.
    Standby,
    /// Devices write to the mirrored topics, over HTTP and MQTT.
    Devices,
    /// Each mirrored topic has a push subscription.
    Push,
    /// Clients are no super users, and the mirrored topics have ACLs. So an ACL can fence them.
    TopicAcls,
    /// The group of the mirrored topics also moves during the last switches, when there are no faults.
    MovingGroup,
    /// That group uses the classic protocol.
    ClassicGroup,
    /// Pages, pieces and steps of work are so small that there are several of them.
    TinyLimits,
    /// The first three brokers start with the disks of a release.
    Released,
}

impl Feature {
    const NAMES: [(Self, &str); 21] = [
        (Self::Producers, "producers"),
        (Self::Transactions, "transactions"),
        (Self::Groups, "groups"),
        (Self::Acls, "acls"),
        (Self::Registry, "registry"),
        (Self::Relay, "relay"),
        (Self::Archive, "archive"),
        (Self::TwoDirectories, "two-directories"),
        (Self::Strict, "strict"),
        (Self::DistantBrokers, "distant-brokers"),
        (Self::LossyNetwork, "lossy-network"),
        (Self::HardDisks, "hard-disks"),
        (Self::FastClock, "fast-clock"),
        (Self::Standby, "standby"),
        (Self::Devices, "devices"),
        (Self::Push, "push"),
        (Self::TopicAcls, "topic-acls"),
        (Self::MovingGroup, "moving-group"),
        (Self::ClassicGroup, "classic-group"),
        (Self::TinyLimits, "tiny-limits"),
        (Self::Released, "released"),
    ];
}

#[derive(Clone, Debug, Default)]
pub(in super::super) struct Plan {
    /// Texts of log statements that some run has to reach. They show that a kept plan still meets its case.
    pub(in super::super) marks: Vec<String>,
    pub(in super::super) timing: u64,
    pub(super) brokers: usize,
    /// How long there are faults and commands.
    pub(super) length: Duration,
    pub(super) features: BTreeSet<Feature>,
    pub(super) settings: Vec<(String, String)>,
    /// In the order of their times.
    pub(super) steps: Vec<Step>,
}

/// An action with its time and its arguments.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) at: Duration,
    pub(super) action: &'static Action,
    /// Words of the form `name=value`.
    pub(super) arguments: String,
}

impl Plan {
    pub(super) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// The plan of the standby's own cluster. It has machines of the same kind, and only the faults of its region.
    pub(super) fn of_standby(&self) -> Self {
        use Feature::{Devices, DistantBrokers, HardDisks, LossyNetwork, Push, Strict, TopicAcls};

        let features = [
            Strict,
            DistantBrokers,
            LossyNetwork,
            HardDisks,
            Devices,
            Push,
            TopicAcls,
        ]
        .into_iter();
        let is_included = |step: &&Step| {
            step.action.name == DAYS_PASS
                || step.action.kind != Kind::OfStandby && step.region() == Region::East
        };
        Self {
            brokers: STANDBY_BROKERS,
            features: features.filter(|feature| self.has(*feature)).collect(),
            steps: self.steps.iter().filter(is_included).cloned().collect(),
            ..self.clone()
        }
    }

    /// Panics if the text is not a plan.
    pub(in super::super) fn parse(text: &str) -> Self {
        let mut plan = Self::default();
        let lines = text.lines().map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let added = plan.add(line);
            added.unwrap_or_else(|| panic!("the plan has a malformed line: {line}"));
        }
        plan.steps.sort_by_key(|step| step.at);
        plan
    }

    fn add(&mut self, line: &str) -> Option<()> {
        let (keyword, rest) = line.split_once(' ')?;
        match keyword {
            "reaches" => self.marks.push(rest.to_owned()),
            "timing" => self.timing = rest.parse().ok()?,
            "brokers" => self.brokers = rest.parse().ok()?,
            "length" => self.length = Duration::from_millis(rest.parse().ok()?),
            "feature" => {
                let (feature, _) = Feature::NAMES.iter().find(|(_, name)| *name == rest)?;
                self.features.insert(*feature);
            }
            "set" => {
                let (name, value) = rest.split_once(' ')?;
                self.settings.push((name.to_owned(), value.to_owned()));
            }
            "at" => {
                let (millis, rest) = rest.split_once(' ')?;
                let (name, arguments) = rest.split_once(' ').unwrap_or((rest, ""));
                self.steps.push(Step {
                    at: Duration::from_millis(millis.parse().ok()?),
                    action: ACTIONS.iter().find(|action| action.name == name)?,
                    arguments: arguments.to_owned(),
                });
            }
            _ => return None,
        }
        Some(())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for mark in &self.marks {
            writeln!(f, "reaches {mark}")?;
        }
        writeln!(f, "timing {}", self.timing)?;
        writeln!(f, "brokers {}", self.brokers)?;
        writeln!(f, "length {}", self.length.as_millis())?;
        for (_, name) in Feature::NAMES
            .iter()
            .filter(|(feature, _)| self.has(*feature))
        {
            writeln!(f, "feature {name}")?;
        }
        for (name, value) in &self.settings {
            writeln!(f, "set {name} {value}")?;
        }
        for step in &self.steps {
            writeln!(f, "at {} {step}", step.at.as_millis())?;
        }
        Ok(())
    }
}

impl Step {
    fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let words = self.arguments.split(' ');
        words.filter_map(|word| word.split_once('='))
    }

    pub(super) fn optional(&self, name: &str) -> Option<&str> {
        let found = self.pairs().find(|(other, _)| *other == name);
        found.map(|(_, value)| value)
    }

    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.optional(name) == Some(value)
    }

    pub(super) fn text(&self, name: &str) -> &str {
        let value = self.optional(name);
        value.unwrap_or_else(|| panic!("a step lacks an argument: {name} in {self}"))
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> T {
        let number = self.text(name).parse().ok();
        number.unwrap_or_else(|| panic!("an argument is not a number: {name} in {self}"))
    }

    pub(super) fn time(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name))
    }

    /// The place of the broker whose id is the argument.
    pub(super) fn place(&self, name: &str) -> usize {
        self.number::<usize>(name) - 1
    }

    /// The region in which the step happens.
    pub(super) fn region(&self) -> Region {
        self.optional("region").map_or(Region::West, Region::named)
    }

    /// The arguments that are settings of a topic. Only their names have dots.
    pub(super) fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs().filter(|(name, _)| name.contains('.'))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = format!("{} {}", self.action.name, self.arguments);
        f.write_str(line.trim_end())
    }
}

#[test]
fn a_plan_is_read_as_it_was_written() {
    use super::drawing::{Selection, draw};

    for seed in 0..50 {
        let plan = draw(seed, Selection::Random);
        let read = Plan::parse(&plan.to_string());
        assert_eq!(format!("{read:?}"), format!("{plan:?}"));
    }
}
