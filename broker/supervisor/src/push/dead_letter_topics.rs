//! Gives a dead-letter topic room for the largest record of its subscription, with the headers of a dead letter.

use std::rc::Rc;

use klamm_control_plane::controller::{self, Controller};
use klamm_data_plane::opening::topic_config;
use klamm_metadata::ResourceKind;
use klamm_metadata::controller::{AlterOperation, AlterResource, ConfigChange};
use klamm_push::Options;

const SIZE_LIMIT: &str = "max.message.bytes";
/// Room for the headers, which quote 1 KiB of a response, and for records of devices, which may exceed their
/// limit a little.
const ADDED_BYTES: u32 = 8 << 10;

/// Raises the topic's limit, unless it has one of its own. After a failure, the status shows a record that does
/// not fit.
pub(super) async fn raise_size_limit(controller: &Rc<Controller>, options: &Options) {
    let Some(name) = &options.dead_letters else {
        return;
    };
    let image = controller.shard.image();
    let limit_of =
        |topic: &str| topic_config(&controller.shard.config(), &image, topic).max_message_bytes;
    let needed = limit_of(&options.topic)
        .saturating_add(ADDED_BYTES)
        .min(i32::MAX.cast_unsigned());
    if image
        .configs(ResourceKind::Topic, name)
        .contains_key(SIZE_LIMIT)
        || limit_of(name) >= needed
    {
        return;
    }
    let resource = AlterResource {
        kind: ResourceKind::Topic as i8,
        name: name.clone(),
        changes: vec![ConfigChange {
            key: SIZE_LIMIT.to_owned(),
            operation: AlterOperation::Set as i8,
            value: Some(needed.to_string()),
        }],
    };
    let altered = controller::change(controller, |decider| {
        decider.incremental_alter_configs(&[resource], false)
    })
    .await;
    if altered.is_ok_and(|outcomes| outcomes.iter().all(|(.., outcome)| outcome.is_ok())) {
        tracing::info!(
            topic = name,
            bytes = needed,
            "max.message.bytes is raised for dead letters"
        );
    }
}
