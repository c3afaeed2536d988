//! Judges the copies of all replays.
//!
//! - A process that ends has copied each selected record, unless it has said that the record may be missing.
//! - Each copy equals a committed record that was selected.
//! - No record is copied twice, unless a process was killed while it waited for the acknowledgement of that copy.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use klamm_data_plane::peer::Group;
use klamm_metadata::ReplayState;
use klamm_model::PartitionIndex;
use klamm_replay::{
    Client as _, Gaps, Lineage, Position, Reader as _, ReaderEvent, Record as _, Span,
};
use tokio::time::timeout;

use super::super::super::clients::reading::Isolation;
use super::super::Swarm;
use super::super::ending::PATIENCE;
use super::super::model::{Content, Model};
use super::client::{Failure, ReplayClient};
use super::process::{History, PROCESS_HEADER};
use super::request::Request;

/// Parts of the refusals which say that the source has lost records.
const LOSSES: [&str; 3] = ["truncated", "has lost the record", "during the replay"];

/// What a process knows when it has read its window.
pub(super) struct FinalState {
    /// The ends of the committed records when the process began.
    pub(super) stable_ends: BTreeMap<Group, i64>,
    pub(super) spans: Vec<Span>,
    pub(super) gaps: Gaps,
}

/// What the result of a process promises.
pub(super) struct Claim {
    records: Vec<ClaimedRecord>,
    has_gaps: bool,
}

/// A selected record that the process has not reported as missing.
struct ClaimedRecord {
    partition: i32,
    offset: i64,
    /// Whether it was deleted before the process began, in a way that a new replay need not report. One that has copied
    /// an earlier record must.
    may_precede_replay: bool,
}

/// A record of a target.
struct Copy {
    lineage: Lineage,
    content: Content,
    process: usize,
}

impl Copy {
    /// Whether its process has ended while it was in flight. It may have become visible after the next one's search.
    fn is_unacknowledged(&self, processes: &[Rc<History>]) -> bool {
        let unacknowledged = processes[self.process].unacknowledged.borrow();
        unacknowledged.contains(&(self.lineage.partition, self.lineage.offset))
    }
}

impl Swarm {
    /// The ends of the records that a replay has to find from now on.
    pub(super) fn stable_ends(&self, topic: &str) -> BTreeMap<Group, i64> {
        let mut ends = self.world.model.borrow().stable_ends(topic);
        // A follower can show a record before its leader does. No producer has an acknowledgement for it then.
        for (group, end) in &mut ends {
            let replicas = self.world.replicas().map(|(_, replica)| replica);
            let leaders = replicas
                .filter(|replica| replica.group() == *group && replica.driver().is_leader());
            let shown = leaders
                .map(|leader| leader.driver().last_stable_offset().get())
                .max();
            *end = shown.unwrap_or(0).min(*end);
        }
        ends
    }

    pub(super) fn claim_of(&self, history: &History, state: &FinalState) -> Claim {
        let model = self.world.model.borrow();
        let now = self.world.wall();
        let processes = self.replays.processes.borrow();
        // A process continues what an earlier one has begun with a warning.
        let is_within_retention = processes[..=history.number].iter().any(|other| {
            other.request.name == history.request.name
                && other.request.begins_like(&history.request)
                && other.is_within_retention.get()
        });
        let mut records = Vec::new();
        for span in &state.spans {
            let group = group_of(history, span.partition);
            let stable_end = state.stable_ends.get(&group).copied().unwrap_or(0);
            for (offset, content) in model.committed(group, 0..stable_end) {
                let is_reported = state
                    .gaps
                    .0
                    .get(&span.partition)
                    .is_some_and(|start| offset < *start);
                let is_excused = is_reported || model.may_leave_hole(group, offset, now);
                if history.request.selects(span.partition, offset, content) && !is_excused {
                    records.push(ClaimedRecord {
                        partition: span.partition,
                        offset,
                        may_precede_replay: offset < span.from
                            && model.may_lose(group, offset, now)
                            && (is_within_retention
                                || may_begin_after(&model, history, *span, offset)),
                    });
                }
            }
        }
        Claim {
            records,
            has_gaps: !state.gaps.0.is_empty(),
        }
    }

    /// Nothing in the swarm truncates a log, so only a deletion explains such a refusal. It may be that of an earlier topic
    /// with the same name, which a lagging broker still describes.
    pub(super) fn check_refusal(&self, history: &History, reason: &str) {
        if LOSSES.iter().any(|part| reason.contains(part)) {
            let model = self.world.model.borrow();
            assert!(
                !model.deleted_topics(&history.request.topic).is_empty(),
                "a replay reports a loss that has not happened: {reason}"
            );
            tracing::debug!("a replay notices that its source is gone");
        }
    }

    pub(super) async fn check_replays(&self) {
        let processes = self.replays.processes.borrow().clone();
        for target in BTreeSet::from_iter(processes.iter().map(|history| &history.request.to)) {
            let reading = async {
                loop {
                    if let Ok(copies) = self.read_copies(target).await {
                        return copies;
                    }
                }
            };
            let copies = timeout(PATIENCE, reading).await;
            let copies = copies.expect("the copies of a replay can be read");
            for copy in &copies {
                self.check_original(copy, &processes[copy.process]);
            }
            check_order(&copies, &processes);
            for history in processes
                .iter()
                .filter(|history| history.request.to == *target)
            {
                check_claim(history, &copies, &processes);
            }
        }
        let image = self.world.operator.image();
        for (name, replay) in image
            .replays()
            .filter(|(_, replay)| replay.state == ReplayState::Done)
        {
            let request = Request::parse(&replay.request);
            let completes_it = |history: &Rc<History>| {
                let is_complete = history.claim.get().is_some_and(|claim| !claim.has_gaps);
                history.request == request && is_complete && has_kept_its_topic(history, &processes)
            };
            assert!(
                processes.iter().any(completes_it),
                "a replay is done, although no process has completed it: {name}"
            );
            tracing::debug!("the brokers have completed a replay");
        }
    }

    /// The records of a topic, partition after partition.
    async fn read_copies(&self, topic: &str) -> Result<Vec<Copy>, Failure> {
        let client = ReplayClient::new(&self.world, "judge", Isolation::Uncommitted);
        let mut copies = Vec::new();
        // A broker that is still catching up may not know the topic.
        let image = self.world.operator.image();
        let partition_count = image.topic(topic).map_or(0, |topic| topic.partitions.len());
        for partition in 0..partition_count as i32 {
            let start = client
                .offsets(topic, &[partition], Position::Beginning)
                .await?;
            assert_eq!(start, [0], "a target keeps its copies");
            let mut reader = client.reader(topic)?;
            reader.assign(&BTreeMap::from([(partition, 0)]))?;
            loop {
                let fetched = match reader.poll().await? {
                    ReaderEvent::Record(fetched) => fetched,
                    ReaderEvent::EndOf(_) => break,
                    ReaderEvent::OutOfRange | ReaderEvent::Nothing => continue,
                };
                let header = fetched
                    .headers()
                    .find(|header| header.name == PROCESS_HEADER);
                let number = header.and_then(|header| str::from_utf8(header.value?).ok());
                copies.push(Copy {
                    lineage: Lineage::of(&fetched).expect("only replays write here"),
                    content: Content::of(&fetched.record),
                    process: number.and_then(|text| text.parse().ok()).expect("a number"),
                });
            }
        }
        Ok(copies)
    }

    fn check_original(&self, copy: &Copy, history: &History) {
        let Lineage {
            partition, offset, ..
        } = copy.lineage;
        assert!(
            history.request.selects(partition, offset, copy.content),
            "a replay copies a record that is not selected: {:?}",
            copy.lineage
        );
        let model = self.world.model.borrow();
        let group = group_of(history, partition);
        // A client that follows a name cannot notice at once that it means another topic. It must not report a success then.
        if history.claim.get().is_some() || !model.is_deleted(group.topic_id) {
            let read = BTreeMap::from([(offset, copy.content)]);
            model.check_read(group, offset..offset + 1, &read, self.world.wall());
        }
    }
}

fn group_of(history: &History, partition: i32) -> Group {
    Group {
        topic_id: history.topic_id.get().expect("it has found its window"),
        partition: PartitionIndex(partition),
    }
}

/// Whether a process may begin after a deleted record without reporting a gap.
fn may_begin_after(model: &Model, history: &History, span: Span, offset: i64) -> bool {
    let request = &history.request;
    // Timestamps are only roughly in order. If a later record is too old, nobody can know that a deleted one was not.
    let is_out_of_order = request.from.is_some_and(|from| {
        let group = group_of(history, span.partition);
        model.has_had_wrong_clock || model.has_older_record(group, offset..span.from, from)
    });
    !request.has_start(span.partition) || is_out_of_order
}

/// Whether the earlier processes that the same broker has started were meant to read the same topic.
fn has_kept_its_topic(history: &History, processes: &[Rc<History>]) -> bool {
    let earlier = processes[..history.number].iter();
    let earlier = earlier.filter(|other| other.progress.same_channel(&history.progress));
    let mut ids = earlier.filter_map(|other| other.current_topic_id);
    ids.all(|id| Some(id) == history.current_topic_id)
}

fn check_claim(history: &History, copies: &[Copy], processes: &[Rc<History>]) {
    let Some(claim) = history.claim.get() else {
        return;
    };
    let request = &history.request;
    let is_own = |copy: &&Copy| {
        let lineage = &copy.lineage;
        copy.process <= history.number
            && lineage.replay == request.name
            && lineage.topic == request.topic
    };
    let copies = Vec::from_iter(copies.iter().filter(is_own));
    let originals = copies
        .iter()
        .map(|copy| (copy.lineage.partition, copy.lineage.offset));
    let originals = BTreeSet::from_iter(originals);
    for record in &claim.records {
        let precedes_it = |copy: &&Copy| {
            copy.lineage.partition == record.partition
                && copy.lineage.offset < record.offset
                && processes[copy.process].request.begins_like(request)
                && !copy.is_unacknowledged(processes)
        };
        assert!(
            originals.contains(&(record.partition, record.offset))
                || record.may_precede_replay && !copies.iter().any(precedes_it),
            "a replay skips a record in silence: replay {} lacks {}-{} at {}",
            history.number,
            request.topic,
            record.partition,
            record.offset
        );
    }
    if !claim.records.is_empty() {
        tracing::debug!("a replay has copied all selected records");
    }
}

/// Checks that each copy follows the previous one of its replay, and counts on from there.
fn check_order(copies: &[Copy], processes: &[Rc<History>]) {
    let mut last_copies = BTreeMap::new();
    for copy in copies {
        let lineage = &copy.lineage;
        let place = (&lineage.replay, &lineage.topic, lineage.partition);
        let Some(last) = last_copies.insert(place, copy) else {
            continue;
        };
        if last.process != copy.process {
            tracing::debug!("a replay continues after the copies of another process");
            if last.is_unacknowledged(processes) || copy.is_unacknowledged(processes) {
                if lineage.offset <= last.lineage.offset {
                    tracing::debug!("a copy that was in flight is written twice");
                }
                continue;
            }
        }
        assert!(
            last.lineage.offset < lineage.offset,
            "a replay copies a record twice: replay {}, {lineage:?}",
            copy.process
        );
        assert_eq!(
            lineage.count,
            last.lineage.count.map(|count| count + 1),
            "a replay miscounts its copies: {lineage:?}"
        );
    }
}
