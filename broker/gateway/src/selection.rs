//! Parses the partitions and positions that a request selects.

use std::collections::BTreeMap;

use klamm_client::{Bounds, Partition, PartitionId, Topic};
use klamm_http::number;
use klamm_model::SeekPosition;
use klamm_view::time;

use crate::error::ApiError;
use crate::input::malformed;

/// The partitions in a list such as `0,2`, without duplicates. Selects all partitions if there is no list.
pub(crate) fn select_partitions<'a>(
    topic: &'a Topic,
    list: Option<&str>,
) -> Result<Vec<&'a Partition>, ApiError> {
    let Some(list) = list else {
        return Ok(topic.partitions.iter().collect());
    };
    if list.is_empty() {
        return Err(malformed("give partitions as 0,1,2"));
    }
    let numbers = list
        .split(',')
        .map(|text| number("a partition", text.trim()));
    let mut numbers = numbers.collect::<Result<Vec<i32>, _>>()?;
    numbers.sort_unstable();
    numbers.dedup();
    numbers
        .into_iter()
        .map(|number| Ok(topic.partition(number)?))
        .collect()
}

/// Parses the value of the parameter or field `name`.
pub(crate) fn parse_position(name: &str, text: &str) -> Result<SeekPosition, ApiError> {
    SeekPosition::parse(text, time::parse).map_err(|error| {
        malformed(format!(
            "{name} is not beginning, end, an offset or a time: {error}"
        ))
    })
}

/// Refuses an offset that was obviously meant as a time. Other offsets beyond the end of all partitions mean the end.
pub(crate) fn check_not_a_timestamp(
    position: SeekPosition,
    partitions: &[&Partition],
    bounds: &BTreeMap<PartitionId, Bounds>,
) -> Result<(), ApiError> {
    let end_of = |id| bounds.get(id).map_or(i64::MAX, |bounds| bounds.end);
    if let SeekPosition::Offset(offset) = position
        && partitions
            .iter()
            .all(|partition| end_of(&partition.id) < offset)
        && let Some(time) = time::likely(offset)
    {
        let time = time::format(time);
        let text = format!("no partition reaches offset {offset}; did you mean the time {time}?");
        return Err(malformed(text));
    }
    Ok(())
}
