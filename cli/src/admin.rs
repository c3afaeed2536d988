//! A client for the admin port of Klamm's brokers, for everything that Kafka's protocol does not cover.
//!
//! A *port* is a string here: `HOST:PORT`, or a URL without a path. A command resolves its ports once, for its
//! first request:
//!
//! 1. [`ports`] takes them from the options, or asks the brokers for them ([`discovery`]).
//! 2. [`probe`] finds the ports that hang, so that they are tried last.
//! 3. [`client`] sends the requests, with the password and certificates from [`login`].

mod client;
mod discovery;
mod login;
mod operations;
mod ports;
mod probe;
mod response;
mod tls;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use klamm_admin_api::cluster::Brokers;
use klamm_admin_api::job::{JobState, JobStatus, PartitionResult};
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::StatusCode;

pub(crate) use self::client::{Client, HttpOptions, HttpResult, percent_encoded, with_query};
pub(crate) use self::login::is_private;
pub(crate) use self::ports::AddressOrigin;
use self::ports::{BrokerSelection, PortKind};
pub(crate) use self::response::{BrokerResponse, parse};
use crate::clock;
use crate::connection::Connection;
use crate::error::{CliError, PARTLY};
use crate::output::note;

/// Interval for checking whether a job is finished.
const JOB_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Limit for the size of an answer; larger answers are errors.
const ANSWER_BYTES_MAX: u64 = 64 << 20;

const ALL_PORTS_HINT: &str = "use --bootstrap, or name the admin ports of all brokers with --admin";

/// Options of every command that uses the admin port.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "The brokers")]
pub(crate) struct Admin {
    #[command(flatten)]
    address_origin: AddressOrigin,
    /// The admin port (klamm.admin.listener) of a broker as HOST:PORT, or https://HOST:PORT if it has
    /// TLS; or several separated by commas [default: discovered through --bootstrap, or 127.0.0.1:9644]
    #[arg(
        short,
        long,
        global = true,
        value_name = "HOST:PORT",
        env = "KLAMM_ADMIN",
        value_delimiter = ','
    )]
    admin: Vec<String>,
    #[command(flatten)]
    pub(crate) options: HttpOptions,
    /// Set this before the first request, because it affects how the ports are resolved.
    #[arg(skip)]
    selection: Cell<BrokerSelection>,
    /// Created for the first request.
    #[arg(skip)]
    resolved: OnceCell<ResolvedPorts>,
}

/// The ports that a command uses, and the client for them.
#[derive(Clone, Debug)]
struct ResolvedPorts {
    client: Client,
    /// In the order in which to try them.
    ports: RefCell<Vec<String>>,
    /// The ports that did not answer the probe, although others did.
    unresponsive: Vec<String>,
}

impl ResolvedPorts {
    fn find(
        kind: PortKind,
        named: &[String],
        address_origin: AddressOrigin,
        options: &HttpOptions,
        selection: BrokerSelection,
    ) -> Result<Self, CliError> {
        let mut ports = kind.ports(named, address_origin, options, selection)?;
        let client = Client::new(options, &ports, Some(options.timeout))?;
        // Among discovered ports, prefer those to which the password can be sent. Ports that the user named all
        // stay.
        if ports != named && !ports.iter().all(|port| client.withholds_password(port)) {
            ports.retain(|port| !client.withholds_password(port));
        }
        let unresponsive = probe::unresponsive_ports(&client, &ports, selection);
        ports.sort_by_key(|port| unresponsive.contains(port));
        let ports = RefCell::new(ports);
        Ok(Self {
            client,
            ports,
            unresponsive,
        })
    }
}

/// The HTTP port for a request. `named` is the one in `--http` or its variable.
pub(crate) fn http_port(
    named: Option<&String>,
    address_origin: AddressOrigin,
    options: &HttpOptions,
) -> Result<String, CliError> {
    let named = Vec::from_iter(named.cloned());
    let resolved = ResolvedPorts::find(
        PortKind::Http,
        &named,
        address_origin,
        options,
        BrokerSelection::Any,
    )?;
    Ok(resolved.ports.into_inner().swap_remove(0))
}

/// The URLs of the schema registry, as the brokers tell them.
pub(crate) fn registry_ports(connection: &Connection) -> Result<Vec<String>, CliError> {
    discovery::discover(connection, PortKind::Registry, BrokerSelection::Any)
}

impl Admin {
    /// A client for these ports, with the properties, timeout and output format of `connection`.
    pub(crate) fn at(ports: Vec<String>, connection: &Connection) -> Result<Self, CliError> {
        Ok(Self {
            address_origin: AddressOrigin::default(),
            admin: ports,
            options: HttpOptions {
                bootstrap: None,
                client_config: None,
                property: connection.property_pairs()?,
                timeout: connection.timeout,
                output: connection.output,
            },
            selection: Cell::default(),
            resolved: OnceCell::new(),
        })
    }

    /// Makes the command go to the broker that the user calls `self`.
    pub(crate) fn address_self(&self) {
        self.selection.set(BrokerSelection::Own);
    }

    /// The ports of all brokers, as far as they are named or can be found.
    pub(crate) fn ports(&self) -> Result<Vec<String>, CliError> {
        self.selection.set(BrokerSelection::All);
        self.ordered_ports()
    }

    /// Whether there are at least as many ports as brokers. Prints a warning if there are fewer. Returns `false`
    /// without a warning if the ports or the brokers cannot be listed.
    pub(crate) fn covers_cluster(&self) -> bool {
        let (Ok(ports), Ok(cluster)) = (self.ports(), self.query::<Brokers>("/cluster/brokers"))
        else {
            return false;
        };
        let asked = ports.len();
        let total = cluster.brokers.len();
        if asked < total {
            note(&format!(
                "only {asked} of {total} brokers were asked: {ALL_PORTS_HINT}"
            ));
        }
        asked >= total
    }

    fn ordered_ports(&self) -> Result<Vec<String>, CliError> {
        Ok(self.resolved()?.ports.borrow().clone())
    }

    /// Tries the ports in turn with a request that only the controller can handle. Brokers of earlier versions do
    /// not forward such a request. Returns the port that accepted it, and the body of the response.
    pub(crate) fn post_to_controller(
        &self,
        path: &str,
        body: &str,
    ) -> Result<(String, String), CliError> {
        let mut last_error = None;
        for port in &self.ordered_ports()? {
            let answer = self.post(port, path, body)?;
            let should_try_next = match &answer {
                Ok(answer) => answer.status() == StatusCode::MISDIRECTED_REQUEST,
                Err(_) => true,
            };
            match self.success_body(port, answer) {
                Ok(answer) => return Ok((port.clone(), answer)),
                Err(error) if should_try_next => last_error = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(last_error.expect("there is a port"))
    }

    /// Runs a job for a topic on all brokers, each of which handles the partitions that it leads.
    /// `report` gets a row for each partition.
    ///
    /// Missing partitions are an error only with `--bootstrap` or a profile, which stand for the whole cluster.
    /// Scripts that name ports may ask one broker after the other.
    pub(crate) fn run_on_leaders<T: DeserializeOwned + Default>(
        &self,
        path: &str,
        topic: &str,
        report: impl FnOnce(Vec<BrokerResponse<PartitionResult<T>>>) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let start_path = format!("{path}?topic={topic}");
        let mut rows: Vec<BrokerResponse<PartitionResult<T>>> = Vec::new();
        for port in &self.ports()? {
            let report = self.run_job(port, path, &start_path, "")?;
            rows.extend(BrokerResponse::<Vec<_>>::from_json(report)?.into_fields());
        }
        rows.sort_by_key(|row| row.partition);
        let missing = missing_partitions(&rows);
        let has_only_profile = self.address_origin.has_profile && self.admin.is_empty();
        if self.address_origin.has_only_bootstrap || has_only_profile {
            let missing = missing.or_else(|| rows.is_empty().then(|| "all partitions".to_owned()));
            report(rows)?;
            return missing.map_or(Ok(()), |missing| {
                let why = "no broker that was reached leads and archives them";
                let line = format!("{missing} of {topic} were left out: {why}");
                Err(CliError::rejected(PARTLY, line))
            });
        }
        if let Some(missing) = missing {
            note(&format!(
                "{missing} of {topic} were left out, because other brokers lead them: {ALL_PORTS_HINT}"
            ));
        }
        report(rows)
    }

    /// Starts a job with a POST to `start_path`, and polls `path` until the job has a report.
    pub(crate) fn run_job(
        &self,
        port: &str,
        path: &str,
        start_path: &str,
        body: &str,
    ) -> Result<Value, CliError> {
        self.check_responsive(port)?;
        let first_status = self.success_body(port, self.post(port, start_path, body)?)?;
        self.await_job(port, path, &first_status)
    }

    /// Runs a job on the first broker that answers. The job must be idempotent: if that broker becomes unreachable,
    /// the next one runs it again.
    pub(crate) fn run_job_on_any(&self, path: &str, body: &str) -> Result<Value, CliError> {
        self.on_first_reachable(|port| self.run_job(port, path, path, body))
    }

    /// Waits for a job to finish, and returns its report. `first_status` is the response to the request that
    /// started it.
    pub(crate) fn await_job(
        &self,
        port: &str,
        path: &str,
        first_status: &str,
    ) -> Result<Value, CliError> {
        let read =
            |text: &str| BrokerResponse::<JobStatus>::parse(text).map(BrokerResponse::into_fields);
        let mut status = read(first_status)?;
        // Use the job's number, since others may start the same kind of job meanwhile.
        let path = match status.job {
            Some(number) => format!("{path}?job={number}"),
            None => path.to_owned(),
        };
        while status.state == JobState::Running {
            clock::sleep(JOB_POLL_INTERVAL);
            status = read(&self.get_from(port, &path)?)?;
        }
        if status.state == JobState::Done {
            return Ok(status.report.unwrap_or_default());
        }
        Err(CliError::Refused {
            what: "the job failed".to_owned(),
            why: status
                .reason
                .unwrap_or_else(|| "no reason given".to_owned()),
        })
    }

    /// Sends a GET request to the first port that answers.
    pub(crate) fn get(&self, path: &str) -> Result<String, CliError> {
        self.on_first_reachable(|port| self.get_from(port, path))
    }

    /// Sends an idempotent POST request to the first port that answers.
    pub(crate) fn post_to_any(&self, path: &str, body: &str) -> Result<String, CliError> {
        self.on_first_reachable(|port| self.success_body(port, self.post(port, path, body)?))
    }

    /// Like [`get`](Self::get), but a broker that cannot answer at the moment counts as unreachable.
    pub(crate) fn get_available(&self, path: &str) -> Result<String, CliError> {
        self.on_first_reachable(
            |port| match receive(port, self.client()?.get(port, path))? {
                (status, body) if status.is_success() => Ok(body),
                (StatusCode::SERVICE_UNAVAILABLE, body) => Err(unreachable(port, body.trim_end())),
                (_, body) => Err(refusal(port, &body)),
            },
        )
    }

    /// Sends a GET request to this port.
    pub(crate) fn get_from(&self, port: &str, path: &str) -> Result<String, CliError> {
        self.check_responsive(port)?;
        self.success_body(port, self.client()?.get(port, path))
    }

    fn post(&self, port: &str, path: &str, body: &str) -> Result<HttpResult, CliError> {
        Ok(self.client()?.post(port, path, body))
    }

    /// Fails at once for a port that hangs, so that a command for all brokers does not wait for the whole timeout.
    fn check_responsive(&self, port: &str) -> Result<(), CliError> {
        let is_unresponsive = self
            .resolved()?
            .unresponsive
            .iter()
            .any(|unresponsive| unresponsive == port);
        match is_unresponsive && self.selection.get() == BrokerSelection::All {
            true => Err(unreachable(
                port,
                "it stays silent, while other brokers answer",
            )),
            false => Ok(()),
        }
    }

    /// Tries the ports in turn until one answers. If any broker will do, that port is tried first next time.
    fn on_first_reachable<T>(
        &self,
        ask: impl Fn(&str) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let mut unreachable = None;
        for (at, port) in self.ordered_ports()?.iter().enumerate() {
            match ask(port) {
                Err(error @ CliError::Unreachable { .. }) => unreachable = Some(error),
                answer => {
                    if self.selection.get() == BrokerSelection::Any {
                        self.resolved()?.ports.borrow_mut().rotate_left(at);
                    }
                    return answer;
                }
            }
        }
        Err(unreachable.expect("there is a port"))
    }

    fn resolved(&self) -> Result<&ResolvedPorts, CliError> {
        if let Some(resolved) = self.resolved.get() {
            return Ok(resolved);
        }
        let resolved = ResolvedPorts::find(
            PortKind::Admin,
            &self.admin,
            self.address_origin,
            &self.options,
            self.selection.get(),
        )?;
        Ok(self.resolved.get_or_init(|| resolved))
    }

    fn client(&self) -> Result<&Client, CliError> {
        Ok(&self.resolved()?.client)
    }

    fn success_body(&self, port: &str, answer: HttpResult) -> Result<String, CliError> {
        match receive(port, answer)? {
            (status, body) if status.is_success() => Ok(body),
            (_, body) => Err(refusal(port, &body)),
        }
    }
}

/// Reads the status and the body of a response.
fn receive(port: &str, answer: HttpResult) -> Result<(StatusCode, String), CliError> {
    let unreachable = |error: ureq::Error| unreachable(port, &describe_http_error(&error));
    let mut answer = answer.map_err(unreachable)?;
    let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX);
    let body = body.read_to_string().map_err(unreachable)?;
    Ok((answer.status(), body))
}

fn unreachable(port: &str, why: &str) -> CliError {
    CliError::Unreachable {
        bootstrap: format!("the admin port {port}"),
        why: why.to_owned(),
    }
}

/// The text of an error, with the likely cause if the port does not speak HTTP.
pub(crate) fn describe_http_error(error: &ureq::Error) -> String {
    use std::io::ErrorKind::{ConnectionReset, UnexpectedEof};
    match error {
        ureq::Error::Io(io) if !matches!(io.kind(), ConnectionReset | UnexpectedEof) => {
            error.to_string()
        }
        ureq::Error::Io(_) | ureq::Error::Protocol(_) => {
            format!("{error}; if this is the port for Kafka's clients, name it with --bootstrap")
        }
        _ => error.to_string(),
    }
}

fn refusal(port: &str, why: &str) -> CliError {
    // Only the HTTP API has errors of this form.
    let is_http_api = parse(why).is_ok_and(|body| body["error"].is_string());
    let (what, why) = match why.trim_end() {
        _ if is_http_api => (
            format!("{port} is not an admin port"),
            "it answers like the console's port; --bootstrap finds the right one",
        ),
        "" => (
            format!("{port} refused the request"),
            "it gives no reason; is it an admin port?",
        ),
        why => (format!("the broker at {port} refused the request"), why),
    };
    let why = why.to_owned();
    CliError::Refused { what, why }
}

/// Reports the brokers that did not answer. The command has failed if none of the `total` brokers answered, and is
/// partly done if some did.
pub(crate) fn report_unreachable(
    mut unresponsive: Vec<CliError>,
    total: usize,
) -> Result<(), CliError> {
    let failed = unresponsive.len();
    if failed == total
        && let Some(error) = unresponsive.pop()
    {
        return Err(error);
    }
    for error in &unresponsive {
        note(&error.to_string());
    }
    match failed {
        0 => Ok(()),
        _ => Err(CliError::Partly {
            failed: failed as u64,
            total: total as u64,
            what: "brokers did not answer",
        }),
    }
}

/// Describes how many of a topic's partitions have no row, such as `2 of 3 partitions`. `None` if none is missing,
/// or if no row has the number of partitions.
fn missing_partitions<T>(rows: &[BrokerResponse<PartitionResult<T>>]) -> Option<String> {
    let total = rows.first()?.partitions?;
    let reported: BTreeSet<_> = rows.iter().map(|row| row.partition).collect();
    let missing = total.saturating_sub(reported.len());
    (missing > 0).then(|| format!("{missing} of {total} partitions"))
}

#[cfg(test)]
mod tests {
    use klamm_admin_api::job::Redrive;
    use serde_json::json;

    use super::*;

    #[test]
    fn partitions_without_a_row_are_counted() {
        let read = |json| BrokerResponse::<PartitionResult<Redrive>>::from_json(json).unwrap();
        let row = |partition: i32| read(json!({"partition": partition, "partitions": 3}));
        assert_eq!(
            missing_partitions(&[row(1)]).as_deref(),
            Some("2 of 3 partitions")
        );
        // The leader changed between two brokers' reports.
        assert_eq!(
            missing_partitions(&[row(0), row(1), row(1)]).as_deref(),
            Some("1 of 3 partitions")
        );
        assert_eq!(missing_partitions(&[row(0), row(1), row(2)]), None);
        assert_eq!(missing_partitions::<Redrive>(&[]), None);
        let older = read(json!({"partition": 0}));
        assert_eq!(missing_partitions(&[older]), None);
    }
}
