//! A client for the admin port of Klamm's brokers, for everything that Kafka's protocol does not
//! cover.

mod client;
mod login;
mod operations;
mod tls;

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use ureq::http::StatusCode;

pub(crate) use self::client::{Answer, Client, HttpOptions, encoded, with_query};
use crate::clock;
use crate::connection::Connection;
use crate::error::CliError;
use crate::output::note;

/// Interval for checking whether a job is finished.
const PAUSE: Duration = Duration::from_millis(200);

/// Limit for the size of an answer; larger answers are errors.
const ANSWER_BYTES_MAX: u64 = 64 << 20;

/// Options of every command that uses the admin port.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "The brokers")]
pub(crate) struct Admin {
    /// The admin port (klamm.admin.listener) of a broker as HOST:PORT, or https://HOST:PORT if it has
    /// TLS; or several separated by commas
    #[arg(
        short,
        long,
        global = true,
        value_name = "HOST:PORT",
        env = "KLAMM_ADMIN",
        default_value = "127.0.0.1:9644",
        value_delimiter = ','
    )]
    admin: Vec<String>,
    #[command(flatten)]
    pub(crate) options: HttpOptions,
    /// Created for the first request.
    #[arg(skip)]
    client: OnceCell<Client>,
}

impl Admin {
    /// A client for these ports, with the properties, timeout and output format of `connection`.
    pub(crate) fn at(ports: Vec<String>, connection: &Connection) -> Result<Self, CliError> {
        Ok(Self {
            admin: ports,
            options: HttpOptions {
                client_config: None,
                property: connection.property_pairs()?,
                timeout: connection.timeout,
                output: connection.output,
            },
            client: OnceCell::new(),
        })
    }

    /// The ports that the user named.
    pub(crate) fn ports(&self) -> &[String] {
        &self.admin
    }

    /// Sends a request that only the controller can handle to each port in turn. Returns the
    /// controller's port and its answer.
    pub(crate) fn post_to_controller(
        &self,
        path: &str,
        body: &str,
    ) -> Result<(String, String), CliError> {
        let mut elsewhere = None;
        for port in &self.admin {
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
        Err(elsewhere.expect("there is a default"))
    }

    /// Runs a job for a topic on all brokers, each of which handles the partitions that it leads.
    /// Returns a row for each partition, and says if some are missing.
    pub(crate) fn run_on_leaders(&self, path: &str, topic: &str) -> Result<Vec<Value>, CliError> {
        let begin = format!("{path}?topic={topic}");
        let mut rows = Vec::new();
        for port in &self.admin {
            let report = self.run_job(port, path, &begin)?;
            rows.extend(report.as_array().into_iter().flatten().cloned());
        }
        rows.sort_by_key(|row| row["partition"].as_i64());
        if let Some(missing) = missing(&rows) {
            note(&format!(
                "{missing} of {topic} were left out, because other brokers lead them: name the admin \
                 ports of all brokers with --admin"
            ));
        }
        Ok(rows)
    }

    /// Starts a job on a broker, and waits for its report.
    fn run_job(&self, port: &str, path: &str, begin: &str) -> Result<Value, CliError> {
        let begun = self.read(port, self.post(port, begin, "")?)?;
        self.await_job(port, path, &begun)
    }

    /// Waits for a job to finish. `begun` is the broker's answer to the request that started it.
    pub(crate) fn await_job(&self, port: &str, path: &str, begun: &str) -> Result<Value, CliError> {
        let mut state = parse(begun)?;
        // Use the job's number, since others may start the same kind of job meanwhile.
        let path = match state["job"].as_u64() {
            Some(number) => format!("{path}?job={number}"),
            None => path.to_owned(),
        };
        while state["state"] == "running" {
            clock::sleep(PAUSE);
            state = parse(&self.get_from(port, &path)?)?;
        }
        match state["state"] == "done" {
            true => Ok(state["report"].take()),
            false => Err(CliError::Refused {
                what: "the job failed".to_owned(),
                why: state["reason"]
                    .as_str()
                    .unwrap_or("no reason given")
                    .to_owned(),
            }),
        }
    }

    /// Sends a GET request to the first port that answers.
    pub(crate) fn get(&self, path: &str) -> Result<String, CliError> {
        self.first(|port| self.get_from(port, path))
    }

    /// Sends a GET request to this port.
    pub(crate) fn get_from(&self, port: &str, path: &str) -> Result<String, CliError> {
        self.read(port, self.client()?.get(port, path))
    }

    fn post(&self, port: &str, path: &str, body: &str) -> Result<Answer, CliError> {
        Ok(self.client()?.post(port, path, body))
    }

    fn first<T>(&self, ask: impl Fn(&str) -> Result<T, CliError>) -> Result<T, CliError> {
        let (last, others) = self.admin.split_last().expect("there is a default");
        for port in others {
            match ask(port) {
                Err(CliError::Unreachable { .. }) => {}
                answer => return answer,
            }
        }
        ask(last)
    }

    fn client(&self) -> Result<&Client, CliError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        let client = Client::new(&self.options, &self.admin, Some(self.options.timeout))?;
        Ok(self.client.get_or_init(|| client))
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
    let unreachable = |error: ureq::Error| CliError::Unreachable {
        bootstrap: format!("the admin port {port}"),
        why: error.to_string(),
    };
    let mut answer = answer.map_err(unreachable)?;
    let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX);
    let body = body.read_to_string().map_err(unreachable)?;
    Ok((answer.status(), body))
}

fn refusal(port: &str, why: &str) -> CliError {
    CliError::Refused {
        what: format!("the broker at {port} refused the request"),
        why: why.trim_end().to_owned(),
    }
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
fn missing(rows: &[Value]) -> Option<String> {
    let all = rows.first()?["partitions"].as_u64()?;
    let found: BTreeSet<_> = rows.iter().map(|row| row["partition"].as_u64()).collect();
    let missing = all.saturating_sub(found.len() as u64);
    (missing > 0).then(|| format!("{missing} of {all} partitions"))
}

/// Parses a broker's answer as JSON.
pub(crate) fn parse(answer: &str) -> Result<Value, CliError> {
    serde_json::from_str(answer).map_err(|error| CliError::Refused {
        what: "the answer is not JSON; is this the admin port of a broker".to_owned(),
        why: error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::missing;

    #[test]
    fn partitions_without_a_row_are_counted() {
        let row = |partition: i32| json!({"partition": partition, "partitions": 3});
        assert_eq!(missing(&[row(1)]).as_deref(), Some("2 of 3 partitions"));
        // The leader changed between two brokers' reports.
        assert_eq!(
            missing(&[row(0), row(1), row(1)]).as_deref(),
            Some("1 of 3 partitions")
        );
        assert_eq!(missing(&[row(0), row(1), row(2)]), None);
        assert_eq!(missing(&[]), None);
        let older = json!({"partition": 0});
        assert_eq!(missing(&[older]), None);
    }
}
