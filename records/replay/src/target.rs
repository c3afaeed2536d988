//! Creates the topic that receives the copies, and checks that it can keep them.

use klamm_model::wording::counted;

use crate::client::{Client, Refusal, existing_partitions};
use crate::copies::Replay;
use crate::topic_settings::TopicSettings;
use crate::window::Window;

/// The most that the headers of a replay add to a record: two names of 249 bytes, and some numbers.
const HEADER_BYTES_MAX: u64 = 1024;

/// Returns the settings of the target.
pub(crate) async fn prepare<C: Client>(
    target: &mut C,
    replay: &Replay,
    window: &Window<'_, C>,
) -> Result<TopicSettings, C::Error> {
    let topic = &replay.to;
    let needed = window.partition_count;
    if replay.creates_target && target.partitions(topic).await?.is_none() {
        let settings = settings_for_copies(&window.settings);
        target.create_topic(topic, needed, &settings).await?;
    }
    let existing = existing_partitions(target, topic).await?.len();
    if existing < needed {
        let why = format!(
            "it has {}, and the source {needed}: each needs a partition of the same number",
            counted(existing, "partition")
        );
        return Err(Refusal::of_topic(topic, why).into());
    }
    let settings = target.settings(topic).await?;
    if !replay.has_new_timestamps {
        let age = window.selection.age(target.now_ms());
        check_timestamps(&settings, age).map_err(|why| Refusal::of_topic(topic, why))?;
    }
    Ok(settings)
}

fn settings_for_copies(source: &TopicSettings) -> Vec<(String, String)> {
    // The copies keep their timestamps, so a time limit would soon delete those of old records.
    let mut settings = vec![("retention.ms".to_owned(), "-1".to_owned())];
    if let Some(source_bytes) = source.batch_bytes_max() {
        let bytes = (source_bytes + HEADER_BYTES_MAX).min(i32::MAX as u64);
        settings.push(("max.message.bytes".to_owned(), bytes.to_string()));
    }
    settings
}

/// Fails if the topic would replace the original timestamps of the copies, or soon delete copies
/// because of them. `age` is that of the oldest selected time.
fn check_timestamps(settings: &TopicSettings, age: Option<u64>) -> Result<(), &'static str> {
    if settings.has_append_times() {
        return Err(
            "it replaces the timestamps of records: add --timestamps-now if this is acceptable",
        );
    }
    match age.zip(settings.retention_ms()) {
        Some((age, kept)) if age > kept => Err(
            "its retention.ms is shorter than the age of the records, so it would soon delete the \
             copies: raise it, or add --timestamps-now",
        ),
        _ => Ok(()),
    }
}
