//! The intended differences between Klamm and Apache Kafka, with their reasons.
//!
//! Each of them has to occur with the default seeds, and its title has to be in the manual.

use std::collections::BTreeSet;

use super::request::{all, first, number};
use super::transcript::Step;
use crate::permissions::comparison::{Difference, without_keys};

const MANUAL: &str = include_str!("../../../docs/compatibility.md");

/// A kind of difference that does not fail the comparison.
pub(super) struct IntendedDifference {
    pub(super) title: &'static str,
    reason: &'static str,
    /// Whether the clusters are in different states afterwards, so that later steps are not compared.
    pub(super) diverges: bool,
    applies: fn(&Case) -> bool,
}

const INTENDED: &[IntendedDifference] = &[
    // Fetch.
    IntendedDifference {
        title: "Fetch responses have only whole batches",
        reason: "Kafka cuts the last batch at the byte limit, and clients discard that part",
        diverges: false,
        applies: |case| case.is("Fetch", "endsWithPartOfBatch") && case.difference.kafka == true,
    },
    IntendedDifference {
        title: "Empty batches are left out",
        reason: "some clients stall at the empty batches that compaction leaves",
        diverges: false,
        applies: |case| {
            case.is("Consume", "responseEndsWithEmptyBatch") && case.difference.kafka == true
        },
    },
    IntendedDifference {
        title: "A waiting fetch does not delay later requests",
        reason: "a producer on the same connection would wait for up to fetch.max.wait.ms",
        diverges: false,
        applies: |case| {
            let next = case
                .kafka
                .get(case.at + 1)
                .filter(|step| step.write == case.klamm.write);
            let has_waited = case.theirs().response["waited"] == true;
            has_waited && next.is_some_and(|step| step.name == "Produce") && case.is_without_error()
        },
    },
    IntendedDifference {
        title: "A deleted topic has the same error with and without a fetch session",
        reason: "Kafka's sessions remember the name. Clients ask for metadata after each of the errors",
        diverges: false,
        applies: |case| {
            let errors = ["UNKNOWN_TOPIC_OR_PARTITION", "INCONSISTENT_TOPIC_ID"];
            case.is("Fetch", "errorCode")
                && case.klamm.request["sessionId"].is_string()
                && errors.iter().any(|error| case.difference.kafka == *error)
                && case.difference.klamm == "UNKNOWN_TOPIC_ID"
        },
    },
    // Offsets.
    IntendedDifference {
        title: "Lookups by time look past deleted records",
        reason: "Kafka searches one segment, and finds nothing if the matches there are deleted",
        diverges: false,
        applies: |case| {
            let time = first(&case.klamm.request, "timestamp").as_str();
            let (theirs, ours) = case.offsets();
            let is_past_deleted = match case.log_start() {
                Some(start) => ours >= start,
                None => ours >= 0 && case.has_emptied_batch(),
            };
            time.is_some_and(|time| time.starts_with('t')) && theirs == -1 && is_past_deleted
        },
    },
    IntendedDifference {
        title: "Lookups return no deleted offset",
        reason: "Kafka's last stable offset and newest record can lie below the log start",
        diverges: false,
        applies: |case| {
            let (theirs, ours) = case.offsets();
            case.log_start()
                .is_some_and(|start| (0..start).contains(&theirs) && ours >= start)
        },
    },
    IntendedDifference {
        title: "Leader epochs begin at 1",
        reason: "they are Raft's terms",
        diverges: false,
        applies: |case| case.is("FirstLeaderEpoch", "epoch") && case.difference.kafka == 0,
    },
    // Producers.
    IntendedDifference {
        title: "A repeated batch gets the timestamp of the first response",
        reason: "Kafka returns the batch's newest timestamp, which clients take for a LogAppendTime",
        diverges: false,
        applies: |case| {
            let time = case.difference.kafka.as_str();
            case.is("Produce", "logAppendTimeMs")
                && time.is_some_and(|time| time.starts_with("t+"))
                && case.difference.klamm == "-1"
        },
    },
    IntendedDifference {
        title: "A repeated batch is acknowledged even after its transaction",
        reason: "the batch is in the log. Kafka asks the coordinator first, and refuses it",
        diverges: false,
        applies: |case| {
            let error = first(&case.theirs().response, "errorCode");
            let is_original = |step: &Step| {
                step.request == case.klamm.request
                    && number(&step.response, "baseOffset")
                        == number(&case.klamm.response, "baseOffset")
            };
            (error == "INVALID_TXN_STATE" || error == "TRANSACTION_ABORTABLE")
                && first(&case.klamm.response, "errorCode") == "NONE"
                && case.klamm.name == "Produce"
                && case.kafka[..case.at].iter().any(is_original)
        },
    },
    IntendedDifference {
        title: "A fenced producer cannot abort its successor's transaction",
        reason: "Kafka aborts the transaction before it checks the epoch of InitProducerId",
        diverges: true,
        applies: |case| {
            let error = case.previous().map(|step| &step.response["errorCode"]);
            case.is("DescribeTransactions", "transactionState")
                && case.difference.klamm == "Ongoing"
                && case
                    .previous()
                    .is_some_and(|step| step.name == "InitProducerId")
                && error.is_some_and(|error| error != "NONE")
        },
    },
    // Topics and groups.
    IntendedDifference {
        title: "ShareFetch has only batches with acquired records",
        reason: "clients discard the others",
        diverges: false,
        applies: |case| {
            let [theirs, ours] = [&case.difference.kafka, &case.difference.klamm]
                .map(|value| value.as_str().unwrap_or_default());
            case.is("ShareFetch", "records")
                && !ours.is_empty()
                && ours
                    .split_inclusive('>')
                    .all(|batch| theirs.contains(batch))
        },
    },
    IntendedDifference {
        title: "A repeated heartbeat with an older epoch is accepted",
        reason: "librdkafka repeats the same bytes after a timeout, and would lose its partitions",
        diverges: true,
        applies: |case| {
            case.klamm.name == "ConsumerGroupHeartbeat"
                && case.klamm.request["topicPartitions"].is_null()
                && case.theirs().response["errorCode"] == "FENCED_MEMBER_EPOCH"
                && case.klamm.response["errorCode"] == "NONE"
                && case.klamm.request["memberEpoch"].as_i64()
                    < case.klamm.response["memberEpoch"].as_i64()
        },
    },
    IntendedDifference {
        title: "Topic settings that Kafka 4 has removed are accepted",
        reason: "tools copy them from older clusters",
        diverges: false,
        applies: |case| {
            let configs = first(&case.klamm.request, "configs");
            case.is("CreateTopics", "errorCode")
                && case.difference.klamm == "NONE"
                && first(configs, "name") == "message.format.version"
        },
    },
    IntendedDifference {
        title: "A refused commit creates no group",
        reason: "Kafka keeps an empty group that is in no log, and loses it with its coordinator",
        diverges: false,
        applies: |case| {
            let error = case
                .previous()
                .map(|step| first(&step.response, "errorCode"));
            case.is("DeleteGroups", "errorCode")
                && case.difference.klamm == "GROUP_ID_NOT_FOUND"
                && error.is_some_and(|error| error == "OFFSET_METADATA_TOO_LARGE")
        },
    },
];

/// A field of a response that differs.
pub(super) struct Case<'a> {
    /// All of Kafka's steps.
    pub(super) kafka: &'a [Step],
    /// The number of the step with this response.
    pub(super) at: usize,
    pub(super) klamm: &'a Step,
    pub(super) difference: &'a Difference,
}

impl Case<'_> {
    /// Whether this is a field with this name, in a step with this name.
    fn is(&self, step: &str, field: &str) -> bool {
        let path = without_keys(&self.difference.path);
        self.klamm.name == step && path.rsplit('.').next() == Some(field)
    }

    fn theirs(&self) -> &Step {
        &self.kafka[self.at]
    }

    fn previous(&self) -> Option<&Step> {
        self.kafka[..self.at].last()
    }

    /// The offsets in Kafka's and in Klamm's response to ListOffsets; -1 for none.
    fn offsets(&self) -> (i64, i64) {
        let offset = |step: &Step| number(&step.response, "offset");
        (offset(self.theirs()), offset(self.klamm))
    }

    /// The log start after the earlier DeleteRecords requests; `None` if they have deleted nothing.
    fn log_start(&self) -> Option<i64> {
        let responses = self.kafka[..self.at].iter().map(|step| &step.response);
        let starts = responses.map(|response| number(response, "lowWatermark"));
        starts.max().filter(|start| *start > 0)
    }

    /// Whether Kafka has served a batch that compaction has emptied. Such a batch keeps its timestamp.
    fn has_emptied_batch(&self) -> bool {
        let mut responses = self.kafka[..self.at].iter().map(|step| &step.response);
        responses.any(|response| response["responseEndsWithEmptyBatch"] == true)
    }

    /// Whether neither response has an error.
    fn is_without_error(&self) -> bool {
        let responses = [&self.theirs().response, &self.klamm.response];
        let mut codes = responses
            .into_iter()
            .flat_map(|response| all(response, "errorCode"));
        codes.all(|code| code == "NONE")
    }
}

pub(super) fn find(case: &Case) -> Option<&'static IntendedDifference> {
    INTENDED.iter().find(|intended| (intended.applies)(case))
}

/// Fails if an intended difference has not occurred, or is not in the manual.
pub(super) fn check(occurred: &BTreeSet<&str>) -> Result<(), String> {
    let faults = INTENDED
        .iter()
        .filter_map(|IntendedDifference { title, reason, .. }| {
            match (occurred.contains(title), MANUAL.contains(title)) {
                (false, _) => Some(format!("has not occurred: {title} ({reason})")),
                (_, false) => Some(format!(
                    "is not in docs/compatibility.md: {title} ({reason})"
                )),
                (true, true) => None,
            }
        });
    match faults.collect::<Vec<_>>().as_slice() {
        [] => Ok(()),
        faults => Err(faults.join("\n")),
    }
}
