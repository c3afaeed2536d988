//! DescribeCluster: brokers, controller and id of the cluster (KIP-700).

use klamm_protocol::ErrorCode;
use klamm_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use klamm_protocol::messages::describe_cluster_response::{
    DescribeClusterBroker, DescribeClusterResponse,
};
use klamm_protocol::messages::{BrokerId, text_of};

use super::cluster::{self, BrokerAddress};
use crate::handler::call::Call;

/// The only type of endpoint that clients may ask for (KIP-919): controllers have no endpoints of
/// their own.
const BROKERS: i8 = 1;

fn described(broker: &BrokerAddress, is_fenced: bool) -> DescribeClusterBroker {
    DescribeClusterBroker::default()
        .with_broker_id(BrokerId(broker.id.0))
        .with_host(text_of(&broker.host))
        .with_port(i32::from(broker.port))
        .with_rack(broker.rack.as_deref().map(text_of))
        .with_is_fenced(is_fenced)
}

pub(crate) fn handle(call: Call, request: &DescribeClusterRequest) {
    if call.version() >= 1 && request.endpoint_type != BROKERS {
        let error = ErrorCode::MismatchedEndpointType;
        let response = DescribeClusterResponse::default()
            .with_error_code(error.code())
            .with_error_message(Some(text_of(error.message())));
        return call.reply(response);
    }
    let image = call.broker.shard.image();
    let reached = cluster::brokers(&call.broker.shard, &image, call.origin());
    let fenced = match request.include_fenced_brokers {
        true => cluster::fenced_brokers(&call.broker.shard, &image, call.origin()),
        false => Vec::new(),
    };
    let reached = reached.iter().map(|broker| described(broker, false));
    let fenced = fenced.iter().map(|broker| described(broker, true));
    let mut response = DescribeClusterResponse::default()
        .with_cluster_id(text_of(image.cluster_id().unwrap_or_default()))
        .with_controller_id(BrokerId(cluster::controller(&call.broker.shard).0))
        .with_brokers(reached.chain(fenced).collect());
    if call.version() >= 1 {
        response.endpoint_type = BROKERS;
    }
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = call.rights.cluster_operations();
    }
    call.reply(response);
}
