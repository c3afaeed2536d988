//! `klamm cluster keep`: scales a cluster down to the brokers on some hosts.
//!
//! The caller needs neither ids nor the earlier size, so a tool can run it before and after each
//! change, and again after an interruption. Draining and removing are two calls, because a supervisor
//! would restart a broker that is removed while it runs.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use klamm_admin_api::cluster::{Broker, BrokerState, Brokers, Duty};
use serde_json::json;
use ureq::http::Method;

use super::{path_of, set_duty};
use crate::admin::Admin;
use crate::clock::{self, Deadline};
use crate::connection::duration;
use crate::error::{CliError, FAILED, PARTLY, UNREACHABLE};
use crate::output::{Printer, note, printable};

/// Marks the drains that this command has started, so that it never cancels those of an operator.
const REASON: &str = "not among the hosts to keep";
/// The pause between two requests.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(super) struct Keep {
    /// The hosts of the brokers that stay, as in klamm.peer.advertised; some may have no broker yet
    #[arg(required = true, value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Drain nothing: wait until the other brokers are empty and have stopped, and remove them
    #[arg(long, conflicts_with = "fewer_racks")]
    remove: bool,
    /// Drain even if partitions end up in fewer racks
    #[arg(long)]
    fewer_racks: bool,
    /// Wait at most this long, such as 10m, and exit with 4 if the work is not done
    #[arg(long, value_name = "TIME", value_parser = duration)]
    wait: Option<Duration>,
}

/// The brokers of a cluster, by whether their host is named.
struct ScaleDown {
    staying: Vec<Broker>,
    leaving: Vec<Broker>,
}

impl ScaleDown {
    fn of(brokers: Vec<Broker>, hosts: &[String]) -> Result<Self, CliError> {
        let is_named = |host: &String| hosts.iter().any(|named| named.eq_ignore_ascii_case(host));
        // A broker whose host is unknown may be one of those named.
        let stays = |broker: &Broker| broker.machine.as_ref().is_none_or(is_named);
        let (staying, leaving): (Vec<_>, Vec<_>) = brokers.into_iter().partition(stays);
        if staying.is_empty() {
            let known = leaving
                .iter()
                .filter_map(|broker| broker.machine.as_deref());
            let known = Vec::from_iter(known.map(printable).collect::<BTreeSet<_>>()).join(", ");
            let text = format!("no broker is on any of these hosts: name some of {known}");
            return Err(CliError::rejected(FAILED, text));
        }
        Ok(Self { staying, leaving })
    }
}

impl Keep {
    pub(super) fn run(self, admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
        let deadline = self.wait.map(Deadline::after);
        let scale_down = retry_while_unreachable(admin, || self.scale_down(admin))?;
        let ids: Vec<_> = scale_down
            .leaving
            .iter()
            .map(|broker| broker.broker)
            .collect();
        if !self.remove {
            self.set_duties(admin, &scale_down)?;
        }
        let mut noted = BTreeSet::new();
        for id in &ids {
            let path = path_of(id);
            loop {
                let broker = retry_while_unreachable(admin, || admin.query::<Broker>(&path))?;
                let Some(obstacle) = obstacle(&broker, self.remove)? else {
                    break;
                };
                if deadline.is_some_and(Deadline::has_passed) {
                    let text = format!("{obstacle}: `klamm cluster status` shows the progress");
                    return Err(CliError::rejected(PARTLY, text));
                }
                if noted.insert(obstacle.clone()) {
                    note(&obstacle);
                }
                clock::sleep(PAUSE);
            }
            if self.remove {
                retry_while_unreachable(admin, || {
                    admin.operate::<Broker>(Method::DELETE, &path, "")
                })?;
            }
        }
        let result = if self.remove { "removed" } else { "drained" };
        let sentence = match Vec::from_iter(ids.iter().map(i32::to_string)).join(", ") {
            list if list.is_empty() => "all brokers are on these hosts".to_owned(),
            list => format!("{result} the brokers on other hosts: {list}"),
        };
        printer.say(&json!({result: ids}), &sentence)
    }

    fn scale_down(&self, admin: &Admin) -> Result<ScaleDown, CliError> {
        let all = admin.query::<Brokers>("/cluster/brokers")?.into_fields();
        ScaleDown::of(all.brokers, &self.hosts)
    }

    /// Starts all drains, or none.
    fn set_duties(&self, admin: &Admin, scale_down: &ScaleDown) -> Result<(), CliError> {
        let order = |broker: &Broker, duty: &Duty, reason: &str| {
            let order = json!({"duty": duty, "reason": reason, "fewer_racks": self.fewer_racks});
            let id = broker.broker.to_string();
            retry_while_unreachable(admin, || set_duty(admin, &id, &order)).map(drop)
        };
        let is_ours = |broker: &&Broker| broker.duty_reason.as_deref() == Some(REASON);
        for broker in scale_down.staying.iter().filter(is_ours) {
            order(broker, &Duty::Full, "")?;
            note(&format!("broker {} has its full duty", broker.broker));
        }
        let leaving: Vec<_> = scale_down
            .leaving
            .iter()
            .filter(|broker| !is_draining(broker))
            .collect();
        for (count, broker) in leaving.iter().enumerate() {
            if let Err(refusal) = order(broker, &Duty::Drains, REASON) {
                for earlier in &leaving[..count] {
                    let reason = earlier.duty_reason.as_deref().unwrap_or_default();
                    order(
                        earlier,
                        earlier.duty.as_ref().unwrap_or(&Duty::Full),
                        reason,
                    )?;
                }
                return Err(refusal);
            }
        }
        Ok(())
    }
}

fn is_draining(broker: &Broker) -> bool {
    // A removed broker has no duty.
    matches!(broker.duty, None | Some(Duty::Drains | Duty::Leaves))
}

/// Why the drain or the removal of a broker has to wait; `None` if it does not.
fn obstacle(broker: &Broker, removes: bool) -> Result<Option<String>, CliError> {
    use BrokerState::{Away, Lost, Removed};
    let id = broker.broker;
    if !is_draining(broker) {
        let text = format!("broker {id} is not being drained: run this command without --remove");
        return Err(CliError::rejected(FAILED, text));
    }
    Ok(if let Some(waiting) = broker.left.waiting.first() {
        let reason = printable(&waiting.reason);
        Some(format!("the drain of broker {id} waits: {reason}"))
    } else if broker.left.replicas_left != Some(0) || broker.votes == Some(true) {
        Some(format!("broker {id} is being drained"))
    } else if removes && !matches!(broker.state, Away | Lost | Removed) {
        Some(format!("broker {id} has not stopped yet"))
    } else {
        None
    })
}

/// Repeats a request until `--timeout` has passed, since brokers may restart meanwhile.
fn retry_while_unreachable<T>(
    admin: &Admin,
    ask: impl Fn() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let retry_deadline = Deadline::after(admin.options.timeout);
    loop {
        match ask() {
            Err(error) if error.code() == UNREACHABLE && !retry_deadline.has_passed() => {
                clock::sleep(PAUSE);
            }
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn broker(fields: Value) -> Broker {
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn only_brokers_on_other_hosts_go() {
        let leaving = |hosts: &[&str]| {
            let machines = ["k-1", "k-10", "k-1"].into_iter().zip(1..);
            let all = machines.map(|(host, id)| broker(json!({"broker": id, "machine": host})));
            let hosts = Vec::from_iter(hosts.iter().map(|host| (*host).to_owned()));
            let scale_down =
                ScaleDown::of(all.collect(), &hosts).map_err(|error| error.to_string())?;
            Ok::<_, String>(Vec::from_iter(
                scale_down.leaving.iter().map(|broker| broker.broker),
            ))
        };
        assert_eq!(leaving(&["K-1", "k-2"]), Ok(vec![2]));
        assert_eq!(leaving(&["k-10"]), Ok(vec![1, 3]));
        assert!(leaving(&["k"]).unwrap_err().ends_with("some of k-1, k-10"));
    }

    #[test]
    fn a_broker_is_removed_only_when_it_is_drained_and_has_stopped() {
        let check = |changes: Value, removes: bool, expected: &str| {
            let mut fields =
                json!({"state": "away", "duty": "drains", "votes": false, "replicas_left": 0});
            for (name, value) in changes.as_object().unwrap() {
                fields[name] = value.clone();
            }
            let found = match obstacle(&broker(fields), removes) {
                Ok(obstacle) => obstacle.unwrap_or("nothing".to_owned()),
                Err(error) => error.to_string(),
            };
            assert!(found.contains(expected), "{changes}: {found}");
        };
        check(json!({}), true, "nothing");
        check(json!({"state": "ready"}), false, "nothing");
        check(json!({"state": "ready"}), true, "has not stopped");
        check(json!({"state": "stopping"}), true, "has not stopped");
        check(json!({"votes": true}), false, "is being drained");
        check(json!({"replicas_left": 1}), true, "is being drained");
        check(json!({"replicas_left": null}), true, "is being drained");
        check(json!({"duty": "full"}), true, "without --remove");
    }
}
