//! Asks the other brokers about MQTT clients. The queries of many connections share one request.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::peer::Answer;
use klamm_data_plane::tasks;
use klamm_model::BrokerId;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use super::queries::{ClientKey, Query, Report, Takeover, micros_now};
use super::visits::{ClientHistory, Micros};
use crate::intake::Intake;

/// How long a broker may take to answer. One that hangs delays each CONNACK by this, until its link is closed.
const ANSWER_TIME: Duration = Duration::from_secs(2);
/// Requests at a time. Meanwhile, queries collect for the next one.
const REQUESTS_MAX: usize = 8;
/// The pauses between the queries for a connection that is closing.
const PAUSE_MIN: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_millis(250);

pub(super) struct OtherBrokers {
    intake: Rc<Intake>,
    /// At most one for each connection.
    waiting: RefCell<Vec<(Query, oneshot::Sender<Responses>)>>,
    requests: Semaphore,
    registered: RefCell<BTreeSet<BrokerId>>,
    /// When a broker was last found to be removed from the cluster, with all that it remembered.
    removal_at: Cell<Micros>,
}

type Responses = BTreeMap<BrokerId, Response>;

/// What one broker says to one query.
enum Response {
    Silent,
    Closing,
    Final(ClientHistory),
}

impl OtherBrokers {
    pub(super) fn new(intake: Rc<Intake>) -> Rc<Self> {
        Rc::new(Self {
            intake,
            waiting: RefCell::default(),
            requests: Semaphore::new(REQUESTS_MAX),
            registered: RefCell::default(),
            removal_at: Cell::new(Micros::MIN),
        })
    }

    /// Ends the client's connections to the other brokers, and waits until those have written their messages and
    /// wills. The result is that of [`histories`](Self::histories), with the sessions.
    pub(super) async fn take_over(
        self: &Rc<Self>,
        client: &ClientKey,
        takeover: Takeover,
    ) -> Option<Vec<Option<ClientHistory>>> {
        let mut histories = BTreeMap::new();
        let mut pause = PAUSE_MIN;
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
                // Only its first final response has the broker's session.
                let history: &mut Option<_> = histories.entry(broker).or_default();
                *history = history.take().or(response.into_history());
            }
            if !is_closing {
                let of_removed = ClientHistory::empty_since(self.removal_at.get());
                return Some(histories.into_values().chain([Some(of_removed)]).collect());
            }
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    /// What each other broker remembers of a client, if it answers. `None` if this broker is stopping or stuck.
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
        let (sender, responses) = oneshot::channel();
        if self.waiting.borrow().is_empty() {
            tasks::spawn(self.clone().send_waiting());
        }
        self.waiting.borrow_mut().push((query, sender));
        responses.await.ok()
    }

    async fn send_waiting(self: Rc<Self>) {
        let _permit = self.requests.acquire().await;
        // A connection that was replaced meanwhile must not take over from its successor.
        let wanted = self
            .waiting
            .take()
            .into_iter()
            .filter(|(_, sender)| !sender.is_closed());
        let (queries, senders): (Vec<_>, Vec<_>) = wanted.unzip();
        let exchanged = timeout(2 * ANSWER_TIME, self.exchange(&queries)).await;
        for (sender, responses) in senders
            .into_iter()
            .zip(exchanged.ok().flatten().unwrap_or_default())
        {
            sender.send(responses).ok();
        }
    }

    async fn exchange(&self, queries: &[Query]) -> Option<Vec<Responses>> {
        let clock = self.intake.config.clock;
        let request = serde_json::to_vec(queries).expect("they have only texts");
        let asked_at = micros_now(clock);
        let answers = self
            .intake
            .host
            .ask_about_sessions(request.into(), ANSWER_TIME)
            .await?;
        let answered_at = micros_now(clock);
        let earlier = self.registered.replace(answers.keys().copied().collect());
        if earlier.iter().any(|broker| !answers.contains_key(broker)) {
            self.removal_at.set(answered_at);
        }
        let mut all: Vec<_> = queries.iter().map(|_| Responses::new()).collect();
        for (broker, answer) in answers {
            let mut reports = reports_in(answer, queries.len()).into_iter();
            for responses in &mut all {
                let response = match reports.next() {
                    None => Response::Silent,
                    Some(report) if report.is_closing => Response::Closing,
                    Some(report) => Response::Final(report.into_history(asked_at, answered_at)),
                };
                responses.insert(broker, response);
            }
        }
        Some(all)
    }
}

impl Response {
    fn into_history(self) -> Option<ClientHistory> {
        match self {
            Self::Final(history) => Some(history),
            Self::Silent | Self::Closing => None,
        }
    }
}

fn reports_in(answer: Option<Answer>, count: usize) -> Vec<Report> {
    match answer {
        None => Vec::new(),
        Some(Answer::Document(json)) => serde_json::from_slice(&json).unwrap_or_default(),
        // The broker has no port for MQTT.
        Some(Answer::Done) => vec![
            Report {
                memory_age: Micros::MAX,
                ..Report::default()
            };
            count
        ],
        // It is starting, or too old to know the request. So it can rule out no visit.
        Some(_) => vec![Report::default(); count],
    }
}
