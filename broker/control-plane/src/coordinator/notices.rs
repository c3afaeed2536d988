//! Logs and counts the notices of coordinators.

use klamm_coordinator::{MissingRequest, Notice};
use klamm_data_plane::counters::Counters;
use klamm_model::TopicPartition;
use tracing::{info, warn};

/// Reports a notice of the coordinator of `partition`. Clients choose the ids, so they are logged
/// with escapes.
pub(super) fn report(counters: &Counters, partition: &TopicPartition, notice: Notice) {
    match notice {
        Notice::TransactionTimedOut { id, timeout_ms } => {
            counters.timed_out_transactions.add(1);
            warn!(transactional_id = ?id, timeout_ms, "a transaction has timed out, and is aborted");
        }
        Notice::TransactionAbandoned(id) => info!(transactional_id = ?id,
            "a transaction is aborted, because its producer has started again"),
        Notice::TransactionTooLarge(id) => warn!(transactional_id = ?id,
            "a transaction has too many partitions: no more are added"),
        Notice::ManyIds { count, max } => warn!(%partition, count, max,
            "transactional ids are close to their limit: raise klamm.transactional.ids.max, or shorten transactional.id.expiration.ms"),
        Notice::IdRefused { id, max } => warn!(%partition, transactional_id = ?id, max,
            "new transactional ids are refused: raise klamm.transactional.ids.max, or shorten transactional.id.expiration.ms"),
        Notice::MemberTimedOut {
            group,
            member,
            missing,
        } => {
            counters.timed_out_members.add(1);
            let why = match missing {
                MissingRequest::Heartbeat => "it sent no heartbeat within session.timeout.ms",
                MissingRequest::JoinGroup => "it did not join a rebalance in time",
                MissingRequest::SyncGroup => "it did not request its assignment in time",
                MissingRequest::Revocation => {
                    "it did not give up partitions within max.poll.interval.ms"
                }
            };
            info!(?group, ?member, "a member is removed from its group: {why}");
        }
        Notice::GroupAssigned {
            group,
            epoch,
            members,
        } => {
            counters.group_assignments.add(1);
            info!(?group, %epoch, members, "a group has a new assignment");
        }
        Notice::TooManyPendingMembers(group) => warn!(
            ?group,
            "new members are refused: too many clients have requested a member id and not used it"
        ),
        Notice::GroupTooLarge(group) => warn!(
            ?group,
            "a group is too large to be stored: raise segment.bytes of __consumer_offsets"
        ),
        Notice::OffsetsExpired { group, count } => {
            counters.expired_offsets.add(count as u64);
            info!(?group, partitions = count, "committed offsets have expired");
        }
    }
}
