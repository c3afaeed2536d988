//! Decodes each frame and calls the handler of its API.
//!
//! Handlers are called in the order in which requests arrived. Work that must keep that order
//! (staging appends, reading) happens inside the call. Work that may take longer keeps the [`Call`]
//! and responds later; requests that have to see its effects wait until then ([`mod@order`]). Either
//! way, responses leave in request order.

mod forwarded;
mod forwarding;
mod login;
mod order;

use std::rc::Rc;

use bytes::Bytes;
use klamm_data_plane::counters::{Refusal, RequestKind};
use klamm_data_plane::net::ReplySlot;
use klamm_data_plane::net::connection::FrameHandler;
use klamm_data_plane::tasks;
use klamm_model::Instant;
use klamm_protocol::{ApiKey, DecodeError, Request, RequestHeader};

pub(crate) use self::forwarded::ForwardedRequests;
use self::forwarding::ControllerConnections;
use self::login::{Gate, Logins};
use self::order::order_of;
use crate::access::Client;
use crate::broker::Broker;
use crate::handler;
use crate::handler::call::Call;
use crate::refused_clients::RefusedClient;

/// Receives the frames of all client connections.
pub(crate) struct Dispatcher {
    broker: Rc<Broker>,
    forwarding: Rc<ControllerConnections>,
    logins: Rc<Logins>,
}

impl Dispatcher {
    pub(crate) fn new(broker: Rc<Broker>) -> Self {
        Self {
            logins: Rc::new(Logins::new(broker.clone())),
            broker,
            forwarding: Rc::default(),
        }
    }
}

impl FrameHandler for Dispatcher {
    fn handle(&self, frame: Bytes, slot: ReplySlot) -> Option<(Bytes, ReplySlot)> {
        self.handle_for(None, frame, slot)
    }
}

impl Dispatcher {
    /// Handles the request of `client`; `None` is the one at the other end of the connection.
    fn handle_for(
        &self,
        client: Option<Client>,
        frame: Bytes,
        slot: ReplySlot,
    ) -> Option<(Bytes, ReplySlot)> {
        let broker = &self.broker;
        if !broker.quotas.has_quotas() || client.as_ref().is_some_and(Client::is_broker) {
            return self.handle_frame(client, frame, slot, None);
        }
        let begun = Some(broker.shard.clock.now());
        let postponed = self.handle_frame(client, frame, slot, begun);
        broker.quotas.end(broker.shard.clock.now());
        postponed
    }

    /// `begun` is when this thread took the frame; `None` if there are no quotas. Returns a request
    /// that has to wait.
    fn handle_frame(
        &self,
        client: Option<Client>,
        frame: Bytes,
        mut slot: ReplySlot,
        begun: Option<Instant>,
    ) -> Option<(Bytes, ReplySlot)> {
        match self.logins.gate(&frame, &slot) {
            Gate::Request => {}
            Gate::LoginMessage => return self.logins.take_message(frame, slot),
            Gate::Closed => {
                self.logins.turn_away(slot);
                return None;
            }
        }
        match Request::decode(frame.clone()) {
            Ok((header, request)) => {
                if !slot.begin(order_of(header.api_key)) {
                    return Some((frame, slot));
                }
                self.broker.shard.counters().requested(header.api_key);
                slot.set_kind(RequestKind::of(header.api_key));
                let client = client.unwrap_or_else(|| Client::of(&slot));
                match request {
                    Request::SaslHandshake(request) => self.logins.begin(&header, &request, slot),
                    Request::SaslAuthenticate(request) => {
                        self.logins.authenticate(header, &request, slot);
                    }
                    request
                        if is_for_controller(&request) && !self.broker.shard.is_controller() =>
                    {
                        self.forward_to_controller(client, header, request, frame, slot);
                    }
                    request => {
                        let call = Call::new(self.broker.clone(), client, header, slot, begun);
                        dispatch(call, request);
                    }
                }
            }
            Err(error) => {
                self.broker.shard.counters().refused(Refusal::Request);
                refuse(&self.broker, &error, frame, slot);
            }
        }
        None
    }

    /// Forwards the request to the controller. If there is none, this broker's handler responds
    /// with that error.
    fn forward_to_controller(
        &self,
        client: Client,
        header: RequestHeader,
        request: Request,
        frame: Bytes,
        slot: ReplySlot,
    ) {
        let broker = self.broker.clone();
        let forwarding = self.forwarding.clone();
        tasks::spawn(async move {
            let forwarded = forwarding.forward(&broker.shard, &client, frame, slot);
            if let Some(slot) = forwarded.await {
                dispatch(Call::new(broker, client, header, slot, None), request);
            }
        });
    }
}

/// Whether only the controller can handle a request. Other brokers forward it.
fn is_for_controller(request: &Request) -> bool {
    if let Request::IncrementalAlterConfigs(request) = request {
        return !handler::broker_loggers::are_all(request);
    }
    matches!(
        request,
        Request::CreateTopics(_)
            | Request::DeleteTopics(_)
            | Request::CreatePartitions(_)
            | Request::AlterClientQuotas(_)
            | Request::AlterUserScramCredentials(_)
            | Request::CreateAcls(_)
            | Request::DeleteAcls(_)
            | Request::AlterConfigs(_)
            | Request::AlterPartitionReassignments(_)
            | Request::CreateDelegationToken(_)
            | Request::RenewDelegationToken(_)
            | Request::ExpireDelegationToken(_)
            | Request::DescribeQuorum(_)
            | Request::UnregisterBroker(_)
            | Request::UpdateFeatures(_)
    )
}

/// Handles a request that cannot be decoded, as Kafka does: an unsupported version of ApiVersions
/// gets a response, anything else closes the connection.
#[cold]
fn refuse(broker: &Broker, error: &DecodeError, frame: Bytes, slot: ReplySlot) {
    match error {
        DecodeError::UnsupportedApiVersions { correlation_id, .. } => {
            let answer =
                klamm_protocol::api_versions::unsupported_api_versions_response(*correlation_id);
            slot.send(answer.into_pieces());
        }
        DecodeError::Unsupported { key, version } | DecodeError::Malformed { key, version, .. } => {
            let client_id = klamm_protocol::request::client_id_of(frame);
            let request = match ApiKey::from_code(*key) {
                Some(api) => format!("{api} v{version}"),
                None => format!("API {key} v{version}"),
            };
            let client = RefusedClient::new(slot.connection(), client_id.as_deref(), &request);
            let now = broker.shard.clock.now();
            broker.refused_clients.note(&client, error, now);
            slot.close();
        }
    }
}

/// Calls the handler of the request's API, if the client may send the request.
fn dispatch(call: Call, request: Request) {
    if let Some(refusal) = call.rights.refusal_of(&request) {
        return call.reply(refusal);
    }
    match request {
        Request::Produce(request) => handler::produce::handle(call, request),
        Request::Fetch(request) => handler::fetch::handle(call, request),
        Request::ListOffsets(request) => handler::list_offsets::handle(call, request),
        Request::Metadata(request) => handler::metadata::handle(call, request),
        Request::ApiVersions(request) => handler::api_versions::handle(call, &request),
        Request::OffsetForLeaderEpoch(request) => {
            handler::offset_for_leader_epoch::handle(call, request);
        }
        Request::InitProducerId(request) => handler::init_producer_id::handle(call, request),
        Request::AddPartitionsToTxn(request) => {
            handler::add_partitions_to_txn::handle(call, request);
        }
        Request::AddOffsetsToTxn(request) => handler::add_offsets_to_txn::handle(call, request),
        Request::EndTxn(request) => handler::end_txn::handle(call, &request),
        Request::WriteTxnMarkers(request) => handler::write_txn_markers::handle(call, request),
        Request::TxnOffsetCommit(request) => handler::txn_offset_commit::handle(call, request),
        Request::DescribeTransactions(request) => {
            handler::describe_transactions::handle(call, request);
        }
        Request::ListTransactions(request) => handler::list_transactions::handle(call, &request),
        Request::DescribeCluster(request) => handler::describe_cluster::handle(call, &request),
        Request::DescribeTopicPartitions(request) => {
            handler::describe_topic_partitions::handle(call, request);
        }
        Request::DeleteRecords(request) => handler::delete_records::handle(call, request),
        Request::AlterReplicaLogDirs(request) => {
            handler::alter_replica_log_dirs::handle(call, request);
        }
        Request::DescribeLogDirs(request) => handler::describe_log_dirs::handle(call, request),
        Request::DescribeProducers(request) => handler::describe_producers::handle(call, request),
        Request::DescribeQuorum(request) => handler::describe_quorum::handle(call, request),
        Request::FindCoordinator(request) => handler::find_coordinator::handle(call, request),
        Request::JoinGroup(request) => handler::join_group::handle(call, request),
        Request::SyncGroup(request) => handler::sync_group::handle(call, request),
        Request::Heartbeat(request) => handler::heartbeat::handle(call, request),
        Request::LeaveGroup(request) => handler::leave_group::handle(call, request),
        Request::ConsumerGroupHeartbeat(request) => {
            handler::consumer_group_heartbeat::handle(call, request)
        }
        Request::ConsumerGroupDescribe(request) => {
            handler::consumer_group_describe::handle(call, request)
        }
        Request::ShareGroupHeartbeat(request) => {
            handler::share_group_heartbeat::handle(call, request)
        }
        Request::ShareGroupDescribe(request) => {
            handler::share_group_describe::handle(call, request)
        }
        Request::ShareFetch(request) => handler::share_fetch::handle(call, request),
        Request::ShareAcknowledge(request) => handler::share_acknowledge::handle(call, request),
        Request::DescribeShareGroupOffsets(request) => {
            handler::share_group_offsets::describe(call, request)
        }
        Request::AlterShareGroupOffsets(request) => {
            handler::share_group_offsets::alter(call, request)
        }
        Request::DeleteShareGroupOffsets(request) => {
            handler::share_group_offsets::delete(call, request)
        }
        Request::StreamsGroupHeartbeat(request) => {
            handler::streams_group_heartbeat::handle(call, request)
        }
        Request::StreamsGroupDescribe(request) => {
            handler::streams_group_describe::handle(call, request)
        }
        Request::OffsetCommit(request) => handler::offset_commit::handle(call, request),
        Request::OffsetFetch(request) => handler::offset_fetch::handle(call, request),
        Request::OffsetDelete(request) => handler::offset_delete::handle(call, request),
        Request::DescribeGroups(request) => handler::describe_groups::handle(call, request),
        Request::ListGroups(request) => handler::list_groups::handle(call, request),
        Request::DeleteGroups(request) => handler::delete_groups::handle(call, request),
        Request::CreateTopics(request) => handler::create_topics::handle(call, request),
        Request::DeleteTopics(request) => handler::delete_topics::handle(call, request),
        Request::CreatePartitions(request) => handler::create_partitions::handle(call, request),
        Request::DescribeAcls(request) => handler::describe_acls::handle(call, &request),
        Request::CreateAcls(request) => handler::create_acls::handle(call, request),
        Request::DeleteAcls(request) => handler::delete_acls::handle(call, request),
        Request::DescribeClientQuotas(request) => {
            handler::describe_client_quotas::handle(call, &request);
        }
        Request::AlterClientQuotas(request) => {
            handler::alter_client_quotas::handle(call, request);
        }
        Request::DescribeUserScramCredentials(request) => {
            handler::describe_user_scram_credentials::handle(call, &request);
        }
        Request::AlterUserScramCredentials(request) => {
            handler::alter_user_scram_credentials::handle(call, request);
        }
        Request::DescribeConfigs(request) => handler::describe_configs::handle(call, &request),
        Request::AlterConfigs(request) => handler::alter_configs::handle(call, request),
        Request::IncrementalAlterConfigs(request) => {
            handler::incremental_alter_configs::handle(call, request);
        }
        Request::UnregisterBroker(request) => handler::unregister_broker::handle(call, &request),
        Request::UpdateFeatures(request) => handler::update_features::handle(call, request),
        Request::GetTelemetrySubscriptions(request) => {
            handler::get_telemetry_subscriptions::handle(call, &request);
        }
        Request::PushTelemetry(request) => handler::push_telemetry::handle(call, &request),
        Request::ListConfigResources(request) => {
            handler::list_config_resources::handle(call, &request);
        }
        Request::ElectLeaders(request) => handler::elect_leaders::handle(call, &request),
        Request::AlterPartitionReassignments(request) => {
            handler::alter_partition_reassignments::handle(call, request);
        }
        Request::ListPartitionReassignments(request) => {
            handler::list_partition_reassignments::handle(call, &request);
        }
        Request::CreateDelegationToken(request) => {
            handler::delegation_tokens::create(call, request);
        }
        Request::RenewDelegationToken(request) => handler::delegation_tokens::renew(call, request),
        Request::ExpireDelegationToken(request) => {
            handler::delegation_tokens::expire(call, request);
        }
        Request::DescribeDelegationToken(request) => {
            handler::delegation_tokens::describe(call, &request);
        }
        Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {
            unreachable!("logins have no handler")
        }
    }
}
