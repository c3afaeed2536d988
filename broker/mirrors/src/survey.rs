//! The metrics of mirrors, for the partitions and groups of this broker.

use std::collections::BTreeMap;

use klamm_admin_api::mirror::{GroupPlace, TopicState};
use klamm_metadata::GroupHome;
use klamm_mirror::status::{lag, place, state};

use super::{Mirror, Mirrors, groups, reports, topic_names};

/// The counters of a mirror on this broker, since the broker started.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// The size of the records that were fetched from the source.
    pub bytes: u64,
    /// The number of retriable errors of each kind.
    pub errors: BTreeMap<&'static str, u64>,
    /// Records of this cluster's producers that the source has accepted.
    pub forwarded_records: u64,
    /// New records that producers have written to the source directly.
    pub foreign_records: u64,
    /// Offsets that the source had deleted before they were copied.
    pub skipped_offsets: u64,
    /// Batches that were converted from Kafka's record formats v0 and v1.
    pub converted_batches: u64,
}

/// One mirror at the time of a scrape.
#[derive(Clone, Debug, Default)]
pub struct MirrorSurvey {
    /// The mirror's name.
    pub name: String,
    /// The mirror's counters.
    pub counts: Counts,
    /// The lag of each mirror topic, in seconds and records.
    pub lags: BTreeMap<String, (f64, u64)>,
    /// The state of each partition that this broker leads.
    pub partitions: Vec<TopicState>,
    /// Where each group runs that this broker coordinates.
    pub groups: Vec<GroupPlace>,
    /// The age of the copied offsets, for the group that was copied longest ago.
    pub offsets_age_seconds: f64,
    /// By topic, the records that the source has got after the promotion. Only the controller knows them.
    pub late_records: BTreeMap<String, i64>,
    /// The promoted topics whose fence another program has removed. Only the controller lists them.
    pub removed_fences: Vec<String>,
}

impl Mirrors {
    /// The current metrics of each mirror.
    pub fn survey(&self) -> Vec<MirrorSurvey> {
        self.all().iter().map(|mirror| survey(mirror)).collect()
    }
}

fn survey(mirror: &Mirror) -> MirrorSurvey {
    let image = mirror.shard().image();
    let now = mirror.shard().clock.wall();
    let age = |millis: i64| (now.millis() - millis).max(0) as f64 / 1_000.0;
    let mut survey = MirrorSurvey {
        name: mirror.name.clone(),
        counts: mirror.counts.borrow().clone(),
        ..MirrorSurvey::default()
    };
    for (led, link) in mirror
        .leading
        .all()
        .iter()
        .filter_map(|led| Some((led, led.partition.link()?)))
    {
        let report = reports::partition_report(mirror, led, None);
        survey.partitions.push(state(
            link.phase,
            mirror.compiled().definition.is_paused,
            &[Some(&report)],
        ));
        if link.phase.is_mirror() {
            let (seconds, records) = survey.lags.entry(led.topic().to_owned()).or_default();
            *seconds = seconds.max(age(report.complete_at.unwrap_or(link.complete_at.millis())));
            *records += lag(&report, link.phase).unwrap_or(0).unsigned_abs();
        }
    }
    for (report, home) in groups::reports(mirror)
        .iter()
        .filter_map(|report| Some((report, image.home_of(&mirror.name, &report.group)?)))
    {
        survey.groups.push(place(report, home));
        let copied_at = report.copied_at.filter(|_| home == GroupHome::Source);
        survey.offsets_age_seconds = survey.offsets_age_seconds.max(copied_at.map_or(0.0, age));
    }
    if mirror.shard().is_controller() {
        survey.late_records = mirror.copier.late_records.borrow().clone();
        let mut topics = mirror.topics(&image);
        topics.retain(|linked| linked.link.note.has_removed_fence());
        survey.removed_fences = topic_names(&topics);
    }
    survey
}
