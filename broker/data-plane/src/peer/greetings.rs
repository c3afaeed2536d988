//! Each connection between brokers begins with a greeting. This module writes greetings and their
//! answers, and decides who may connect.

use std::time::Duration;

use klamm_metadata::MetadataImage;
use klamm_model::{BrokerId, Instant};

use super::unregistered::{self, already_running};
use super::wire::{Cause, Greeting, GreetingAcceptance, GreetingRefusal, Levels, Purpose};
use super::{Answer, Peers, Request};

/// How long to wait for a broker's answer when another process claims to be that broker.
const DUPLICATE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

impl Peers {
    /// The greeting for a new connection. `expected` is the broker that should answer; `None`
    /// accepts any.
    pub fn greeting(&self, purpose: Purpose, expected: Option<BrokerId>) -> Greeting {
        Greeting {
            levels: Levels::OWN,
            purpose,
            cluster_id: self.own.cluster_id.clone(),
            broker: Some(self.own.broker),
            incarnation: self.own.incarnation,
            expected,
            address: self.address(),
            listener: String::new(),
        }
    }

    /// The answer that accepts a greeting. `now` determines how long this process has been up.
    pub fn welcome(&self, greeting: &Greeting, now: Instant) -> GreetingAcceptance {
        GreetingAcceptance {
            level: greeting.level(),
            cluster_id: self.own.cluster_id.clone(),
            broker: Some(self.own.broker),
            incarnation: self.own.incarnation,
            address: self.address(),
            controller: self.controller_and_address(),
            up_for: now.since(Instant::START),
        }
    }

    /// Checks whether the sender of a greeting may connect. The error says why not.
    pub fn check_greeting(
        &self,
        image: &MetadataImage,
        greeting: &Greeting,
    ) -> Result<(), GreetingRefusal> {
        let own = &self.own;
        if !greeting.cluster_id.is_empty() && greeting.cluster_id != own.cluster_id {
            return Err(GreetingRefusal::because(format!(
                "this broker belongs to cluster {}, but the connecting one to cluster {}: its klamm.seed.brokers or its log.dirs belong to another cluster; to keep it alone despite controller.quorum.voters, set klamm.seed.brokers to an empty value",
                own.cluster_id, greeting.cluster_id
            )));
        }
        if let Some(expected) = greeting.expected.filter(|expected| *expected != own.broker) {
            return Err(GreetingRefusal::because(format!(
                "this is broker {}, not broker {}: if it has replaced broker {} at this address, run `klamm cluster remove {} --dead`; otherwise klamm.peer.advertised of one of them is wrong",
                own.broker.0, expected.0, expected.0, expected.0
            )));
        }
        let Some(broker) = greeting.broker else {
            return Ok(());
        };
        if greeting.purpose != Purpose::Requests && broker == own.broker {
            return Err(GreetingRefusal::because(format!(
                "broker {} already exists, and is this one: two brokers have the same node.id, or the same data",
                broker.0
            )));
        }
        if image.is_removed(broker) {
            return Err(GreetingRefusal {
                reason: unregistered::removed(broker),
                cause: Cause::Removal,
            });
        }
        Ok(())
    }

    /// Whether another running process has the ID and the cluster of this broker.
    pub fn is_duplicate(&self, welcome: &GreetingAcceptance) -> bool {
        let own = &self.own;
        welcome.cluster_id == own.cluster_id
            && welcome.broker == Some(own.broker)
            && welcome.incarnation != own.incarnation
    }

    /// Refuses a process that connects as a broker which is already running: its data was copied,
    /// and a second broker started with the copy. A restarted broker is not mistaken for a copy,
    /// since its previous process no longer answers.
    pub async fn refuse_duplicate(&self, greeting: &Greeting) -> Result<(), GreetingRefusal> {
        let connects = matches!(greeting.purpose, Purpose::Link | Purpose::Bulk);
        let Some(link) = greeting.broker.and_then(|broker| self.link(broker)) else {
            return Ok(());
        };
        let known = link.incarnation();
        if !connects || known.is_none_or(|known| known == greeting.incarnation) {
            return Ok(());
        }
        // Brokers answer this request immediately.
        let request = Request::AwaitKnown {
            offset: 0,
            topics: Vec::new(),
        };
        let asked = link.ask(&request, DUPLICATE_CHECK_TIMEOUT).await;
        match asked {
            Ok(Answer::Done) if link.incarnation() == known => Err(GreetingRefusal {
                reason: already_running(link.broker(), &link.address()),
                cause: Cause::Removal,
            }),
            _ => Ok(()),
        }
    }
}
