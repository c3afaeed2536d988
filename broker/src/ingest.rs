//! The broker as the ports for devices see it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use klamm_control_plane::controller::requests;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_data_plane::peer::{Answer, Request};
use klamm_http::login::{Login, LoginError};
use klamm_identity::http::HttpLogin;
use klamm_ingest::{ClusterView, Host};
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::{MetadataImage, NewTopic};
use klamm_mirror::Definition;
use klamm_model::{BrokerId, TopicName};
use klamm_protocol::ErrorCode;
use klamm_settings::{INGEST_LISTENER, MQTT_LISTENER};

use crate::access::{AuditedRequest, Auditor, Rights};
use crate::broker::Broker;
use crate::broker::data_plane_handle::STOPPING;
use crate::gateway::BrokerHost;

impl Host for BrokerHost {
    fn view(&self) -> LocalBoxFuture<'_, Option<ClusterView>> {
        Box::pin(self.data_plane.ask(async |broker| {
            ClusterView {
                image: broker.shard.image(),
                relay_default: broker.shard.config().topic_defaults.relay,
                authorizer: broker.shard.authorizer(),
                withdrawal: broker
                    .shard
                    .withdrawal_from_devices()
                    .map(|why| why.to_string()),
            }
        }))
    }

    fn check_login(
        &self,
        protocol: Protocol,
        login: HttpLogin,
        address: IpAddr,
    ) -> LocalBoxFuture<'_, Result<Login, LoginError>> {
        Box::pin(self.log_in_at(port_of(protocol), login, address))
    }

    fn refuse_signature(&self, address: IpAddr, reason: String) -> LocalBoxFuture<'_, ()> {
        let refuse = move |broker: Rc<Broker>| async move {
            broker.refuse_login(INGEST_LISTENER, address, &reason).await;
        };
        Box::pin(self.data_plane.ask_while_connected(refuse).map(drop))
    }

    fn authorize(
        &self,
        protocol: Protocol,
        client: ForwardedClient,
        topic: TopicName,
    ) -> LocalBoxFuture<'_, Result<(), ErrorCode>> {
        let check = move |broker: Rc<Broker>| async move {
            let auditor = Auditor {
                log: broker.audit_log.clone(),
                request: AuditedRequest::Ingest(protocol),
                listener: broker.audit_log.own_port(port_of(protocol)),
            };
            let rights = Rights::new(&broker.shard, client.into(), auditor);
            rights.check(Operation::Write, Resource::topic(topic.as_str()))
        };
        let stopped = Err(ErrorCode::BrokerNotAvailable);
        Box::pin(
            self.data_plane
                .ask(check)
                .map(move |checked| checked.unwrap_or(stopped)),
        )
    }

    fn awaits_resync(&self, image: &MetadataImage, topic: &TopicName) -> bool {
        image.mirrors().any(|(_, stored)| {
            serde_json::from_str::<Definition>(stored)
                .is_ok_and(|definition| definition.resynced.contains_key(topic.as_str()))
        })
    }

    fn create_topic(&self, topic: NewTopic) -> LocalBoxFuture<'_, Result<(), String>> {
        let creating = self.data_plane.ask(async move |broker| {
            let name = topic.name.clone();
            requests::create_topic(&broker.controller, topic)
                .await
                .map_err(|refusal| refusal.to_string())?;
            requests::await_leaders(&broker.controller, &[name]).await;
            Ok(())
        });
        Box::pin(creating.map(|created| created.unwrap_or_else(|| Err(STOPPING.to_owned()))))
    }

    fn ask_about_sessions(
        &self,
        queries: Bytes,
        limit: Duration,
    ) -> LocalBoxFuture<'_, Option<BTreeMap<BrokerId, Option<Answer>>>> {
        Box::pin(self.data_plane.ask(async move |broker| {
            let shard = &broker.shard;
            let image = shard.image();
            let others: Vec<_> = image
                .brokers()
                .map(|other| other.id)
                .filter(|id| *id != shard.node_id)
                .collect();
            let mut answers = shard
                .peers
                .ask_each(others.clone(), &Request::MqttSessions(queries), limit)
                .await;
            others
                .into_iter()
                .map(|id| (id, answers.remove(&id)))
                .collect()
        }))
    }
}

fn port_of(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Mqtt => MQTT_LISTENER,
        _ => INGEST_LISTENER,
    }
}
