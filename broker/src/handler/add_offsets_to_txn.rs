//! AddOffsetsToTxn: adds the offsets of a group to a transaction, for clients before KIP-890.

use klamm_control_plane::controller::internal_topics;
use klamm_control_plane::coordinator::offsets_partition;
use klamm_control_plane::coordinator::transactions::error_of;
use klamm_coordinator::transactions::{Enlist, Request, TransactionError, TransactionVersion};
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::messages::add_offsets_to_txn_request::AddOffsetsToTxnRequest;
use klamm_protocol::messages::add_offsets_to_txn_response::AddOffsetsToTxnResponse;

use crate::handler::call::Call;
use crate::handler::transactions::{self, FencedFrom};

const FENCED: FencedFrom = FencedFrom(2);

pub(crate) fn handle(call: Call, request: AddOffsetsToTxnRequest) {
    let group = Resource::group(&request.group_id);
    let permitted = transactions::check_permission(&call, &request.transactional_id)
        .and_then(|()| call.rights.check(Operation::Read, group));
    let response = AddOffsetsToTxnResponse::default();
    if let Err(error) = permitted {
        return call.reply(response.with_error_code(error.code()));
    }
    tasks::spawn(async move {
        internal_topics::ensure_offsets_topic(&call.broker.controller).await;
        let Some(partition) = offsets_partition(&call.broker.shard, &request.group_id) else {
            let error = TransactionError::CoordinatorNotAvailable;
            return call.reply(response.with_error_code(error.code()));
        };
        let enlist = Enlist {
            transactional_id: request.transactional_id.to_string(),
            producer: transactions::producer(request.producer_id.0, request.producer_epoch),
            partitions: vec![partition],
            verify_only: false,
            version: TransactionVersion::V1,
        };
        let coordinators = call.broker.coordinators.clone();
        let request = Request::Enlist(enlist);
        coordinators.transactions.request(request, move |reply| {
            let code = FENCED.code(call.version(), error_of(reply));
            call.reply(response.with_error_code(code));
        });
    });
}
