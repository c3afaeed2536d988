//! Asks the other brokers about MQTT clients. The queries of many connections share one request.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::peer::Answer;
use klamm_data_plane::tasks;
use klamm_model::{Backoff, BrokerId};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use super::queries::{ClientKey, Query, Report, Takeover, micros_now};
use super::visits::{ClientHistory, Micros};
use crate::intake::Intake;

/// How long a broker may take to answer. A hung broker delays every CONNACK by this time, until its link is closed.
const ANSWER_TIME: Duration = Duration::from_secs(2);
/// The limit on concurrent requests. At the limit, queries accumulate for the next request.
const REQUESTS_MAX: usize = 8;
/// The backoff between queries while the client's old connection is closing.
const PAUSE_MIN: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_millis(250);

pub(super) struct OtherBrokers {
    intake: Rc<Intake>,
    /// The queries for the next request, at most one per connection.
    waiting: RefCell<Vec<PendingQuery>>,
    request_permits: Semaphore,
    /// The other brokers of the cluster at the time of the last request.
    known_brokers: RefCell<BTreeSet<BrokerId>>,
    /// When a request last showed that a broker has been removed from the cluster.
    last_removal_at: Cell<Micros>,
}

struct PendingQuery {
    query: Query,
    reply: oneshot::Sender<Responses>,
}

type Responses = BTreeMap<BrokerId, Response>;

/// One broker's response to one query.
enum Response {
    NoAnswer,
    /// The client's old connection still has messages or a will to write.
    Closing,
    Final(ClientHistory),
}

impl OtherBrokers {
    pub(super) fn new(intake: Rc<Intake>) -> Rc<Self> {
        Rc::new(Self {
            intake,
            waiting: RefCell::default(),
            request_permits: Semaphore::new(REQUESTS_MAX),
            known_brokers: RefCell::default(),
            last_removal_at: Cell::new(Micros::MIN),
        })
    }

    /// Closes the client's connections to the other brokers, and waits until they have written their messages and
    /// wills. Returns the same as [`histories`](Self::histories), plus the sessions that were handed over.
    pub(super) async fn take_over(
        self: &Rc<Self>,
        client: &ClientKey,
        takeover: Takeover,
    ) -> Option<Vec<Option<ClientHistory>>> {
        let mut histories = BTreeMap::new();
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let responses = self
                .ask(Query {
                    client: client.clone(),
                    takeover: Some(takeover),
                })
                .await?;
            let is_closing = responses
                .values()
                .any(|response| matches!(response, Response::Closing));
            for (broker, response) in responses {
                // Keep each broker's first final response. A broker hands its session over once, so later responses
                // lack it.
                let history: &mut Option<_> = histories.entry(broker).or_default();
                *history = history.take().or(response.into_history());
            }
            if !is_closing {
                // A removed broker cannot be asked, and may have had a visit up to its removal. An extra history
                // stands in for it.
                let removed_brokers = ClientHistory::empty_since(self.last_removal_at.get());
                return Some(
                    histories
                        .into_values()
                        .chain([Some(removed_brokers)])
                        .collect(),
                );
            }
            sleep(backoff.next_pause()).await;
        }
    }

    /// Asks for the client's last visits, without changing anything. The list has an entry for each other broker,
    /// which is `None` if that broker has not answered. Returns `None` if this broker is stopping or stuck.
    pub(super) async fn histories(
        self: &Rc<Self>,
        client: &ClientKey,
    ) -> Option<Vec<Option<ClientHistory>>> {
        let responses = self
            .ask(Query {
                client: client.clone(),
                takeover: None,
            })
            .await?;
        Some(
            responses
                .into_values()
                .map(Response::into_history)
                .collect(),
        )
    }

    async fn ask(self: &Rc<Self>, query: Query) -> Option<Responses> {
        let (reply, responses) = oneshot::channel();
        // The first query starts the task that sends the request. Later queries join it until the task has a permit.
        if self.waiting.borrow().is_empty() {
            tasks::spawn(self.clone().send_waiting());
        }
        self.waiting
            .borrow_mut()
            .push(PendingQuery { query, reply });
        responses.await.ok()
    }

    async fn send_waiting(self: Rc<Self>) {
        let _permit = self.request_permits.acquire().await;
        // Drop the queries that nobody waits for. A connection that was replaced meanwhile must not take over from
        // its successor.
        let (queries, senders): (Vec<_>, Vec<_>) = self
            .waiting
            .take()
            .into_iter()
            .filter(|pending| !pending.reply.is_closed())
            .map(|pending| (pending.query, pending.reply))
            .unzip();
        // The data plane enforces `ANSWER_TIME`, so this timeout means that the data plane itself is stuck. The
        // senders are then dropped, and `ask` returns `None`.
        let exchanged = timeout(2 * ANSWER_TIME, self.exchange(&queries)).await;
        for (sender, responses) in senders
            .into_iter()
            .zip(exchanged.ok().flatten().unwrap_or_default())
        {
            sender.send(responses).ok();
        }
    }

    /// Sends one request to all other brokers. Returns their responses in the order of the queries.
    async fn exchange(&self, queries: &[Query]) -> Option<Vec<Responses>> {
        let clock = self.intake.config.clock;
        let request = serde_json::to_vec(queries).expect("queries always serialize");
        let asked_at = micros_now(clock);
        let answers = self
            .intake
            .host
            .ask_about_sessions(request.into(), ANSWER_TIME)
            .await?;
        let answered_at = micros_now(clock);
        let previous_brokers = self
            .known_brokers
            .replace(answers.keys().copied().collect());
        if previous_brokers
            .iter()
            .any(|broker| !answers.contains_key(broker))
        {
            self.last_removal_at.set(answered_at);
        }
        let mut responses_by_query: Vec<_> = queries.iter().map(|_| Responses::new()).collect();
        for (broker, answer) in answers {
            let mut reports = parse_reports(answer, queries.len()).into_iter();
            for responses in &mut responses_by_query {
                let response = match reports.next() {
                    None => Response::NoAnswer,
                    Some(report) if report.is_closing => Response::Closing,
                    Some(report) => Response::Final(report.into_history(asked_at, answered_at)),
                };
                responses.insert(broker, response);
            }
        }
        Some(responses_by_query)
    }
}

impl Response {
    fn into_history(self) -> Option<ClientHistory> {
        match self {
            Self::Final(history) => Some(history),
            Self::NoAnswer | Self::Closing => None,
        }
    }
}

/// A broker's reports for `count` queries; empty if its answer is missing or malformed.
fn parse_reports(answer: Option<Answer>, count: usize) -> Vec<Report> {
    match answer {
        None => Vec::new(),
        Some(Answer::Document(json)) => serde_json::from_slice(&json).unwrap_or_default(),
        // The broker has no MQTT port, so it counts as never having had a visit.
        Some(Answer::Done) => vec![
            Report {
                memory_age: Micros::MAX,
                ..Report::default()
            };
            count
        ],
        // The broker is starting, or its version does not know the request. A `memory_age` of 0 rules out no visit.
        Some(_) => vec![Report::default(); count],
    }
}
