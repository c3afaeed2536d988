//! The client's half of a fetch session (KIP-227).

use std::collections::BTreeMap;

use klamm_model::{LeaderEpoch, Offset};
use klamm_protocol::client::fetch_request::{FetchRequest, ForgottenTopic};

use super::{FetchReply, FetchSpec, FetchedPartition};
use crate::PartitionKey;
use crate::metadata::by_topic;

/// A copy of the state that a broker keeps for a fetch session. After an error, the session and its connection have
/// to be replaced.
#[derive(Debug, Default)]
pub struct FetchSession {
    id: i32,
    /// The epoch of the next request. A request with epoch 0 lists all partitions, and asks for a new session.
    epoch: i32,
    partitions: BTreeMap<PartitionKey, SessionPartition>,
}

#[derive(Debug, Default)]
struct SessionPartition {
    /// The offset and the epoch that the broker was last told.
    position: Option<(Offset, LeaderEpoch)>,
    /// The session's epoch when the partition was last wanted.
    wanted_in: i32,
    high_watermark: Option<Offset>,
    log_start: Option<Offset>,
}

impl FetchSession {
    /// Builds a request with only the differences between `spec` and the previous one.
    pub(super) fn request(&mut self, spec: &FetchSpec) -> FetchRequest {
        if self.epoch == 0 {
            self.partitions.clear();
        }
        let changed = spec.partitions.iter().filter(|wanted| {
            let known = self.partitions.entry(wanted.key.clone()).or_default();
            known.wanted_in = self.epoch;
            let previous = known.position.replace((wanted.offset, wanted.leader_epoch));
            previous != known.position
        });
        let request = spec.request(changed);
        let mut forgotten = Vec::new();
        self.partitions.retain(|key, known| {
            let is_wanted = known.wanted_in == self.epoch;
            if !is_wanted {
                forgotten.push(key.clone());
            }
            is_wanted
        });
        let forgotten = by_topic(
            forgotten
                .iter()
                .map(|(topic, index)| (topic.as_str(), *index)),
        );
        let forgotten = forgotten.into_iter().map(|(topic, partitions)| {
            ForgottenTopic::default()
                .with_topic(topic)
                .with_partitions(partitions)
        });
        request
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_forgotten_topics_data(forgotten.collect())
    }

    /// Adds the partitions that the broker has left out because they have not changed.
    pub(super) fn complete(&mut self, reply: &mut FetchReply) {
        let was_incremental = self.epoch > 0;
        self.id = reply.session_id;
        self.epoch = if self.id == 0 {
            0
        } else {
            self.epoch.checked_add(1).unwrap_or(1)
        };
        if reply.is_throttled() {
            return;
        }
        for (key, known) in &mut self.partitions {
            match reply.partitions.get(key) {
                Some(fetched) => {
                    let fetched = fetched.as_ref().ok();
                    known.high_watermark = fetched.and_then(|fetched| fetched.high_watermark);
                    known.log_start = fetched.and_then(|fetched| fetched.log_start);
                }
                None if was_incremental => {
                    let unchanged = FetchedPartition {
                        high_watermark: known.high_watermark,
                        log_start: known.log_start,
                        ..FetchedPartition::default()
                    };
                    reply.partitions.insert(key.clone(), Ok(unchanged));
                }
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::FetchPosition;

    /// Orders partitions of one topic at these offsets. Returns the epoch, those that are named, and the forgotten.
    fn request(session: &mut FetchSession, offsets: &[i64]) -> (i32, Vec<i32>, Vec<i32>) {
        let partitions = (0..).zip(offsets).map(|(index, offset)| FetchPosition {
            key: ("a".to_owned(), index),
            offset: Offset::new(*offset),
            leader_epoch: LeaderEpoch(3),
        });
        let request = session.request(&FetchSpec {
            partitions: partitions.collect(),
            ..FetchSpec::default()
        });
        let named = request
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|wanted| wanted.partition);
        let forgotten = request
            .forgotten_topics_data
            .iter()
            .flat_map(|topic| topic.partitions.clone());
        (request.session_epoch, named.collect(), forgotten.collect())
    }

    /// Responds with the high watermarks of the first partitions. Returns those of the completed reply.
    fn respond(session: &mut FetchSession, mut reply: FetchReply, ends: &[i64]) -> Vec<i64> {
        for (index, end) in (0..).zip(ends) {
            let fetched = FetchedPartition {
                high_watermark: Some(Offset::new(*end)),
                ..FetchedPartition::default()
            };
            reply
                .partitions
                .insert(("a".to_owned(), index), Ok(fetched));
        }
        session.complete(&mut reply);
        reply
            .partitions
            .into_values()
            .map(|fetched| fetched.unwrap().high_watermark.unwrap().get())
            .collect()
    }

    fn in_session() -> FetchReply {
        FetchReply {
            session_id: 7,
            ..FetchReply::default()
        }
    }

    #[test]
    fn only_changes_are_sent_and_the_reply_has_all_partitions() {
        let session = &mut FetchSession::default();
        assert_eq!(request(session, &[0, 5, 9]), (0, vec![0, 1, 2], vec![]));
        respond(session, in_session(), &[2, 5, 9]);
        assert_eq!(request(session, &[2, 5]), (1, vec![0], vec![2]));
        assert_eq!(respond(session, in_session(), &[4]), [4, 5]);
    }

    #[test]
    fn a_throttled_response_does_not_say_that_nothing_has_changed() {
        let session = &mut FetchSession::default();
        request(session, &[5]);
        respond(session, in_session(), &[5]);
        request(session, &[5]);
        let throttled = FetchReply {
            pause: Duration::from_secs(1),
            ..in_session()
        };
        assert!(respond(session, throttled, &[]).is_empty());
        assert_eq!(request(session, &[5]), (2, vec![], vec![]));
    }

    #[test]
    fn a_broker_that_keeps_no_session_gets_all_partitions() {
        let session = &mut FetchSession::default();
        request(session, &[5]);
        respond(session, FetchReply::default(), &[5]);
        assert_eq!(request(session, &[5]), (0, vec![0], vec![]));
    }
}
