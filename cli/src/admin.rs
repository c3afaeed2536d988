//! A client for the admin port of Klamm's brokers, for everything that Kafka's protocol does not
//! cover.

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

pub(crate) use self::client::{Answer, Client, HttpOptions, encoded, with_query};
pub(crate) use self::ports::TypedAddresses;
use self::ports::{BrokerSelection, Kind};
pub(crate) use self::response::{BrokerResponse, parse};
use crate::clock;
use crate::connection::Connection;
use crate::error::{CliError, PARTLY};
use crate::output::note;

/// Interval for checking whether a job is finished.
const PAUSE: Duration = Duration::from_millis(200);

/// Limit for the size of an answer; larger answers are errors.
const ANSWER_BYTES_MAX: u64 = 64 << 20;

const ALL_PORTS: &str = "use --bootstrap, or name the admin ports of all brokers with --admin";

/// Options of every command that uses the admin port.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "The brokers")]
pub(crate) struct Admin {
    #[command(flatten)]
    typed: TypedAddresses,
    /// The admin port (klamm.admin.listener) of a broker as HOST:PORT, or https://HOST:PORT if it has
    /// TLS; or several separated by commas [default: those that --bootstrap tells, or 127.0.0.1:9644]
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
    #[arg(skip)]
    wanted: Cell<BrokerSelection>,
    /// Created for the first request.
    #[arg(skip)]
    found: OnceCell<ResolvedPorts>,
}

/// The ports that a command uses, and the client for them.
#[derive(Clone, Debug)]
struct ResolvedPorts {
    client: Client,
    /// In the order in which to try them.
    ports: RefCell<Vec<String>>,
    /// The ports that stayed silent while others answered.
    silent: Vec<String>,
}

impl ResolvedPorts {
    fn find(
        kind: Kind,
        (named, typed): (&[String], TypedAddresses),
        options: &HttpOptions,
        wanted: BrokerSelection,
    ) -> Result<Self, CliError> {
        let mut ports = kind.ports((named, typed), options, wanted)?;
        let client = Client::new(options, &ports, Some(options.timeout))?;
        if ports != named && !ports.iter().all(|port| client.withholds_password(port)) {
            ports.retain(|port| !client.withholds_password(port));
        }
        let silent = probe::silent(&client, &ports, wanted);
        ports.sort_by_key(|port| silent.contains(port));
        let ports = RefCell::new(ports);
        Ok(Self {
            client,
            ports,
            silent,
        })
    }
}

/// The HTTP port for a request. `named` is the one in `--http` or its variable.
pub(crate) fn http_port(
    named: Option<&String>,
    typed: TypedAddresses,
    options: &HttpOptions,
) -> Result<String, CliError> {
    let named = Vec::from_iter(named.cloned());
    let found = ResolvedPorts::find(Kind::Http, (&named, typed), options, BrokerSelection::Any)?;
    Ok(found.ports.into_inner().swap_remove(0))
}

impl Admin {
    /// A client for these ports, with the properties, timeout and output format of `connection`.
    pub(crate) fn at(ports: Vec<String>, connection: &Connection) -> Result<Self, CliError> {
        Ok(Self {
            typed: TypedAddresses::default(),
            admin: ports,
            options: HttpOptions {
                bootstrap: None,
                client_config: None,
                property: connection.property_pairs()?,
                timeout: connection.timeout,
                output: connection.output,
            },
            wanted: Cell::default(),
            found: OnceCell::new(),
        })
    }

    /// Makes the command go to the broker that the user calls `self`.
    pub(crate) fn address_self(&self) {
        self.wanted.set(BrokerSelection::Own);
    }

    /// The ports of all brokers, as far as they are named or can be found.
    pub(crate) fn ports(&self) -> Result<Vec<String>, CliError> {
        self.wanted.set(BrokerSelection::All);
        self.in_order()
    }

    /// Whether there is a port for each broker of the cluster. Says so if there is not.
    pub(crate) fn covers_cluster(&self) -> bool {
        let (Ok(ports), Ok(all)) = (self.ports(), self.query::<Brokers>("/cluster/brokers")) else {
            return false;
        };
        let (asked, all) = (ports.len(), all.brokers.len());
        if asked < all {
            note(&format!(
                "only {asked} of {all} brokers were asked: {ALL_PORTS}"
            ));
        }
        asked >= all
    }

    fn in_order(&self) -> Result<Vec<String>, CliError> {
        Ok(self.found()?.ports.borrow().clone())
    }

    /// Sends a request that only the controller can handle to each port in turn: brokers of earlier
    /// versions do not pass it on. Returns the port that has taken it, and the answer.
    pub(crate) fn post_to_controller(
        &self,
        path: &str,
        body: &str,
    ) -> Result<(String, String), CliError> {
        let mut elsewhere = None;
        for port in &self.in_order()? {
            let answer = self.post(port, path, body)?;
            let is_elsewhere = match &answer {
                Ok(answer) => answer.status() == StatusCode::MISDIRECTED_REQUEST,
                Err(_) => true,
            };
            match self.read(port, answer) {
                Ok(answer) => return Ok((port.clone(), answer)),
                Err(error) if is_elsewhere => elsewhere = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(elsewhere.expect("there is a port"))
    }

    /// Runs a job for a topic on all brokers, each of which handles the partitions that it leads.
    /// `report` gets a row for each partition.
    ///
    /// Missing partitions are an error only with `--bootstrap`, which stands for the whole cluster.
    /// Scripts that name ports may ask one broker after the other.
    pub(crate) fn run_on_leaders<T: DeserializeOwned + Default>(
        &self,
        path: &str,
        topic: &str,
        report: impl FnOnce(Vec<BrokerResponse<PartitionResult<T>>>) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let begin = format!("{path}?topic={topic}");
        let mut rows: Vec<BrokerResponse<PartitionResult<T>>> = Vec::new();
        for port in &self.ports()? {
            let report = self.run_job(port, path, &begin, "")?;
            rows.extend(BrokerResponse::<Vec<_>>::of(report)?.into_fields());
        }
        rows.sort_by_key(|row| row.partition);
        let missing = missing(&rows);
        if self.typed.has_only_bootstrap {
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
                "{missing} of {topic} were left out, because other brokers lead them: {ALL_PORTS}"
            ));
        }
        report(rows)
    }

    /// Starts a job on a broker, and waits for its report.
    pub(crate) fn run_job(
        &self,
        port: &str,
        path: &str,
        begin: &str,
        body: &str,
    ) -> Result<Value, CliError> {
        self.check_answers(port)?;
        let begun = self.read(port, self.post(port, begin, body)?)?;
        self.await_job(port, path, &begun)
    }

    /// Runs a job on the first broker that answers. It has to be one that can be repeated on the next.
    pub(crate) fn run_job_on_any(&self, path: &str, body: &str) -> Result<Value, CliError> {
        self.first(|port| self.run_job(port, path, path, body))
    }

    /// Waits for a job to finish. `begun` is the broker's answer to the request that started it.
    pub(crate) fn await_job(&self, port: &str, path: &str, begun: &str) -> Result<Value, CliError> {
        let read =
            |text: &str| BrokerResponse::<JobStatus>::parse(text).map(BrokerResponse::into_fields);
        let mut status = read(begun)?;
        // Use the job's number, since others may start the same kind of job meanwhile.
        let path = match status.job {
            Some(number) => format!("{path}?job={number}"),
            None => path.to_owned(),
        };
        while status.state == JobState::Running {
            clock::sleep(PAUSE);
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
        self.first(|port| self.get_from(port, path))
    }

    /// Sends a POST request that can be repeated to the first port that answers.
    pub(crate) fn post_to_any(&self, path: &str, body: &str) -> Result<String, CliError> {
        self.first(|port| self.read(port, self.post(port, path, body)?))
    }

    /// Like [`get`](Self::get), but a broker that cannot answer at the moment counts as unreachable.
    pub(crate) fn get_available(&self, path: &str) -> Result<String, CliError> {
        self.first(
            |port| match receive(port, self.client()?.get(port, path))? {
                (status, body) if status.is_success() => Ok(body),
                (StatusCode::SERVICE_UNAVAILABLE, body) => Err(unreachable(port, body.trim_end())),
                (_, body) => Err(refusal(port, &body)),
            },
        )
    }

    /// Sends a GET request to this port.
    pub(crate) fn get_from(&self, port: &str, path: &str) -> Result<String, CliError> {
        self.check_answers(port)?;
        self.read(port, self.client()?.get(port, path))
    }

    fn post(&self, port: &str, path: &str, body: &str) -> Result<Answer, CliError> {
        Ok(self.client()?.post(port, path, body))
    }

    /// Keeps a command for all brokers from waiting for one that hangs.
    fn check_answers(&self, port: &str) -> Result<(), CliError> {
        let is_silent = self.found()?.silent.iter().any(|silent| silent == port);
        match is_silent && self.wanted.get() == BrokerSelection::All {
            true => Err(unreachable(
                port,
                "it stays silent, while other brokers answer",
            )),
            false => Ok(()),
        }
    }

    /// Asks the ports in turn until one answers. That one is asked first next time.
    fn first<T>(&self, ask: impl Fn(&str) -> Result<T, CliError>) -> Result<T, CliError> {
        let mut unreachable = None;
        for (at, port) in self.in_order()?.iter().enumerate() {
            match ask(port) {
                Err(error @ CliError::Unreachable { .. }) => unreachable = Some(error),
                answer => {
                    if self.wanted.get() == BrokerSelection::Any {
                        self.found()?.ports.borrow_mut().rotate_left(at);
                    }
                    return answer;
                }
            }
        }
        Err(unreachable.expect("there is a port"))
    }

    fn found(&self) -> Result<&ResolvedPorts, CliError> {
        if let Some(found) = self.found.get() {
            return Ok(found);
        }
        let named = (&self.admin[..], self.typed);
        let found = ResolvedPorts::find(Kind::Admin, named, &self.options, self.wanted.get())?;
        Ok(self.found.get_or_init(|| found))
    }

    fn client(&self) -> Result<&Client, CliError> {
        Ok(&self.found()?.client)
    }

    fn read(&self, port: &str, answer: Answer) -> Result<String, CliError> {
        match receive(port, answer)? {
            (status, body) if status.is_success() => Ok(body),
            (_, body) => Err(refusal(port, &body)),
        }
    }
}

/// Reads the status and the body of a response.
fn receive(port: &str, answer: Answer) -> Result<(StatusCode, String), CliError> {
    let unreachable = |error: ureq::Error| unreachable(port, &explained(&error));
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
pub(crate) fn explained(error: &ureq::Error) -> String {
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

/// Reports the brokers out of `total` that did not answer.
pub(crate) fn verdict(mut silent: Vec<CliError>, total: usize) -> Result<(), CliError> {
    let failed = silent.len();
    if failed == total
        && let Some(error) = silent.pop()
    {
        return Err(error);
    }
    for error in &silent {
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

/// How many of a topic's partitions have no row, such as `2 of 3 partitions`. Without any row, the
/// caller says that there is none.
fn missing<T>(rows: &[BrokerResponse<PartitionResult<T>>]) -> Option<String> {
    let all = rows.first()?.partitions?;
    let found: BTreeSet<_> = rows.iter().map(|row| row.partition).collect();
    let missing = all.saturating_sub(found.len());
    (missing > 0).then(|| format!("{missing} of {all} partitions"))
}

#[cfg(test)]
mod tests {
    use klamm_admin_api::job::Redrive;
    use serde_json::json;

    use super::*;

    #[test]
    fn partitions_without_a_row_are_counted() {
        let read = |json| BrokerResponse::<PartitionResult<Redrive>>::of(json).unwrap();
        let row = |partition: i32| read(json!({"partition": partition, "partitions": 3}));
        assert_eq!(missing(&[row(1)]).as_deref(), Some("2 of 3 partitions"));
        // The leader changed between two brokers' reports.
        assert_eq!(
            missing(&[row(0), row(1), row(1)]).as_deref(),
            Some("1 of 3 partitions")
        );
        assert_eq!(missing(&[row(0), row(1), row(2)]), None);
        assert_eq!(missing::<Redrive>(&[]), None);
        let older = read(json!({"partition": 0}));
        assert_eq!(missing(&[older]), None);
    }
}
