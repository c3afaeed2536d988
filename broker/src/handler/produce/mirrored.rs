//! Batches for a partition whose records another cluster appends, or is about to.

use std::rc::Rc;

use klamm_data_plane::net::connection::Connection;
use klamm_data_plane::tasks;
use klamm_mirror_service::{ForwardError, Mirrors};
use klamm_model::Timestamp;
use klamm_partition::{AppendOrigin, Intake};
use klamm_protocol::ErrorCode;

use super::admit::AdmittedBatch;
use super::pending::PartitionReply;

/// Forwards or refuses the batch. While writes to the topic switch between the clusters, the batch and its
/// connection wait first.
pub(super) fn divert(
    mirrors: &Rc<Mirrors>,
    connection: &Rc<Connection>,
    batch: AdmittedBatch,
    now: Timestamp,
) {
    if batch.validated.batch.header().is_transactional()
        || !mirrors.must_hold_writes(&batch.partition)
    {
        return pass_on(mirrors, connection.number, batch, now);
    }
    let mirrors = mirrors.clone();
    let hold = connection.hold();
    let number = connection.number;
    tasks::spawn(async move {
        mirrors.wait_while_holding_writes(&batch.partition).await;
        pass_on(&mirrors, number, batch, now);
        drop(hold);
    });
}

fn pass_on(mirrors: &Mirrors, connection: u64, batch: AdmittedBatch, now: Timestamp) {
    if batch.partition.driver().intake() == Intake::Own {
        return batch.stage_late(Ok(AppendOrigin::Client), now);
    }
    let partition = batch.partition.clone();
    let records = batch.validated.batch.clone();
    mirrors.forward(
        &partition,
        records,
        connection,
        now,
        Box::new(move |forwarded| match forwarded {
            Ok(appended) => {
                let reply = PartitionReply {
                    base_offset: appended.base_offset,
                    log_append_time: appended.log_append_time,
                    log_start_offset: Some(batch.partition.driver().log_start_offset()),
                    ..PartitionReply::error(ErrorCode::None)
                };
                batch.pending.finish_late(batch.part, reply);
            }
            Err(ForwardError { code, message }) => batch.stage_late(
                Err(PartitionReply {
                    message: Some(message),
                    ..PartitionReply::error(code)
                }),
                now,
            ),
        }),
    );
}
