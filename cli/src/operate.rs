//! `klamm cluster`: shows the state of a cluster, and drains, removes and balances its brokers.
//!
//! The brokers do the work. These commands only say what is wanted and watch the progress, so they
//! can be interrupted and repeated at any time.

mod check;
mod check_logs;
mod cost;
mod keep;
mod latency;
mod show;
pub(crate) mod waiting;

use std::time::Duration;

use clap::{Args, Subcommand};
use klamm_admin_api::cluster::{BalancePlan, Broker, Brokers, Duty, Version};
use klamm_model::wording::counted;
use serde_json::{Value, json};
use ureq::http::Method;

pub(crate) use self::show::size;
use self::waiting::{Wait, WorkStatus};
use crate::admin::{Admin, BrokerResponse};
use crate::clock::{self, Deadline};
use crate::connection::duration;
use crate::error::{CliError, FAILED};
use crate::output::{Printer, note};

/// `klamm cluster`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Operate {
    #[command(flatten)]
    admin: Admin,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm cluster status\n  \
    klamm cluster check\n  \
    klamm cluster drain 3 --remove\n  \
    klamm cluster health --before-stop self --wait 10m\n  \
    klamm cluster balance --dry-run\n  \
    klamm cluster cost --period 5m\n  \
    klamm cluster latency -b broker1:9092\n\n\
    Any broker will do. `self` is the one in --admin or -b, or else the one on this machine.\n\n\
    Exit codes: 0 done or healthy · 1 rejected or unhealthy · 2 wrong usage · 3 no answer or no \
    controller · 4 still in progress · 130 interrupted";

#[derive(Debug, Subcommand)]
enum Action {
    /// Shows the brokers, what is wrong, and what to do about it.
    Status,
    /// Checks whether the cluster is set up for production, and says how to fix what is not.
    Check(check::Check),
    /// Shows the duty, version, disk space and load of the brokers.
    Brokers {
        /// Show only this broker
        #[arg(value_parser = broker)]
        broker: Option<String>,
    },
    /// Shows the latencies of the last hour, for each broker.
    Latency,
    /// Shows what the traffic between zones costs, and the changes that would save most.
    Cost(cost::Cost),
    /// Moves everything off a broker.
    Drain(Drain),
    /// Gives a broker its full duty back, and cancels unfinished moves away from it.
    Undrain {
        /// The broker's id, or `self`
        #[arg(value_parser = broker)]
        broker: String,
    },
    /// Drains all brokers except those on these hosts, for tools that scale a cluster down.
    ///
    /// Stop the drained brokers, and run it again with --remove. Brokers that it has drained before
    /// get their full duty back if their host is named.
    Keep(keep::Keep),
    /// Removes a broker that is empty, or lost for good. It cannot return.
    Remove(Remove),
    /// Continues a cluster that has lost the majority of its metadata voters for good.
    ///
    /// Without --accept-loss, it only says what may be lost.
    ForceElection {
        /// Continue with the best copy of the metadata, remove all brokers that cannot be reached, and let
        /// partitions without a majority continue with the replicas that are left
        #[arg(long)]
        accept_loss: bool,
    },
    /// Evens out replicas and leaders over the brokers.
    Balance(Balance),
    /// Checks whether the cluster is healthy, or whether a broker may stop now.
    Health(Health),
    /// Has all brokers check their logs for damage now, and waits until it is repaired.
    ///
    /// Each broker reads everything that it stores, as fast as its disks allow. Exits with 1 if damaged
    /// records have no intact copy.
    CheckLogs {
        #[command(flatten)]
        wait: Wait,
    },
    /// Shows the versions of the brokers, and the level of the cluster's features.
    Version {
        /// Enable the features of the installed version. This rules out a downgrade
        #[arg(long)]
        finalize: bool,
    },
}

#[derive(Debug, Args)]
struct Drain {
    /// The broker's id, or `self`
    #[arg(value_parser = broker)]
    broker: String,
    /// Remove the broker from the cluster when it is empty
    #[arg(long, group = "extent")]
    remove: bool,
    /// Move only its leaderships, and give it no new replicas
    #[arg(long, group = "extent")]
    leaders: bool,
    /// Move nothing, but give it no new replicas
    #[arg(long, group = "extent")]
    new: bool,
    /// Drain even if partitions end up in fewer racks
    #[arg(long)]
    fewer_racks: bool,
    /// A note that `klamm cluster brokers` shows to others
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    reason: String,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, Args)]
struct Remove {
    /// The broker's id, or `self`
    #[arg(value_parser = broker)]
    broker: String,
    /// The broker is lost for good: rebuild its replicas from the others
    #[arg(long)]
    dead: bool,
    /// Let partitions that have lost their majority continue with the replicas that are left, even
    /// if these lack acknowledged records
    #[arg(long, requires = "dead")]
    accept_loss: bool,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, Args)]
struct Balance {
    /// Only show what would move, and why
    #[arg(long, conflicts_with_all = ["stop", "wait", "no_wait"])]
    dry_run: bool,
    /// Start no more moves; those in progress finish
    #[arg(long, conflicts_with_all = ["wait", "no_wait"])]
    stop: bool,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, Args)]
struct Health {
    /// Check only the broker at the admin port: it is ready, and clients have had time to find it.
    /// Needs no login
    #[arg(long = "self", conflicts_with = "before_stop")]
    only_self: bool,
    /// Check whether this broker (an id, or `self`) can stop without stopping any partition
    #[arg(long, value_name = "BROKER", value_parser = broker)]
    before_stop: Option<String>,
    /// Accept that partitions with too few replicas stop together with the broker
    #[arg(long, requires = "before_stop")]
    accept_pause: bool,
    /// With --before-stop self: if the check passes, let it fail for all other brokers for a minute
    #[arg(long, requires = "before_stop")]
    reserve: bool,
    /// Repeat the check until it passes, for at most this long, such as 10m
    #[arg(long, value_name = "TIME", value_parser = duration)]
    wait: Option<Duration>,
}

fn broker(text: &str) -> Result<String, String> {
    match text.parse::<u32>() {
        Ok(id) => Ok(id.to_string()),
        Err(_) if text == "self" => Ok(text.to_owned()),
        Err(_) => Err("use a broker's id, or `self`".to_owned()),
    }
}

impl Action {
    fn names_self(&self) -> bool {
        match self {
            Self::Brokers {
                broker: Some(broker),
            }
            | Self::Undrain { broker }
            | Self::Drain(Drain { broker, .. })
            | Self::Remove(Remove { broker, .. }) => broker == "self",
            Self::Health(health) => {
                health.only_self || health.before_stop.as_deref() == Some("self")
            }
            _ => false,
        }
    }
}

impl Operate {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let admin = &self.admin;
        if self.action.names_self() {
            admin.address_self();
        }
        let printer = &mut Printer::new(admin.options.output);
        match self.action {
            Action::Status => show::status(printer, &admin.query("/cluster")?),
            Action::Brokers { broker: None } => show::brokers(
                printer,
                &admin.query::<Brokers<_>>("/cluster/brokers")?.brokers,
            ),
            Action::Brokers { broker: Some(id) } => {
                show::brokers(printer, &[admin.query(&path_of(&id))?])
            }
            Action::Check(check) => check.run(admin, printer),
            Action::Latency => latency::run(admin, printer),
            Action::Cost(cost) => cost.run(admin, printer),
            Action::Drain(drain) => drain.run(admin, printer),
            Action::Undrain { broker } => {
                let state = set_duty(admin, &broker, &json!({"duty": Duty::Full}))?;
                let sentence = format!("broker {} has its full duty", state.broker);
                printer.say(&state.json, &sentence)
            }
            Action::Keep(keep) => keep.run(admin, printer),
            Action::Remove(remove) => remove.run(admin, printer),
            Action::ForceElection { accept_loss } => {
                let path = format!("/cluster/election?accept_loss={accept_loss}");
                let status = admin.operate(Method::POST, &path, "")?;
                if !accept_loss {
                    note(
                        "no election is needed: neither the metadata nor a partition has lost its majority for good",
                    );
                }
                show::status(printer, &status)
            }
            Action::Balance(balance) => balance.run(admin, printer),
            Action::Health(health) => health.run(admin, printer),
            Action::CheckLogs { wait } => check_logs::run(admin, printer, &wait),
            Action::Version { finalize: false } => show::version(
                printer,
                &admin.operate(Method::GET, "/cluster/version", "")?,
            ),
            Action::Version { finalize: true } => finalize(admin, printer),
        }
    }
}

fn finalize(admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
    let version = admin.operate::<Version>(Method::POST, "/cluster/version", "")?;
    show::version(printer, &version)?;
    // A controller that is not upgraded yet knows no higher level, and so reports success.
    let finalized = version.levels.finalized;
    if version
        .brokers
        .iter()
        .any(|broker| broker.level > finalized)
    {
        let text = "the upgrade is not finalized: upgrade all brokers first";
        return Err(CliError::rejected(FAILED, text.to_owned()));
    }
    Ok(())
}

fn path_of(broker: impl std::fmt::Display) -> String {
    format!("/cluster/brokers/{broker}")
}

fn set_duty(
    admin: &Admin,
    broker: &str,
    order: &Value,
) -> Result<BrokerResponse<Broker>, CliError> {
    admin.operate(
        Method::PUT,
        &(path_of(broker) + "/duty"),
        &order.to_string(),
    )
}

impl Drain {
    fn run(self, admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
        let (duty, result) = match (self.remove, self.leaders, self.new) {
            (true, ..) => (Duty::Leaves, "has been removed"),
            (_, true, _) => (Duty::Follows, "leads nothing that another broker can lead"),
            (.., true) => (Duty::NothingNew, "gets no new replicas"),
            _ => (Duty::Drains, "is drained"),
        };
        let order = json!({"duty": duty, "reason": self.reason, "fewer_racks": self.fewer_racks});
        let state = set_duty(admin, &self.broker, &order)?;
        let id = state.broker;
        let work_status = |state: &Broker| {
            let is_empty = state.left.replicas_left == Some(0);
            let is_done = match (&state.duty, &duty) {
                // A removed broker has no duty.
                (None, _) => is_empty,
                (Some(Duty::Leaves | Duty::Drains), Duty::Drains) => {
                    is_empty && state.votes == Some(false)
                }
                (Some(other), _) if *other != duty => {
                    let text = format!("somebody has changed the duty of broker {id} to `{other}`");
                    return Err(CliError::rejected(FAILED, text));
                }
                (_, Duty::Leaves) => false,
                _ => state.leaders_left == Some(0),
            };
            Ok(WorkStatus::of(is_done, &state.left))
        };
        let work = waiting::Work {
            path: path_of(id),
            done: format!("broker {id} {result}"),
            in_progress: format!(
                "the drain of broker {id} continues: `klamm cluster status` shows it, `klamm cluster undrain {id}` cancels it"
            ),
        };
        self.wait.follow(admin, printer, &work, state, work_status)
    }
}

impl Remove {
    fn run(self, admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
        let path = path_of(&self.broker);
        let dead = self.dead;
        let loss = self.accept_loss;
        let path = format!("{path}?dead={dead}&accept_loss={loss}");
        let state = admin.operate::<Broker>(Method::DELETE, &path, "")?;
        let id = state.broker;
        let work = waiting::Work {
            path: path_of(id),
            done: format!("broker {id} has been removed"),
            in_progress: format!(
                "broker {id} has been removed, and its replicas are being rebuilt: `klamm cluster status` shows the progress"
            ),
        };
        let work_status =
            |Broker { left, .. }: &Broker| Ok(WorkStatus::of(left.replicas_left == Some(0), left));
        self.wait.follow(admin, printer, &work, state, work_status)
    }
}

impl Balance {
    fn run(self, admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
        const PATH: &str = "/cluster/balance";
        if self.dry_run {
            return show::plan(printer, &admin.query(PATH)?);
        }
        if self.stop {
            let plan = admin.operate::<BalancePlan>(Method::DELETE, PATH, "")?;
            return printer.say(
                &plan.json,
                "balancing has stopped; moves in progress will finish",
            );
        }
        let plan = admin.operate::<BalancePlan>(Method::POST, PATH, "")?;
        plan.hints.iter().for_each(|hint| note(hint));
        let work = waiting::Work {
            path: PATH.to_owned(),
            done: "the cluster is balanced".to_owned(),
            in_progress: "balancing continues: `klamm cluster status` shows it, `klamm cluster balance --stop` ends it".to_owned(),
        };
        let work_status = |plan: &BalancePlan| {
            let has_ended = plan.balancing == Some(false);
            let left = plan.moves.len();
            // This is not a failure: when the load changes, a few moves remain even after a complete run.
            if has_ended && left > 0 {
                return Ok(WorkStatus::Ended(format!(
                    "balancing has ended or was stopped, and {} would improve the balance: see --dry-run",
                    counted(left, "more move")
                )));
            }
            Ok(WorkStatus::of(has_ended, &plan.left))
        };
        self.wait.follow(admin, printer, &work, plan, work_status)
    }
}

/// The pause between two health checks.
const HEALTH_PAUSE: Duration = Duration::from_millis(250);

impl Health {
    fn run(self, admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
        let pause = self.accept_pause;
        let (path, sentence) = match (&self.before_stop, self.only_self) {
            (Some(id), _) if self.reserve && id != "self" => {
                let text = "--reserve needs --before-stop self: name that broker with --admin";
                return Err(CliError::Usage(text.to_owned()));
            }
            (Some(_), _) if self.reserve => (
                format!("/cluster/stop-reservation?accept_pause={pause}"),
                "the broker may stop within the next minute",
            ),
            (Some(id), _) => (
                format!("/cluster/health?before_stop={id}&accept_pause={pause}"),
                "the broker may stop now",
            ),
            (None, true) => ("/health/settled".to_owned(), "the broker is healthy"),
            (None, false) => ("/cluster/health".to_owned(), "the cluster is healthy"),
        };
        let method = match self.reserve {
            true => Method::POST,
            false => Method::GET,
        };
        let deadline = Deadline::after(self.wait.unwrap_or_default());
        loop {
            let reply = admin.send(method.clone(), &path, "");
            // Retrying does not help with an invalid request or login.
            let may_pass_later = match &reply {
                Ok(reply) => reply.body.well == Some(false) || reply.is_transient(),
                Err(error) => matches!(error, CliError::Unreachable { .. }),
            };
            if may_pass_later && !deadline.has_passed() {
                clock::sleep(HEALTH_PAUSE);
                continue;
            }
            let reply = reply?;
            if reply.body.well == Some(true) || printer.is_json() {
                printer.say(&reply.body.json, sentence)?;
            }
            return match reply.into_result() {
                // For probes, which take only the status, an unhealthy broker responds with 503.
                Err(error) if self.only_self => Err(CliError::rejected(FAILED, error.to_string())),
                accepted => accepted.map(drop),
            };
        }
    }
}
