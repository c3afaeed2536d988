//! UnregisterBroker (KIP-500): removes a broker from the cluster forever.

use klamm_control_plane::controller::Controller;
use klamm_control_plane::controller::requests;
use klamm_data_plane::peer;
use klamm_model::BrokerId;
use klamm_protocol::messages::text_of;
use klamm_protocol::messages::unregister_broker_request::UnregisterBrokerRequest;
use klamm_protocol::messages::unregister_broker_response::UnregisterBrokerResponse;

use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: &UnregisterBrokerRequest) {
    let controller = call.broker.controller.clone();
    let broker = BrokerId(request.broker_id.0);
    call.reply_later(async move {
        let is_news = !controller.shard.image().is_removed(broker);
        // The controller's reply may never arrive: if this broker is removed, another may become
        // the controller first, and the others may have closed their connections to it by then. So
        // also wait until the removal is known here.
        let asked = tokio::select! {
            biased;
            asked = requests::ask(&controller, peer::Request::Unregister(broker)) => asked.map(|_| ()),
            () = is_removed(&controller, broker), if is_news => Ok(()),
        };
        let (code, text) = match asked {
            Ok(()) => (0, None),
            Err(refused) => (refused.code, Some(text_of(&refused.reason))),
        };
        UnregisterBrokerResponse::default()
            .with_error_code(code)
            .with_error_message(text)
    });
}

/// Waits until this broker knows that `broker` has been removed. If that is this broker itself, it
/// may learn so only from others that refuse its connections, since it no longer receives the
/// metadata.
async fn is_removed(controller: &Controller, broker: BrokerId) {
    let shard = &controller.shard;
    let applied = async {
        while !shard.image().is_removed(broker) {
            controller.advanced().await;
        }
    };
    tokio::select! {
        biased;
        () = applied => {}
        _ = shard.peers.removed(), if broker == shard.node_id => {}
    }
}
