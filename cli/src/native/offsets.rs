//! Reads all committed offsets of a group.
//!
//! The crate `rdkafka` can do that only with a client for each group, and for partitions that it is
//! given.
#![expect(unsafe_code, reason = "see the parent module")]

use std::collections::BTreeMap;
use std::{ptr, slice};

use klamm_view::lag::oldest_unconsumed;
use rdkafka::bindings as native;

use super::{call, copy_c_string, explanation, failure, refused, to_c_string};
use crate::cluster::{Cluster, Partition};
use crate::error::CliError;

/// The committed offsets of a group, in the topics that the user may describe.
///
/// # Errors
/// The group's coordinator refuses, or does not answer in time.
pub(crate) fn committed(
    cluster: &Cluster,
    group: &str,
) -> Result<BTreeMap<Partition, i64>, CliError> {
    read(cluster, group).map(|offsets| offsets.committed)
}

/// The offsets of a group in each partition.
#[derive(Default)]
pub(crate) struct GroupOffsets {
    pub(crate) committed: BTreeMap<Partition, i64>,
    /// The offset of the oldest record that is not consumed.
    pub(crate) oldest: BTreeMap<Partition, i64>,
}

/// Like [`committed`], with the oldest records.
pub(crate) fn read(cluster: &Cluster, group: &str) -> Result<GroupOffsets, CliError> {
    let what = format!("offsets of group {group}");
    let name = to_c_string(group)?;
    let api = native::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_LISTCONSUMERGROUPOFFSETS;
    let event = call(cluster, &what, api, None, |client, options, queue| {
        // SAFETY: all pointers are valid, and no list stands for all partitions. librdkafka copies
        // the request before it returns, so it can be destroyed.
        unsafe {
            let mut request =
                native::rd_kafka_ListConsumerGroupOffsets_new(name.as_ptr(), ptr::null());
            native::rd_kafka_ListConsumerGroupOffsets(client, &mut request, 1, options, queue);
            native::rd_kafka_ListConsumerGroupOffsets_destroy(request);
        }
    })?;
    let result = event.result(
        &what,
        native::rd_kafka_event_ListConsumerGroupOffsets_result,
    )?;
    let mut offsets = GroupOffsets::default();
    // SAFETY: the arrays have as many valid elements as their counts say, and live as long as the
    // event.
    unsafe {
        let mut count = 0;
        let groups = native::rd_kafka_ListConsumerGroupOffsets_result_groups(result, &mut count);
        for group in (0..count).map(|index| *groups.add(index)) {
            if let Some(error) = failure(String::new(), native::rd_kafka_group_result_error(group))
            {
                return Err(refused(&what, explanation(error.code, &error.why)));
            }
            let Some(list) = native::rd_kafka_group_result_partitions(group).as_ref() else {
                continue;
            };
            let elements =
                (0..usize::try_from(list.cnt).unwrap_or(0)).map(|index| &*list.elems.add(index));
            for element in elements.filter(|element| element.offset >= 0) {
                let metadata = match element.metadata.is_null() {
                    true => &[][..],
                    false => slice::from_raw_parts(element.metadata.cast(), element.metadata_size),
                };
                let oldest = oldest_unconsumed(element.offset, &String::from_utf8_lossy(metadata));
                let partition = (copy_c_string(element.topic), element.partition);
                offsets.oldest.insert(partition.clone(), oldest);
                offsets.committed.insert(partition, element.offset);
            }
        }
    }
    Ok(offsets)
}
