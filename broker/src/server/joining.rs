//! Lets a broker without data join a cluster, or found one together with other brokers without
//! data.
//!
//! 1. Each broker contacts all seed brokers. If one of them belongs to a cluster, the broker asks
//!    that cluster to admit it.
//! 2. Otherwise, once `klamm.cluster.size` brokers have found each other, the one with the lowest
//!    incarnation asks the others to let it found the cluster. They agree only if it is one of
//!    their seed brokers, because they would not find its cluster otherwise.
//! 3. When enough of them have promised that, it founds the cluster alone. The others then find the
//!    cluster and join it.
//!
//! A broker that has once seen a cluster only waits for that. Otherwise new brokers would found a second one as soon as
//! the first does not answer for a moment.
//!
//! Seed brokers with a `node.id` are admitted first, so that the others do not take their ids.
//!
//! A promise is valid for some seconds, so if exactly `klamm.cluster.size` brokers start, at most
//! one founds a cluster. If more start and are split into two groups that cannot reach each other,
//! each group can found a cluster. The two clusters refuse each other afterwards.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller::requests::ControllerRefusal;
use klamm_data_plane::channel::{Channel, Listener, Stream};
use klamm_data_plane::entropy;
use klamm_data_plane::log_dirs::Owner;
use klamm_data_plane::peer::encryption::Encryption;
use klamm_data_plane::peer::link::ask_once;
use klamm_data_plane::peer::socket::{self, Frames, LinkError};
use klamm_data_plane::peer::wire::{
    self, Address, Frame, GREETING_BYTES_MAX, Greeting, GreetingAcceptance, GreetingRefusal,
    Levels, Purpose,
};
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::tasks;
use klamm_identity::cluster::Mistrust;
use klamm_model::{BrokerId, TopicId};
use klamm_settings::ClusterConfig;
use tokio::time::Instant;

use super::seeking;

/// How long to wait for another broker's answer. An admission waits for the disks of the voters.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two searches.
const PAUSE: Duration = Duration::from_millis(100);
/// Interval of the log line about the search.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a promise is valid.
const PROMISE: Duration = Duration::from_secs(10);
/// How long a broker without `node.id` waits for the admission of those that have one.
const PRECEDENCE: Duration = Duration::from_secs(10);

/// The cluster's reason for not admitting this broker.
#[derive(Debug, thiserror::Error)]
#[error("the cluster does not admit this broker: {0}")]
pub struct NotAdmitted(String);

/// The cluster that the broker has joined or founded.
pub(crate) struct JoinedCluster {
    pub(crate) owner: Owner,
    /// Whether this broker founds the cluster.
    pub(crate) is_founder: bool,
}

/// This broker, as long as it belongs to no cluster.
struct Candidate {
    incarnation: TopicId,
    address: Address,
    encryption: Rc<Encryption>,
    node_id: Option<BrokerId>,
    /// The incarnations of the other brokers without data that the last search has found.
    seen: RefCell<BTreeSet<TopicId>>,
    /// The incarnation of the broker that may found the cluster, and the time at which this promise
    /// ends.
    promised: Cell<Option<(TopicId, Instant)>>,
    is_founding: Cell<bool>,
    /// When a seed broker has first turned out to belong to a cluster.
    cluster_found: Cell<Option<Instant>>,
}

/// The brokers found by one search.
#[derive(Default)]
struct DiscoveredBrokers {
    /// The controller of an existing cluster, or any of its brokers.
    cluster: Option<Address>,
    /// Other brokers without data, by incarnation.
    candidates: BTreeMap<TopicId, Address>,
    /// The ids in the settings of these candidates.
    configured_ids: BTreeSet<BrokerId>,
    /// A broker that does not trust this one, or is not trusted.
    mistrust: Option<(Address, Mistrust)>,
}

/// Joins a cluster or founds one. Waits until that succeeds or the cluster refuses this broker.
/// `address` is the address at which other brokers reach `listener`.
pub(crate) async fn join(
    config: &ClusterConfig,
    node_id: Option<BrokerId>,
    listener: &Listener,
    address: Address,
    incarnation: TopicId,
    encryption: Rc<Encryption>,
) -> Result<JoinedCluster, NotAdmitted> {
    let candidate = Rc::new(Candidate {
        incarnation,
        address,
        encryption,
        node_id,
        seen: RefCell::default(),
        promised: Cell::new(None),
        is_founding: Cell::new(false),
        cluster_found: Cell::new(None),
    });
    let mut reported = None;
    loop {
        let round = async {
            let discovered = candidate.contact_seeds(config).await;
            tokio::time::sleep(PAUSE).await;
            discovered
        };
        let discovered = tokio::select! {
            biased;
            discovered = round => discovered,
            () = candidate.receive(listener) => unreachable!("it accepts forever"),
        };
        if let Some(cluster) = discovered.cluster {
            // A candidate that does not find the cluster must not hold up the others forever.
            let since = candidate.cluster_found.get().unwrap_or_else(Instant::now);
            candidate.cluster_found.set(Some(since));
            let may_take_their_ids = node_id.is_none() && !discovered.configured_ids.is_empty();
            if may_take_their_ids && since.elapsed() < PRECEDENCE {
                continue;
            }
            match candidate.ask_for_admission(cluster).await {
                Ok(owner) => {
                    return Ok(JoinedCluster {
                        owner,
                        is_founder: false,
                    });
                }
                Err(Some(refusal)) => return Err(refusal),
                Err(None) => {}
            }
        } else if candidate.cluster_found.get().is_some() {
            if is_report_due(&mut reported) {
                tracing::warn!(
                    "the cluster of the seed brokers no longer answers: this broker waits for it, and starts a new cluster only if it is restarted"
                );
            }
        } else {
            let founded = tokio::select! {
                biased;
                founded = candidate.found(config.size, &discovered) => founded,
                () = candidate.receive(listener) => unreachable!("it accepts forever"),
            };
            if let Some(owner) = founded {
                return Ok(JoinedCluster {
                    owner,
                    is_founder: true,
                });
            }
            if is_report_due(&mut reported) {
                report(config, &discovered);
            }
        }
    }
}

fn is_report_due(reported: &mut Option<Instant>) -> bool {
    let now = Instant::now();
    let is_due = reported.is_none_or(|last| now - last >= REPORT_INTERVAL);
    if is_due {
        *reported = Some(now);
    }
    is_due
}

fn report(config: &ClusterConfig, discovered: &DiscoveredBrokers) {
    tracing::info!(
        "looking for a cluster: found {} of the {} brokers that are needed to start one; klamm.seed.brokers says where to look",
        discovered.candidates.len() + 1,
        config.size
    );
    if let Some((address, reason)) = &discovered.mistrust {
        tracing::warn!(%address, %reason, "cannot join the cluster of a seed broker");
    }
}

impl Candidate {
    fn greeting(&self) -> Greeting {
        Greeting {
            levels: Levels::OWN,
            purpose: Purpose::Requests,
            cluster_id: String::new(),
            broker: None,
            incarnation: self.incarnation,
            expected: None,
            address: self.address.clone(),
            listener: String::new(),
        }
    }

    /// Contacts every address of every seed broker.
    async fn contact_seeds(&self, config: &ClusterConfig) -> DiscoveredBrokers {
        let mut discovered = DiscoveredBrokers::default();
        let greeting = self.greeting();
        let answers = seeking::greet_seeds(&config.seeds, &greeting, &self.encryption).await;
        for (address, answer) in answers {
            let welcome = match answer {
                Ok(welcome) => welcome,
                Err(LinkError::Mistrust(reason)) => {
                    discovered.mistrust = Some((address, reason));
                    continue;
                }
                // The seed broker may not have started yet.
                Err(_) => continue,
            };
            if !welcome.cluster_id.is_empty() {
                let controller = welcome.controller.map(|(_, address)| address);
                discovered.cluster = Some(controller.unwrap_or(address));
            } else if welcome.incarnation != self.incarnation {
                discovered.candidates.insert(welcome.incarnation, address);
                discovered.configured_ids.extend(welcome.broker);
            }
        }
        self.seen
            .replace(discovered.candidates.keys().copied().collect());
        discovered
    }

    /// Asks the cluster to admit this broker. `Err(None)` means that there is no decision, because
    /// no controller was reached.
    async fn ask_for_admission(&self, mut at: Address) -> Result<Owner, Option<NotAdmitted>> {
        let request = Request::Admit {
            node_id: self.node_id,
        };
        const REDIRECTIONS_MAX: usize = 3;
        for _ in 0..REDIRECTIONS_MAX {
            match ask_once(
                &at,
                &self.greeting(),
                &self.encryption,
                &request,
                ANSWER_TIMEOUT,
            )
            .await
            {
                Ok(Answer::Admitted { cluster_id, broker }) => {
                    tracing::info!("admitted to cluster {cluster_id} as broker {}", broker.0);
                    return Ok(Owner {
                        cluster_id,
                        node_id: broker,
                    });
                }
                Ok(Answer::NotController {
                    controller: Some((_, address)),
                }) => at = address,
                Ok(answer) => {
                    // If the controller's disk has failed, for example, the next one decides.
                    let refusal = ControllerRefusal::of(answer).filter(ControllerRefusal::is_final);
                    return Err(refusal.map(|refusal| NotAdmitted(refusal.reason)));
                }
                Err(error) => {
                    tracing::debug!(%error, address = %at, "not admitted");
                    break;
                }
            }
        }
        Err(None)
    }

    /// Founds a cluster if this broker has the lowest incarnation and enough others agree.
    async fn found(&self, size: usize, discovered: &DiscoveredBrokers) -> Option<Owner> {
        let others = &discovered.candidates;
        let is_first = others.keys().all(|other| self.incarnation < *other);
        if !is_first || others.len() + 1 < size || self.has_promised() {
            return None;
        }
        self.is_founding.set(true);
        let request = Request::AllowFounding {
            incarnation: self.incarnation,
        };
        let mut promises = 1;
        for address in others.values() {
            let promised = ask_once(
                address,
                &self.greeting(),
                &self.encryption,
                &request,
                ANSWER_TIMEOUT,
            )
            .await;
            promises += usize::from(matches!(promised, Ok(Answer::Done)));
        }
        if promises < size {
            self.is_founding.set(false);
            return None;
        }
        let mut free_id = BrokerId(1);
        while discovered.configured_ids.contains(&free_id) {
            free_id.0 += 1;
        }
        let owner = Owner {
            cluster_id: entropy::uuid().to_string(),
            node_id: self.node_id.unwrap_or(free_id),
        };
        tracing::info!(
            "starting the new cluster {} as broker {}",
            owner.cluster_id,
            owner.node_id.0
        );
        Some(owner)
    }

    fn has_promised(&self) -> bool {
        let promised = self.promised.get();
        promised.is_some_and(|(_, until)| Instant::now() < until)
    }

    // ---- Requests of other brokers ----

    /// Accepts connections for as long as it is polled.
    async fn receive(self: &Rc<Self>, listener: &Listener) {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    let candidate = self.clone();
                    tasks::spawn(async move {
                        if let Err(error) = candidate.serve(stream, peer).await {
                            tracing::debug!(%error, "a connection to the peer listener has ended");
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections from brokers");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    async fn serve(&self, stream: Stream, peer: SocketAddr) -> Result<(), LinkError> {
        let channel = socket::accept(stream, peer, &self.encryption).await?;
        let Channel { mut reader, writer } = channel;
        let greeting = socket::read_greeting(&mut reader).await?;
        if greeting.purpose != Purpose::Requests {
            let reason = "this broker is still looking for its cluster";
            let refused = GreetingRefusal::because(reason);
            writer.write_all(&wire::refusal(&refused)).await?;
            return Ok(());
        }
        let welcome = GreetingAcceptance {
            level: greeting.level(),
            cluster_id: String::new(),
            broker: self.node_id,
            incarnation: self.incarnation,
            address: self.address.clone(),
            controller: None,
            up_for: Duration::ZERO,
        };
        writer.write_all(&welcome.encode()).await?;
        let mut frames = Frames::new(reader, GREETING_BYTES_MAX);
        loop {
            let Frame::Request { number, body } = Frame::decode(frames.next().await?)? else {
                return Err(LinkError::ClosedHere(
                    "it sent something that only brokers may send",
                ));
            };
            let answer = match Request::decode(body)? {
                Request::AllowFounding { incarnation } => self.allow_founding(incarnation),
                _ => Answer::NotController { controller: None },
            };
            let reply = wire::reply(number, &answer.encode());
            writer.write_all(&reply).await?;
        }
    }

    /// Promises to let a seed broker found the cluster, unless this one has promised it to a third
    /// one, is founding the cluster itself, knows of another cluster, or has a lower incarnation.
    fn allow_founding(&self, other: TopicId) -> Answer {
        let is_seed = self.seen.borrow().contains(&other);
        let is_bound = match self.promised.get() {
            Some((to, until)) => to != other && Instant::now() < until,
            None => false,
        };
        let has_cluster = self.is_founding.get() || self.cluster_found.get().is_some();
        if !is_seed || is_bound || has_cluster || other >= self.incarnation {
            return Answer::Refused {
                code: klamm_protocol::ErrorCode::InvalidRequest.code(),
                reason: "another broker is starting the cluster".to_owned(),
            };
        }
        self.promised.set(Some((other, Instant::now() + PROMISE)));
        Answer::Done
    }
}
