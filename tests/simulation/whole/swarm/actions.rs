//! The table of everything that a plan can contain: operators' commands, and faults.

use std::pin::Pin;
use std::rc::Rc;

use self::Argument::*;
use self::Kind::{
    Command, Fault, LastingFault, LongCommand, OfArchive, OfPush, OfStandby, Special,
};
use super::Swarm;
use super::plan::Step;

/// One line of the table.
#[derive(Debug)]
pub(super) struct Action {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// Its frequency among the actions of its kind.
    pub(super) weight: u64,
    pub(super) arguments: &'static [Argument],
    /// The route of the admin port that it uses, if any.
    pub(super) route: &'static str,
    pub(super) run: for<'a> fn(&'a Rc<Swarm>, &'a Step) -> Work<'a>,
}

type Work<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Command,
    /// A command or fault that only plans with an archive have.
    OfArchive,
    /// A command or fault that only plans with a standby have.
    OfStandby,
    /// A command or fault that only plans with a standby and push delivery have.
    OfPush,
    /// A command that runs after the checks of the ending, and is [interrupted](super::long_commands). Its time is ignored.
    LongCommand,
    Fault,
    /// A fault that can last for a minute.
    LastingFault,
    /// An action that is never drawn at a random time.
    Special,
}

impl Kind {
    /// Whether such an action disturbs the brokers of its own cluster.
    pub(super) fn is_fault(self) -> bool {
        matches!(self, Fault | LastingFault | Special)
    }
}

/// How the arguments of a step are [drawn](super::drawing).
#[derive(Clone, Copy, Debug)]
pub(super) enum Argument {
    /// `topic`: one of the names that are reused.
    Name,
    /// `topic`: also one that is never deleted.
    AnyTopic,
    /// `broker`
    Broker,
    /// `to`: another broker.
    Peer,
    /// `to`: three brokers. A partition with one replica moves to the first.
    Brokers,
    /// `replicas`
    Replicas,
    /// Some settings of a topic.
    Settings,
    /// One setting of a topic.
    Setting,
    /// The settings that archive a topic, and may give it a table. A plan without an archive gets none.
    Archiving,
    /// `for`: how long a fault lasts.
    For,
    /// An argument with this name, and one of these values.
    OneOf(&'static str, &'static [&'static str]),
}

pub(super) const CREATE: &str = "create";
pub(super) const DAYS_PASS: &str = "days-pass";
pub(super) const BREAK: &str = "break";
pub(super) const FINALIZE: &str = "finalize";
pub(super) const FLOOD: &str = "flood";

const DRY_RUN: Argument = OneOf("dry", &["no", "no", "no", "no", "no", "no", "yes"]);
const PARTITION: Argument = OneOf("partition", &["0", "0", "0", "1"]);
const STORE_CONDITION: Argument = OneOf("is", &["good", "flaky", "flaky", "very-flaky", "down"]);
const EFFECT: Argument = OneOf(
    "effect",
    &[
        "1", "2", "3", "4", "5", "6", "7", "8", "10", "12", "15", "20", "30",
    ],
);
const INTERRUPTION: Argument = OneOf("by", &["kill", "kill", "kill-all", "lost-response"]);
const KEY: Argument = OneOf("key", &["0", "1", "2", "3"]);
/// The end of a file's name.
const DAMAGED_FILE: Argument = OneOf(
    "file",
    &[
        ".log",
        ".log",
        ".log",
        ".log",
        "index",
        ".snapshot",
        ".checksums",
        "checkpoint",
        ".metadata",
    ],
);
const SYNC: Argument = OneOf("fsync", &["500", "1000", "2000", "2000", "5000"]);
const BROKERS_REPLAY: Argument = OneOf("name", &["u", "v", "w"]);
const TARGET: Argument = OneOf("to", &["p", "q"]);
/// The times of a replay are milliseconds before its step.
const FROM: Argument = OneOf("from", &["none", "none", "4000", "10000", "30000"]);
const UNTIL: Argument = OneOf("until", &["none", "none", "none", "0", "3000"]);
const LATE_BY: Argument = OneOf("late-by", &["none", "1000"]);
const FROM_OFFSET: Argument = OneOf("from-offset", &["none", "none", "none", "0", "30"]);
const KEYS: Argument = OneOf("keys", &["all", "all", "all", "few"]);
const RATE: Argument = OneOf("rate", &["30", "100", "1000"]);
const REGION: Argument = OneOf("region", &["west", "east"]);
const MIRRORED: Argument = OneOf("topics", &["all", "all", "all", "orders", "clicks"]);
const MIRRORED_TOPIC: Argument = OneOf("topic", &["orders", "clicks"]);
const OUTAGE: Argument = OneOf("for", &["1000", "4000", "8000", "15000"]);

macro_rules! actions {
    ($($name:expr, $kind:ident $weight:literal, [$($argument:expr),*], $route:literal => $method:ident;)*) => {
        &[$(Action {
            name: $name,
            kind: $kind,
            weight: $weight,
            arguments: &[$($argument),*],
            route: $route,
            run: |swarm, step| Box::pin(swarm.$method(step)),
        }),*]
    };
}

pub(super) static ACTIONS: &[Action] = actions! {
    CREATE, Command 8, [Name, OneOf("partitions", &["1", "1", "2"]), Replicas, DRY_RUN, Settings, Archiving], "" => create;
    "delete", Command 4, [Name], "" => delete;
    "configure", Command 10, [Name, DRY_RUN, Setting], "" => configure;
    "grow", Command 2, [Name, OneOf("partitions", &["2", "3"]), DRY_RUN], "" => grow;
    "delete-records", Command 8, [Name, PARTITION, OneOf("percent", &["30", "70", "100", "all"])], "" => delete_records;
    "elect-leaders", Command 2, [], "" => elect_leaders;
    "reassign", Command 6, [AnyTopic, PARTITION, Brokers], "POST /cluster/reassignments" => reassign;
    "cancel", Command 1, [AnyTopic], "DELETE /cluster/reassignments" => cancel;
    "move-directory", Command 3, [AnyTopic, PARTITION, Broker], "" => move_directory;
    "duty", Command 3, [Broker, OneOf("duty", &["full", "full", "nothing_new", "follows", "drains"])], "PUT /cluster/brokers/{ID}/duty" => set_duty;
    "balance", Command 1, [], "POST /cluster/balance" => give_order;
    "stop-balancing", Command 1, [], "DELETE /cluster/balance" => give_order;
    "check-logs", Command 1, [], "POST /cluster/log-check" => give_order;
    "check-setup", Command 1, [], "GET /cluster/check" => give_order;
    FINALIZE, Command 1, [], "POST /cluster/version" => give_order;
    "reserve-stop", Command 1, [], "POST /cluster/stop-reservation" => give_order;
    "replay", Command 3, [Name, OneOf("name", &["x", "y", "z"]), TARGET, FROM, UNTIL, LATE_BY, FROM_OFFSET, KEYS, RATE, OneOf("kills", &["0", "1", "3"])], "" => replay;
    "create-replay", Command 2, [Name, BROKERS_REPLAY, TARGET, FROM, UNTIL, LATE_BY, FROM_OFFSET, KEYS, RATE], "POST /replays" => create_replay;
    "change-replay", Command 2, [BROKERS_REPLAY, OneOf("change", &["pause", "resume", "resume", "cancel"])], "POST /replays/{*NAME}" => change_replay;

    "archive", OfArchive 3, [Name, Archiving], "" => configure;
    "verify", OfArchive 2, [Name], "POST /archive/verification" => verify;
    "erase", OfArchive 4, [Name, KEY], "POST /archive/erasure" => erase;
    "rebuild", OfArchive 2, [Name], "POST /iceberg/rebuild" => rebuild;
    "archive-store", OfArchive 4, [STORE_CONDITION], "" => disturb_archive_store;

    "switch", OfStandby 10, [REGION, MIRRORED, DRY_RUN, OneOf("fence", &["switch"])], "POST /mirrors/{*NAME}" => promote;
    "promote", OfStandby 2, [REGION, MIRRORED, DRY_RUN, OneOf("fence", &["size", "acl", "acl", "none"])], "POST /mirrors/{*NAME}" => promote;
    "failover", OfStandby 4, [REGION, MIRRORED, DRY_RUN, OneOf("fence", &["default", "size", "acl", "none"])], "POST /mirrors/{*NAME}" => promote;
    "revert", OfStandby 2, [REGION, MIRRORED, DRY_RUN, OneOf("translate", &["no", "no", "yes"])], "POST /mirrors/{*NAME}" => revert;
    "resync", OfStandby 5, [REGION, MIRRORED, DRY_RUN], "POST /mirrors/{*NAME}" => resync;
    "unfence", OfStandby 2, [REGION, MIRRORED, DRY_RUN], "POST /mirrors/{*NAME}" => unfence;
    "pause-mirror", OfStandby 1, [REGION, OUTAGE], "POST /mirrors/{*NAME}" => pause_mirror;
    "set-mirror", OfStandby 1, [REGION, OneOf("segment.ms", &["500", "60000"])], "POST /mirrors/{*NAME}" => set_mirror;
    "create-mirror", OfStandby 1, [REGION], "POST /mirrors" => create_mirror;
    "verify-mirror", OfStandby 1, [REGION, MIRRORED_TOPIC], "POST /mirror-verification" => verify_mirror;
    "configure-mirrored", OfStandby 4, [MIRRORED_TOPIC, OneOf("to", &["broker-times", "compaction"])], "" => configure_mirrored;
    "archive-mirrored", OfStandby 5, [MIRRORED_TOPIC, Archiving], "" => archive_mirrored;
    "move-offsets", OfStandby 1, [REGION, OneOf("by", &["take", "revert"])], "POST /mirrors/{*NAME}" => move_offsets;
    "move-group", OfStandby 5, [REGION, OneOf("member", &["leaves", "leaves", "dies"])], "" => move_group;
    "move-producers", OfStandby 3, [OneOf("to", &["west", "east", "west,east", "nowhere"])], "" => move_producers;
    "cut-regions", OfStandby 3, [REGION, OneOf("broker", &["all", "all", "1", "2", "3"]), OUTAGE], "" => cut_regions;
    "lose-region", OfStandby 2, [REGION, OUTAGE], "" => lose_region;

    "change-push", OfPush 4, [REGION, MIRRORED_TOPIC, OneOf("change", &["pause", "resume", "resume", "rotate"])], "POST /push/{*NAME}" => change_push;
    "replace-push", OfPush 2, [REGION, MIRRORED_TOPIC, OneOf("concurrency", &["1", "4", "16"])], "POST /push" => replace_push;
    "kill-worker", OfPush 3, [], "" => kill_worker;
    "receiver", OfPush 4, [OneOf("is", &["flaky", "flaky", "slow", "down"]), OUTAGE], "" => disturb_receiver;

    "last-erase", LongCommand 1, [Name, KEY, EFFECT, INTERRUPTION], "POST /archive/erasure" => erase_with_interruption;
    "last-rebuild", LongCommand 1, [Name, EFFECT, INTERRUPTION], "POST /iceberg/rebuild" => rebuild_with_interruption;
    "undelete", LongCommand 2, [Name, EFFECT, INTERRUPTION], "POST /recovery" => undelete_with_interruption;
    "drill", LongCommand 2, [EFFECT, INTERRUPTION], "POST /recovery" => drill_with_interruption;
    "recover", LongCommand 4, [EFFECT, INTERRUPTION, OneOf("then", &["repeat", "repeat", "start-over", "start-fresh", "start-fresh-in-outage"]), OneOf("owner", &["gone", "runs"])], "POST /recovery" => recover_with_interruption;
    "take-back", LongCommand 2, [EFFECT, INTERRUPTION], "POST /recovery" => take_back_with_interruption;

    "kill", LastingFault 4, [Broker, For], "" => kill;
    "halt", LastingFault 2, [Broker, For], "" => halt;
    "isolate", LastingFault 5, [Broker, For], "" => isolate;
    "cut", LastingFault 4, [Broker, Peer, For], "" => cut;
    "reject", LastingFault 2, [Broker, Peer, For], "" => reject;
    "slow-link", LastingFault 2, [Broker, OneOf("delay", &["50", "200", "700"]), For], "" => slow_link;
    "narrow-link", LastingFault 2, [Broker, OneOf("rate", &["2000", "20000", "125000"]), For], "" => narrow_link;
    "narrow-links", LastingFault 2, [OneOf("rate", &["2500000"]), For], "" => narrow_links;
    "hang-disk", LastingFault 3, [Broker, For], "" => hang_disk;
    "hang-disks", LastingFault 1, [For], "" => hang_disks;
    "slow-disk", LastingFault 2, [Broker, SYNC, For], "" => slow_disk;
    "slow-disks", LastingFault 3, [SYNC, For], "" => slow_disks;
    "fill-disk", LastingFault 2, [Broker, For], "" => fill_disk;
    "wrong-clock", LastingFault 1, [Broker, OneOf("hours", &["-2", "2", "9"]), For], "" => wrong_clock;
    "lose-power", Fault 3, [Broker], "" => lose_power;
    "blackout", Fault 1, [], "" => blackout;
    "crash-in-write", Fault 3, [Broker], "" => crash_in_write;
    "fail-write", Fault 2, [Broker], "" => fail_write;
    "damage", Fault 4, [Broker, DAMAGED_FILE, OneOf("how", &["flipped", "flipped", "flipped", "shortened", "deleted"])], "" => damage;
    "reset", Fault 3, [Broker], "" => reset;
    "hand-over", Fault 4, [Broker], "" => hand_over;
    "relay-store", Fault 3, [STORE_CONDITION], "" => disturb_relay_store;

    DAYS_PASS, Special 0, [OneOf("days", &["1", "3", "8"])], "" => let_days_pass;
    BREAK, Special 0, [Broker, OneOf("how", &["down", "isolated", "hanging"])], "" => break_for_good;
    "switch-off-drained", Special 0, [For], "" => switch_off_drained;
    FLOOD, Special 0, [OneOf("rate", &["200000", "5000000", "5000000"]), OneOf("for", &["25000"]), OneOf("timeout", &["2000", "30000"])], "" => flood;
};

/// The beginnings of the paths whose routes change something, but have no action. Each has its reason.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("/tables/", "all records of the swarm become rows"),
    ("/table-proposals/", "it only computes settings"),
    (
        "/iceberg/registration",
        "the swarm has no external catalogue",
    ),
    ("/log/level", "a simulated broker has no logger of its own"),
    (
        "/cluster/brokers/{ID}",
        "the scenario `operated` removes brokers",
    ),
    (
        "/cluster/election",
        "the scenario `lost-voters` forces elections",
    ),
];

#[test]
fn each_route_that_changes_something_has_an_action_or_an_exception() {
    let table = include_str!("../../../../broker/src/admin/route.rs").lines();
    let routes = table.filter_map(|line| line.trim().strip_prefix("(\"")?.split('"').next());
    let changing = Vec::from_iter(routes.filter(|route| !route.starts_with("GET ")));
    let covers = |path: &str, route: &str| match path.ends_with('}') {
        true => route.ends_with(path),
        false => route.contains(&format!(" {path}")),
    };
    for route in &changing {
        let has_action = ACTIONS.iter().any(|action| action.route == *route);
        let is_excepted = EXCEPTIONS.iter().any(|(path, _)| covers(path, route));
        assert!(
            has_action != is_excepted,
            "{route} needs either an action or an exception"
        );
    }
    for (path, reason) in EXCEPTIONS {
        let is_used = changing.iter().any(|route| covers(path, route));
        assert!(is_used, "no route needs the exception for {path}: {reason}");
    }
}
