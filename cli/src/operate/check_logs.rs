//! `klamm cluster check-logs`: has all brokers read their logs, and waits for the repairs.

use klamm_admin_api::cluster::{BrokerState, Reason, Status};
use ureq::http::Method;

use super::waiting::{Wait, Work, WorkStatus};
use crate::admin::Admin;
use crate::error::{CliError, FAILED};
use crate::output::Printer;

pub(super) fn run(admin: &Admin, printer: &mut Printer, wait: &Wait) -> Result<(), CliError> {
    let status = admin.operate::<Status>(Method::POST, "/cluster/log-check", "")?;
    let work = Work {
        path: "/cluster".to_owned(),
        done: "all logs were checked, and no damage is left".to_owned(),
        in_progress: "the check continues: `klamm cluster status` shows it".to_owned(),
    };
    wait.follow(admin, printer, &work, status, work_status)
}

fn work_status(status: &Status) -> Result<WorkStatus, CliError> {
    let texts = |codes: &[&str]| -> Vec<String> {
        let all = status.reasons.iter().chain(&status.notes);
        let wanted = all.filter(|reason| codes.contains(&reason.code.as_str()));
        wanted.map(|Reason { text, .. }| text.clone()).collect()
    };
    // A broker that restarts forgets the order, so waiting for it would prove nothing.
    let mut unchecked = texts(&["broker_away", "network", "broker_not_ready"]);
    let brokers = status.brokers.iter();
    let failed = brokers.filter(|broker| broker.state == BrokerState::DiskFailed);
    unchecked.extend(failed.map(|broker| {
        format!(
            "a disk of broker {} has failed, and its logs are offline",
            broker.broker
        )
    }));
    if !unchecked.is_empty() {
        let text = format!(
            "not all logs can be checked; the other brokers continue\n{}",
            unchecked.join("\n")
        );
        return Err(CliError::rejected(FAILED, text));
    }
    let waiting = texts(&["repair", "not_reported"]);
    let checking = texts(&["log_check"]);
    if !waiting.is_empty() || !checking.is_empty() {
        return Ok(WorkStatus::Running { causes: waiting });
    }
    let damage = texts(&["damage"]);
    match damage.is_empty() {
        true => Ok(WorkStatus::Done),
        false => Err(CliError::rejected(FAILED, damage.join("\n"))),
    }
}
