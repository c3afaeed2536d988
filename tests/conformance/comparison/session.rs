//! One run of a sequence against one cluster: its connections, its random choices and its transcript.
//!
//! Only `send`, `begin` and their variants write to the transcript and choose versions at random.
//! `ask` and `poll` do neither, so the number of their calls may differ between clusters.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use klamm_simulation::Random;
use klamm_test_support::process::POLL;
use serde_json::Value;

use super::cluster::Cluster;
use super::request::{Request, TRANSIENT, has_error};
use super::sequences::Sequence;
use super::transcript::{Aliases, Step, Transcript};
use crate::permissions::connection::{Connection, Schemas};

/// The `maxWaitMs` of a fetch that may have to wait it out. A response that takes this long may only
/// have been slow: if the other cluster's came sooner, the step is repeated with [`LONG_WAIT_MS`].
pub(super) const SHORT_WAIT_MS: u64 = 300;
/// A time that no response takes unless the broker holds it back.
pub(super) const LONG_WAIT_MS: u64 = 15_000;
/// How long a broker may take for work that it does after its response.
const POLL_LIMIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// The client that sends requests unless another one is named.
const CLIENT: &str = "client";
/// The client of requests that are not compared. Its connections never have a waiting request.
const OBSERVER: &str = "observer";

/// An error ends the sequence, and fails the comparison.
pub(super) type Result<T = ()> = std::result::Result<T, String>;

/// See the [module](self).
pub(super) struct Session<'a> {
    pub(super) seed: u64,
    pub(super) cluster: Cluster,
    pub(super) aliases: Aliases,
    random: Random,
    schemas: &'a Schemas,
    /// By client and port.
    connections: BTreeMap<(String, u16), Connection<'a>>,
    /// The steps that get [`LONG_WAIT_MS`] instead of [`SHORT_WAIT_MS`].
    patient: &'a BTreeSet<usize>,
    transcript: Transcript,
}

/// Requests of one write whose responses have not been read.
#[must_use]
pub(super) struct PendingRequests {
    client: String,
    /// Each with its step.
    requests: Vec<(usize, Request)>,
    sent: Instant,
}

impl<'a> Session<'a> {
    /// Runs a sequence against the cluster that has a broker at this port.
    pub(super) fn run(
        schemas: &'a Schemas,
        port: u16,
        sequence: &Sequence,
        seed: u64,
        patient: &'a BTreeSet<usize>,
    ) -> Transcript {
        let name = crc32c::crc32c(sequence.name.as_bytes());
        let mut session = Self {
            seed,
            cluster: Cluster::new(port, sequence.name),
            aliases: Aliases::new(),
            random: Random::new(seed ^ (u64::from(name) << 32)),
            schemas,
            connections: BTreeMap::new(),
            patient,
            transcript: Transcript::default(),
        };
        let ran = session.enter().and_then(|()| (sequence.run)(&mut session));
        session.connections.clear();
        let left = session.leave();
        session.transcript.error = ran.and(left).err();
        session.transcript
    }

    /// Sends a request, and returns its response.
    pub(super) fn call(&mut self, request: Request) -> Result<Value> {
        Ok(self.send(vec![request])?.remove(0))
    }

    /// Sends requests in one write, and returns their responses.
    pub(super) fn send(&mut self, requests: Vec<Request>) -> Result<Vec<Value>> {
        self.send_as(CLIENT, requests)
    }

    /// Like `send`, over the connections of another client. A request for another broker than its
    /// predecessor's begins a new write, after the earlier responses, so the order is the same in all
    /// clusters.
    pub(super) fn send_as(&mut self, client: &str, requests: Vec<Request>) -> Result<Vec<Value>> {
        let requests = self.record(client, requests);
        self.exchange(client, &requests)
    }

    /// Like `send`, but sends the requests again from the first one that gets a transient error, as a
    /// client would. Only the last responses are compared.
    pub(super) fn send_with_retries(&mut self, requests: Vec<Request>) -> Result<Vec<Value>> {
        let requests = self.record(CLIENT, requests);
        let mut responses = Vec::new();
        self.repeat("a retry", |session| {
            let more = session.exchange(CLIENT, &requests[responses.len()..])?;
            let is_final = |response: &Value| !has_error(response, &TRANSIENT);
            responses.extend(more.into_iter().take_while(is_final));
            Ok(responses.len() == requests.len())
        })?;
        Ok(responses)
    }

    /// Sends requests to one broker in one write, without waiting for their responses.
    pub(super) fn begin(
        &mut self,
        client: &str,
        requests: Vec<Request>,
    ) -> Result<PendingRequests> {
        let requests = self.record(client, requests);
        self.write(client, requests)
    }

    /// Reads the responses. A request without a response gets null.
    pub(super) fn finish(&mut self, pending: PendingRequests) -> Result<Vec<Value>> {
        let mut responses = Vec::new();
        for (step, request) in &pending.requests {
            if !request.has_response() {
                responses.push(Value::Null);
                continue;
            }
            let connection = self.connection(&pending.client, request.port)?;
            let version = *request.versions.end();
            let response = connection.receive(request.api.name(), version, *step as u32);
            let mut response = response.map_err(|error| format!("step {step}: {error}"))?;
            let mut shown = self.aliases.show(request, &response);
            if let Some(wait @ 1..) = request.body["maxWaitMs"].as_u64() {
                // A refusal never waits, but it is late if the responses before it are slow.
                let is_refused = shown["errorCode"]
                    .as_str()
                    .is_some_and(|code| code != "NONE");
                // Timers round, so they may end a little early.
                let is_late = pending.sent.elapsed() >= Duration::from_millis(wait * 9 / 10);
                response["waited"] = (is_late && !is_refused).into();
                shown["waited"] = response["waited"].clone();
            }
            self.transcript.steps[*step].response = shown;
            responses.push(response);
        }
        Ok(responses)
    }

    /// Adds a result that is no response to the transcript, so that it is compared.
    pub(super) fn note(&mut self, name: &'static str, question: Value, result: Value) {
        let write = self.transcript.steps.len();
        self.transcript.steps.push(Step {
            write,
            client: CLIENT.to_owned(),
            name,
            version: None,
            request: question,
            response: result,
        });
    }

    /// Records that the cluster was too slow for this sequence, or has changed a leader.
    pub(super) fn note_disturbance(&mut self) {
        self.transcript.is_disturbed = true;
    }

    /// Sends a request that is not compared, in its newest version.
    pub(super) fn ask(&mut self, request: &Request) -> Result<Value> {
        let connection = self.connection(OBSERVER, request.port)?;
        connection.call(request.api.name(), *request.versions.end(), &request.body)
    }

    /// Repeats `ask` until the response satisfies `is_done`, and returns that response.
    pub(super) fn poll(
        &mut self,
        request: &Request,
        is_done: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        let mut response = Value::Null;
        let repeated = self.repeat(request.api.name(), |session| {
            response = session.ask(request)?;
            Ok(is_done(&response))
        });
        let show = |value| self.aliases.show(request, value);
        match repeated {
            Ok(()) => Ok(response),
            Err(error) => Err(format!(
                "{error}: {:?}",
                [&request.body, &response].map(show)
            )),
        }
    }

    /// Calls `attempt` until it returns true.
    pub(super) fn repeat(
        &mut self,
        awaited: &str,
        mut attempt: impl FnMut(&mut Self) -> Result<bool>,
    ) -> Result {
        let started = Instant::now();
        while !attempt(self)? {
            if started.elapsed() > POLL_LIMIT {
                return Err(format!("{awaited} has not succeeded in {POLL_LIMIT:?}"));
            }
            std::thread::sleep((started.elapsed() / 4).clamp(POLL, POLL_INTERVAL_MAX));
        }
        Ok(())
    }

    /// Chooses the versions of the requests, and adds their steps to the transcript.
    fn record(&mut self, client: &str, requests: Vec<Request>) -> Vec<(usize, Request)> {
        let write = self.transcript.steps.len();
        let record = |(step, mut request): (usize, Request)| {
            let oldest = *request.versions.start();
            let newest = *request.versions.end();
            let version = match self.one_in(3) {
                true => newest,
                false => self.between(oldest.into()..=newest.into()) as i16,
            };
            if self.patient.contains(&step) && request.body["maxWaitMs"] == SHORT_WAIT_MS {
                request = request.with("maxWaitMs", LONG_WAIT_MS);
            }
            self.transcript.steps.push(Step {
                write,
                client: client.to_owned(),
                name: request.api.name(),
                version: Some(version),
                request: self.aliases.show(&request, &request.body),
                response: Value::Null,
            });
            (step, request.version(version))
        };
        (write..).zip(requests).map(record).collect()
    }

    fn exchange(&mut self, client: &str, requests: &[(usize, Request)]) -> Result<Vec<Value>> {
        let mut responses = Vec::new();
        for requests in requests.chunk_by(|(_, request), (_, next)| request.port == next.port) {
            let pending = self.write(client, requests.to_vec())?;
            responses.extend(self.finish(pending)?);
        }
        Ok(responses)
    }

    fn write(&mut self, client: &str, requests: Vec<(usize, Request)>) -> Result<PendingRequests> {
        let connection = self.connection(client, requests[0].1.port)?;
        let mut frames = Vec::new();
        for (step, request) in &requests {
            let api = request.api.name();
            let version = *request.versions.end();
            frames.extend(connection.frame(api, version, *step as u32, &request.body)?);
        }
        let sent = Instant::now();
        connection.write(&frames)?;
        Ok(PendingRequests {
            client: client.to_owned(),
            requests,
            sent,
        })
    }

    fn connection(&mut self, client: &str, port: u16) -> Result<&mut Connection<'a>> {
        Ok(match self.connections.entry((client.to_owned(), port)) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(none) => none.insert(Connection::open(self.schemas, port, client)?),
        })
    }

    /// A random number.
    pub(super) fn between(&mut self, range: RangeInclusive<i64>) -> i64 {
        let count = (range.end() - range.start() + 1).cast_unsigned();
        range.start() + self.random.below(count).cast_signed()
    }

    /// `true` with a probability of 1 in `times`.
    pub(super) fn one_in(&mut self, times: u64) -> bool {
        self.random.one_in(times)
    }

    /// A random position in a list.
    pub(super) fn place<T>(&mut self, list: &[T]) -> usize {
        self.random.place(list)
    }

    /// A random element.
    pub(super) fn pick<T: Clone>(&mut self, list: &[T]) -> T {
        list[self.place(list)].clone()
    }
}
